//! From the answers of a server to an [`Instance`]. Pure.

use std::collections::BTreeSet;

use quorate_topology::{
    Binlog, BinlogFormat, Channel, Events, Flavor, Group, GroupKind, Gtids, Instance, InstanceKey, InvalidGtid,
    Position, SemiSync, Thread, ThreadError, Version,
};

use crate::dialect::TRIAL_CHANNEL;
use crate::rows::{Row, Rows};
use crate::sessions::sessions;
use crate::{Naming, ReplicaSearch, options};

/// The most channels of one server, as in MySQL.
const CHANNELS_MAX: usize = 256;
/// The most replicas or group members that are named for one server.
const NEIGHBOURS_MAX: usize = 1_024;

/// Why a server's answers don't describe an instance.
#[derive(Debug, thiserror::Error)]
pub enum ReadingError {
    #[error("the server has not given its server_id")]
    NoServerId,
    #[error("the server's answer can't be read: {0}")]
    Gtids(InvalidGtid),
}

/// What a server has answered to the statements of one probe.
#[derive(Clone, Debug, Default)]
pub struct Answers {
    pub(crate) version: Version,
    /// As one row, like the next.
    pub(crate) variables: Rows,
    pub(crate) status: Rows,
    pub(crate) channels: Rows,
    pub(crate) gtids: Rows,
    pub(crate) binlog: Rows,
    pub(crate) replicas: Rows,
    /// This and the next two are only asked for when they matter.
    pub(crate) sessions: Rows,
    pub(crate) heartbeats: Rows,
    pub(crate) members: Rows,
    /// Whether a primary of MySQL has committed nothing since the last probe.
    pub(crate) stands_still: bool,
}

impl Answers {
    /// Reads recorded answers, for tests and the fuzzer. Each is a line `## NAME`, then what `mysql --batch` prints.
    pub fn from_recording(text: &str) -> Self {
        let answer = |name: &str| {
            let found = text.split("## ").find_map(|part| part.strip_prefix(name)?.strip_prefix('\n'));
            Rows::from_batch(found.unwrap_or_default())
        };
        let version = answer("version");
        Self {
            version: Version::parse(&version.first().text("version"), &version.first().text("comment")),
            variables: answer("variables").transposed(),
            status: answer("status").transposed(),
            channels: answer("channels"),
            gtids: answer("gtids"),
            binlog: answer("binlog"),
            replicas: answer("replicas"),
            sessions: answer("sessions"),
            heartbeats: answer("heartbeats"),
            members: answer("members"),
            stands_still: false,
        }
    }

    /// The server that has given them, without labels and writes. Fails with a sentence if they can't be read.
    pub fn instance(&self, naming: Naming, search: ReplicaSearch) -> Result<Instance, ReadingError> {
        let variables = self.variables.first();
        let server_id = variables.number("server_id").ok_or(ReadingError::NoServerId)?;
        let uuid = variables.text("server_uuid");
        let executed = self.executed()?;
        Ok(Instance {
            identity: identity(variables),
            own_name: self.own_name(naming),
            server_id,
            version: self.version.clone(),
            uptime_s: self.status.first().number("uptime").unwrap_or(0),
            is_read_only: variables.is_on("read_only"),
            is_super_read_only: variables.has("super_read_only").then(|| variables.is_on("super_read_only")),
            is_transaction_read_only: self.is_mariadb() && is_transaction_read_only(variables),
            has_fence_lock: self.gtids.first().has("fence").then(|| self.fence_holder().is_some()),
            is_offline: variables.is_on("offline_mode"),
            is_crowded: self.spare_connections() <= 0,
            binlog: variables.is_on("log_bin").then(|| self.binlog()),
            has_gtids: self.is_mariadb() || variables.is_on("gtid_mode"),
            gtid_mode: variables.text("gtid_mode"),
            is_gtid_strict: variables.is_on("gtid_strict_mode"),
            purged: gtids(self.gtids.first(), "purged")?,
            filters: self.is_mariadb().then(|| options::filters(|name| variables.get(name))),
            events: Events { is_scheduler_on: variables.is_on("event_scheduler"), ..Events::default() },
            channels: self.channels()?,
            replicas: self.replicas(search),
            semi_sync: self.semi_sync(),
            group: self.galera().or_else(|| self.group(&uuid, &executed)),
            executed,
            uuid,
            ..Instance::default()
        })
    }

