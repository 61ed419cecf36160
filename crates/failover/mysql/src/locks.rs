//! Who holds the locks that an applier waits for. Pure.
//!
//! InnoDB says who waits for whom. Metadata locks, which `LOCK TABLES` and `FLUSH TABLES WITH READ LOCK` take too, are
//! only listed: by MySQL 8, by older releases and MariaDB with the instrument `wait/lock/metadata/sql/mdl`, and without
//! the waiting side by MariaDB's plugin `metadata_lock_info`.

use std::collections::BTreeSet;

use crate::dialect::Dialect;
use crate::rows::{Row, Rows};
use crate::sessions::{Session, sessions};

/// The metadata locks of all sessions.
pub(crate) const METADATA_LOCKS: &str = "SELECT PROCESSLIST_ID AS session, LOCK_TYPE AS mode, LOCK_STATUS AS status, \
    NAME AS thread, CONCAT_WS('.', OBJECT_TYPE, OBJECT_SCHEMA, OBJECT_NAME) AS object \
    FROM performance_schema.metadata_locks JOIN performance_schema.threads ON THREAD_ID = OWNER_THREAD_ID";
/// The names of MariaDB's appliers in that list.
const APPLIERS: [&str; 2] = ["thread/sql/slave_sql", "thread/sql/rpl_parallel_thread"];
/// The sessions that stop all commits, by MariaDB's plugin.
pub(crate) const GLOBAL_LOCKS: &str = "SELECT THREAD_ID AS session FROM information_schema.METADATA_LOCK_INFO \
    WHERE LOCK_MODE IN ('MDL_BACKUP_FTWRL1', 'MDL_BACKUP_FTWRL2', 'MDL_BACKUP_WAIT_COMMIT')";

/// The waits for rows: the waiting session, the blocking one, and the id of its transaction.
pub(crate) fn row_waits(dialect: Dialect) -> String {
    let (waits, id) = if dialect.is_mysql_since((8, 0, 0)) {
        ("performance_schema.data_lock_waits", "engine_transaction_id")
    } else {
        ("information_schema.INNODB_LOCK_WAITS", "trx_id")
    };
    format!(
        "SELECT DISTINCT r.trx_mysql_thread_id AS waiter, b.trx_mysql_thread_id AS session, b.trx_id AS id \
         FROM {waits} w JOIN information_schema.INNODB_TRX r ON r.trx_id = w.requesting_{id} \
         JOIN information_schema.INNODB_TRX b ON b.trx_id = w.blocking_{id} WHERE b.trx_rows_locked > 0"
    )
}

/// What a server shows about its locks.
#[derive(Default)]
pub(crate) struct Locks {
    pub(crate) sessions: Rows,
    pub(crate) row_waits: Rows,
    pub(crate) metadata: Rows,
    pub(crate) global: Rows,
}

/// The sessions that appliers wait for.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Blockers {
    pub(crate) certain: BTreeSet<u64>,
    /// At least one of these blocks.
    pub(crate) possible: BTreeSet<u64>,
}

impl Blockers {
    fn add_one_of(&mut self, mut sessions: BTreeSet<u64>) {
        if sessions.len() == 1 { self.certain.append(&mut sessions) } else { self.possible.append(&mut sessions) }
    }
}

impl Locks {
    pub(crate) fn blockers(&self) -> Blockers {
        let appliers: BTreeSet<u64> = sessions(&self.sessions).filter(|it| it.is_internal()).map(Session::id).collect();
        let is_applier = |row: &Row, column| row.number(column).is_some_and(|id| appliers.contains(&id));
        let session = |row: Row| row.number::<u64>("session");

        // MariaDB gives the id 0 to every transaction that has not written.
        let waits = self.row_waits.iter().filter(|wait| is_applier(wait, "waiter"));
        let (readers, writers): (Vec<Row>, Vec<Row>) = waits.partition(|wait| wait.get("id") == "0");
        let mut found = Blockers { certain: writers.into_iter().filter_map(session).collect(), ..Blockers::default() };
        found.add_one_of(readers.into_iter().filter_map(session).collect());
        // MariaDB lists its appliers without their session.
        let is_ours = |lock: &Row| is_applier(lock, "session") || APPLIERS.contains(&lock.get("thread"));
        for wanted in self.metadata.iter().filter(|lock| is_ours(lock) && !is_granted(*lock)) {
            let others = || self.metadata.iter().filter(|it| it.get("object") == wanted.get("object") && !is_ours(it));
            let known: Vec<u64> = others().filter(|other| blocks(*other, wanted)).filter_map(session).collect();
            if known.is_empty() {
                // It also lists a lock that was made stronger, as by `LOCK TABLES`, in its first mode.
                found.add_one_of(others().filter(|other| is_granted(*other)).filter_map(session).collect());
            }
            found.certain.extend(known);
        }
        if sessions(&self.sessions).any(|it| it.is_internal() && it.waits_for_global_lock()) {
            found.certain.extend(self.global.iter().filter_map(session));
        }
        Blockers { certain: &found.certain - &appliers, ..found }
    }
}

