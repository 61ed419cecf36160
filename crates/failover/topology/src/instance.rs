//! What a probe finds out about a database server.
//!
//! Observers send these to the leader. Missing fields have their default, so that releases can be mixed.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::{Gtids, InstanceKey};

/// The obstacle that the last step of each upgrade meets.
pub(crate) const NEWER_SOURCE: &str = "the source is of a newer release";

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
    /// `server_id`.
    pub server_id: u32,
    /// `server_uuid`; empty for MariaDB.
    pub uuid: String,
    /// The program and its release.
    pub version: Version,
    /// Seconds since it started.
    pub uptime_s: u64,
    /// `read_only`.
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
    /// The transactions with which a replica has emptied its `MEMORY` tables after a restart.
    pub emptied: Gtids,
    /// What a replica of MariaDB had written itself before those. Its newer GTIDs hide that.
    pub before_emptied: Gtids,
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
    /// `event_scheduler`.
    pub is_scheduler_on: bool,
    /// The database and the name of each that is enabled. A replica has them all disabled, and can't tell which were not.
    pub enabled: Vec<(String, String)>,
    /// When that list was read, in Unix time by the server's clock. It says nothing about an event that was altered later.
    pub listed_s: Option<u64>,
}

/// The options of a channel that don't depend on its source, by their names in `CHANGE MASTER` without `MASTER_`.
pub type ChannelOptions = BTreeMap<String, String>;

/// The family of a server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Flavor {
    /// Oracle's and Percona's.
    #[default]
    Mysql,
    /// MariaDB.
    Mariadb,
}

/// A server's release.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    /// The family.
    pub flavor: Flavor,
    /// Major, minor and patch number.
    pub number: (u16, u16, u16),
    /// `version`, as the server gives it.
    pub text: String,
    /// `version_comment`.
    pub comment: String,
}

impl Version {
    /// Reads `version`. Numbers that can't be read are 0.
    pub fn parse(text: &str, comment: &str) -> Self {
        let mut numbers = text.split(|it: char| !it.is_ascii_digit()).map(|number| number.parse().unwrap_or(0));
        let mut next = || numbers.next().unwrap_or(0);
        let flavor = if text.contains("MariaDB") { Flavor::Mariadb } else { Flavor::Mysql };
        Self { flavor, number: (next(), next(), next()), text: text.to_owned(), comment: comment.to_owned() }
    }

    /// The series, such as 8.0 or 10.11. A server can't replicate from a newer one.
    pub fn series(&self) -> (u16, u16) {
        (self.number.0, self.number.1)
    }
}

/// A server's binary log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Binlog {
    /// Its end. Unknown while commits wait for a replica.
    pub position: Position,
    /// `binlog_format`.
    pub format: BinlogFormat,
    /// `binlog_row_image`.
    pub row_image: String,
    /// Whether it also has what was replicated (`log_replica_updates`).
    pub has_replicated: bool,
    /// The databases that it has. Unknown whenever its end is.
    #[serde(default)]
    pub filters: Option<BinlogFilters>,
}

/// Which databases a binary log has.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BinlogFilters {
    /// `binlog_do_db`. If there is any, the other list has no effect.
    pub only: Vec<String>,
    /// `binlog_ignore_db`.
    pub ignored: Vec<String>,
}

impl BinlogFilters {
    /// Whether everything is logged.
    pub fn is_empty(&self) -> bool {
        self.only.is_empty() && self.ignored.is_empty()
    }

    /// Whether they leave out a database that `other` logs.
    pub(crate) fn are_stricter_than(&self, other: &Self) -> bool {
        let mut named = self.ignored.iter().chain(&other.only);
        (other.only.is_empty() && !self.only.is_empty()) || named.any(|name| other.logs(name) && !self.logs(name))
    }

    fn logs(&self, database: &String) -> bool {
        if self.only.is_empty() { !self.ignored.contains(database) } else { self.only.contains(database) }
    }
}

/// How changes are logged. A server that logs can only replicate from one with the same or an earlier format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum BinlogFormat {
    /// As statements.
    Statement,
    /// As statements, where that is safe.
    Mixed,
    /// As rows.
    #[default]
    Row,
}

