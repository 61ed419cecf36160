//! Long statements: those of clients, which a takeover must not kill, and those of an applier, which a move can't wait for.

use std::convert::Infallible;
use std::time::Duration;

use quorate_topology::Thread;
use tokio::time::{Instant, sleep};

use super::clients::{LOCK_TABLES_RENEWAL, kill};
use super::{Actor, Outcome, POLL};
use crate::connection::Connection;
use crate::dialect::Threads;
use crate::sessions::{Session, sessions};

/// InnoDB's open transactions.
const TRANSACTIONS: &str =
    "SELECT trx_mysql_thread_id AS id, trx_rows_modified AS changed FROM information_schema.INNODB_TRX";
/// From this many changed rows on, a rollback takes long enough to be felt.
const BATCH_ROWS: u64 = 10_000;
/// How long an applier may take to stop by itself.
const APPLIER_GRACE: Duration = Duration::from_millis(300);

impl Actor<'_> {
    /// Waits for the writes that run now, for as long as a fence would. Later ones don't count.
    pub(super) async fn verify_no_batch(&mut self, grace: Duration) -> Outcome {
        // The process list counts whole seconds.
        let deadline = Instant::now() + grace.max(Duration::from_secs(1));
        let mut running = self.writes().await?;
        while !running.is_empty() && Instant::now() < deadline {
            sleep(POLL).await;
            let now = self.writes().await?;
            running = now.into_iter().filter(|it| running.iter().any(|before| before.is_continued_by(it))).collect();
        }
        match running.into_iter().find_map(|write| write.complaint) {
            Some(complaint) => Err(format!("{complaint}; wait for it to end, or kill it").into()),
            None => Ok(()),
        }
    }

    /// The clients' statements that write, and their large transactions.
    async fn writes(&mut self) -> Outcome<Vec<Write>> {
        let transactions = self.connection.query_if_allowed(TRANSACTIONS).await?;
        let list = self.connection.sessions().await?;
        // A takeover is a remedy for those.
        let are_commits_held = sessions(&list).any(|it| it.waits_for_replica() && it.age_s() > 0);
        let write = |session: Session| {
            let own = transactions.iter().find(|it| it.number("id") == Some(session.id()));
            let id = session.id();
            let name = session.name();
            match own.and_then(|it| it.number::<u64>("changed")).filter(|rows| *rows >= BATCH_ROWS) {
                Some(rows) => Some(Write {
                    id,
                    statement: None,
                    complaint: Some(format!("{name} has changed {rows} rows, and not committed")),
                }),
                None => (session.is_writing() && !are_commits_held).then(|| Write {
                    id,
                    statement: Some(session.statement().to_owned()),
                    complaint: (session.age_s() > 0)
                        .then(|| format!("{name} has been writing for {} s", session.age_s())),
                }),
            }
        };
        Ok(sessions(&list).filter(|it| it.is_client(self.settings)).filter_map(write).collect())
    }

    pub(super) async fn interrupt_applier(&mut self, name: &str) -> Outcome {
        let seen = self.channel(name).await?;
        // The process list does not say which channel a thread belongs to.
        if seen.channel.applier == Thread::Stopped || seen.answers.channels()?.len() > 1 {
            return Ok(());
        }
        let connector = self.connector;
        let key = self.key;
        let mut has_killed = false;
        let killing = async {
            sleep(APPLIER_GRACE).await;
            kill_busy_appliers(&mut connector.connect(key).await?, &mut has_killed).await
        };
        tokio::select! {
            biased;
            stopped = self.stop_and(&seen.answers, name, Threads::Applier, &[]) => stopped?,
            Err(failure) = killing => return Err(failure),
        }
        self.notes.extend(has_killed.then(|| "killed the applier's statement, which will be run again".to_owned()));
        Ok(())
    }
}

/// A write of a client.
struct Write {
    id: u64,
    /// `None` for a large transaction, whose statements don't matter.
    statement: Option<String>,
    /// What is said if it doesn't end. `None` while it is young: a client may be repeating a short statement.
    complaint: Option<String>,
}

impl Write {
    fn is_continued_by(&self, later: &Self) -> bool {
        self.id == later.id && (later.statement.is_none() || self.statement == later.statement)
    }
}

/// Kills the appliers whose work can be undone: a transaction of InnoDB, or a change of a table. Only a failure ends this.
async fn kill_busy_appliers(connection: &mut Connection, has_killed: &mut bool) -> Outcome<Infallible> {
    loop {
        let open = connection.query(TRANSACTIONS).await?;
        let list = connection.sessions().await?;
        let can_be_undone =
            |it: &Session| it.changes_schema() || open.iter().any(|row| row.number("id") == Some(it.id()));
        for applier in sessions(&list).filter(|it| it.is_internal()).filter(can_be_undone) {
            kill(connection, applier.id()).await?;
            *has_killed = true;
        }
        sleep(LOCK_TABLES_RENEWAL).await;
    }
}
