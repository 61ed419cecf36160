//! The tables, and the statements on one stream's rows.
//!
//! ```text
//! PREFIX_heads_v1        stream          → fence_view, fence_serial, last_event, last_in_snapshot, last_deleted, write_id
//! PREFIX_events_v1       stream, number  → data
//! PREFIX_snapshots_v1    stream, number  → data        the pieces, from 0; the last is the only short one
//! ```
//!
//! A `BIGINT` holds the bits of a `u64`, so a very high one looks negative. Epochs are only compared in Rust.

use std::hash::{BuildHasher as _, RandomState};

use quorate_actor::Epoch;
use quorate_actor::persistence::PAGE_STREAMS_MAX;
use quorate_actor::persistence::{Change, Head, Opened, PAGE_EVENTS_MAX, PersistenceError};

use super::driver::{Parameter, Row, SqlError};
use super::pool::Session;

/// The size of a snapshot's pieces, which is part of the format. It is that of the largest append.
const PIECE_BYTES: usize = 256 << 10;

/// The most events that one statement deletes, so that it ends within its timeout.
const DELETE_EVENTS_MAX: u64 = 1_000;

pub(super) const HEAD_COLUMNS: [&str; 6] =
    ["fence_view", "fence_serial", "last_event", "last_in_snapshot", "last_deleted", "write_id"];

/// The outer error fails one attempt. The inner one is the answer to the call.
pub(super) type Outcome<T> = Result<Result<T, PersistenceError>, SqlError>;

/// Runs each kind of statement, so that the server can object to it now. The caller rolls them back.
pub(super) async fn rehearse(session: &mut Session<'_>, prefix: &str) -> Result<(), SqlError> {
    // It is not UTF-8, so no stream has this name. It is random, so members don't wait for each other.
    let name = [&[0xff][..], &RandomState::new().hash_one(prefix).to_le_bytes()].concat();
    let mut tables = Tables { session, prefix, stream: Parameter::Bytes(&name) };
    let (before, write_id) = tables.lock_head().await?;
    // This fails unless a key keeps out the second head.
    tables.add_head().await?;
    let head = Head { last: 1, snapshot: 1, deleted: 1, ..before };
    tables.insert("events", 1, &[b"event"]).await?;
    tables.events(0).await?;
    tables.change(Head { last: 1, ..before }, head, &Change::Snapshot(Vec::new())).await?;
    tables.load(head, write_id).await?.map_err(SqlError::permanent)?;
    tables.set_head(head, write_id).await
}

fn number(number: u64) -> Parameter<'static> {
    Parameter::Number(number.cast_signed())
}

pub(super) struct Tables<'a, 'p> {
    session: &'a mut Session<'p>,
    prefix: &'a str,
    stream: Parameter<'a>,
}

impl<'a, 'p> Tables<'a, 'p> {
    pub(super) fn new(session: &'a mut Session<'p>, prefix: &'a str, stream: &'a str) -> Self {
        Self { session, prefix, stream: Parameter::Bytes(stream.as_bytes()) }
    }

    /// Runs a statement whose last parameter is the stream.
    async fn query(&mut self, statement: &str, numbers: &[u64]) -> Result<Vec<Row>, SqlError> {
        let parameters = Vec::from_iter(numbers.iter().map(|it| number(*it)).chain([self.stream]));
        self.session.query(statement, &parameters).await
    }

    /// Begins a transaction. Returns the head and the id of the last write.
    pub(super) async fn lock_head(&mut self) -> Result<(Head, u64), SqlError> {
        self.session.run(&self.session.dialect().begin).await?;
        match self.head(" FOR UPDATE").await? {
            Some(found) => Ok(found),
            None => self.add_head().await,
        }
    }

    /// Begins a transaction that only reads, and loads the stream.
    pub(super) async fn peek(&mut self) -> Outcome<Opened> {
        self.session.run(&self.session.dialect().begin_reading).await?;
        let (head, write_id) = self.head("").await?.unwrap_or_default();
        self.load(head, write_id).await
    }

