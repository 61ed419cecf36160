//! The privileges that our account lacks and the settings that put a failover at risk, each with its remedy. Pure.

use quorate_topology::{Channel, Instance, Resume, Thread};

use crate::dialect::{Dialect, Threads, identifier, literal};
use crate::rows::{Row, Rows};
use crate::{Settings, options};

/// The variables that a probe does not read.
pub(crate) const VARIABLES: &str = "SHOW GLOBAL VARIABLES \
    WHERE Variable_name IN ('sync_binlog', 'innodb_flush_log_at_trx_commit', 'gtid_strict_mode', 'report_host', \
    'binlog_storage_engine', 'slave_skip_errors', 'replica_skip_errors', 'slave_exec_mode', 'replica_exec_mode', \
    'thread_handling', 'thread_pool_stall_limit')";
/// MariaDB shows its option `init_rpl_role` only as this.
pub(crate) const STATUS: &str = "SHOW GLOBAL STATUS LIKE 'Rpl_status'";
/// Makes a thread pool add threads quickly when all of them wait.
pub(crate) const QUICKEN_THREAD_POOL: &str = "SET GLOBAL thread_pool_stall_limit = 10";

/// Whether commits that wait for a replica would keep our statements from running. The row answers [`VARIABLES`].
pub(crate) fn has_slow_thread_pool(variables: Row) -> bool {
    variables.get("thread_handling") == "pool-of-threads"
        && variables.number::<u64>("thread_pool_stall_limit") > Some(10)
}

/// The answer to [`VARIABLES`], and the server's answers about the end of its binary log and about its start.
#[derive(Clone, Copy)]
pub(crate) struct Shown<'a> {
    pub(crate) variables: Row<'a>,
    pub(crate) binlog: Row<'a>,
    pub(crate) start: Row<'a>,
}

/// The global privileges that all commands need between them. docs/operating/failover.md has the same.
fn global_privileges(dialect: Dialect) -> Vec<&'static str> {
    let mariadb = [
        "SLAVE MONITOR",
        "BINLOG MONITOR",
        "BINLOG ADMIN",
        "CONNECTION ADMIN",
        "READ_ONLY ADMIN",
        "REPLICATION MASTER ADMIN",
        "REPLICATION SLAVE ADMIN",
        "SET USER",
    ];
    let lists: [(bool, &[&str]); 5] = [
        (true, &["PROCESS", "RELOAD", "SUPER", "EVENT"]),
        (dialect.is_mariadb(), &mariadb),
        (!dialect.is_mariadb(), &["REPLICATION CLIENT", "REPLICATION SLAVE"]),
        (dialect.is_mysql_since((8, 0, 16)), &["SYSTEM_USER"]),
        (dialect.is_mysql_since((8, 4, 0)), &["SET_ANY_DEFINER", "SYSTEM_VARIABLES_ADMIN", "TRANSACTION_GTID_TAG"]),
    ];
    lists.into_iter().filter(|(applies, _)| *applies).flat_map(|(_, list)| list).copied().collect()
}

/// Whether `SHOW GRANTS` lists a privilege for a whole database, or for all of them.
pub(crate) fn is_granted(grants: &Rows, privilege: &str, database: &str) -> bool {
    grants.iter().filter_map(|grant| grant.at(0).strip_prefix("GRANT ")?.split_once(" ON ")).any(|(list, rest)| {
        let object = rest.split(" TO ").next().unwrap_or_default().replace(['`', '\\'], "");
        (object == "*.*" || object == format!("{database}.*"))
            && list.split(',').map(str::trim).any(|it| it == privilege || it == "ALL PRIVILEGES")
    })
}

/// A line for each object on which `account`, as `user@host`, lacks privileges according to `SHOW GRANTS`.
pub(crate) fn privileges(grants: &Rows, account: &str, dialect: Dialect, settings: &Settings) -> Vec<String> {
    let mut needed = vec![("*", global_privileges(dialect)), ("performance_schema", vec!["SELECT"])];
    let heartbeats = settings.heartbeat_table.as_deref().and_then(|table| table.split_once('.'));
    needed.extend(heartbeats.map(|(database, _)| (database, vec!["CREATE", "SELECT", "INSERT", "UPDATE"])));
    let (user, host) = account.rsplit_once('@').unwrap_or((account, "%"));
    let lines = needed.into_iter().filter_map(|(database, mut list)| {
        list.retain(|privilege| !is_granted(grants, privilege, database));
        let object = if database == "*" { database.to_owned() } else { identifier(database) };
        let grant = format!("GRANT {} ON {object}.* TO {}@{}", list.join(", "), literal(user), literal(host));
        (!list.is_empty()).then(|| format!("privileges are missing. On the primary: {grant}"))
    });
    lines.collect()
}

/// A line for each setting with which acknowledged commits get lost unnoticed. The rows answer [`VARIABLES`] and [`STATUS`].
pub(crate) fn hazards(variables: Row, status: Row, dialect: Dialect) -> Vec<String> {
    let skip_errors = format!("{}_skip_errors", dialect.word("slave", "replica"));
    let hazards = [
        (
            !["", "OFF"].contains(&variables.get("replica_skip_errors")),
            "it skips transactions that fail, so its GTIDs don't show what it lacks",
            skip_errors.as_str(),
        ),
        (
            dialect.is_mariadb() && !["", "AUTH_MASTER"].contains(&status.get("rpl_status")),
            "after a crash it deletes its last commits, even acknowledged ones",
            "init_rpl_role",
        ),
    ];
    let lines = hazards.into_iter().filter(|(applies, ..)| *applies);
    lines.map(|(_, hazard, option)| format!("{hazard}. Remedy: restart it without {option}")).collect()
}

