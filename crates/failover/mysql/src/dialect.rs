//! The statements of each release. Pure.
//!
//! Every text that goes into a statement passes [`literal`] or [`identifier`].

use quorate_topology::{Channel, Flavor, InstanceKey, Position, Resume, Version};

use crate::{Account, TlsMode};

/// Starts the statements of probes, so that they can be recognised in the process list.
pub(crate) const PROBE_MARK: &str = "/* quorate probe */";
/// Starts heartbeat writes, so that they can be recognised in the process list.
pub(crate) const HEARTBEAT_MARK: &str = "/* quorate heartbeat */";
/// The first statements of a connection. [`literal`] relies on the character set and on the empty `sql_mode`.
pub(crate) const GREETING: &str = "SET NAMES utf8mb4, sql_mode = '', autocommit = 1; \
    SET SESSION TRANSACTION READ WRITE; \
    SELECT @@version AS version, @@version_comment AS comment, CONNECTION_ID() AS id";
/// Unlike the table in `information_schema`, this needs no temporary file, so it works on a full disk.
pub(crate) const SESSIONS: &str = "SHOW PROCESSLIST";
/// The sessions of MySQL's appliers.
pub(crate) const APPLIERS: &str = "SELECT PROCESSLIST_ID AS id FROM performance_schema.threads \
    WHERE NAME IN ('thread/sql/replica_sql', 'thread/sql/replica_worker', 'thread/sql/slave_sql', 'thread/sql/slave_worker')";
pub(crate) const VARIABLES: &str = "SHOW GLOBAL VARIABLES WHERE Variable_name LIKE 'rpl_semi_sync%' \
    OR Variable_name IN ('hostname', 'port', 'report_host', 'report_port', 'server_id', 'server_uuid', 'read_only', \
    'super_read_only', 'log_bin', 'binlog_format', 'binlog_row_image', 'log_slave_updates', 'log_replica_updates', \
    'gtid_mode', 'slave_parallel_workers', 'replica_parallel_workers', 'group_replication_group_name', \
    'group_replication_single_primary_mode', 'event_scheduler', 'tx_read_only', 'transaction_read_only', \
    'offline_mode', 'max_connections', 'gtid_strict_mode', 'wsrep_on', 'wsrep_gtid_mode', 'sync_binlog', \
    'binlog_storage_engine', 'innodb_flush_log_at_trx_commit', \
    'replicate_events_marked_for_skip') OR Variable_name LIKE 'replicate%db' OR Variable_name LIKE 'replicate%table'";
pub(crate) const STATUS: &str = "SHOW GLOBAL STATUS WHERE Variable_name LIKE 'Rpl_semi_sync%status' OR Variable_name \
    LIKE 'Rpl_semi_sync%clients' OR Variable_name LIKE 'Rpl_semi_sync%wait_sessions' \
    OR Variable_name LIKE 'Rpl_semi_sync%tx' \
    OR Variable_name IN ('Uptime', 'Threads_connected', 'group_replication_primary_member', \
    'wsrep_cluster_size', 'wsrep_cluster_state_uuid', 'wsrep_ready')";
/// MySQL's heartbeats, which MariaDB shows with the channel, and the options that it shows nowhere else.
pub(crate) const HEARTBEATS: &str = "SELECT c.*, a.*, COUNT_RECEIVED_HEARTBEATS \
    FROM performance_schema.replication_connection_configuration c \
    JOIN performance_schema.replication_applier_configuration a USING (CHANNEL_NAME) \
    JOIN performance_schema.replication_connection_status USING (CHANNEL_NAME)";
/// How many different replicas have a semi-synchronous connection to MySQL. Each sets these variables when it connects;
/// one without a UUID counts for each connection. The result is 0 if `performance_schema` may not show all sessions.
pub(crate) const ACKNOWLEDGERS: &str = "SELECT COUNT(DISTINCT COALESCE(uuid, THREAD_ID)) AS replicas FROM (\
    SELECT THREAD_ID, MAX(IF(VARIABLE_NAME IN ('slave_uuid', 'replica_uuid'), VARIABLE_VALUE, NULL)) AS uuid \
    FROM performance_schema.user_variables_by_thread GROUP BY THREAD_ID \
    HAVING MAX(LOWER(VARIABLE_NAME) IN ('rpl_semi_sync_slave', 'rpl_semi_sync_replica'))) AS connections \
    WHERE @@performance_schema_max_thread_instances = -1";
