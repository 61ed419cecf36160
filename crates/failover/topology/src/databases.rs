//! The seam to database servers: what can be asked of them and done to them.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::pin::Pin;

use serde::{Deserialize, Serialize};

use crate::{ChannelOptions, Events, Gtids, Instance, InstanceKey, Position, WaitRules};

/// The future of a call. Dropping it abandons the call; a statement that was sent may still take effect.
pub type Call<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// All database servers, real or simulated. Each call ends within a time-out of the implementation, and never waits for
/// a call to a different server. A probe never waits for an action.
pub trait Databases: Send + Sync + 'static {
    /// Reads the state of a server.
    fn probe<'a>(&'a self, key: &'a InstanceKey, heartbeat: Heartbeat) -> Call<'a, Result<Instance, ProbeError>>;

    /// Reads the state of a server without a write. Its [details](Instance::has_details) are as fresh as the rest.
    fn inspect<'a>(&'a self, key: &'a InstanceKey) -> Call<'a, Result<Instance, ProbeError>> {
        self.probe(key, Heartbeat::Skip)
    }

    /// Says where to look for a server whose name no longer resolves.
    fn remember(&self, _key: &InstanceKey, _address: &LastAddress) {}

    /// Says whether a server must not be sent our password. By default any server may.
    fn set_untrusted(&self, _key: &InstanceKey, _is_untrusted: bool) {}

    /// Counts the rows of these tables, or of all that a copy must have. Tables that don't exist are left out.
    fn count_rows<'a>(
        &'a self,
        _key: &'a InstanceKey,
        _only: Option<&'a [Table]>,
    ) -> Call<'a, Result<BTreeMap<Table, u64>, ActionError>> {
        Box::pin(async { Err(ActionError("its rows can't be counted".to_owned())) })
    }

    /// Changes a server. Returns lines for the audit, if it has done or found anything that the action doesn't imply.
    fn act<'a>(&'a self, key: &'a InstanceKey, action: &'a Action) -> Call<'a, Result<Vec<String>, ActionError>>;

    /// Closes the connections to a server that is no longer probed.
    fn forget(&self, key: &InstanceKey);
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("{database}.{name}")]
pub struct Table {
    pub database: String,
    pub name: String,
}

/// Where a server last answered. Docker and Kubernetes drop the name of a container that has died.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LastAddress {
    /// What its name resolved to.
    pub addresses: Vec<IpAddr>,
    /// Its [identity](Instance::identity). A different server may have the address by now.
    pub identity: String,
}

/// Whether a probe also writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Heartbeat {
    /// It only reads.
    #[default]
    Skip,
    /// It starts a write, if the server is writable and the last one has ended. It does not wait for the write.
    Write,
}

/// Why a probe failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct ProbeError {
    /// What that says about the server.
    pub symptom: Symptom,
    /// The details, for people.
    pub message: String,
}

/// What a failed probe says about a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Symptom {
    /// A new connection was refused, reset, or found no route.
    Gone,
    /// No answer came in time.
    Silent,
    /// It answers simple statements, but others don't return.
    Hung,
    /// It answers only simple statements, and says that its disk is full.
    DiskFull,
    /// It lives, but has no connection left.
    TooManyConnections,
    /// It lives, but refuses our account or a statement, or its answer can't be read.
    Refusing,
    /// The observer itself can't try: it can't resolve the name, or has no socket left.
    Untried,
}

