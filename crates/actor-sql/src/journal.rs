//! The calls of the journal.
//!
//! Each opening and each write is one transaction, which starts by locking the row of the stream's head. The commit is
//! sent only while that lock is held. So whoever gets the lock next sees the final outcome of all earlier commits, even
//! of one whose sender has given up.
//!
//! A write leaves a random id in the head. If its commit gets no answer, the next attempt looks for that id.
//!
//! **Invariant:** nothing is returned as stored unless a commit of ours has succeeded since it was written. Seeing a row
//! proves nothing: after a restart or a cancelled wait, a primary shows commits that no replica has. Logs are replicated
//! in order, so a later commit that waits for a replica also covers those. Only inspection is exempt: `peek`, and a
//! read-only journal.

use std::fmt;
use std::hash::{BuildHasher as _, RandomState};

use quorate_actor::Epoch;
use quorate_actor::persistence::{Change, Head, Journal, JournalFuture, Opened, PersistenceError};

use super::confirmed::Confirmed;
use super::driver::SqlError;
use super::pool::Pool;
use super::tables::{Outcome, Tables};

/// A journal in PostgreSQL 12 or later (feature `postgres`), or in MySQL or MariaDB (feature `mysql`). All members of a
/// cluster can share it, whatever their provider.
///
/// ```no_run
/// # use std::sync::Arc;
/// # use quorate_actor::persistence::Durable;
/// # use quorate_actor_sql::SqlJournal;
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let url = "postgres://shop:secret@db.example.com/shop?sslmode=verify-full&sslrootcert=ca.pem";
/// let journal = Arc::new(SqlJournal::builder(url).connect().await?);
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
/// Back up and restore the three together. If they don't fit each other:
///
/// | what is wrong | result |
/// |---|---|
/// | the user may not read a table, or use its schema in the `search_path` | `connect` fails |
/// | a table is missing while another has rows, or the heads lack their primary key | `connect` fails |
/// | a stream has rows but no head, or events after its head | opening it fails |
/// | a snapshot is missing | the events are replayed; if some were deleted, opening the stream fails |
///
/// To check a build with only `SELECT`, or on a replica, use [`read_only`](crate::SqlJournalBuilder::read_only).
///
/// # Failures
///
/// After a lost connection, a call reconnects and tries again until its [timeout](crate::SqlJournalBuilder::timeout). It finds
/// out whether an unanswered commit took effect, so nothing is stored twice. If it can't, it fails with
/// [`Storage`](PersistenceError::Storage).
///
/// # Durability
///
/// Connect to the primary. If a replica can take over, replicate synchronously or semi-synchronously, or a failover can
/// lose acknowledged events. No call then returns what only the primary has, even after a restart or a cancelled commit.
/// The journal's transactions raise `synchronous_commit` to `on`. [`Durability`](crate::Durability) lists the settings that it refuses.
///
/// Nothing is acknowledged on a MySQL or MariaDB server that has `read_only` set, even if the user's privileges let it write.
/// The call reconnects instead, and so follows a switchover.
///
/// Also limit the user's connections: the server keeps one whose commit waits for a replica, even after we have closed it.
///
/// PgBouncer works in session mode and in transaction mode.
pub struct SqlJournal {
    pub(super) pool: Pool,
    pub(super) table_prefix: String,
    pub(super) confirmed: Confirmed,
    pub(super) is_read_only: bool,
}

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
    fn check_writable(&self, stream: &str) -> Result<(), PersistenceError> {
        if self.is_read_only {
            return Err(PersistenceError::Storage("a `read_only` journal can't open a stream or write to it".into()));
        }
        Head::check_name(stream)
    }

    async fn try_open(&self, stream: &str, epoch: Epoch) -> Outcome<Opened> {
        let mut session = self.pool.session().await?;
        let mut tables = Tables::new(&mut session, &self.table_prefix, stream);
        let (before, write_id) = tables.lock_head().await?;
        let head = match before.opened(stream, epoch) {
            Ok(head) => head,
            Err(refusal) => return session.roll_back().await.and(Ok(Err(refusal))),
        };
        let opened = match tables.load(head, write_id).await? {
            Ok(opened) => opened,
            Err(refusal) => return session.roll_back().await.and(Ok(Err(refusal))),
        };
        if head == before {
            tables.rewrite_head(head, write_id).await?;
        } else {
            tables.set_head(head, write_id).await?;
        }
        session.commit().await?;
        self.confirmed.set(stream, head.last);
        Ok(Ok(opened))
    }

    async fn try_peek(&self, stream: &str) -> Outcome<Opened> {
        let mut session = self.pool.session().await?;
        let answer = Tables::new(&mut session, &self.table_prefix, stream).peek().await?;
        session.roll_back().await.and(Ok(answer))
    }

    async fn try_write(&self, stream: &str, write: &mut Write) -> Outcome<Head> {
        let mut session = self.pool.session().await?;
        let mut tables = Tables::new(&mut session, &self.table_prefix, stream);
        let (before, write_id) = tables.lock_head().await?;
        // No opening may have checked this head.
        if before == Head::default()
            && let Err(refusal) = tables.load(before, write_id).await?
        {
            return session.roll_back().await.and(Ok(Err(refusal)));
        }
        let head = match (write.in_doubt, before.changed(stream, write.epoch, write.expected, &write.change)) {
            (Some(head), _) if write_id == write.id => {
                tables.rewrite_head(before, write_id).await?;
                // Not `before`, whose fence may be that of a later activation by now.
                head
            }
            (Some(_), Err(refusal)) => {
                // The refusal alone would claim that nothing was stored.
                let error = PersistenceError::Storage(format!("a commit got no answer, and {refusal}"));
                return session.roll_back().await.and(Ok(Err(error)));
            }
            (None, Err(refusal)) => return session.roll_back().await.and(Ok(Err(refusal))),
            (_, Ok(head)) => {
                tables.change(before, head, &write.change).await?;
                tables.set_head(head, write.id).await?;
                *write.in_doubt.insert(head)
            }
        };
        session.commit().await?;
        self.confirmed.set(stream, head.last);
        Ok(Ok(head))
    }

    async fn try_read(&self, stream: &str, after: u64) -> Result<Vec<Vec<u8>>, SqlError> {
        // Before the read. A failover in between could confirm different events under the same numbers.
        let confirmed = self.confirmed.get(stream);
        let mut session = self.pool.session().await?;
        let mut tables = Tables::new(&mut session, &self.table_prefix, stream);
        let events = tables.events(after).await?;
        if self.is_read_only || events.is_empty() || after + events.len() as u64 <= confirmed {
            session.release();
            return Ok(events);
        }
        let (head, write_id) = tables.lock_head().await?;
        let events = tables.events(after).await?;
        tables.rewrite_head(head, write_id).await?;
        session.commit().await?;
        self.confirmed.set(stream, head.last);
        Ok(events)
    }

    async fn try_list(&self, from: &str) -> Result<Vec<String>, SqlError> {
        let mut session = self.pool.session().await?;
        let names = Tables::new(&mut session, &self.table_prefix, from).names().await?;
        session.release();
        Ok(names)
    }

    async fn retry<T, F>(&self, attempt: impl Fn() -> F) -> Result<T, PersistenceError>
    where
        F: Future<Output = Result<T, SqlError>>,
    {
        let mut retries = self.pool.retries();
        loop {
            match attempt().await {
                Ok(answer) => return Ok(answer),
                Err(error) => retries.back_off(error).await?,
            }
        }
    }
}