    /// Whether the process list is needed, to name replicas or to see workers.
    pub(crate) fn needs_sessions(&self, search: ReplicaSearch) -> bool {
        self.has_waiting_workers()
            || self.replicas.iter().any(|row| search == ReplicaSearch::ProcessList || row.get("host").is_empty())
    }

    /// Whether an applier has handed all of its relay log to workers. Only the process list says whether they are done.
    pub(crate) fn has_waiting_workers(&self) -> bool {
        self.workers() > 0 && self.channel_rows().any(has_read_all)
    }

    /// All columns of a channel.
    pub(crate) fn channel_row(&self, name: &str) -> Row<'_> {
        let column = if self.is_mariadb() { "connection_name" } else { "channel_name" };
        self.channel_rows().find(|row| row.get(column) == name).unwrap_or_default()
    }

    /// The session that holds the lock of a fence.
    pub(crate) fn fence_holder(&self) -> Option<u64> {
        self.gtids.first().number("fence")
    }

    /// The last error of the trial channel's receiver; `None` if there is no such channel.
    pub(crate) fn trial(&self) -> Option<Option<ThreadError>> {
        self.channels.iter().find(|row| is_trial(*row)).map(|row| error(row, "last_io_errno", "last_io_error"))
    }

    /// How many more clients can connect. It is -1 while the connection that is reserved for administrators is in use.
    pub(crate) fn spare_connections(&self) -> i64 {
        let max = self.variables.first().number::<u32>("max_connections").unwrap_or(u32::MAX);
        i64::from(max) - i64::from(self.status.first().number::<u32>("threads_connected").unwrap_or(0))
    }

    /// A text that changes with each commit. GTIDs say more than the binary log, which grows before it is synced.
    pub(crate) fn progress(&self) -> String {
        if self.variables.first().is_on("gtid_mode") {
            self.gtids.first().get("executed").to_owned()
        } else {
            self.binlog().position.to_string()
        }
    }

    pub(crate) fn has_mysql_channels(&self) -> bool {
        !self.is_mariadb() && self.channel_rows().next().is_some()
    }

    pub(crate) fn has_group(&self) -> bool {
        !self.variables.first().get("group_replication_group_name").is_empty()
    }

    /// Whether it has no source, or only ones that also replicate from it.
    pub(crate) fn is_at_top(&self) -> bool {
        let is_replica = |id: &str| self.replicas.iter().any(|replica| replica.get("server_id") == id);
        self.channel_rows().all(|row| is_replica(row.get("source_server_id")))
    }

    pub(crate) fn executed(&self) -> Result<Gtids, ReadingError> {
        Ok(gtids(self.gtids.first(), "executed")?.union(&gtids(self.gtids.first(), "applied")?))
    }

    /// What it has that may never have been in its binary log, such as the transactions of a dump.
    pub(crate) fn unlogged(&self) -> Gtids {
        gtids(self.gtids.first(), if self.is_mariadb() { "applied" } else { "purged" }).unwrap_or_default()
    }

    pub(crate) fn channels(&self) -> Result<Vec<Channel>, ReadingError> {
        let executed = self.executed()?;
        let mut channels =
            self.channel_rows().map(|row| self.channel(row, &executed)).collect::<Result<Vec<_>, _>>()?;
        channels.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(channels)
    }

    fn is_mariadb(&self) -> bool {
        self.version.flavor == Flavor::Mariadb
    }

    fn own_name(&self, naming: Naming) -> Option<InstanceKey> {
        let variables = self.variables.first();
        match naming {
            Naming::None => None,
            Naming::ReportHost => {
                key(variables, "report_host", "report_port").or(key(variables, "report_host", "port"))
            }
            Naming::Hostname => key(variables, "hostname", "port"),
        }
    }

    fn binlog(&self) -> Binlog {
        let variables = self.variables.first();
        Binlog {
            position: position(self.binlog.first(), "file", "position"),
            format: match variables.get("binlog_format") {
                "STATEMENT" => BinlogFormat::Statement,
                "MIXED" => BinlogFormat::Mixed,
                _ => BinlogFormat::Row,
            },
            row_image: variables.text("binlog_row_image"),
            has_replicated: variables.is_on("log_replica_updates"),
            is_synced: match variables.get("binlog_storage_engine") {
                "" => variables.get("sync_binlog") == "1",
                _ => variables.get("innodb_flush_log_at_trx_commit") == "1",
            },
            filters: Some(self.binlog.first()).filter(|status| status.has("file")).map(options::binlog_filters),
        }
    }

    fn channel_rows(&self) -> impl Iterator<Item = Row<'_>> {
        let is_plain = |row: &Row| !row.get("channel_name").starts_with("group_replication_") && !is_trial(*row);
        self.channels.iter().filter(is_plain).take(CHANNELS_MAX)
    }

    fn channel(&self, row: Row, executed: &Gtids) -> Result<Channel, ReadingError> {
        let either = |mariadb, mysql| if self.is_mariadb() { mariadb } else { mysql };
        let name = row.text(either("connection_name", "channel_name"));
        let heartbeats = self.heartbeats.iter().find(|it| it.get("channel_name") == name).unwrap_or(row);
        let period_s = heartbeats.number::<f64>(either("replica_heartbeat_period", "heartbeat_interval"));
        let detached = |host| InstanceKey::new(host, row.number("source_port")?).ok();
        let received = gtids(row, either("gtid_io_pos", "retrieved_gtid_set"))?;
        let filters = options::filters(|name| {
            if name == options::MARKED_EVENTS { self.variables.first() } else { row }.get(name)
        });
        let mut channel = Channel {
            source: key(row, "source_host", "source_port"),
            detached_from: row.get("source_host").strip_prefix("//").and_then(detached),
            has_account: !row.get("source_user").is_empty(),
            has_our_account: false,
            uses_tls: row.is_on("source_ssl_allowed"),
            uses_gtids: row.is_on("auto_position") || !matches!(row.get("using_gtid"), "" | "No"),
            receiver: thread(row.get("replica_io_running")),
            applier: thread(row.get("replica_sql_running")),
            receiver_error: error(row, "last_io_errno", "last_io_error"),
            applier_error: error(row, "last_sql_errno", "last_sql_error"),
            is_applier_idle: false,
            received: received.union(&gtids(row, "gtid_replica_pos")?),
            received_position: position(row, "source_log_file", "read_source_log_pos"),
            applied_position: position(row, "relay_source_log_file", "exec_source_log_pos"),
            relay_position: position(row, "relay_log_file", "relay_log_pos"),
            lag_s: row.number("seconds_behind_source"),
            delay_s: row.number("sql_delay").unwrap_or(0),
            has_filters: !filters.is_empty(),
            filters,
            options: options::read(row, heartbeats),
            heartbeat_period_ms: (period_s.unwrap_or(0.0) * 1_000.0).round() as u64,
            heartbeats: heartbeats
                .number(either("replica_received_heartbeats", "count_received_heartbeats"))
                .unwrap_or(0),
            name,
        };
        // A change that keeps the relay log makes MariaDB show the end of that as applied, until its next commit.
        let is_mistaken = self.is_mariadb() && !channel.uses_gtids && channel.received.beyond(executed) > 0;
        if is_mistaken && channel.applied_position == channel.received_position {
            channel.applied_position = Position::default();
        }
        channel.is_applier_idle = self.is_idle(row, &channel, executed);
        Ok(channel)
    }

    /// Positions alone don't tell. Half a transaction at the end of the relay log keeps them apart for ever, and
    /// MariaDB makes them equal when a channel is changed.
    fn is_idle(&self, row: Row, channel: &Channel, executed: &Gtids) -> bool {
        let has_caught_up = has_caught_up(channel, executed);
        if channel.applier == Thread::Stopped {
            return has_caught_up;
        }
        // MariaDB has one pool for all channels. MySQL's position only passes what all workers have done.
        let running = self.channel_rows().filter(|row| row.is_on("replica_sql_running")).count();
        let workers = if self.is_mariadb() { self.workers() } else { self.workers().saturating_mul(running) };
        let are_workers_idle = sessions(&self.sessions).filter(|session| session.is_idle_worker()).count() >= workers;
        let has_settled = are_workers_idle && (has_caught_up || channel.receiver != Thread::Running);
        has_read_all(row) && (has_settled || has_caught_up && !self.is_mariadb())
    }

    pub(crate) fn workers(&self) -> usize {
        self.variables.first().number("replica_parallel_workers").unwrap_or(0)
    }

    fn replicas(&self, search: ReplicaSearch) -> Vec<InstanceKey> {
        let is_named = |row: &Row| search == ReplicaSearch::Reported && !row.get("host").is_empty();
        let (named, unnamed): (Vec<Row>, Vec<Row>) = self.replicas.iter().take(NEIGHBOURS_MAX).partition(is_named);
        let mut replicas: BTreeSet<InstanceKey> = named.iter().filter_map(|row| key(*row, "host", "port")).collect();
        if !unnamed.is_empty() {
            let port = self.variables.first().number("port").unwrap_or(0);
            let senders = sessions(&self.sessions).filter(|session| session.is_sender()).take(NEIGHBOURS_MAX);
            let hosts = senders.map(|it| it.host()).filter(|host| named.iter().all(|row| row.get("host") != *host));
            replicas.extend(hosts.filter_map(|host| InstanceKey::new(host, port).ok()));
        }
        replicas.into_iter().collect()
    }

    fn semi_sync(&self) -> SemiSync {
        let variables = self.variables.first();
        let status = self.status.first();
        let has_source = variables.has("rpl_semi_sync_source_enabled");
        SemiSync {
            is_available: has_source || variables.has("rpl_semi_sync_replica_enabled"),
            is_source_enabled: variables.is_on("rpl_semi_sync_source_enabled"),
            is_source_active: status.is_on("rpl_semi_sync_source_status"),
            timeout_ms: variables.number("rpl_semi_sync_source_timeout").unwrap_or(0),
            waits_after_commit: variables.get("rpl_semi_sync_source_wait_point") == "AFTER_COMMIT",
            lapses_without_replicas: variables.get("rpl_semi_sync_source_wait_no_replica") == "OFF",
            wait_count: variables.number("rpl_semi_sync_source_wait_for_replica_count").unwrap_or(has_source.into()),
            clients: status.number("rpl_semi_sync_source_clients").unwrap_or(0),
            waiting: status.number("rpl_semi_sync_source_wait_sessions").unwrap_or(0),
            acknowledged: status.number("rpl_semi_sync_source_yes_tx").unwrap_or(0),
            unacknowledged: status.number("rpl_semi_sync_source_no_tx").unwrap_or(0),
            is_replica_enabled: variables.is_on("rpl_semi_sync_replica_enabled"),
            is_replica_active: status.is_on("rpl_semi_sync_replica_status"),
        }
    }

    /// Its other nodes are not listed. They are found like any server, or not at all.
    fn galera(&self) -> Option<Group> {
        let variables = self.variables.first();
        let status = self.status.first();
        let is_node = variables.is_on("wsrep_on") || status.number::<u32>("wsrep_cluster_size") > Some(0);
        is_node.then(|| Group {
            kind: GroupKind::Galera,
            has_own_gtids: self.is_mariadb() && !variables.is_on("wsrep_gtid_mode"),
            name: status.text("wsrep_cluster_state_uuid"),
            state: if status.is_on("wsrep_ready") { "ONLINE" } else { "OFFLINE" }.to_owned(),
            is_primary: true,
            ..Group::default()
        })
    }

    fn group(&self, uuid: &str, executed: &Gtids) -> Option<Group> {
        let variables = self.variables.first();
        let own = self.members.iter().find(|member| member.get("member_id") == uuid).unwrap_or_default();
        let is_single_primary = variables.is_on("group_replication_single_primary_mode");
        // 5.7 has no roles, but a status variable.
        let named_primary = self.status.first().get("group_replication_primary_member");
        let is_primary = |member: &Row| match member.get("member_role") {
            "" if is_single_primary => !named_primary.is_empty() && member.get("member_id") == named_primary,
            "" => member.get("member_state") == "ONLINE",
            role => role == "PRIMARY",
        };
        let name = |member| key(member, "member_host", "member_port");
        let others = self.members.iter().filter(|member| member.get("member_id") != uuid);
        let state = Some(own.text("member_state")).filter(|it| !it.is_empty()).unwrap_or("OFFLINE".to_owned());
        // A group numbers its transactions under its name. Without any of those, the name was set but never used.
        let group_name = variables.text("group_replication_group_name");
        let is_used = state != "OFFLINE" || !executed.written_on(&group_name, 0).is_empty();
        (self.has_group() && is_used).then(|| Group {
            kind: GroupKind::Replication,
            has_own_gtids: false,
            name: group_name,
            is_single_primary,
            state,
            is_primary: is_primary(&own),
            primary: self.members.iter().find(is_primary).filter(|_| is_single_primary).and_then(name),
            members: others.filter_map(name).take(NEIGHBOURS_MAX).collect(),
        })
    }
}

