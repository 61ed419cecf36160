//! What a probe finds out about a database server.
//!
//! Observers send these to the leader. Missing fields have their default, so that releases can be mixed.

mod binlog;
mod channel;
mod filters;
mod group;
mod labels;
mod semi_sync;
mod version;

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

pub use self::binlog::{Binlog, BinlogFilters, BinlogFormat, Position};
pub use self::channel::{Channel, ChannelOptions, Thread, ThreadError};
pub use self::group::{Group, GroupKind};
pub use self::labels::{Labels, PromotionRule};
pub use self::semi_sync::{SemiSync, WaitRules};
pub use self::version::{Flavor, Version};
use crate::{Gtids, InstanceKey};

/// Why one server can't replicate from another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// The last step of each upgrade meets this one.
    NewerSource,
    Other(&'static str),
}

impl Obstacle {
    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::NewerSource => "the source is of a newer release",
            Self::Other(text) => text,
        }
    }
}

/// A database server at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Instance {
    /// Equal for two names of one server, and different for any other.
    pub identity: String,
    /// What it calls itself, if the settings say that this counts.
    pub own_name: Option<InstanceKey>,
    /// What its name resolves to, in order; nothing if that is an address itself.
    pub addresses: Vec<IpAddr>,
    pub server_id: u32,
    /// `server_uuid`; empty for MariaDB.
    pub uuid: String,
    /// The program and its release.
    pub version: Version,
    /// Seconds since it started.
    pub uptime_s: u64,
    /// When it started, in Unix time by its own clock. Equal in all answers of one process; `None` if that is not reported.
    pub started_s: Option<u64>,
    /// What it had committed when it started, or more: what came before a binary log that this process has opened.
    pub executed_at_start: Option<Gtids>,
    /// Where that binary log begins.
    pub binlog_at_start: Option<Position>,
    pub is_read_only: bool,
    /// `super_read_only`; `None` if it has no such setting.
    pub is_super_read_only: Option<bool>,
    /// Whether new sessions of MariaDB are read-only, whatever their privileges (`transaction_read_only`).
    pub is_transaction_read_only: bool,
    /// Whether a [fence](crate::Action::Fence) holds the lock that stops all commits of MariaDB; `None` if that is not
    /// reported.
    pub has_fence_lock: Option<bool>,
    /// MySQL's `offline_mode`, which lets only administrators in.
    pub is_offline: bool,
    /// Whether `max_connections` is reached.
    pub is_crowded: bool,
    /// `None` if it writes no binary log.
    pub binlog: Option<Binlog>,
    /// Whether it can serve and follow by GTID: MariaDB always, MySQL with `gtid_mode = ON`.
    pub has_gtids: bool,
    /// MySQL's `gtid_mode`; empty for MariaDB.
    pub gtid_mode: String,
    /// MariaDB's `gtid_strict_mode`.
    pub is_gtid_strict: bool,
    /// What it has committed. For MariaDB: `gtid_binlog_state` with `gtid_slave_pos`.
    pub executed: Gtids,
    /// What it has committed and can't send to a replica: MySQL's `gtid_purged`, or what MariaDB had before its oldest
    /// binary log.
    pub purged: Gtids,
    /// The replication filters that a new channel of it would get, as in [`Channel::filters`]; `None` if unknown.
    pub filters: Option<String>,
    /// Its scheduled events.
    pub events: Events,
    /// Those of a replica's own transactions that change no data, such as `FLUSH PRIVILEGES`.
    #[serde(rename = "emptied")]
    pub harmless: Gtids,
    /// What a replica of MariaDB had written itself before those. Its newer GTIDs hide that.
    #[serde(rename = "before_emptied")]
    pub before_harmless: Gtids,
    /// Whether the last four were read. They change seldom, and may be some seconds older than the rest.
    pub has_details: bool,
    /// Its sources, with the default channel first. Those of group replication are left out.
    pub channels: Vec<Channel>,
    /// The replicas that are connected to it, as far as they can be named.
    pub replicas: Vec<InstanceKey>,
    /// Semi-synchronous replication.
    pub semi_sync: SemiSync,
    /// Its replication group, or its Galera cluster.
    pub group: Option<Group>,
    /// What the operator's own queries say about it.
    pub labels: Labels,
    /// What became of this observer's heartbeat writes.
    pub writes: Writes,
}

