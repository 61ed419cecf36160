//! Reads that are never stale, on any server.
//!
//! A reader gets a read index from the leader, waits until its own server has applied it, and reads there. The
//! index is what the leader has applied: that includes every acknowledged write, and every other reader has seen
//! that much at most, since the leader applies an entry before it tells a follower to.
//!
//! [`Consensus::lease_read_index`] costs nothing but relies on clocks: see [`crate::promise`].
//! [`Consensus::confirmed_read_index`] asks a majority.

use std::time::Duration;

use openraft::ReadPolicy;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{LinearizableReadError, RaftError};
use openraft::rt::Instant as _;
use tokio::time::Instant;

use crate::application::Application;
use crate::error::{ReadError, Stopped};
use crate::handle::{Consensus, Server, leader};
use crate::promise::lease;
use crate::protocol::LogId;
use crate::raft::type_config::RaftId;

impl<A: Application> Consensus<A> {
    /// Whether the leader's lease guarantees that the local state is current. If so, reading it is as good as asking a
    /// majority first. Cheap: no waiting, no messages.
    pub fn check_lease(&self) -> Result<(), ReadError> {
        self.0.check_lease()
    }

    /// How old a leader's state may be: zero under its lease, otherwise the time since a majority last answered.
    pub fn unconfirmed_for(&self) -> Duration {
        if self.0.check_lease().is_ok() {
            return Duration::ZERO;
        }
        self.0.metrics.borrow_watched().last_quorum_acked.map_or(Duration::ZERO, |acked| acked.elapsed())
    }

    /// The index that a server must have applied before it may answer a read, according to the leader's lease. Only the
    /// leader knows it. Cheap: no waiting, no messages. One answer serves all reads that began before the call.
    pub fn lease_read_index(&self) -> Result<u64, ReadError> {
        self.0.check_lease()?;
        // A leader that has its lease has applied an entry.
        self.0.machine.last_applied().map(|id| id.index).ok_or(ReadError::Unconfirmed)
    }

    /// Returns the read index after a majority has confirmed that this server leads. Concurrent calls share the
    /// messages.
    pub async fn confirmed_read_index(&self) -> Result<u64, ReadError> {
        let server = &self.0;
        server.check_running().map_err(|Stopped(reason)| ReadError::Stopped { reason })?;
        if server.leading_term().is_none() {
            return Err(ReadError::NotLeader { leader: server.known_leader() });
        }
        server.served.verified.increment();
        let bound = Duration::from_millis(server.config.proposal_timeout_ms);
        let confirmed = tokio::select! {
            biased;
            confirmed = tokio::time::timeout(bound, server.raft.get_read_linearizer(ReadPolicy::ReadIndex)) => confirmed,
            // openraft does not answer while it waits for the disk.
            () = server.deposed() => return Err(ReadError::NotLeader { leader: server.known_leader() }),
        };
        match confirmed {
            Ok(Ok(confirmed)) => Ok(confirmed.read_log_id().index()),
            Ok(Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(to)))) => {
                Err(ReadError::NotLeader { leader: leader(to) })
            }
            Ok(Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)))) | Err(_) => {
                Err(ReadError::Unconfirmed)
            }
            Ok(Err(RaftError::Fatal(fatal))) => Err(ReadError::Stopped { reason: server.reason(&fatal) }),
        }
    }

    /// Waits until readers of this server's state see the entry at `read_index`, but not past `deadline`.
    pub async fn applied(&self, read_index: u64, deadline: Instant) -> Result<(), ReadError> {
        let applied = self.0.machine.applied();
        let is_reached = |applied: &Option<LogId>| applied.is_some_and(|id| id.index >= read_index);
        if is_reached(&applied.borrow()) {
            return Ok(());
        }
        if let Ok(Ok(_)) = tokio::time::timeout_at(deadline, applied.subscribe().wait_for(is_reached)).await {
            return Ok(());
        }
        self.0.check_running().map_err(|Stopped(reason)| ReadError::Stopped { reason })?;
        Err(ReadError::Behind { read_index, applied: applied.borrow().map(|id| id.index) })
    }

    /// Waits until a majority confirms this leader and the local state includes everything committed before the call.
    pub async fn read_index(&self) -> Result<(), ReadError> {
        let deadline = Instant::now() + Duration::from_millis(self.0.config.proposal_timeout_ms);
        let read_index = self.confirmed_read_index().await?;
        self.applied(read_index, deadline).await
    }
}

impl Server {
    /// Whether this server leads, has applied an entry of its own term, and knows that nobody has replaced it.
    fn check_lease(&self) -> Result<(), ReadError> {
        let me = RaftId(self.config.id);
        let metrics = self.metrics.borrow_watched();
        if let Err(fatal) = &metrics.running_state {
            return Err(ReadError::Stopped { reason: self.reason(fatal) });
        }
        if !self.leads(&metrics) {
            drop(metrics);
            return Err(ReadError::NotLeader { leader: self.known_leader() });
        }
        let term = metrics.current_term;
        let own_entry_applied = metrics.last_applied.is_some_and(|applied| applied.leader_id == term);
        let voters = metrics.membership_config.membership().get_joint_config();
        if !own_entry_applied || self.transfer.began_in(term) || !voters.iter().any(|set| set.contains(&me)) {
            return Err(ReadError::Unconfirmed);
        }
        // openraft keeps no lease for a leader that is a majority on its own.
        if voters.iter().all(|set| set.len() == 1 && set.contains(&me)) {
            return Ok(());
        }
        match metrics.last_quorum_acked {
            Some(acked) if acked.elapsed() < lease(self.config.election_ms_min) => Ok(()),
            _ => Err(ReadError::Unconfirmed),
        }
    }
}