pub(crate) const MEMBERS: &str = "SELECT * FROM performance_schema.replication_group_members";
/// Takes the lock that stops all commits of MariaDB, and a named one by which [`Dialect::gtids`] finds the session.
pub(crate) const TAKE_FENCE_LOCK: &str = "SET SESSION lock_wait_timeout = 2, wait_timeout = 31536000; \
    FLUSH LOCAL TABLES WITH READ LOCK; SELECT GET_LOCK('quorate_fence', 0)";
/// The channel with which a server tries whether it could replicate. It is no part of the topology.
pub(crate) const TRIAL_CHANNEL: &str = "quorate_trial";

/// How often the source of a new channel shows that it lives. As often as probes come by default.
const HEARTBEAT_PERIOD_MS: u64 = 1_000;
/// How often a new channel of MySQL tries to connect, once a second: for a day. MySQL 8.4 would give up after ten
/// times.
const CONNECT_ATTEMPTS: u32 = 86_400;

/// The threads of a channel that a statement is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Threads {
    Both,
    Receiver,
    Applier,
}

/// An option of a channel, without its prefix `MASTER_` or `SOURCE_`, and its value in SQL.
pub(crate) type ChannelOption = (&'static str, String);

/// The words of one release.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Dialect {
    flavor: Flavor,
    number: (u16, u16, u16),
}

impl Dialect {
    pub(crate) fn of(version: &Version) -> Self {
        Self { flavor: version.flavor, number: version.number }
    }

    pub(crate) fn is_mariadb(self) -> bool {
        self.flavor == Flavor::Mariadb
    }

    pub(crate) fn is_mysql_since(self, number: (u16, u16, u16)) -> bool {
        !self.is_mariadb() && self.number >= number
    }

