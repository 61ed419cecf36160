//! A journal in PostgreSQL, MySQL or MariaDB.
//!
//! Each opening and each write is one transaction, which starts by locking the row of the stream's head. The commit is
//! sent only while that lock is held. So whoever gets the lock next sees the final outcome of all earlier commits, even
//! of one whose sender has given up.
//!
//! A write leaves a random id in the head. If its commit gets no answer, the next attempt looks for that id.

mod builder;
mod driver;
#[cfg(feature = "mysql")]
mod mysql;
mod pool;
#[cfg(feature = "postgres")]
mod postgres;
mod settings;
mod tables;

use std::fmt;
use std::hash::{BuildHasher as _, RandomState};

pub use self::builder::{SqlJournalBuilder, SqlSetupError};
use self::driver::SqlError;
use self::pool::Pool;
use self::tables::Tables;
use super::error::PersistenceError;
use super::journal::{Change, Head, Journal, JournalFuture, Opened};
use crate::Epoch;

/// A journal in PostgreSQL 12 or later (feature `postgres`), or in MySQL or MariaDB (feature `mysql`). All members of a
/// cluster can share it, whatever their provider.
///
/// ```no_run
/// # use std::sync::Arc;
/// # use quorate_actor::persistence::{Durable, SqlJournal};
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let database = SqlJournal::builder("postgres://shop:secret@db.example.com/shop").tls(std::fs::read("ca.pem")?);
/// let journal = Arc::new(database.connect().await?);
/// let visits = Durable::<u64>::new(journal.clone());
/// # Ok(()) }
/// ```
///
/// # Tables
///
/// It creates `quorate_heads_v1`, `quorate_events_v1` and `quorate_snapshots_v1` if they are missing. Once they exist,
/// it only needs `SELECT`, `INSERT`, `UPDATE` and `DELETE` on them. Names of streams are compared byte by byte, whatever
/// the collation. Snapshots are stored in pieces, so a `max_allowed_packet` of 1 MiB is enough.
///
/// # Failures
///
/// After a lost connection, a call reconnects and tries again until its [timeout](SqlJournalBuilder::timeout). It finds
/// out whether an unanswered commit took effect, so nothing is stored twice. If it can't, it fails with
/// [`Storage`](PersistenceError::Storage).
///
/// A write is as durable as a commit. With MySQL, keep `innodb_flush_log_at_trx_commit = 1`. Always connect to the
/// primary. If a replica can take over, replicate synchronously, or a failover can lose acknowledged events. Also
/// limit the user's connections: the server keeps one whose commit waits for a replica, even after we have closed it.
pub struct SqlJournal {
    pool: Pool,
    table_prefix: String,
}

/// The outer error fails one attempt. The inner one is the answer to the call.
type Outcome<T> = Result<Result<T, PersistenceError>, SqlError>;

/// One call of [`Journal::write`], across its attempts.
struct Write {
    id: u64,
    epoch: Epoch,
    expected: u64,
    change: Change,
    /// The new head, once a commit has been sent.
    in_doubt: Option<Head>,
}

impl SqlJournal {
    /// Starts with a URL: `postgres://USER:PASSWORD@HOST:PORT/DATABASE`, or the same with `mysql://`.
    ///
    /// Percent-encode special characters in the password. Parameters go to the driver, which is tokio-postgres or
    /// mysql_async. With PostgreSQL, the URL may list several hosts, and the primary among them is used.
    pub fn builder(url: impl Into<String>) -> SqlJournalBuilder {
        SqlJournalBuilder::new(url.into())
    }

    async fn try_open(&self, stream: &str, epoch: Epoch) -> Outcome<Opened> {
        let mut session = self.pool.session().await?;
        let mut tables = Tables::new(&mut session, &self.table_prefix, stream);
        let (before, write_id) = tables.lock_head().await?;
        let head = match before.opened(stream, epoch) {
            Ok(head) => head,
            Err(refusal) => return session.roll_back().await.and(Ok(Err(refusal))),
        };
        if head != before {
            tables.set_head(head, write_id).await?;
        }
        let snapshot = tables.snapshot(head).await?;
        session.commit().await?;
        Ok(Ok(Opened { head, snapshot }))
    }

    async fn try_write(&self, stream: &str, write: &mut Write) -> Outcome<Head> {
        let mut session = self.pool.session().await?;
        let mut tables = Tables::new(&mut session, &self.table_prefix, stream);
        let (before, write_id) = tables.lock_head().await?;
        let answer = match (write.in_doubt, before.changed(stream, write.epoch, write.expected, &write.change)) {
            // Not `before`, whose fence may be that of a later activation by now.
            (Some(head), _) if write_id == write.id => Ok(head),
            // A refusal would claim that nothing was stored.
            (Some(_), Err(refusal)) => Err(PersistenceError::Storage(format!("a commit got no answer, and {refusal}"))),
            (None, Err(refusal)) => Err(refusal),
            (_, Ok(head)) => {
                tables.change(before, head, &write.change).await?;
                tables.set_head(head, write.id).await?;
                write.in_doubt = Some(head);
                return session.commit().await.and(Ok(Ok(head)));
            }
        };
        session.roll_back().await.and(Ok(answer))
    }

    async fn try_read(&self, stream: &str, after: u64) -> Result<Vec<Vec<u8>>, SqlError> {
        let mut session = self.pool.session().await?;
        let events = Tables::new(&mut session, &self.table_prefix, stream).events(after).await?;
        session.release();
        Ok(events)
    }
}

impl Journal for SqlJournal {
    fn open<'a>(&'a self, stream: &'a str, epoch: Epoch) -> JournalFuture<'a, Opened> {
        Box::pin(async move {
            Head::check_name(stream)?;
            let mut retries = self.pool.retries();
            loop {
                match self.try_open(stream, epoch).await {
                    Ok(answer) => return answer,
                    Err(error) => retries.back_off(error).await?,
                }
            }
        })
    }

    fn write<'a>(&'a self, stream: &'a str, epoch: Epoch, expected: u64, change: Change) -> JournalFuture<'a, Head> {
        Box::pin(async move {
            Head::check_name(stream)?;
            // Its keys come from the operating system, so the ids of different processes differ.
            let id = RandomState::new().hash_one(stream);
            let (mut write, mut retries) = (Write { id, epoch, expected, change, in_doubt: None }, self.pool.retries());
            loop {
                match self.try_write(stream, &mut write).await {
                    Ok(answer) => return answer,
                    Err(error) => retries.back_off(error).await?,
                }
            }
        })
    }

    fn read<'a>(&'a self, stream: &'a str, after: u64) -> JournalFuture<'a, Vec<Vec<u8>>> {
        Box::pin(async move {
            let mut retries = self.pool.retries();
            loop {
                match self.try_read(stream, after).await {
                    Ok(events) => return Ok(events),
                    Err(error) => retries.back_off(error).await?,
                }
            }
        })
    }
}

impl fmt::Debug for SqlJournal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SqlJournal").field("table_prefix", &self.table_prefix).finish_non_exhaustive()
    }
}