/// A server's scheduled events.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Events {
    pub is_scheduler_on: bool,
    /// The database and the name of each that is enabled. A replica has them all disabled, and can't tell which were not.
    pub enabled: Vec<(String, String)>,
    /// When that list was read, in Unix time by the server's clock. It says nothing about an event that was altered later.
    pub listed_s: Option<u64>,
}

/// What became of an observer's heartbeat writes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Writes {
    /// It made none.
    #[default]
    Untested,
    /// The last one was committed.
    Committed,
    /// One has been waiting for longer than a probe may take, for no reason that the server gives.
    Stalled,
    /// One waits for a lock, such as a backup's.
    Blocked,
    DiskFull,
    /// The server refuses them with this message, mostly for want of a privilege.
    Refused(String),
}

impl Instance {
    /// The channel that gives it its place in a topology: the first.
    pub fn channel(&self) -> Option<&Channel> {
        self.channels.first()
    }

    /// The server above it in a topology: the primary of its group, or else the source of its first channel.
    pub fn upstream(&self) -> Option<&InstanceKey> {
        let group = self.group.as_ref().filter(|group| !group.is_primary);
        group.and_then(|group| group.primary.as_ref()).or_else(|| self.channel()?.source.as_ref())
    }

    pub fn channel_named(&self, name: &str) -> Option<&Channel> {
        self.channels.iter().find(|channel| channel.name == name)
    }

    /// Seconds behind its source; `None` if that is unknown.
    pub fn lag_s(&self) -> Option<u64> {
        self.labels.lag_s.or_else(|| self.channel()?.lag_s)
    }

    /// Whether both threads of its first channel work.
    pub fn is_replicating(&self) -> bool {
        self.channel().is_some_and(|it| it.receiver == Thread::Running && it.applier == Thread::Running)
    }

    /// Whether it has a channel of this name that could receive, but does not.
    pub fn is_stopped(&self, name: &str) -> bool {
        self.channel_named(name).is_some_and(|it| it.source.is_some() && it.receiver == Thread::Stopped)
    }

    /// Whether its binary log has what it has replicated, so that it can pass that on.
    pub fn relays(&self) -> bool {
        self.binlog.as_ref().is_some_and(|binlog| binlog.has_replicated)
    }

    /// What its binary log leaves out; `None` if that is unknown.
    pub(crate) fn binlog_filters(&self) -> Option<&BinlogFilters> {
        self.binlog.as_ref()?.filters.as_ref()
    }

    /// The transactions that were first committed here.
    pub fn own_transactions(&self) -> Gtids {
        self.executed.written_on(&self.uuid, self.server_id)
    }

    /// What it has committed, or has in a relay log.
    pub(crate) fn received(&self) -> Gtids {
        self.channels.iter().fold(self.executed.clone(), |all, channel| all.union(&channel.received))
    }

    /// What its replicas should all get. That leaves out what it has inherited and purged, which may be from a former
    /// source that they never had.
    pub(crate) fn passable(&self) -> Gtids {
        self.executed.without(&self.purged).union(&self.own_transactions())
    }

    /// Whether it lacks what it had in an earlier answer.
    pub(crate) fn has_less_than(&self, earlier: &Self) -> bool {
        self.has_gtids && earlier.passable().beyond(&self.executed) > 0
    }

