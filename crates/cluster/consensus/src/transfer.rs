//! Transfers leadership: to a chosen server on request, and to any server that the others elect if no majority answers
//! or the leader is [stalled](crate::stall).
//!
//! While leadership moves, proposals wait instead of failing. openraft accepts none in a term in which a transfer
//! began, even if the successor never takes over. So a leader whose transfer failed starts a new term for itself
//! immediately. The others owe it their votes, since their promise is to this very server (see [`crate::promise`]), and
//! whatever the successor may still send belongs to an older term.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::VoteRequest;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::application::Application;
use crate::error::ChangeError;
use crate::handle::{Consensus, Server};
use crate::protocol::{LogId, NodeId, Rpc, TransferLeader, Vote};
use crate::raft::convert;
use crate::raft::type_config::RaftId;
use crate::stall::Stall;

/// How long a chosen successor may take to become ready. An operator waits meanwhile.
const READY_TIMEOUT: Duration = Duration::from_secs(3);
/// How often a chosen successor is asked to take over. Each attempt that fails stops writes for a moment.
const ATTEMPTS_MAX: usize = 3;

impl<A: Application> Consensus<A> {
    /// Hands leadership to `to`, or else to the voter that is furthest along, and returns the new leader. A chosen
    /// server gets a few seconds to catch up and take over; otherwise each voter that is ready is tried once. If none
    /// takes over, this server remains leader. Dropping the future stops nothing.
    pub async fn transfer_leader(&self, to: Option<NodeId>) -> Result<NodeId, ChangeError> {
        let server = self.0.clone();
        let (sender, receiver) = oneshot::channel();
        // A transfer that ended halfway would leave a leader that accepts no writes.
        self.0.host.spawn(async move {
            let outcome = match to {
                Some(to) => server.transfer_to(to).await,
                None => server.transfer_now(None).await,
            };
            // The caller may have given up.
            let _ = sender.send(outcome);
        });
        receiver.await.unwrap_or_else(|_| Err(ChangeError::Stopped { reason: "it was shut down".to_owned() }))
    }
}

impl Server {
    /// A server that has just restarted or joined is not ready for a moment, and a busy one may react too late.
    async fn transfer_to(&self, to: NodeId) -> Result<NodeId, ChangeError> {
        let deadline = Instant::now() + READY_TIMEOUT;
        self.wait_until_ready(to, deadline).await;
        let mut outcome = self.transfer_now(Some(to)).await;
        for _ in 1..ATTEMPTS_MAX {
            if !matches!(outcome, Err(ChangeError::Timeout { .. })) || !self.wait_until_ready(to, deadline).await {
                break;
            }
            outcome = self.transfer_now(Some(to)).await;
        }
        outcome
    }

    /// Whether a follower is ready to lead before the deadline. Writes go on meanwhile.
    async fn wait_until_ready(&self, id: NodeId, deadline: Instant) -> bool {
        while Instant::now() < deadline {
            match self.followers().get(&id) {
                Some(follower) if follower.check_ready(self.config.election_ms_min).is_ok() => return true,
                Some(follower) if !follower.has_lost_log => {}
                _ => return false,
            }
            tokio::time::sleep(Duration::from_millis(self.config.heartbeat_ms)).await;
        }
        false
    }

    async fn transfer_now(&self, to: Option<NodeId>) -> Result<NodeId, ChangeError> {
        let busy = || ChangeError::Refused("leadership is being transferred already".to_owned());
        let _under_way = self.transfer.begin().ok_or_else(busy)?;
        let successors = self.successors(to)?;
        let started = Instant::now();
        for successor in successors {
            if let Some(leader) = self.hand_over(successor).await? {
                return Ok(leader);
            }
            if self.leading_term().is_none() {
                break;
            }
            tracing::warn!(%successor, "leadership transfer failed; this server remains the leader");
        }
        if let Some((leader, _)) = self.known_leader().filter(|(leader, _)| *leader != self.config.id) {
            return Ok(leader);
        }
        Err(ChangeError::Timeout { waited_ms: started.elapsed().as_millis() as u64 })
    }

    /// The voters that may take over, the best first.
    fn successors(&self, to: Option<NodeId>) -> Result<Vec<NodeId>, ChangeError> {
        if self.leading_term().is_none() {
            return Err(ChangeError::NotLeader { leader: self.known_leader() });
        }
        let members = self.status.borrow().members.clone();
        let mut followers = self.followers();
        followers.retain(|id, _| members.is_voter(*id));
        if let Some(to) = to {
            let refused = |why: String| ChangeError::Refused(format!("{to} can't lead: {why}"));
            let follower = followers.get(&to).ok_or_else(|| refused("it is not one of the other voters".to_owned()))?;
            return follower
                .check_ready(self.config.election_ms_min)
                .map(|()| vec![to])
                .map_err(|why| refused(why.to_string()));
        }
        let mut ready: Vec<_> =
            followers.iter().filter(|(_, other)| other.check_ready(self.config.election_ms_min).is_ok()).collect();
        ready.sort_by_key(|(_, follower)| follower.lag);
        if ready.is_empty() {
            return Err(ChangeError::Refused("no other voter is ready to lead".to_owned()));
        }
        Ok(ready.into_iter().map(|(id, _)| *id).collect())
    }

