//! What the process list says. Pure.

use quorate_topology::Writes;

use crate::Settings;
use crate::dialect::{Dialect, HEARTBEAT_MARK, PROBE_MARK};
use crate::rows::{Row, Rows};

/// The user of the threads of channels.
pub(crate) const SYSTEM_USER: &str = "system user";

/// A thread of the server.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Session<'a>(Row<'a>);

/// The sessions in a process list.
pub(crate) fn sessions(list: &Rows) -> impl Iterator<Item = Session<'_>> {
    list.iter().map(Session)
}

impl<'a> Session<'a> {
    pub(crate) fn id(self) -> u64 {
        self.0.number("id").unwrap_or(0)
    }

    pub(crate) fn state(self) -> &'a str {
        self.0.get("state")
    }

    /// How long it has been doing what it does.
    pub(crate) fn age_s(self) -> u64 {
        self.0.number("time").unwrap_or(0)
    }

    /// The host that it comes from, without the port.
    pub(crate) fn host(self) -> &'a str {
        let host = self.0.get("host");
        host.rsplit_once(':').map_or(host, |(host, _)| host)
    }

    /// For the audit. Its statement is left out, since that may have secrets.
    pub(crate) fn name(self) -> String {
        format!("session {} of {}@{}", self.id(), self.0.text("user"), self.0.text("host"))
    }

    /// Whether it sends the binary log to a replica.
    pub(crate) fn is_sender(self) -> bool {
        self.0.get("command").starts_with("Binlog Dump")
    }

    /// Whether it is a thread of a channel, or a different one that the server has started.
    pub(crate) fn is_internal(self) -> bool {
        self.0.get("user") == SYSTEM_USER || self.0.get("command") == "Daemon"
    }

    /// Whether it may be an applier that is listed under its `PRIVILEGE_CHECKS_USER`. Like a socket, it has no port.
    pub(crate) fn may_be_applier(self) -> bool {
        !self.is_internal() && !self.0.get("host").contains(':')
    }

    /// Whether it belongs to an application or a person.
    pub(crate) fn is_client(self, settings: &Settings) -> bool {
        let user = self.0.get("user");
        let is_ours = settings.replication_account.iter().chain([&settings.account]).any(|it| it.user == user);
        // One that is still logging in may be ours.
        let is_nobody = self.is_logging_in() || matches!(user, "event_scheduler" | "mysql.session");
        !(is_ours || is_nobody || self.is_internal() || self.is_sender())
    }

    pub(crate) fn is_logging_in(self) -> bool {
        self.0.get("user") == "unauthenticated user"
    }

    pub(crate) fn is_heartbeat(self) -> bool {
        self.0.get("info").starts_with(HEARTBEAT_MARK)
    }

    pub(crate) fn is_probe(self) -> bool {
        self.0.get("info").starts_with(PROBE_MARK)
    }

    pub(crate) fn is_sleeping(self) -> bool {
        self.0.get("command") == "Sleep"
    }

    /// Whether it is in the middle of a statement that may change something.
    pub(crate) fn may_be_writing(self) -> bool {
        let verb = self.0.get("info").split_whitespace().next().unwrap_or_default();
        let is_reading = ["SELECT", "SHOW"].iter().any(|reading| verb.eq_ignore_ascii_case(reading));
        !(self.is_sleeping() || is_reading || self.waits_for_global_lock())
    }

    /// Its statement, as far as the list shows it.
    pub(crate) fn statement(self) -> &'a str {
        self.0.get("info")
    }

    /// Whether it has a statement that is not known to only read. A long comment may hide the verb.
    pub(crate) fn is_writing(self) -> bool {
        let reads = self.starts_with(&["SELECT", "SHOW", "DO", "EXPLAIN", "CHECKSUM", "TABLE"]);
        !(self.is_sleeping() || self.statement().is_empty() || reads)
    }

    /// Whether its statement changes or rebuilds a table.
    pub(crate) fn changes_schema(self) -> bool {
        self.starts_with(&["ALTER", "CREATE", "DROP", "OPTIMIZE", "RENAME", "TRUNCATE"])
    }

    fn starts_with(self, verbs: &[&str]) -> bool {
        let first =
            without_prelude(self.statement()).split(|it: char| !it.is_ascii_alphabetic()).next().unwrap_or_default();
        verbs.iter().any(|verb| first.eq_ignore_ascii_case(verb))
    }

    /// Whether it has come over the network. One on a Unix socket has no port, and is from `localhost`.
    pub(crate) fn is_remote(self) -> bool {
        self.0.get("host") != "localhost"
    }

    pub(crate) fn is_idle_worker(self) -> bool {
        self.is_internal() && self.is_in(&["waiting for work from sql thread", "waiting for an event from coordinator"])
    }

    /// Whether `FLUSH TABLES WITH READ LOCK`, a backup or a change of `read_only` holds it up.
    pub(crate) fn waits_for_global_lock(self) -> bool {
        self.is_in(&["global read lock", "backup lock", "commit lock"])
    }

    /// Whether it waits for a lock other than one on a row, which the process list does not show.
    pub(crate) fn waits_for_lock(self) -> bool {
        self.waits_for_global_lock() || self.is_in(&["metadata lock", "table level lock", "table flush"])
    }

    pub(crate) fn waits_for_replica(self) -> bool {
        self.is_in(&["waiting for semi-sync ack"])
    }

    pub(crate) fn waits_for_disk(self) -> bool {
        self.is_in(&["disk space", "free space"])
    }

    fn is_in(self, states: &[&str]) -> bool {
        let state = self.state().to_ascii_lowercase();
        states.iter().any(|part| state.contains(part))
    }
}

