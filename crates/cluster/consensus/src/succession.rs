//! Replaces a leader that is gone.
//!
//! When a process dies, its connections close and its address refuses new ones within milliseconds. The node reports
//! that with [`Consensus::leader_gone`]. A leader that falls silent is reported by [`crate::pulse`]. The server then
//! waits until its promise to that leader has expired, and asks the other voters whether theirs have, too. Nothing
//! changes until a majority agrees. Then it starts an election, in which every voter checks its promise again. So a
//! false report costs a pre-vote round at most.
//!
//! Usually all followers notice at the same moment, and must not split the vote. So a voter takes a moment to see who
//! is campaigning, and supports only the best: the one with the newest log, or else with the highest id.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::time::Instant;

use crate::application::Application;
use crate::error::RpcError;
use crate::handle::{Consensus, Server};
use crate::protocol::{Member, NodeId, Rpc, RpcReply, Vote, VoteReply, VoteRequest};
use crate::raft::chores::Stop;

/// How long a voter waits for better candidates before it answers one. Candidates that noticed the same thing differ by
/// a round trip and the precision of timers.
const GATHERING: Duration = Duration::from_millis(10);

impl<A: Application> Consensus<A> {
    /// Reports that the leader's process has ended: its connections closed, and its address refuses new ones. Every
    /// server that sees this should say so. If the report is wrong, nothing happens.
    pub fn leader_gone(&self, leader: NodeId) {
        let vote = self.0.current_vote();
        if vote.committed && vote.node == leader && leader != self.0.config.id {
            self.0.candidates.report(vote);
        }
    }
}

/// Acts on the reports, one after the other.
pub(crate) async fn replace_lost_leaders(server: Weak<Server>, mut stop: Stop) {
    let Some(mut reports) = server.upgrade().map(|server| server.candidates.reports()) else { return };
    loop {
        tokio::select! {
            _ = stop.changed() => return,
            reported = reports.changed() => if reported.is_err() { return },
        }
        let leader = *reports.borrow_and_update();
        if let (Some(server), Some(leader)) = (server.upgrade(), leader) {
            server.succeed(leader).await;
        }
    }
}

impl Server {
    /// Tries to replace `leader` for as long as that can be faster than waiting until the followers time out.
    async fn succeed(self: &Arc<Self>, leader: Vote) {
        let id = self.config.id;
        let deadline = Instant::now() + Duration::from_millis(self.config.election_ms_max);
        let (alive, follows) = loop {
            let alive = !self.promise.run_out(id).await;
            let may_run = self.status.borrow().members.is_voter(id) && self.is_fit_to_lead();
            let follows = may_run && self.current_vote() == leader;
            if alive || !follows || Instant::now() > deadline {
                break (alive, follows);
            }
            let round = tokio::time::timeout(Duration::from_millis(self.config.election_ms_min), self.canvass(leader));
            if round.await.unwrap_or(false) && self.run_for_office(leader).await {
                self.served.leaders_missed.increment();
                tracing::info!(leader = %leader.node, "the leader is gone; starting an election");
                return;
            }
            tokio::time::sleep(Duration::from_millis(self.config.heartbeat_ms)).await;
        };
        if alive {
            tracing::debug!(leader = %leader.node, "the leader was reported gone but is still there; nothing changes");
        } else if follows {
            tracing::debug!(
                leader = %leader.node,
                "the leader was reported gone, but too few other voters agree; an election follows if it stays silent"
            );
        }
    }

    /// Whether nothing about this server itself speaks against running for leader.
    pub(crate) fn is_fit_to_lead(&self) -> bool {
        !self.is_removed() && self.stalls.own().is_none() && self.witnesses.accept_log(self.log.summary().last)
    }

    /// Asks the other voters whether they would vote for this server. Returns whether a majority would.
    async fn canvass(&self, leader: Vote) -> bool {
        let id = self.config.id;
        let last_log = self.log.summary().last;
        self.candidates.note(leader, (last_log, id));
        let vote = Vote { term: leader.term + 1, node: id, committed: false };
        let request = VoteRequest { vote, last_log, leadership_transfer: false };
        let members = self.status.borrow().members.clone();
        let others = members.members.iter().filter(|(other, _)| **other != id && members.is_voter(**other));
        let ask = |(other, member): (&NodeId, &Member)| {
            let rpc = Rpc::EarlyPreVote(request.clone());
            let other = *other;
            let member = member.clone();
            async move { (other, self.others.call(other, &member, rpc).await) }
        };
        let mut answers: FuturesUnordered<_> = others.map(ask).collect();
        let mut supporters = BTreeSet::from([id]);
        while let Some((other, answer)) = answers.next().await {
            if matches!(answer, Ok(RpcReply::EarlyPreVote(VoteReply { granted: true, .. }))) {
                supporters.insert(other);
            }
            if members.is_majority(&supporters) {
                return self.candidates.is_best((last_log, id));
            }
        }
        false
    }

    /// Answers a server that wants to replace its leader early.
    pub(crate) async fn serve_early_pre_vote(&self, request: VoteRequest) -> Result<VoteReply, RpcError> {
        let leader = self.current_vote();
        let follows = leader.committed && leader.node != self.config.id && leader.term + 1 == request.vote.term;
        if !follows {
            return self.serve_pre_vote(request).await;
        }
        let rank = (request.last_log, request.vote.node);
        self.candidates.note(leader, rank);
        if self.log.summary().last > request.last_log {
            // That server must not win, so this one has to run, even if it noticed nothing itself.
            self.candidates.report(leader);
        }
        let is_free = self.promise.run_out(request.vote.node).await;
        tokio::time::sleep(GATHERING).await;
        let last_log = self.log.summary().last;
        let granted =
            is_free && self.current_vote() == leader && last_log <= request.last_log && self.candidates.is_best(rank);
        Ok(VoteReply { vote: self.current_vote(), granted, last_log })
    }

    /// Starts an election for this server, if its vote is still `standing` and owes nothing to a different leader.
    /// Returns whether it did.
    pub(crate) async fn run_for_office(&self, standing: Vote) -> bool {
        if self.stalls.is_log_blocked() {
            return false;
        }
        let _casting = self.promise.casting().await;
        if self.current_vote() != standing || self.promise.bars(self.config.id).is_some() {
            return false;
        }
        // openraft answers the second request once its own vote is durable.
        self.raft.trigger().elect(false).await.is_ok() && self.raft.with_raft_state(|_| ()).await.is_ok()
    }
}
