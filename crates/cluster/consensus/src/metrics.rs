//! What consensus measures. Metrics that Consul has too use its names. Times are in milliseconds.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_base::metrics::{Counter, Gauge, MetricName, Registry, Sample};
use tokio::time::Instant;

use crate::application::{SnapshotSink, SnapshotSource};
use crate::protocol::{NodeId, Rpc};
use crate::status::{Role, Status};
use crate::syncs::RecentSyncs;

/// The metrics of one server.
#[derive(Clone, Default)]
pub(crate) struct Metrics {
    pub(crate) log: LogMetrics,
    /// The time to make a copy of the state.
    pub(crate) fsm_snapshot: Sample,
    /// The time to restore the state from a snapshot.
    pub(crate) fsm_restore: Sample,
    /// The time that the last restore took.
    pub(crate) fsm_last_restore: Gauge,
    /// The time to apply a batch.
    pub(crate) fsm_apply_batch: Sample,
    /// The number of entries in a batch.
    pub(crate) fsm_apply_batch_entries: Sample,
    /// The number of entries in the last batch. Consul has both this gauge and the sample.
    pub(crate) commit_entries: Gauge,
    /// The time until the first byte of a snapshot is written.
    pub(crate) snapshot_create: Sample,
    /// The time to write and sync a snapshot.
    pub(crate) snapshot_persist: Sample,
    /// The time to encode the state into a snapshot, without the final sync.
    pub(crate) fsm_persist: Sample,
    /// The total time for a snapshot.
    pub(crate) snapshot_take: Sample,
    /// The size of the newest snapshot.
    pub(crate) snapshot_bytes: Gauge,
    /// On a leader with followers, the time since it last heard from a majority of them.
    last_contact: Sample,
    state_leader: Counter,
    state_candidate: Counter,
    state_follower: Counter,
    leader_changes: Counter,
    term: Gauge,
}

#[derive(Clone, Default)]
pub(crate) struct LogMetrics {
    /// The time for one sync.
    pub(crate) sync: Sample,
    /// The times of the last ones.
    pub(crate) recent_syncs: RecentSyncs,
    /// How many entries shared it.
    batch_entries: Sample,
    /// How many bytes shared it.
    batch_bytes: Sample,
    /// On a leader, the time to write and sync a batch.
    dispatch: Sample,
    /// How many entries the last batch had.
    dispatch_entries: Gauge,
    /// The disk space that the log's files take.
    pub(crate) bytes: Gauge,
    /// The number of files.
    pub(crate) files: Gauge,
    /// 1 while there is no room for the next log file.
    pub(crate) disk_full: Gauge,
    /// Whether this server is the leader.
    leads: std::sync::Arc<AtomicBool>,
}

impl Metrics {
    pub(crate) fn new(registry: &Registry) -> Self {
        Self {
            log: LogMetrics {
                sync: registry.sample("quorate.log.sync"),
                recent_syncs: RecentSyncs::default(),
                batch_entries: registry.sample("quorate.log.batch_entries"),
                batch_bytes: registry.sample("quorate.log.batch_bytes"),
                dispatch: registry.sample("consul.raft.leader.dispatchLog"),
                dispatch_entries: registry.gauge("consul.raft.leader.dispatchNumLogs"),
                bytes: registry.gauge("quorate.log.bytes"),
                files: registry.gauge("quorate.log.files"),
                disk_full: registry.gauge("quorate.log.disk_full"),
                leads: std::sync::Arc::default(),
            },
            fsm_snapshot: registry.sample("consul.raft.fsm.snapshot"),
            fsm_restore: registry.sample("consul.raft.fsm.restore"),
            fsm_last_restore: registry.gauge("consul.raft.fsm.lastRestoreDuration"),
            fsm_apply_batch: registry.sample("consul.raft.fsm.applyBatch"),
            fsm_apply_batch_entries: registry.sample("consul.raft.fsm.applyBatchNum"),
            commit_entries: registry.gauge("consul.raft.commitNumLogs"),
            snapshot_create: registry.sample("consul.raft.snapshot.create"),
            snapshot_persist: registry.sample("consul.raft.snapshot.persist"),
            fsm_persist: registry.sample("consul.fsm.persist"),
            snapshot_take: registry.sample("consul.raft.snapshot.takeSnapshot"),
            snapshot_bytes: registry.gauge("quorate.snapshot.bytes"),
            last_contact: registry.sample("consul.raft.leader.lastContact"),
            state_leader: registry.counter("consul.raft.state.leader"),
            state_candidate: registry.counter("consul.raft.state.candidate"),
            state_follower: registry.counter("consul.raft.state.follower"),
            leader_changes: registry.counter("quorate.raft.leader_changes"),
            term: registry.gauge("quorate.raft.term"),
        }
    }

