//! When servers exchange generations with their [witnesses](crate::witnesses), and how one that went back in time catches up.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Weak;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::{Instant, sleep, timeout};

use crate::handle::Server;
use crate::protocol::{Generations, Member, Membership, NodeId, Position, RpcReply};
use crate::raft::chores::Stop;
use crate::raft::convert;
use crate::witnesses::Floor;

/// How often generations are renewed. A copy that was taken less than this before a witness crashed may go unnoticed.
/// Each time costs a server three small synced writes per witness.
const RENEWAL: Duration = Duration::from_secs(30);

/// Renews the generations with each member: as soon as it answers after the start, and then periodically.
pub(crate) async fn keep_in_touch(server: Weak<Server>, stop: Stop) {
    let mut renewed: BTreeMap<NodeId, Instant> = BTreeMap::new();
    while let Some(server) = server.upgrade().filter(|server| server.check_running().is_ok() && !*stop.borrow()) {
        renewed.retain(|_, at| at.elapsed() < RENEWAL);
        let members = server.status.borrow().members.clone();
        let due = server.witnesses_in(&members).filter(|(id, _)| !renewed.contains_key(id));
        let renewals = due.map(async |witness| server.renew(witness).await.map(|()| (witness.0, Instant::now())));
        let renewals = join_all(renewals).await;
        renewed.extend(renewals.into_iter().flatten());
        if server.witnesses.went_back() {
            server.catch_up().await;
        }
        let pause = Duration::from_millis(server.config.election_ms_min);
        drop(server);
        sleep(pause).await;
    }
}

impl Server {
    /// Answers [`Rpc::Compare`](crate::Rpc::Compare).
    pub(crate) async fn serve_compare(&self, from: NodeId, theirs: Generations, renew: bool) -> RpcReply {
        self.witnesses.hear(from, theirs);
        if renew && self.stalls.own().is_none() {
            self.save_witnesses(Some(from)).await;
        }
        RpcReply::Compare { generations: self.witnesses.generations(from), position: self.position() }
    }

    /// Before this server stops, has the others raise their generations. It will then recognize every copy of their
    /// directories that exists by now.
    pub(crate) async fn renew_before_stop(&self) {
        let members = self.status.borrow().members.clone();
        let compare = |witness| self.witnesses.compare(&self.others, witness, true);
        let wait_max = Duration::from_millis(self.config.election_ms_min);
        // Neither a silent server nor a hung disk may hold up the stop.
        let _ = timeout(wait_max, join_all(self.witnesses_in(&members).map(compare))).await;
        let _ = timeout(self.others.rpc_timeout, self.save_witnesses(None)).await;
    }

    fn witnesses_in<'a>(&self, members: &'a Membership) -> impl Iterator<Item = (NodeId, &'a Member)> + use<'a> {
        let own = self.config.id;
        let members = (!self.is_removed()).then_some(&members.members).into_iter().flatten();
        members.map(|(id, member)| (*id, member)).filter(move |(id, _)| *id != own)
    }

    /// Raises the generations of both servers, and has each save the other's. `None` if the witness did not answer.
    async fn renew(&self, witness: (NodeId, &Member)) -> Option<()> {
        if self.witnesses.compare(&self.others, witness, true).await.ok()?.is_some() {
            self.save_witnesses(Some(witness.0)).await;
            self.witnesses.compare(&self.others, witness, true).await.ok()?;
        }
        Some(())
    }

    /// After a failure the old file stands, and no generation is raised.
    async fn save_witnesses(&self, raised: Option<NodeId>) {
        let members = self.status.borrow().members.clone();
        let Some(save) = self.witnesses.clone().prepare_save(raised, members).await else { return };
        match self.machine.blocking(save).await {
            // The log reports a full disk.
            Err(error) if error.kind() != io::ErrorKind::StorageFull && self.check_running().is_ok() => {
                tracing::warn!(%error, "saving what this server knows about the others failed; it will be retried");
            }
            _ => {}
        }
    }

    fn position(&self) -> Position {
        let metrics = self.metrics.borrow_watched();
        let mut members = convert::membership(metrics.membership_config.membership());
        let committed = convert::membership(metrics.committed_membership_config.membership());
        drop(metrics);
        // A change may yet be undone, unless an operator has forced it.
        let is_forced = self.awaits_first_leader() || members.is_sole_voter(self.config.id);
        if !is_forced && committed.voters != members.voters {
            members.voters.extend(committed.voters);
            members.members = committed.members.into_iter().chain(members.members).collect();
        }
        Position { term: self.current_vote().term, last_log: self.log.summary().last, members }
    }

    /// Takes one step towards voting again. Under load the others are always ahead, so the floor to reach is that of
    /// the previous step.
    async fn catch_up(&self) {
        if self.witnesses.floor().is_some_and(|floor| self.has_reached(floor)) && self.is_log_flushed().await {
            self.witnesses.caught_up();
        } else if let Some(floor) = self.find_floor().await {
            self.witnesses.set_floor(floor);
        }
        self.save_witnesses(None).await;
    }

    /// Whether Raft's own rules now refuse whatever the floor does. Nobody gets a vote in a term whose leader is known.
    fn has_reached(&self, floor: Floor) -> bool {
        let vote = self.current_vote();
        self.log.summary().last >= floor.last_log && (vote.term, vote.committed) >= (floor.term, true)
    }

    /// Waits a while until all that the log has by now is durable.
    async fn is_log_flushed(&self) -> bool {
        let submitted = self.log.jobs_submitted();
        let flushed = async {
            while self.log.sample().position < submitted {
                sleep(Duration::from_millis(self.config.heartbeat_ms)).await;
            }
        };
        timeout(self.others.rpc_timeout, flushed).await.is_ok() && self.log.failure().is_none()
    }

    /// Asks all other voters for their positions. This server's own membership may be outdated, so the best log says
    /// who they are. `None` unless they all answer.
    async fn find_floor(&self) -> Option<Floor> {
        let mut best = self.position();
        let mut floor = Floor::default();
        let mut answered = BTreeSet::from([self.config.id]);
        loop {
            let members = best.members.clone();
            let missing = members.members.iter().filter(|(id, _)| members.is_voter(**id) && !answered.contains(*id));
            let ask = async |(id, member): (&NodeId, &Member)| {
                Some((*id, self.witnesses.compare(&self.others, (*id, member), false).await.ok()??))
            };
            let answers = join_all(missing.map(ask)).await;
            if answers.is_empty() {
                // A server without a log knows nobody to ask.
                return best.last_log.map(|_| floor);
            }
            if answers.iter().all(Option::is_none) {
                return None;
            }
            for (id, position) in answers.into_iter().flatten() {
                answered.insert(id);
                floor = Floor { term: floor.term.max(position.term), last_log: floor.last_log.max(position.last_log) };
                if position.last_log > best.last_log {
                    best = position;
                }
            }
        }
    }
}