    /// Whether this answer comes from a later process than that one.
    pub(crate) fn has_restarted_since(&self, earlier: &Self) -> bool {
        /// The default time-out of a probe. The answers to two probes can overtake each other by that much.
        const OVERTAKING_S: u64 = 2;
        match self.started_s.zip(earlier.started_s) {
            Some((started_s, earlier_s)) if started_s >= earlier_s => started_s > earlier_s,
            // Its clock was set back, or an observer of an earlier release has answered.
            _ => self.uptime_s.saturating_add(OVERTAKING_S) < earlier.uptime_s,
        }
    }

    /// The least that it is known to have had since an earlier answer. After a restart it may have lost transactions, and
    /// used their GTIDs again.
    pub(crate) fn least_since(&self, earlier: &Self) -> &Gtids {
        let is_restart = self.server_id == earlier.server_id && self.has_restarted_since(earlier);
        self.executed_at_start.as_ref().filter(|_| is_restart).unwrap_or(&self.executed)
    }

    /// Whether it may have acknowledged commits without waiting for a replica. A restart ends the waiting, and in
    /// MariaDB `read_only` doesn't stop all clients.
    pub(crate) fn may_have_committed_alone(&self) -> bool {
        let has_written = || self.executed_at_start.iter().any(|start| self.own_transactions().beyond(start) > 0);
        !self.semi_sync.is_in_force() && (!self.is_read_only || has_written())
    }

    /// Whether it is as a [fence](crate::Action::Fence) leaves it.
    pub fn is_fenced(&self) -> bool {
        let refuses_all = match (self.version.flavor, self.has_fence_lock) {
            (Flavor::Mysql, _) => self.is_super_read_only != Some(false),
            (Flavor::Mariadb, Some(has_lock)) => {
                self.is_transaction_read_only && (has_lock || !self.channels.is_empty())
            }
            // Observers of earlier releases report less.
            (Flavor::Mariadb, None) => self.is_transaction_read_only || !self.has_details,
        };
        self.is_read_only && refuses_all
    }

    /// Whether it skips the transactions with its own `server_id` when it replicates. A semi-synchronous replica of
    /// MariaDB in strict mode applies those that it lacks.
    pub(crate) fn skips_own_transactions(&self) -> bool {
        !(self.is_gtid_strict && self.semi_sync.is_replica_enabled)
    }

    /// Whether its events go on writing if their definer may ignore `read_only`, as in MariaDB.
    pub fn runs_events_when_read_only(&self) -> bool {
        self.events.is_scheduler_on && self.is_super_read_only.is_none()
    }

    /// Whether it lacks transactions that `source` can no longer send.
    pub fn needs_purged_logs_of(&self, source: &Self) -> bool {
        self.has_gtids && source.purged.beyond(&self.executed) > 0
    }

    /// Why it can't replicate from `source`, if there is a reason.
    pub fn obstacle_to_following(&self, source: &Self) -> Option<&'static str> {
        self.obstacle(source).map(Obstacle::text)
    }

    pub(crate) fn obstacle(&self, source: &Self) -> Option<Obstacle> {
        let Some(theirs) = &source.binlog else { return Some(Obstacle::Other("the source writes no binary log")) };
        let own = self.binlog.as_ref().filter(|binlog| binlog.has_replicated);
        let obstacles = [
            (self.server_id == source.server_id, "both have the same server_id"),
            (!self.uuid.is_empty() && self.uuid == source.uuid, "both have the same server_uuid"),
            (!source.channels.is_empty() && !theirs.has_replicated, "the source does not log what it replicates"),
            (self.version.flavor != source.version.flavor, "one is MySQL and the other MariaDB"),
            (own.is_some_and(|own| own.format < theirs.format), "it can't log the source's binlog_format"),
        ];
        let obstacle = obstacles.into_iter().find_map(|(applies, text)| applies.then_some(Obstacle::Other(text)));
        obstacle.or((self.version.series() < source.version.series()).then_some(Obstacle::NewerSource))
    }
}