    /// Records that the state was restored from a snapshot.
    pub(crate) fn restored(&self, elapsed: Duration) {
        self.fsm_restore.record_duration(elapsed);
        self.fsm_last_restore.set(elapsed.as_secs_f64() * 1000.0);
    }

    /// Records that a batch of entries was applied.
    pub(crate) fn applied(&self, entries: usize, elapsed: Duration) {
        self.fsm_apply_batch.record_duration(elapsed);
        self.fsm_apply_batch_entries.record(entries as f64);
        self.commit_entries.set(entries as f64);
    }
}

impl LogMetrics {
    /// Records that a batch was written and synced.
    pub(crate) fn wrote(&self, entries: usize, bytes: u64, elapsed: Duration) {
        self.batch_entries.record(entries as f64);
        self.batch_bytes.record(bytes as f64);
        if entries > 0 && self.leads.load(Ordering::Relaxed) {
            self.dispatch.record_duration(elapsed);
            self.dispatch_entries.set(entries as f64);
        }
    }
}

/// What a server measures about the requests of others.
#[derive(Clone, Default)]
pub(crate) struct ServedMetrics {
    append: Sample,
    heartbeat: Sample,
    snapshot: Sample,
    vote: Sample,
    /// How often a majority was asked whether this server still leads.
    pub(crate) verified: Counter,
    /// How often this server campaigned to replace a leader that was gone.
    pub(crate) leaders_missed: Counter,
    /// How often this server stepped down because no majority answered.
    pub(crate) resignations: Counter,
}

impl ServedMetrics {
    pub(crate) fn new(registry: &Registry) -> Self {
        Self {
            append: registry.sample("consul.raft.rpc.appendEntries"),
            heartbeat: registry.sample("consul.raft.rpc.processHeartbeat"),
            snapshot: registry.sample("consul.raft.rpc.installSnapshot"),
            vote: registry.sample("consul.raft.rpc.requestVote"),
            verified: registry.counter("consul.raft.verify_leader"),
            leaders_missed: registry.counter("consul.raft.transition.heartbeat_timeout"),
            resignations: registry.counter("consul.raft.transition.leader_lease_timeout"),
        }
    }

    /// The times to answer requests of this kind.
    pub(crate) fn times(&self, rpc: &Rpc) -> Option<&Sample> {
        match rpc {
            Rpc::AppendEntries(_) => Some(&self.append),
            Rpc::Heartbeat(_) => Some(&self.heartbeat),
            Rpc::InstallSnapshot(_) => Some(&self.snapshot),
            Rpc::Vote(_) | Rpc::PreVote(_) | Rpc::EarlyPreVote(_) => Some(&self.vote),
            Rpc::TransferLeader(_) | Rpc::CheckMembership { .. } | Rpc::Compare { .. } => None,
        }
    }
}

/// What a leader measures about one of its followers.
pub(crate) struct FollowerMetrics {
    append: Sample,
    entries: Sample,
    heartbeat: Sample,
    snapshot: Sample,
}

impl FollowerMetrics {
    pub(crate) fn new(registry: &Registry, follower: NodeId) -> Self {
        let follower = follower.to_string();
        let sample = |name| registry.sample(MetricName::with_labels(name, &[("peer_id", &follower)]));
        Self {
            append: sample("consul.raft.replication.appendEntries.rpc"),
            entries: sample("consul.raft.replication.appendEntries.logs"),
            heartbeat: sample("consul.raft.replication.heartbeat"),
            snapshot: sample("consul.raft.replication.installSnapshot"),
        }
    }