/// A place in a sequence of log files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The file's name; empty if it is unknown.
    pub file: String,
    /// Bytes from the file's start.
    pub offset: u64,
}

impl Ord for Position {
    fn cmp(&self, other: &Self) -> Ordering {
        // The number after `bin.999999` has one more digit.
        (self.file.len(), &self.file, self.offset).cmp(&(other.file.len(), &other.file, other.offset))
    }
}

impl PartialOrd for Position {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file, self.offset)
    }
}

/// Replication from one source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Channel {
    /// Empty for the default channel.
    pub name: String,
    /// The source as it is configured; `None` if that is no valid name, or if the channel is detached.
    pub source: Option<InstanceKey>,
    /// The source that it had before it was detached, which puts `//` in front of the host.
    pub detached_from: Option<InstanceKey>,
    /// Whether it has a user to connect as.
    pub has_account: bool,
    /// Whether that user is the configured replication account, so that we could make a channel like it.
    pub has_our_account: bool,
    /// Whether it connects with TLS.
    pub uses_tls: bool,
    /// Whether it asks its source for transactions by GTID.
    pub uses_gtids: bool,
    /// The thread that fetches events into the relay log (the IO thread).
    pub receiver: Thread,
    /// The thread that applies them (the SQL thread).
    pub applier: Thread,
    /// The receiver's last error.
    pub receiver_error: Option<ThreadError>,
    /// The applier's last error.
    pub applier_error: Option<ThreadError>,
    /// Whether the applier, with all its workers, has nothing left to do.
    pub is_applier_idle: bool,
    /// The whole transactions that have arrived. For MariaDB: `Gtid_IO_Pos` with `gtid_slave_pos`.
    pub received: Gtids,
    /// How far it has fetched its source's binary log.
    pub received_position: Position,
    /// How far it has applied its source's binary log.
    pub applied_position: Position,
    /// The same place in its relay log.
    pub relay_position: Position,
    /// Seconds behind its source; `None` if that is unknown.
    pub lag_s: Option<u64>,
    /// The configured delay in seconds.
    pub delay_s: u64,
    /// Whether it leaves out databases, tables or domains.
    pub has_filters: bool,
    /// Those filters, in a form that is equal for equal ones.
    pub filters: String,
    /// What a channel like it needs.
    pub options: ChannelOptions,
    /// How often an idle source sends a heartbeat; 0 if it doesn't, or if that is unknown.
    pub heartbeat_period_ms: u64,
    /// How many heartbeats have arrived.
    pub heartbeats: u64,
}

impl Channel {
    /// Whether somebody has stopped its receiver. No error has.
    pub(crate) fn is_unused(&self) -> bool {
        self.receiver == Thread::Stopped && self.receiver_error.is_none()
    }

    /// Whether somebody has stopped its applier. No error has.
    pub fn is_paused(&self) -> bool {
        self.applier == Thread::Stopped && self.applier_error.is_none()
    }

    /// Whether its positions say that the whole relay log is applied. With MariaDB's InnoDB binary log they are all zero,
    /// and say nothing.
    pub fn has_applied_by_position(&self) -> bool {
        let is_meaningful = self.received_position.offset > 0 || self.received_position.file.is_empty();
        is_meaningful && self.applied_position >= self.received_position
    }
}

/// The state of a replication thread.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Thread {
    /// It does not run.
    #[default]
    Stopped,
    /// A receiver runs, but has no stream from its source.
    Connecting,
    /// It works.
    Running,
}

/// Why a replication thread failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThreadError {
    /// The server's number for it. Unlike the text, this is the same in all releases.
    pub code: u32,
    /// The server's text.
    pub text: String,
}

/// The settings and the state of semi-synchronous replication.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SemiSync {
    /// Whether the server has it at all.
    pub is_available: bool,
    /// Whether commits are to wait for replicas.
    pub is_source_enabled: bool,
    /// Whether they do; not after a time-out.
    pub is_source_active: bool,
    /// How long a commit waits at most.
    pub timeout_ms: u64,
    /// For how many replicas a commit waits. Always 1 for MariaDB.
    pub wait_count: u32,
    /// How many replicas that acknowledge are connected.
    pub clients: u32,
    /// How many sessions wait for them.
    pub waiting: u32,
    /// How many commits they have acknowledged.
    pub acknowledged: u64,
    /// Whether it is to acknowledge what it receives.
    pub is_replica_enabled: bool,
    /// Whether it does.
    pub is_replica_active: bool,
}