impl Journal for SqlJournal {
    fn open<'a>(&'a self, stream: &'a str, epoch: Epoch) -> JournalFuture<'a, Opened> {
        Box::pin(async move {
            self.check_writable(stream)?;
            self.retry(|| self.try_open(stream, epoch)).await?
        })
    }

    fn write<'a>(&'a self, stream: &'a str, epoch: Epoch, expected: u64, change: Change) -> JournalFuture<'a, Head> {
        Box::pin(async move {
            self.check_writable(stream)?;
            // Its keys come from the operating system, so the ids of different processes differ.
            let id = RandomState::new().hash_one(stream);
            let mut write = Write { id, epoch, expected, change, in_doubt: None };
            let mut retries = self.pool.retries();
            loop {
                match self.try_write(stream, &mut write).await {
                    Ok(answer) => return answer,
                    Err(error) => retries.back_off(error).await?,
                }
            }
        })
    }

    fn read<'a>(&'a self, stream: &'a str, after: u64) -> JournalFuture<'a, Vec<Vec<u8>>> {
        Box::pin(self.retry(move || self.try_read(stream, after)))
    }

    fn peek<'a>(&'a self, stream: &'a str) -> JournalFuture<'a, Opened> {
        Box::pin(async move {
            Head::check_name(stream)?;
            self.retry(|| self.try_peek(stream)).await?
        })
    }

    fn streams<'a>(&'a self, from: &'a str) -> JournalFuture<'a, Vec<String>> {
        Box::pin(self.retry(move || self.try_list(from)))
    }
}

impl fmt::Debug for SqlJournal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SqlJournal").field("table_prefix", &self.table_prefix).finish_non_exhaustive()
    }
}