    /// Counts the entries in a request, and returns the times that the follower takes for requests of this kind.
    pub(crate) fn send(&self, rpc: &Rpc) -> Option<&Sample> {
        match rpc {
            Rpc::AppendEntries(request) => {
                self.entries.record(request.entries.len() as f64);
                Some(&self.append)
            }
            Rpc::Heartbeat(_) => Some(&self.heartbeat),
            Rpc::InstallSnapshot(_) => Some(&self.snapshot),
            _ => None,
        }
    }
}

/// Counts changes of role and of leader.
pub(crate) struct RoleCounter {
    metrics: Metrics,
    role: Option<Role>,
    leader: Option<NodeId>,
}

impl RoleCounter {
    pub(crate) fn new(metrics: Metrics) -> Self {
        Self { metrics, role: None, leader: None }
    }

    /// Compares a status with the previous one. `since_majority` is how long ago a leader sent the last message that a
    /// majority acknowledged.
    pub(crate) fn observe(&mut self, status: &Status, since_majority: Option<Duration>) {
        let metrics = &self.metrics;
        metrics.term.set(status.term as f64);
        let before = self.role.replace(status.role);
        let follows = |role: Role| matches!(role, Role::Learner | Role::Follower);
        let as_before = before == Some(status.role) || before.is_some_and(follows) && follows(status.role);
        if !as_before {
            match status.role {
                // Consul has no role for a server that does not vote.
                Role::Learner | Role::Follower => metrics.state_follower.increment(),
                Role::Candidate => metrics.state_candidate.increment(),
                Role::Leader => metrics.state_leader.increment(),
                Role::Stopped => {}
            }
        }
        metrics.log.leads.store(status.role == Role::Leader, Ordering::Relaxed);
        if status.leader.is_some() && status.leader != self.leader {
            self.leader = status.leader;
            metrics.leader_changes.increment();
        }
        let has_followers = status.members.members.len() > 1;
        if let Some(contact) = since_majority.filter(|_| has_followers && status.role == Role::Leader) {
            metrics.last_contact.record_duration(contact);
        }
    }
}

/// A snapshot source that records when writing begins and how long it takes.
pub(crate) struct Measured {
    pub(crate) source: Box<dyn SnapshotSource>,
    pub(crate) since: Instant,
    pub(crate) create: Sample,
    pub(crate) persist: Sample,
}

impl SnapshotSource for Measured {
    fn write(self: Box<Self>, sink: &mut dyn SnapshotSink) -> io::Result<()> {
        self.create.record_duration(self.since.elapsed());
        let started = Instant::now();
        self.source.write(sink)?;
        self.persist.record_duration(started.elapsed());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::metrics::Value;

    use super::*;

    fn total(registry: &Registry, name: &str) -> f64 {
        let readings = registry.read().readings;
        match readings.iter().find(|reading| reading.name.name == name).unwrap().value {
            Value::Counter { total, .. } => total,
            ref other => panic!("{other:?}"),
        }
    }

    #[test]
    fn each_change_of_role_or_leader_is_counted_once() {
        let registry = Registry::default();
        let mut counter = RoleCounter::new(Metrics::new(&registry));
        let one = Some(NodeId::from_u128(1));
        let two = Some(NodeId::from_u128(2));
        let seen = [
            (Role::Learner, None),
            (Role::Follower, None),
            (Role::Candidate, None),
            (Role::Leader, one),
            (Role::Leader, one),
            (Role::Follower, None),
            (Role::Follower, two),
        ];
        for (role, leader) in seen {
            counter.observe(&Status { role, leader, ..Status::default() }, None);
        }
        assert_eq!(total(&registry, "consul.raft.state.follower"), 2.0);
        assert_eq!(total(&registry, "consul.raft.state.candidate"), 1.0);
        assert_eq!(total(&registry, "consul.raft.state.leader"), 1.0);
        assert_eq!(total(&registry, "quorate.raft.leader_changes"), 2.0);
    }
}
