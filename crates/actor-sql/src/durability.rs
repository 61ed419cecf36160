//! Which settings of a server can lose an acknowledged write, and which of those are accepted.

use super::driver::SqlError;
use super::risk::{Incident, Risk};

/// What an acknowledged write of a [`SqlJournal`](super::SqlJournal) must survive.
///
/// [`connect`](super::SqlJournalBuilder::connect) refuses a server whose settings promise less, and logs a warning for
/// each risk that is accepted. Each commit checks the server's settings again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Durability {
    /// All that [`Crash`](Self::Crash) does, and a loss of power. That also needs `fsync = on` and
    /// `full_page_writes = on`, or `innodb_flush_log_at_trx_commit = 1` and, with a binary log, `sync_binlog = 1`.
    #[default]
    PowerLoss,
    /// A crash of the database's process, and a failover to a synchronous replica. This refuses unlogged tables and
    /// `innodb_flush_log_at_trx_commit = 0`. Writes fail while semi-synchronous replication is enabled but has fallen
    /// back to asynchronous, or while they bypass it because of `sql_log_bin`, `binlog_do_db` or `binlog_ignore_db`. Only a
    /// user with `REPLICATION CLIENT` can see those two filters. Without it, MariaDB reveals them at the first commit, and
    /// with MySQL `connect` logs a warning that it can't check them.
    ///
    /// `fsync = off` is accepted with a warning: such a server has handed each commit to the operating system, and so keeps
    /// this promise. It is common in tests.
    Crash,
    /// Whatever the server's settings give.
    Any,
}

impl Durability {
    pub(super) fn check(self, risks: &[Risk]) -> Result<(), SqlError> {
        let Some(risk) = risks.iter().find(|risk| !self.accepts(risk.lost_in)) else { return Ok(()) };
        let message = format!("{risk}; change that, or accept the risk with `durability`");
        // A replica may be back soon.
        Err(SqlError { is_permanent: risk.lost_in != Incident::Failover, ..SqlError::transient(message) })
    }

    fn accepts(self, incident: Incident) -> bool {
        match self {
            Self::PowerLoss => false,
            Self::Crash => incident == Incident::PowerLoss,
            Self::Any => true,
        }
    }
}