/// A statement without the comments and parentheses before its verb.
pub(crate) fn without_prelude(statement: &str) -> &str {
    const PRELUDES: [(&str, &str); 4] = [("/*", "*/"), ("--", "\n"), ("#", "\n"), ("(", "")];
    let mut rest = statement.trim_start();
    while let Some((_, after)) = PRELUDES.iter().find_map(|(start, end)| rest.strip_prefix(start)?.split_once(end)) {
        rest = after.trim_start();
    }
    rest
}

/// The clients, in the order in which they can be killed. The one that waits for a replica does so for a whole group of
/// commits. If it went first, the others would be acknowledged without having reached a replica.
pub(crate) fn in_order_of_killing(list: &Rows) -> impl Iterator<Item = Session<'_>> {
    sessions(list).filter(|it| !it.waits_for_replica()).chain(sessions(list).filter(|it| it.waits_for_replica()))
}

/// Whether a question about the binary log would wait, behind commits that wait for a semi-synchronous replica. A busy
/// primary always has such commits, but not for long, and no probe is held up by them.
pub(crate) fn waits_behind_replica(list: &Rows, dialect: Dialect) -> bool {
    let holds_up_probe = sessions(list).any(|it| it.is_probe());
    sessions(list).any(|it| it.waits_for_replica() && (holds_up_probe || (dialect.is_mariadb() && it.age_s() > 0)))
}

/// Whether commits of MySQL queue up for no reason that it gives. They do if its binary log can't be synced.
pub(crate) fn are_commits_stuck(list: &Rows, limit_s: u64) -> bool {
    let stuck =
        sessions(list).filter(|it| it.age_s() > limit_s && it.is_in(&["waiting for handler commit", "query end"]));
    stuck.count() > 1 && !sessions(list).any(|it| it.waits_for_replica() || it.waits_for_global_lock())
}

/// Why the write of session `id` has not ended. `None` if the server knows nothing of it.
pub(crate) fn delay_of_write(list: &Rows, id: u64) -> Option<Writes> {
    let writer = sessions(list).find(|session| session.id() == id && !session.is_sleeping())?;
    // Commits go in groups, and only the first of a group shows what all of them wait for.
    Some(if sessions(list).any(Session::waits_for_disk) {
        Writes::DiskFull
    } else if writer.waits_for_lock() || sessions(list).any(Session::waits_for_replica) {
        Writes::Blocked
    } else {
        Writes::Stalled
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Account;

    fn list(rows: &str) -> Rows {
        Rows::from_batch(&format!("Id\tUser\tCommand\tState\n{}", rows.replace('|', "\t")))
    }

    #[test]
    fn a_late_write_is_explained_by_the_process_list() {
        let cases = [
            ("7|q|Query|Commit", Some(Writes::Stalled)),
            ("7|q|Query|Commit\n8|app|Query|Waiting for table metadata lock", Some(Writes::Stalled)),
            ("7|q|Query|Waiting for backup lock", Some(Writes::Blocked)),
            ("7|q|Query|Commit\n8|app|Query|Waiting for semi-sync ACK from slave", Some(Writes::Blocked)),
            ("7|q|Query|query end\n8|app|Query|Waiting for disk space", Some(Writes::DiskFull)),
            ("7|q|Sleep|", None),
            ("8|app|Query|Commit", None),
        ];
        for (rows, expected) in cases {
            assert_eq!(delay_of_write(&list(rows), 7), expected, "{rows}");
        }
    }

    #[test]
    fn a_statement_writes_unless_it_is_seen_to_read() {
        let is_writing = |statement: &str| {
            sessions(&Rows::from_batch(&format!("Command\tInfo\nQuery\t{statement}"))).any(Session::is_writing)
        };
        for statement in
            ["-- job\\nINSERT", "/* cut off", "SET STATEMENT a = 1 FOR DELETE", "WITH a AS (SELECT 1) UPDATE"]
        {
            assert!(is_writing(statement), "{statement}");
        }
        for statement in ["", "select 1", "/* a */ (SELECT 1)"] {
            assert!(!is_writing(statement), "{statement}");
        }
    }

    #[test]
    fn only_a_queue_of_old_commits_is_stuck() {
        let is_stuck = |more: &str| {
            are_commits_stuck(&Rows::from_batch(&format!("Time\tState\n9\twaiting for handler commit\n{more}")), 2)
        };
        assert!(is_stuck("3\twaiting for handler commit"));
        assert!(!is_stuck("0\twaiting for handler commit"));
        assert!(!is_stuck("3\twaiting for handler commit\n9\tWaiting for semi-sync ACK from replica"));
    }

    #[test]
    fn replication_the_server_and_we_are_no_clients() {
        let settings = Settings { account: Account { user: "q".to_owned(), ..Account::default() }, ..<_>::default() };
        let list =
            list("1|system user|Slave_IO|\n2|r|Binlog Dump GTID|\n3|q|Query|\n4|event_scheduler|Daemon|\n5|app|Sleep|");
        let clients: Vec<u64> = sessions(&list).filter(|it| it.is_client(&settings)).map(Session::id).collect();
        assert_eq!(clients, [5]);
    }
}
