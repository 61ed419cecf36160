//! What an operator can ask for, and what comes of it.

use std::fmt;

use quorate_topology::InstanceKey;
use regex::RegexSet;

/// A change to a topology or to one server. The first key is the server that it is about; a second one is the new
/// source. A pattern selects replicas by `host:port`. Of several channels, the first is meant.
#[derive(Clone, Debug)]
pub enum Refactoring {
    /// Moves it below any server, by the best method.
    Relocate(InstanceKey, InstanceKey),
    /// Moves its replicas below any server, by the best method.
    RelocateReplicas(InstanceKey, InstanceKey, Option<RegexSet>),
    /// Moves it below the source of its source.
    MoveUp(InstanceKey),
    /// Moves its replicas below its source.
    MoveUpReplicas(InstanceKey, Option<RegexSet>),
    /// Moves it below a sibling.
    MoveBelow(InstanceKey, InstanceKey),
    /// Moves it below any server, but only by GTID.
    MoveByGtid(InstanceKey, InstanceKey),
    /// Moves its replicas below any server, but only by GTID.
    MoveReplicasByGtid(InstanceKey, InstanceKey, Option<RegexSet>),
    /// Points it at its source again, under that server's present name. With a different server, this relocates it.
    Repoint(InstanceKey, Option<InstanceKey>),
    /// Points its replicas at it again.
    RepointReplicas(InstanceKey, Option<RegexSet>),
    /// Moves its replicas below the most advanced of them. That one comes first in the result. It need not answer.
    Regroup(InstanceKey),
    /// Regroups its replicas below the most advanced of them, but only by GTID.
    RegroupByGtid(InstanceKey),
    /// Lets it change places with its source, which must not be a primary.
    TakeSource(InstanceKey),
    /// Moves its siblings below it. It comes first in the result.
    TakeSiblings(InstanceKey),
    /// Lets its source, a primary, replicate from it too.
    MakeCoPrimary(InstanceKey),
    /// Stops replication, and spoils the name of the source so that nobody starts it by mistake.
    Detach(InstanceKey),
    /// Undoes that, and starts replication.
    Reattach(InstanceKey),
    /// Removes its channel.
    Reset(InstanceKey),
    /// Skips the transaction at which its applier has failed, and starts replication.
    Skip(InstanceKey),
    /// Starts replication.
    Start(InstanceKey),
    /// Stops replication.
    Stop(InstanceKey),
    /// Stops replication once the relay log is applied.
    StopNicely(InstanceKey),
    /// Stops and starts replication.
    Restart(InstanceKey),
    /// Sets its delay in seconds.
    Delay(InstanceKey, u64),
    /// Lets it follow its source by GTID, or by file and position.
    SetGtid(InstanceKey, bool),
    /// Turns on or off that its commits wait for replicas.
    SetSemiSyncSource(InstanceKey, bool),
    /// Turns on or off that it acknowledges what it receives.
    SetSemiSyncReplica(InstanceKey, bool),
    /// Commits an empty transaction on its cluster's primary for each of its errant ones. The primary comes second in
    /// the result.
    InjectErrant(InstanceKey),
    /// Deletes its binary logs, and makes it forget its errant transactions.
    ForgetErrant(InstanceKey),
    /// Names its binary logs that have errant transactions. Changes nothing.
    LocateErrant(InstanceKey),
    /// Makes it read-only.
    SetReadOnly(InstanceKey),
    /// Makes it writable.
    SetWritable(InstanceKey),
    /// Starts a new binary log.
    FlushBinlogs(InstanceKey),
    /// Deletes its binary logs before a file, if all its replicas have applied them.
    PurgeBinlogs {
        key: InstanceKey,
        /// The first file that stays.
        file: String,
        /// Whether to do it whatever the replicas have applied.
        is_forced: bool,
    },
    /// Kills the statement of one session.
    Kill(InstanceKey, u64),
}

/// What a refactoring has done.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Refactored {
    /// The servers that were changed, by their canonical names. The picture has their new state. A refactoring of a
    /// single server always names that server first.
    pub servers: Vec<InstanceKey>,
    /// What was found or done on the way. For [`Refactoring::LocateErrant`], the names of the binary logs.
    pub lines: Vec<String>,
    /// The replicas that could not be moved, each with the reason. If none could, the refactoring fails instead.
    pub failures: Vec<(InstanceKey, String)>,
}