    /// The new words came between 8.0.22 and 8.0.26. The old ones work until 8.4.
    pub(crate) fn word(self, old: &'static str, new: &'static str) -> &'static str {
        if self.is_mysql_since((8, 0, 26)) { new } else { old }
    }

    pub(crate) fn channels(self) -> &'static str {
        if self.is_mariadb() { "SHOW ALL SLAVES STATUS" } else { self.word("SHOW SLAVE STATUS", "SHOW REPLICA STATUS") }
    }

    /// `SHOW VARIABLES` would cut long sets.
    pub(crate) fn gtids(self) -> &'static str {
        if self.is_mariadb() {
            "SELECT @@global.gtid_binlog_state AS executed, @@global.gtid_slave_pos AS applied, \
             IS_USED_LOCK('quorate_fence') AS fence"
        } else {
            "SELECT @@global.gtid_executed AS executed, @@global.gtid_purged AS purged"
        }
    }

    /// Both values are from the start of the statement, so the result is exact, even if the clock was set meanwhile.
    pub(crate) fn start_time(self) -> String {
        let schema = if self.is_mariadb() { "information_schema" } else { "performance_schema" };
        format!(
            "SELECT UNIX_TIMESTAMP() - CAST(VARIABLE_VALUE AS SIGNED) AS started FROM {schema}.global_status \
             WHERE VARIABLE_NAME = 'Uptime'"
        )
    }

    /// Whether `read_only` is off, and has been since the start. Once it is set, no server shows how it began.
    pub(crate) fn has_started_writable(self) -> &'static str {
        if self.is_mariadb() {
            "SELECT GLOBAL_VALUE_ORIGIN <> 'SQL' AND GLOBAL_VALUE = 'OFF' AS has_started_writable \
             FROM information_schema.SYSTEM_VARIABLES WHERE VARIABLE_NAME = 'read_only'"
        } else {
            "SELECT VARIABLE_SOURCE <> 'DYNAMIC' AND NOT @@read_only AS has_started_writable \
             FROM performance_schema.variables_info WHERE VARIABLE_NAME = 'read_only'"
        }
    }

    pub(crate) fn binlog(self) -> &'static str {
        if self.is_mysql_since((8, 2, 0)) { "SHOW BINARY LOG STATUS" } else { "SHOW MASTER STATUS" }
    }

    pub(crate) fn replicas(self) -> &'static str {
        self.word("SHOW SLAVE HOSTS", "SHOW REPLICAS")
    }

    pub(crate) fn reset_binlogs(self) -> &'static str {
        if self.is_mysql_since((8, 2, 0)) { "RESET BINARY LOGS AND GTIDS" } else { "RESET MASTER" }
    }

    /// Limits how long the queries of this session may run; 0 for no limit.
    pub(crate) fn limit_queries(self, limit_ms: u64) -> String {
        if self.is_mariadb() {
            format!("SET SESSION max_statement_time = {}", seconds(limit_ms))
        } else {
            format!("SET SESSION max_execution_time = {limit_ms}")
        }
    }

    pub(crate) fn start(self, channel: &str, threads: Threads) -> String {
        self.on_channel(&format!("START {}", self.word("SLAVE", "REPLICA")), channel, threads.words())
    }

    pub(crate) fn start_until(self, channel: &str, at: &Position) -> String {
        let source = self.word("MASTER", "SOURCE");
        let file = literal(&at.file);
        let until = format!(" UNTIL {source}_LOG_FILE = {file}, {source}_LOG_POS = {}", at.offset);
        self.on_channel(&format!("START {}", self.word("SLAVE", "REPLICA")), channel, &until)
    }

    pub(crate) fn stop(self, channel: &str, threads: Threads) -> String {
        self.on_channel(&format!("STOP {}", self.word("SLAVE", "REPLICA")), channel, threads.words())
    }

    pub(crate) fn remove(self, channel: &str) -> String {
        self.on_channel(&format!("RESET {}", self.word("SLAVE", "REPLICA")), channel, " ALL")
    }

    /// Lets a channel skip its next transaction. MySQL can't do this with GTIDs.
    pub(crate) fn skip(self, channel: &str) -> String {
        let skip = format!("SET GLOBAL {} = 1", self.word("sql_slave_skip_counter", "sql_replica_skip_counter"));
        if self.is_mariadb() { format!("SET default_master_connection = {}; {skip}", literal(channel)) } else { skip }
    }

    pub(crate) fn change(self, channel: &str, options: &[ChannelOption]) -> String {
        let source = self.word("MASTER", "SOURCE");
        let options = options.iter().map(|(name, value)| match *name {
            "PUBLIC_KEY" => format!("GET_{source}_{name} = {value}"),
            "RELAY_LOG_FILE"
            | "RELAY_LOG_POS"
            | "IGNORE_SERVER_IDS"
            | "PRIVILEGE_CHECKS_USER"
            | "NETWORK_NAMESPACE"
            | "GTID_ONLY" => {
                format!("{name} = {value}")
            }
            _ if name.starts_with("REQUIRE_") => format!("{name} = {value}"),
            _ => format!("{source}_{name} = {value}"),
        });
        let options = format!(" TO {}", options.collect::<Vec<_>>().join(", "));
        self.on_channel(self.word("CHANGE MASTER", "CHANGE REPLICATION SOURCE"), channel, &options)
    }

    /// The options that say where a channel continues.
    pub(crate) fn resume(self, from: &Resume) -> Vec<ChannelOption> {
        let (switch, on, off) =
            if self.is_mariadb() { ("USE_GTID", "slave_pos", "no") } else { ("AUTO_POSITION", "1", "0") };
        match from {
            Resume::Gtids => vec![(switch, on.to_owned())],
            Resume::At(Position { file, offset }) => {
                vec![(switch, off.to_owned()), ("LOG_FILE", literal(file)), ("LOG_POS", offset.to_string())]
            }
        }
    }

    /// The options of a new channel, apart from where it continues. `like` are those of a channel that works.
    pub(crate) fn new_channel(
        self,
        source: &InstanceKey,
        account: &Account,
        tls: TlsMode,
        like: Vec<ChannelOption>,
    ) -> Vec<ChannelOption> {
        let mut options = self.source(source, None);
        options.extend([("USER", literal(&account.user)), ("PASSWORD", literal(&account.password))]);
        options.push(("CONNECT_RETRY", "1".to_owned()));
        if !self.is_mariadb() {
            options.push(("RETRY_COUNT", CONNECT_ATTEMPTS.to_string()));
        }
        if matches!(tls, TlsMode::Required | TlsMode::Verified) {
            options.push(("SSL", "1".to_owned()));
        } else if !like.is_empty() {
            // MariaDB 11.4 would turn it on.
            options.push(("SSL", "0".to_owned()));
        }

        options.retain(|(name, _)| like.iter().all(|(other, _)| other != name));
        [options, like].concat()
    }

    /// The options for a different host. `old` is the channel, if it exists.
    pub(crate) fn host(self, host: &str, port: u16, old: Option<&Channel>) -> Vec<ChannelOption> {
        // MySQL forgets the period when the host changes.
        let period_ms = old.map(|old| old.heartbeat_period_ms).filter(|ms| *ms > 0).unwrap_or(HEARTBEAT_PERIOD_MS);
        let mut options =
            vec![("HOST", literal(host)), ("PORT", port.to_string()), ("HEARTBEAT_PERIOD", seconds(period_ms))];
        // A source that has not seen the account since it started wants the password encrypted. So a channel without
        // TLS that has worked so far may need the key of its new source.
        if self.is_mysql_since((8, 0, 4)) && !old.is_some_and(|old| old.uses_tls) {
            options.push(("PUBLIC_KEY", "1".to_owned()));
        }
        options
    }

    /// The options that point a channel at the source with this key.
    pub(crate) fn source(self, source: &InstanceKey, old: Option<&Channel>) -> Vec<ChannelOption> {
        self.host(source.host(), source.port(), old)
    }

    fn on_channel(self, verb: &str, channel: &str, rest: &str) -> String {
        let channel = literal(channel);
        if self.is_mariadb() {
            format!("{verb} {channel}{rest}")
        } else {
            format!("{verb}{rest} FOR CHANNEL {channel}")
        }
    }
}