/// A change to a server. All but [`Action::SkipTransaction`], [`Action::Kill`], [`Action::RotateBinlog`] and
/// [`Action::Clone`] may be repeated without harm. The first text of a variant names a channel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Starts the applier, and keeps the relay log. MariaDB would discard it if both threads are stopped.
    StartApplier(String),
    /// Starts only the receiver. Fails if that would discard the only copy of a transaction.
    StartReceiver(String),
    /// Stops the applier, and kills a long statement of it that can be rolled back.
    InterruptApplier(String),
    StopReceiver(String),
    /// Stops and starts a receiver that runs, to see whether its source accepts it. Does nothing unless the applier
    /// runs, since the relay log could be lost.
    Reconnect(String),
    /// Starts both threads.
    Start(String),
    /// Starts both threads of a stopped channel. The applier goes no further than this position of the source.
    StartUntil(String, Position),
    /// Stops both threads.
    Stop(String),
    /// Starts an applier of MariaDB that has stopped because a harmless transaction has taken the next GTID's number.
    PassHarmless(String),
    /// Names and kills the sessions whose locks the applier waits for.
    KillBlockers(String),
    /// Stops a channel and points it at a source, which discards its relay log. It stays stopped. A channel that exists
    /// keeps its account and options; a new one gets the configured account.
    Follow {
        channel: String,
        source: InstanceKey,
        /// Where to continue.
        from: Resume,
        /// The options, if the channel is new.
        options: ChannelOptions,
    },
    /// Fails unless a new channel with these options could log in to this source and replicate. Fetches nothing.
    TryFollowing(InstanceKey, ChannelOptions),
    /// Stops and removes a channel, if it exists.
    Reset(String),
    /// Stops a channel and puts `//` in front of its source's host, so that it can't be started by mistake.
    Detach(String),
    /// Undoes that. The channel stays stopped.
    Reattach(String),
    /// Sets a channel's delay in seconds.
    Delay(String, u64),
    /// Skips the transaction at which the applier has stopped.
    SkipTransaction(String),
    /// Sets `read_only`, and `super_read_only` if there is one. Kills sessions that keep that from taking effect for
    /// longer than the grace time.
    SetReadOnly {
        /// The grace time; `None` kills nothing.
        grace_ms: Option<u64>,
    },
    /// Clears both, and allows privileged writes.
    SetWritable,
    /// Stops all writes, whoever makes them: sets `read_only` as above, refuses the accounts that may ignore that, and
    /// disconnects all clients. This is the only way in which a primary is closed.
    Fence {
        /// How long running writes may take to end.
        grace_ms: u64,
    },
    /// Ends the lock of a fence on MariaDB, which stops appliers too. New sessions stay read-only.
    ReleaseFenceLock,
    /// Undoes what a fence adds to `read_only` on MariaDB, and kills the sessions that it has made read-only.
    AllowPrivilegedWrites,
    /// Enables these events, and starts the scheduler if it is to run. Replicas then disable them.
    StartEvents(Events),
    /// Stops the scheduler.
    StopEvents,
    /// Marks its enabled events as those of a replica, without logging that. It clears `super_read_only`.
    DisableEvents,
    /// Kills all sessions but those of replication, of the server itself, and of our own account. Waits until they are
    /// gone.
    KillClients,
    /// Kills the clients and the readers of the binary log that came over the network, and so may have looked up a name.
    KillRemoteClients,
    /// Like [`Action::KillClients`], but only if a lock such as a backup's holds up all writes. MariaDB does not say who has it.
    BreakGlobalLock,
    /// Kills the sessions that send the binary log to these host names or addresses.
    DisconnectReplicas(Vec<String>),
    /// Kills the statement of one session.
    Kill(u64),
    /// Changes nothing. Returns a line for each privilege that our account lacks, and each setting that loses commits.
    ReviewRequirements,
    /// Changes nothing. Returns a line if the replication account would not work.
    ReviewReplicationAccount,
    /// Changes nothing. Returns a line for each risky setting.
    ReviewSettings,
    /// Fails unless a channel has applied its relay log, or its source still has all of that.
    VerifyRelayLogIsSpare(String),
    /// Fails if a fence with this grace time would kill a write, or have to wait for a long rollback. Kills nothing.
    VerifyNoBatch {
        /// The grace time.
        grace_ms: u64,
    },
    /// Makes commits wait for a replica, without a timeout.
    RequireSemiSync,
    /// Says how commits wait, once they do.
    SetWaitRules(WaitRules),
    /// Turns on or off that commits wait for replicas.
    SetSemiSyncSource(bool),
    /// Ends the wait of commits that no replica will acknowledge, because it had received them before it began to.
    ReleaseCommits,
    /// Turns on or off that it acknowledges what it receives. Reconnects receivers, so that this takes effect.
    SetSemiSyncReplica(bool),
    /// Commits an empty transaction for each of these (MySQL).
    InjectEmpty(Gtids),
    /// Deletes all binary logs, and forgets these transactions. Replication must be stopped.
    ForgetTransactions(Gtids),
    /// Names the binary logs that have any of these transactions (MySQL).
    Locate(Gtids),
    /// Starts a new binary log.
    RotateBinlog,
    /// Deletes the binary logs before this one.
    PurgeBinlogs(String),
    /// Copies binary logs into a new file on this machine.
    SaveBinlogs {
        file: PathBuf,
        /// The transactions that need no saving. The copy begins with the first log that has any other. `None` copies all
        /// logs.
        shared: Option<Gtids>,
    },
    /// Fails unless our account may count the rows of all tables.
    VerifyCounting,
    /// Fails unless it can take part in a clone (MySQL).
    VerifyClone,
    /// Fails if it has tables that a clone would leave empty.
    VerifyTablesAreCloned,
    /// Replaces all its data by that of this donor (MySQL). It then restarts.
    Clone(InstanceKey),
    /// Changes nothing. Returns a line that says how far a clone has got.
    ReviewClone,
}

/// Where a replica continues with a new source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Resume {
    /// After the transactions that it has committed, including those that it wrote as a primary.
    Gtids,
    /// At this place in the source's binary log.
    At(Position),
}

/// Why an action failed. Parts of it may have taken effect.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ActionError(pub String);

/// Actions on one server, in order. The first that fails ends them, unless it is optional. A probe follows in any case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Task {
    pub key: InstanceKey,
    /// The actions; none for only a probe.
    pub actions: Vec<Action>,
}

impl Task {
    /// Whether the task goes on if this action of it fails. A plugin that is missing, say, must not prevent a
    /// promotion.
    pub fn is_optional(&self, action: &Action) -> bool {
        use Action::*;
        let prepares = matches!(
            action,
            StartApplier(_)
                | InterruptApplier(_)
                | KillBlockers(_)
                | KillRemoteClients
                | StopEvents
                | PassHarmless(_)
                | SetWaitRules(_)
                | SetSemiSyncSource(_)
                | SetSemiSyncReplica(_)
        );
        prepares && self.actions.last() != Some(action)
    }
}