    /// Asks `to` to take over, and returns the new leader. `None` if nobody took over and this server remains leader.
    async fn hand_over(&self, to: NodeId) -> Result<Option<NodeId>, ChangeError> {
        let standing = self.current_vote();
        self.transfer.begin_in(standing.term);
        let stopped = |fatal| ChangeError::Stopped { reason: self.reason(&fatal) };
        self.raft.trigger().transfer_leader(RaftId(to)).await.map_err(stopped)?;
        if let Some(leader) = self.next_leader(standing.term).await {
            return Ok(Some(leader));
        }
        self.step_down(standing).await;
        self.run_for_office(self.current_vote()).await;
        Ok(self.next_leader(standing.term).await.filter(|leader| *leader != self.config.id))
    }

    /// Waits for the leader of a term after `term`, but only for half of `election_ms_min`, because clients wait, too.
    async fn next_leader(&self, term: u64) -> Option<NodeId> {
        let mut metrics = self.metrics.clone();
        let elected = async {
            loop {
                {
                    let now = metrics.borrow_and_update();
                    if let Some(leader) = now.current_leader.filter(|_| now.current_term > term) {
                        return Some(leader.0);
                    }
                }
                metrics.changed().await.ok()?;
            }
        };
        tokio::time::timeout(Duration::from_millis(self.config.election_ms_min / 2), elected).await.ok()?
    }

    /// Ends this server's leadership, if its vote is still `standing`. openraft lets a leader go only for a newer term,
    /// so this votes for nobody in the next one.
    async fn step_down(&self, standing: Vote) {
        if !standing.committed || standing.node != self.config.id || self.current_vote() != standing {
            return;
        }
        let nobody = Vote { term: standing.term + 1, node: NodeId::nil(), committed: false };
        let longest = LogId { term: u64::MAX, index: u64::MAX };
        let request = VoteRequest {
            vote: convert::raft_vote(nobody),
            last_log_id: Some(convert::raft_log_id(longest)),
            leadership_transfer_from: Some(convert::raft_vote(standing)),
        };
        // An error means that the server has stopped, and then it doesn't lead either.
        let _ = self.raft.vote(request).await;
    }

    /// Gives up leadership because no majority answers. The others may still hear this server, as if all were well, so
    /// it notifies them.
    pub(crate) async fn resign(&self, term: u64) {
        self.served.resignations.increment();
        tracing::warn!(
            term,
            "no majority has answered this leader for {} ms; stepping down until quorum is restored",
            self.config.election_ms_max
        );
        self.end_term(term);
        self.leave_office(term).await;
    }

    /// Gives up leadership in `term` because this server is stalled. It takes no more commands from this moment on.
    pub(crate) fn step_aside(self: &Arc<Self>, term: u64, stall: Stall) {
        tracing::warn!(term, "stepping down as leader, because {stall} and the other servers can take over");
        self.end_term(term);
        let server = self.clone();
        self.host.spawn(async move {
            // The others commit the commands in progress meanwhile, so that their clients learn the outcome.
            tokio::time::sleep(Duration::from_millis(2 * server.config.heartbeat_ms)).await;
            server.leave_office(term).await;
        });
    }

    fn end_term(&self, term: u64) {
        self.stalls.end_term(term);
        self.poke.notify_one();
    }

    /// Steps down and notifies the others. They must not wait for this server's disk.
    async fn leave_office(&self, term: u64) {
        let standing = Vote { term, node: self.config.id, committed: true };
        join(self.step_down(standing), self.announce_resignation(standing)).await;
    }

    async fn announce_resignation(&self, standing: Vote) {
        let members = self.status.borrow().members.clone();
        let resignation = TransferLeader { from: standing, to: None, last_log: None };
        let others = members.members.iter().filter(|(id, _)| **id != self.config.id);
        let calls = others.map(|(id, member)| self.others.call(*id, member, Rpc::TransferLeader(resignation.clone())));
        // Most likely nobody can answer.
        let heartbeat = Duration::from_millis(self.config.heartbeat_ms);
        let _ = tokio::time::timeout(heartbeat, join_all(calls)).await;
    }
}