/// A line for each risky setting.
pub(crate) fn settings(instance: &Instance, shown: Shown, dialect: Dialect, own: &Settings) -> Vec<String> {
    let Shown { variables, binlog, start } = shown;
    let sync = &instance.semi_sync;
    let is_primary = instance.channels.is_empty();
    let set = |assignment: &str| format!("SET GLOBAL {assignment}");
    let restart = |option: &str| format!("restart it with {option}");
    let semi_sync = |name: &str| set(&format!("rpl_semi_sync_{}_{name}", dialect.word("master", "source")));
    let has_binlog_filters = !options::binlog_filters(binlog).is_empty();
    let risks = [
        (!instance.relays(), "replicas can't follow it after a failover", restart("log_bin and log_slave_updates")),
        (
            !instance.has_gtids,
            "a replica that is behind can't change its source",
            restart("gtid_mode = ON and enforce_gtid_consistency"),
        ),
        (
            has_binlog_filters,
            "its replicas don't get everything",
            "restart it without binlog_do_db and binlog_ignore_db".to_owned(),
        ),
        (variables.get("report_host").is_empty(), "it may not be found as a replica", restart("report_host")),
        (
            variables.get("sync_binlog") != "1" && variables.get("binlog_storage_engine").is_empty(),
            "a power cut can take transactions out of its binary log",
            set("sync_binlog = 1"),
        ),
        (
            variables.get("innodb_flush_log_at_trx_commit") != "1",
            "a power cut can undo its commits",
            set("innodb_flush_log_at_trx_commit = 1"),
        ),
        (
            start.is_on("has_started_writable"),
            "it was started writable, so after a crash it takes writes before its data can be checked",
            "put read_only = 1 into its option file".to_owned(),
        ),
        (
            variables.get("replica_exec_mode") == "IDEMPOTENT",
            "it ignores missing and duplicate rows, so its data can diverge unnoticed",
            set(&format!("{}_exec_mode = STRICT", dialect.word("slave", "replica"))),
        ),
        (
            dialect.is_mariadb() && !variables.is_on("gtid_strict_mode"),
            "it goes on replicating after its data has diverged",
            set("gtid_strict_mode = ON"),
        ),
        (
            sync.is_source_enabled && sync.waits_after_commit,
            "clients can read commits that a failover loses",
            semi_sync("wait_point = AFTER_SYNC"),
        ),
        (
            sync.is_source_enabled && has_slow_thread_pool(variables),
            "commits that wait for a dead replica block its thread pool, and keep Quorate from releasing them",
            QUICKEN_THREAD_POOL.to_owned(),
        ),
        (
            is_primary && own.replication_account.is_none(),
            "it can't become a replica after a takeover",
            "set failover.database.replication_user".to_owned(),
        ),
    ];
    let of_channels = instance.channels.iter().flat_map(|channel| channel_risks(channel, instance, dialect));
    let lines = risks.into_iter().chain(of_channels).filter(|(applies, ..)| *applies);
    lines.map(|(_, risk, remedy)| format!("{risk}. Remedy: {remedy}")).collect()
}

/// Whether each risk applies, what it is, and its remedy.
fn channel_risks(channel: &Channel, instance: &Instance, dialect: Dialect) -> [(bool, &'static str, String); 2] {
    const START_REPLICA: &str = "quorate failover start-replica";
    let name = &channel.name;
    let by_gtids = dialect.change(name, &dialect.resume(&Resume::Gtids));
    let stop = dialect.stop(name, Threads::Both);
    let start = dialect.start(name, Threads::Both);
    // Then we have switched it to keep its relay log, which may have the only copy of a commit.
    let is_marked = channel.options.get("IGNORE_SERVER_IDS").is_some_and(|list| options::has_mark(list));
    let by_gtids = if is_marked { START_REPLICA.to_owned() } else { format!("{stop}; {by_gtids}; {start}") };
    let start = if is_marked { START_REPLICA } else { &start };
    let is_stopped = channel.receiver != Thread::Running || channel.applier != Thread::Running;
    [
        (instance.has_gtids && !channel.uses_gtids, "it replicates by position", by_gtids),
        (is_stopped, "it does not replicate", format!("mend what {} reports, then {start}", dialect.channels())),
    ]
}

#[cfg(test)]
mod tests {
    use quorate_topology::Version;

    use super::*;

    #[test]
    fn only_what_is_missing_is_asked_for() {
        let missing = |grants: &str| {
            let dialect = Dialect::of(&Version::parse("8.0.36", ""));
            privileges(&Rows::from_batch(&format!("Grants\n{grants}")), "q@10.%", dialect, &Settings::default())
        };
        assert_eq!(missing("GRANT ALL PRIVILEGES ON *.* TO `q`@`10.%`"), [""; 0]);
        let grants = "GRANT SELECT, RELOAD, PROCESS, SUPER, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO `q`@`10.%`\n\
            GRANT BACKUP_ADMIN,SYSTEM_USER ON *.* TO `q`@`10.%`\n\
            GRANT INSERT, CREATE, EVENT ON `quorate`.* TO `q`@`10.%`";
        let expected = ["EVENT ON *.*", "UPDATE ON `quorate`.*"];
        let expected = expected.map(|it| format!("privileges are missing. On the primary: GRANT {it} TO 'q'@'10.%'"));
        assert_eq!(missing(grants), expected);
    }
}