impl SemiSync {
    /// The longest timeout that all releases accept: 49 days.
    pub const TIMEOUT_MS_MAX: u64 = u32::MAX as u64;

    /// Whether the timeout is above both vendors' default. An operator who raises it wants no commit lost.
    pub(crate) fn waits_long(&self) -> bool {
        const DEFAULT_TIMEOUT_MS: u64 = 10_000;
        self.timeout_ms > DEFAULT_TIMEOUT_MS
    }

    /// Whether commits wait for a replica, however long that takes.
    pub fn is_required(&self) -> bool {
        self.is_source_enabled && self.timeout_ms >= Self::TIMEOUT_MS_MAX
    }
}

/// A kind of cluster that chooses its writers by itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupKind {
    /// MySQL's group replication.
    #[default]
    Replication,
    /// Galera, in which all nodes take writes, and may each number them in their own way.
    Galera,
}

/// A server's place in a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Group {
    /// The kind of group.
    pub kind: GroupKind,
    /// Whether this member's GTIDs mean nothing to the others, as in Galera without `wsrep_gtid_mode`.
    pub has_own_gtids: bool,
    /// The group's name.
    pub name: String,
    /// Whether only one member takes writes.
    pub is_single_primary: bool,
    /// `ONLINE`, `RECOVERING` and so on.
    pub state: String,
    /// Whether this member is a primary.
    pub is_primary: bool,
    /// The primary of a group that has only one.
    pub primary: Option<InstanceKey>,
    /// The other members.
    pub members: Vec<InstanceKey>,
}

/// How much an operator wants a server to be promoted. Better ones come first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PromotionRule {
    /// Before others.
    Prefer,
    /// No preference.
    #[default]
    Neutral,
    /// After others.
    PreferNot,
    /// Never.
    MustNot,
}

impl PromotionRule {
    /// The name by which operators know it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Prefer => "prefer",
            Self::Neutral => "neutral",
            Self::PreferNot => "prefer_not",
            Self::MustNot => "must_not",
        }
    }

    /// The rule with this name.
    pub fn named(name: &str) -> Option<Self> {
        [Self::Prefer, Self::Neutral, Self::PreferNot, Self::MustNot].into_iter().find(|rule| rule.name() == name)
    }
}

/// The results of the operator's own queries and patterns. A text is empty if there is none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Labels {
    /// Its datacenter.
    pub datacenter: String,
    /// Its region.
    pub region: String,
    /// Its physical environment, such as a rack or a zone.
    pub environment: String,
    /// A name for people.
    pub alias: String,
    /// The alias of its cluster.
    pub cluster_alias: String,
    /// The domain of its cluster.
    pub cluster_domain: String,
    /// Its promotion rule.
    pub rule: Option<PromotionRule>,
    /// How much it is wanted as a semi-synchronous replica; 0 for never.
    pub semi_sync_priority: Option<u32>,
    /// Its lag in seconds, which counts instead of the server's own figure.
    pub lag_s: Option<u64>,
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
    /// The disk is full.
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

    /// The channel with this name.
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
        let Some(theirs) = &source.binlog else { return Some("the source writes no binary log") };
        let own = self.binlog.as_ref().filter(|binlog| binlog.has_replicated);
        let obstacles = [
            (self.server_id == source.server_id, "both have the same server_id"),
            (!self.uuid.is_empty() && self.uuid == source.uuid, "both have the same server_uuid"),
            (!source.channels.is_empty() && !theirs.has_replicated, "the source does not log what it replicates"),
            (self.version.flavor != source.version.flavor, "one is MySQL and the other MariaDB"),
            (own.is_some_and(|own| own.format < theirs.format), "it can't log the source's binlog_format"),
            (self.version.series() < source.version.series(), NEWER_SOURCE),
        ];
        obstacles.into_iter().find_map(|(applies, obstacle)| applies.then_some(obstacle))
    }
}