impl Refactoring {
    /// The server that it is about.
    pub fn key(&self) -> &InstanceKey {
        self.parts().1
    }

    /// The new source, if it names one. That may be in a different cluster.
    pub fn destination(&self) -> Option<&InstanceKey> {
        match self {
            Self::Relocate(_, below)
            | Self::RelocateReplicas(_, below, _)
            | Self::MoveBelow(_, below)
            | Self::MoveByGtid(_, below)
            | Self::MoveReplicasByGtid(_, below, _) => Some(below),
            Self::Repoint(_, below) => below.as_ref(),
            _ => None,
        }
    }

    /// Its name in the audit, which is that of its route.
    pub fn name(&self) -> &'static str {
        self.parts().0
    }

    fn parts(&self) -> (&'static str, &InstanceKey) {
        match self {
            Self::Relocate(key, _) => ("relocate", key),
            Self::RelocateReplicas(key, ..) => ("relocate-replicas", key),
            Self::MoveUp(key) => ("move-up", key),
            Self::MoveUpReplicas(key, _) => ("move-up-replicas", key),
            Self::MoveBelow(key, _) => ("move-below", key),
            Self::MoveByGtid(key, _) => ("move-below-gtid", key),
            Self::MoveReplicasByGtid(key, ..) => ("move-replicas-gtid", key),
            Self::Repoint(key, _) => ("repoint", key),
            Self::RepointReplicas(key, _) => ("repoint-replicas", key),
            Self::Regroup(key) => ("regroup-replicas", key),
            Self::RegroupByGtid(key) => ("regroup-replicas-gtid", key),
            Self::TakeSource(key) => ("take-master", key),
            Self::TakeSiblings(key) => ("take-siblings", key),
            Self::MakeCoPrimary(key) => ("make-co-master", key),
            Self::Detach(key) => ("detach-replica", key),
            Self::Reattach(key) => ("reattach-replica", key),
            Self::Reset(key) => ("reset-replica", key),
            Self::Skip(key) => ("skip-query", key),
            Self::Start(key) => ("start-replica", key),
            Self::Stop(key) => ("stop-replica", key),
            Self::StopNicely(key) => ("stop-replica-nice", key),
            Self::Restart(key) => ("restart-replica", key),
            Self::Delay(key, _) => ("delay-replication", key),
            Self::SetGtid(key, true) => ("enable-gtid", key),
            Self::SetGtid(key, false) => ("disable-gtid", key),
            Self::SetSemiSyncSource(key, true) => ("enable-semi-sync-master", key),
            Self::SetSemiSyncSource(key, false) => ("disable-semi-sync-master", key),
            Self::SetSemiSyncReplica(key, true) => ("enable-semi-sync-replica", key),
            Self::SetSemiSyncReplica(key, false) => ("disable-semi-sync-replica", key),
            Self::InjectErrant(key) => ("gtid-errant-inject-empty", key),
            Self::ForgetErrant(key) => ("gtid-errant-reset-master", key),
            Self::LocateErrant(key) => ("locate-gtid-errant", key),
            Self::SetReadOnly(key) => ("set-read-only", key),
            Self::SetWritable(key) => ("set-writeable", key),
            Self::FlushBinlogs(key) => ("flush-binary-logs", key),
            Self::PurgeBinlogs { key, .. } => ("purge-binary-logs", key),
            Self::Kill(key, _) => ("kill-query", key),
        }
    }
}

impl Refactored {
    pub(super) fn of(servers: &[&InstanceKey]) -> Self {
        Self { servers: servers.iter().copied().cloned().collect(), ..Self::default() }
    }
}

impl fmt::Display for Refactored {
    /// One line for the audit. Failures come first, since long lines are cut.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let failures = self.failures.iter().map(|(key, reason)| format!("{key} was not moved: {reason}"));
        let parts: Vec<String> = failures.chain(self.lines.iter().cloned()).collect();
        f.write_str(&if parts.is_empty() { "done".to_owned() } else { parts.join("; ") })
    }
}