/// What tells a server from any other. The copy of a data directory has the same UUID, and containers may have the same
/// host name.
pub(crate) fn identity(variables: Row) -> String {
    let [host, port, id, uuid] = ["hostname", "port", "server_id", "server_uuid"].map(|name| variables.text(name));
    format!("{host}:{port}/{id}/{uuid}")
}

/// The variable has a new name since MariaDB 11.1.
pub(crate) fn is_transaction_read_only(variables: Row) -> bool {
    variables.is_on("tx_read_only") || variables.is_on("transaction_read_only")
}

fn is_trial(channel: Row) -> bool {
    [channel.get("channel_name"), channel.get("connection_name")].contains(&TRIAL_CHANNEL)
}

/// Whether positions and GTIDs both say that all that has arrived is applied.
pub(crate) fn has_caught_up(channel: &Channel, executed: &Gtids) -> bool {
    // There is no file before anything has arrived, and no offset with MariaDB's InnoDB binary log.
    let has_nothing = channel.received_position.file.is_empty() || channel.received_position.offset == 0;
    (has_nothing || channel.applied_position >= channel.received_position) && channel.received.beyond(executed) == 0
}

fn has_read_all(channel: Row) -> bool {
    channel.get("replica_sql_running_state").contains("has read all relay log")
}

fn gtids(row: Row, name: &str) -> Result<Gtids, ReadingError> {
    Gtids::parse(row.get(name)).map_err(ReadingError::Gtids)
}

fn key(row: Row, host: &str, port: &str) -> Option<InstanceKey> {
    InstanceKey::new(row.get(host), row.number(port)?).ok()
}

fn position(row: Row, file: &str, offset: &str) -> Position {
    Position { file: row.text(file), offset: row.number(offset).unwrap_or(0) }
}

fn thread(state: &str) -> Thread {
    match state {
        "Yes" => Thread::Running,
        "No" | "" => Thread::Stopped,
        _ => Thread::Connecting,
    }
}

fn error(row: Row, code: &str, text: &str) -> Option<ThreadError> {
    row.number(code).filter(|code| *code != 0).map(|code| ThreadError { code, text: row.text(text) })
}
