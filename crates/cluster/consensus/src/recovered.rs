//! The start after [`reconfigure`](crate::recovery::reconfigure), when the servers' logs may differ in committed
//! entries.
//!
//! A majority of the new voters need not have all of those. So the first election waits for every voter, and only the
//! one with the best log runs. If one stays away, the others go on without it. Should it then turn up with committed
//! entries that the cluster lacks, it [refuses to follow](crate::divergence).

use std::collections::BTreeSet;
use std::sync::Weak;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use crate::epoch;
use crate::error::RpcError;
use crate::handle::Server;
use crate::protocol::{NodeId, Rpc, RpcReply, Vote, VoteRequest};
use crate::raft::chores::Stop;

/// How long a majority waits for the other voters. Consul takes about as long for its first election.
const WAIT_FOR_ALL: Duration = Duration::from_secs(10);

/// Runs for leader when that is safe. Ends as soon as the log has an entry of a leader at its end.
pub(crate) async fn hold_first_election(server: Weak<Server>, stop: Stop) {
    let mut majority_since = None;
    while let Some(server) = server.upgrade().filter(|server| server.awaits_first_leader() && !*stop.borrow()) {
        let members = server.status.borrow().members.clone();
        let supporters = server.voters_not_ahead().await;
        let missing: Vec<&str> = (members.members.iter())
            .filter(|(id, _)| members.is_voter(**id) && !supporters.contains(id))
            .map(|(_, member)| &*member.address)
            .collect();
        let has_majority = members.is_voter(server.config.id) && members.is_majority(&supporters);
        if has_majority && majority_since.is_none() && !missing.is_empty() {
            tracing::info!(?missing, "waiting up to {WAIT_FOR_ALL:?} for the other servers before the first election");
        }
        majority_since = has_majority.then(|| majority_since.unwrap_or_else(Instant::now));
        if majority_since.is_some_and(|since| missing.is_empty() || since.elapsed() >= WAIT_FOR_ALL) {
            server.run_for_office(server.current_vote()).await;
        }
        // At random, because servers with equal logs would otherwise split the vote every time.
        let pause_ms = server.config.election_ms_min + server.host.random.below(server.config.election_ms_max);
        drop(server);
        sleep(Duration::from_millis(pause_ms)).await;
    }
}

impl Server {
    /// Whether the log ends with the entry of a recovery.
    pub(crate) fn awaits_first_leader(&self) -> bool {
        self.log.summary().last.is_some_and(epoch::is_recovery)
    }

    /// This server, and the voters that answer and whose log reaches no further than its own.
    async fn voters_not_ahead(&self) -> BTreeSet<NodeId> {
        let id = self.config.id;
        let last_log = self.log.summary().last;
        let vote = Vote { term: self.current_vote().term + 1, node: id, committed: false };
        let members = self.status.borrow().members.clone();
        let others = members.members.iter().filter(|(other, _)| **other != id && members.is_voter(**other));
        let answers = others.map(async |(other, member)| {
            let rpc = Rpc::PreVote(VoteRequest { vote, last_log, leadership_transfer: false });
            let limit = Duration::from_millis(self.config.election_ms_max);
            let answer = timeout(limit, self.others.call(*other, member, rpc)).await;
            matches!(answer, Ok(Ok(RpcReply::PreVote(reply))) if reply.last_log <= last_log).then_some(*other)
        });
        join_all(answers).await.into_iter().flatten().chain([id]).collect()
    }

    /// Refuses a candidate that was recovered alone, and lacks entries that are committed here. Its later epoch would
    /// win the election against a cluster that is sound.
    pub(crate) fn check_candidate(&self, request: &VoteRequest) -> Result<(), RpcError> {
        let summary = self.log.summary();
        let recovery = request.last_log.filter(|last| epoch::is_recovery(*last));
        let Some((recovery, committed)) = recovery.zip(summary.committed.max(summary.purged)) else { return Ok(()) };
        // Servers that were recovered together compare their logs in the election.
        if self.awaits_first_leader() || recovery < committed || !epoch::conflict(recovery, committed) {
            return Ok(());
        }
        let reason = format!("the candidate was recovered without the committed entries up to {}", committed.index);
        Err(RpcError::Stopped { reason })
    }
}
