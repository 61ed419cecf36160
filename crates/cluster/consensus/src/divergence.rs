//! A server that has committed entries which its cluster lacks.
//!
//! Raft rules that out, unless a [recovery](crate::recovered) went ahead without this server, or another one
//! [went back in time](crate::witnesses) unnoticed. This server then has the only copy of acknowledged writes, and has
//! applied them. So it refuses to follow, and keeps them for the operator.

use std::sync::Weak;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::epoch;
use crate::error::RpcError;
use crate::handle::Server;
use crate::protocol::{LogId, Vote};
use crate::raft::chores::Stop;

/// The log records a commit with the next batch. This records the last one too, so that a crash doesn't hide it.
pub(crate) async fn record_commits(server: Weak<Server>, stop: Stop) {
    let mut recorded = None;
    while let Some(server) = server.upgrade().filter(|server| server.check_running().is_ok() && !*stop.borrow()) {
        let committed = server.log.summary().committed;
        if std::mem::replace(&mut recorded, committed) != committed {
            server.log.sync_committed();
        }
        let pause = Duration::from_millis(server.config.election_ms_min);
        drop(server);
        tokio::time::sleep(pause).await;
    }
}

impl Server {
    /// Refuses a leader whose log lacks an entry that is committed here. `entries` are ids from that leader's log.
    ///
    /// For the rest of its term even its heartbeats are refused, so neither side takes this server for a follower.
    pub(crate) fn check_history(&self, leader: Vote, entries: impl IntoIterator<Item = LogId>) -> Result<(), RpcError> {
        let summary = self.log.summary();
        let Some(committed) = summary.committed.max(summary.purged) else { return Ok(()) };
        let has_diverged = if leader.term == committed.term {
            // Two leaders of one term give different entries the same ids.
            summary.vote.is_some_and(|vote| vote.committed && vote.term == leader.term && vote.node != leader.node)
        } else {
            leader.term > committed.term && entries.into_iter().any(|entry| epoch::conflict(entry, committed))
        };
        if !has_diverged && self.diverged_term.load(Ordering::Relaxed) != leader.term {
            return Ok(());
        }
        let reason = format!(
            "this server has committed entries (up to {}) that the cluster lacks, and can't follow it; \
             `quorate doctor` says how to save them",
            committed.index
        );
        if self.diverged_term.swap(leader.term, Ordering::Relaxed) != leader.term {
            tracing::error!("{reason}");
        }
        Err(RpcError::Stopped { reason })
    }

    /// Whether this server has refused a leader for that reason, and follows no later one.
    pub(crate) fn has_diverged(&self) -> bool {
        let refused_term = self.diverged_term.load(Ordering::Relaxed);
        let vote = self.current_vote();
        refused_term > 0 && !(vote.committed && vote.term > refused_term)
    }
}