    /// Inserts an empty head unless there is one, and locks the head.
    async fn add_head(&mut self) -> Result<(Head, u64), SqlError> {
        let table = format!("{}_heads_v1", self.prefix);
        let columns = HEAD_COLUMNS.join(", ");
        let unless_present = self.session.dialect().unless_present;
        let insert = format!("INSERT INTO {table} ({columns}, stream) VALUES (0, 0, 0, 0, 0, 0, ?) {unless_present}");
        self.query(&insert, &[]).await.map_err(|error| error.at(&table))?;
        self.head(" FOR UPDATE").await?.ok_or_else(|| self.damaged())
    }

    async fn head(&mut self, locking: &str) -> Result<Option<(Head, u64)>, SqlError> {
        let prefix = self.prefix;
        let select = format!("SELECT {} FROM {prefix}_heads_v1 WHERE stream = ?{locking}", HEAD_COLUMNS.join(", "));
        let mut rows = self.query(&select, &[]).await?;
        if rows.len() > 1 {
            return Err(SqlError::permanent(format_args!("{prefix}_heads_v1: there is no unique key on `stream`")));
        }
        let Some(row) = rows.pop() else { return Ok(None) };
        let [view, serial, last, snapshot, deleted, write_id] = self.numbers(row)?;
        Ok(Some((Head { fence: Epoch { view, serial }, last, snapshot, deleted }, write_id)))
    }

    fn numbers<const N: usize>(&self, row: Row) -> Result<[u64; N], SqlError> {
        Ok(<[i64; N]>::try_from(row.numbers).map_err(|_| self.damaged())?.map(i64::cast_unsigned))
    }

    fn damaged(&self) -> SqlError {
        SqlError::permanent(format_args!("the tables {}_*_v1 are damaged", self.prefix))
    }

    /// Reads the snapshot. It refuses a stream whose rows don't fit its head, as after a partial restore.
    pub(super) async fn load(&mut self, head: Head, write_id: u64) -> Outcome<Opened> {
        let prefix = self.prefix;
        let select = format!(
            "SELECT (SELECT COALESCE(MAX(number), 0) FROM {prefix}_events_v1 WHERE stream = ?), \
             (SELECT COUNT(*) FROM {prefix}_snapshots_v1 WHERE stream = ?)"
        );
        let row = self.session.query(&select, &[self.stream; 2]).await?.pop().unwrap_or_default();
        let [last_event, pieces] = self.numbers(row)?;
        let is_unwritten = head.last == 0 && write_id == 0;
        if last_event > head.last || (is_unwritten && pieces > 0) {
            let problem = format!("the stream's row in {prefix}_heads_v1 is missing, or older than its other rows");
            return Ok(Err(PersistenceError::Decode { number: head.last + 1, problem }));
        }
        let snapshot = if pieces > 0 { self.snapshot().await? } else { None };
        // As long as all events are there, they can replace it.
        if snapshot.is_none() && head.deleted > 0 {
            let problem = format!("rows of the snapshot are missing from {prefix}_snapshots_v1");
            return Ok(Err(PersistenceError::Decode { number: head.snapshot, problem }));
        }
        Ok(Ok(Opened { head, snapshot }))
    }

    pub(super) async fn set_head(&mut self, head: Head, write_id: u64) -> Result<(), SqlError> {
        let update =
            format!("UPDATE {}_heads_v1 SET {} = ? WHERE stream = ?", self.prefix, HEAD_COLUMNS.join(" = ?, "));
        let Head { fence, last, snapshot, deleted } = head;
        self.query(&update, &[fence.view, fence.serial, last, snapshot, deleted, write_id]).await.map(drop)
    }

    /// Writes the head again as it is, so that the commit has to wait for the disk and the replicas.
    pub(super) async fn rewrite_head(&mut self, head: Head, write_id: u64) -> Result<(), SqlError> {
        // MySQL doesn't log an update that changes nothing.
        self.set_head(head, !write_id).await?;
        self.set_head(head, write_id).await
    }