impl Threads {
    fn words(self) -> &'static str {
        match self {
            Self::Both => "",
            Self::Receiver => " IO_THREAD",
            Self::Applier => " SQL_THREAD",
        }
    }
}

/// A text in quotes.
pub(crate) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''").replace('\0', "\\0"))
}

/// The name of a database or a table in quotes.
pub(crate) fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

fn seconds(ms: u64) -> String {
    format!("{}.{:03}", ms / 1_000, ms % 1_000)
}

#[cfg(test)]
mod tests {
    use std::fmt::Write;

    use super::*;

    #[test]
    fn each_release_gets_its_own_words() {
        let account = Account { user: "repl".to_owned(), password: r"it's a \".to_owned() };
        let at = Position { file: "bin.000002".to_owned(), offset: 4 };
        let mut text = String::new();
        for version in ["10.11.6-MariaDB", "5.7.24", "8.0.21", "8.0.36", "8.4.2"] {
            let dialect = Dialect::of(&Version::parse(version, ""));
            let new = dialect.new_channel(&"db2:3307".parse().unwrap(), &account, TlsMode::Required, Vec::new());
            let new = [new, dialect.resume(&Resume::Gtids)];
            let statements = [
                [dialect.channels(), dialect.binlog(), dialect.replicas(), dialect.reset_binlogs()].join("; "),
                dialect.start("", Threads::Applier),
                dialect.stop("a'b", Threads::Receiver),
                dialect.remove("east"),
                dialect.skip("east"),
                dialect.change("", &new.concat()),
                dialect.change("east", &dialect.resume(&Resume::At(at.clone()))),
                dialect.start_until("east", &at),
            ];
            writeln!(text, "# {version}\n{}\n", statements.join("\n")).unwrap();
        }
        let folder = quorate_transcript::folder(env!("CARGO_MANIFEST_DIR"));
        quorate_transcript::settle(&folder.join("statements.txt"), &text);
    }
}