fn is_granted(lock: Row) -> bool {
    lock.get("status") == "GRANTED"
}

/// Whether a metadata lock keeps a different one on the same object from being granted.
fn blocks(other: Row, wanted: Row) -> bool {
    const STRONG: [&str; 3] = ["SHARED_NO_WRITE", "SHARED_NO_READ_WRITE", "EXCLUSIVE"];
    let theirs = other.get("mode");
    let ours = wanted.get("mode");
    let is_strong = STRONG.contains(&theirs);
    let conflicts = match ours {
        "EXCLUSIVE" => true,
        "SHARED_NO_READ_WRITE" => !matches!(theirs, "SHARED" | "SHARED_HIGH_PRIO"),
        "SHARED_NO_WRITE" => is_strong || theirs == "SHARED_UPGRADABLE" || theirs.starts_with("SHARED_WRITE"),
        "SHARED_UPGRADABLE" => is_strong || theirs == "SHARED_UPGRADABLE",
        "SHARED_WRITE" | "SHARED_WRITE_LOW_PRIO" => is_strong || theirs == "SHARED_READ_ONLY",
        "SHARED_READ" => matches!(theirs, "SHARED_NO_READ_WRITE" | "EXCLUSIVE"),
        "INTENTION_EXCLUSIVE" => matches!(theirs, "SHARED" | "EXCLUSIVE"),
        _ if ours.starts_with("BACKUP_") => theirs.starts_with("BACKUP_FTWRL") || theirs == "BACKUP_WAIT_COMMIT",
        _ => theirs == "EXCLUSIVE",
    };
    // Reads and writes of rows also queue behind a strong lock that is itself waiting.
    let is_ahead = is_granted(other) || is_strong && matches!(ours, "SHARED_READ" | "SHARED_WRITE");
    conflicts && is_ahead
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(text: &str) -> Rows {
        Rows::from_batch(&text.replace(',', "\t").replace("; ", "\n"))
    }

    fn blockers(row_waits: &str, metadata: &str) -> (Vec<u64>, Vec<u64>) {
        let locks = Locks {
            sessions: rows("Id,User; 1,system user; 2,system user"),
            row_waits: rows(&format!("waiter,session,id; {row_waits}")),
            metadata: rows(&format!("session,object,mode,status; {metadata}")),
            ..Locks::default()
        };
        let Blockers { certain, possible } = locks.blockers();
        (certain.into_iter().collect(), possible.into_iter().collect())
    }

    #[test]
    fn only_the_holders_of_rows_that_an_applier_wants_block() {
        assert_eq!(blockers("1,7,70; 8,9,90; 2,1,10", ""), (vec![7], vec![]));
        assert_eq!(blockers("1,7,0", ""), (vec![7], vec![]));
        assert_eq!(blockers("1,7,0; 1,8,0", ""), (vec![], vec![7, 8]));
    }

    #[test]
    fn only_conflicting_metadata_locks_block() {
        let held =
            "7,a,SHARED_READ,GRANTED; 8,a,SHARED_READ_ONLY,GRANTED; 9,b,EXCLUSIVE,GRANTED; 6,a,EXCLUSIVE,PENDING";
        assert_eq!(blockers("", &format!("1,a,SHARED_WRITE,PENDING; {held}")).0, [6, 8]);
        assert_eq!(blockers("", &format!("1,a,EXCLUSIVE,PENDING; {held}")).0, [7, 8]);
        assert!(blockers("", &format!("1,a,SHARED_READ,GRANTED; {held}")).0.is_empty());
        assert_eq!(
            blockers("", "1,a,SHARED_WRITE,PENDING; 7,a,SHARED_READ,GRANTED; 8,a,SHARED_READ,GRANTED").1,
            [7, 8]
        );
    }
}