    pub(super) async fn change(&mut self, before: Head, after: Head, change: &Change) -> Result<(), SqlError> {
        match change {
            Change::Append(events) => self.insert("events", before.last + 1, events).await?,
            Change::Snapshot(state) | Change::Replace(state) => self.set_snapshot(state).await?,
            Change::DeleteUpTo(_) => {}
        }
        let last = after.deleted.min(before.last);
        for from in (before.deleted..last).step_by(DELETE_EVENTS_MAX as usize) {
            let delete = format!("DELETE FROM {}_events_v1 WHERE number BETWEEN ? AND ? AND stream = ?", self.prefix);
            self.query(&delete, &[from + 1, last.min(from + DELETE_EVENTS_MAX)]).await?;
        }
        Ok(())
    }

    async fn insert(&mut self, table: &str, first: u64, rows: &[impl AsRef<[u8]>]) -> Result<(), SqlError> {
        if rows.is_empty() {
            return Ok(());
        }
        let values = vec!["(?, ?, ?)"; rows.len()].join(", ");
        let insert = format!("INSERT INTO {}_{table}_v1 (stream, number, data) VALUES {values}", self.prefix);
        let mut parameters = Vec::new();
        for (at, data) in (first..).zip(rows) {
            parameters.extend([self.stream, number(at), Parameter::Bytes(data.as_ref())]);
        }
        self.session.query(&insert, &parameters).await.map(drop)
    }

    async fn set_snapshot(&mut self, state: &[u8]) -> Result<(), SqlError> {
        self.query(&format!("DELETE FROM {}_snapshots_v1 WHERE stream = ?", self.prefix), &[]).await?;
        let (pieces, last) = state.as_chunks::<PIECE_BYTES>();
        for (number, piece) in (0..).zip(pieces.iter().map(|piece| &piece[..]).chain([last])) {
            self.insert("snapshots", number, &[piece]).await?;
        }
        Ok(())
    }

    /// `None` if a piece is missing.
    async fn snapshot(&mut self) -> Result<Option<Vec<u8>>, SqlError> {
        let select = format!("SELECT data FROM {}_snapshots_v1 WHERE number = ? AND stream = ?", self.prefix);
        let mut state = Vec::new();
        while let Some(piece) = self.query(&select, &[(state.len() / PIECE_BYTES) as u64]).await?.pop() {
            state.extend(&piece.data);
            if piece.data.len() < PIECE_BYTES {
                return Ok(Some(state));
            }
        }
        Ok(None)
    }

    /// A page of the names of streams, from this stream's on.
    pub(super) async fn names(&mut self) -> Result<Vec<String>, SqlError> {
        let select = format!(
            "SELECT stream FROM {}_heads_v1 WHERE stream >= ? ORDER BY stream LIMIT {PAGE_STREAMS_MAX}",
            self.prefix
        );
        let names = self.query(&select, &[]).await?.into_iter().map(|row| String::from_utf8(row.data));
        names.collect::<Result<_, _>>().map_err(|_| SqlError::permanent("the name of a stream is not UTF-8"))
    }

    /// A page of events. It ends before a gap.
    pub(super) async fn events(&mut self, after: u64) -> Result<Vec<Vec<u8>>, SqlError> {
        let Some(last) = after.checked_add(PAGE_EVENTS_MAX as u64) else { return Ok(Vec::new()) };
        let select = format!(
            "SELECT number, data FROM {}_events_v1 WHERE number BETWEEN ? AND ? AND stream = ? ORDER BY number",
            self.prefix
        );
        let rows = (after + 1..=last).zip(self.query(&select, &[after + 1, last]).await?);
        Ok(rows.map_while(|(number, row)| (row.numbers == [number.cast_signed()]).then_some(row.data)).collect())
    }
}
