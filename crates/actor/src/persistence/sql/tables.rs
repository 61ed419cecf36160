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

use super::driver::{Dialect, Parameter, Row, SqlError};
use super::pool::{Pool, Session};
use crate::Epoch;
use crate::persistence::journal::PAGE_STREAMS_MAX;
use crate::persistence::{Change, Head, PAGE_EVENTS_MAX};

/// The size of a snapshot's pieces, which is part of the format. It is that of the largest append.
const PIECE_BYTES: usize = 256 << 10;

/// The most events that one statement deletes, so that it ends within its timeout.
const DELETE_EVENTS_MAX: u64 = 1_000;

const HEAD_COLUMNS: [&str; 6] =
    ["fence_view", "fence_serial", "last_event", "last_in_snapshot", "last_deleted", "write_id"];

/// Creates the tables that are missing, and makes sure that the journal can work with them and with the server.
pub(super) async fn set_up(pool: &Pool, prefix: &str) -> Result<(), SqlError> {
    let mut session = pool.session().await?;
    create(&mut session, prefix).await?;
    session.review(&["heads", "events", "snapshots"].map(|table| format!("{prefix}_{table}_v1"))).await?;
    // It is not UTF-8, so no stream has this name. It is random, so members don't wait for each other.
    let name = [&[0xff][..], &RandomState::new().hash_one(prefix).to_le_bytes()].concat();
    Tables { session: &mut session, prefix, stream: Parameter::Bytes(&name) }.rehearse().await?;
    session.roll_back().await
}

async fn create(session: &mut Session<'_>, prefix: &str) -> Result<(), SqlError> {
    let Dialect { name_type, data_type, table_options, .. } = session.dialect();
    let head = HEAD_COLUMNS.map(|name| format!("{name} BIGINT NOT NULL DEFAULT 0, ")).concat() + "PRIMARY KEY (stream)";
    let numbered = format!("number BIGINT NOT NULL, data {data_type} NOT NULL, PRIMARY KEY (stream, number)");
    for (table, columns) in [("heads", &head), ("events", &numbered), ("snapshots", &numbered)] {
        let table = format!("{prefix}_{table}_v1");
        let create = format!("CREATE TABLE {table} (stream {name_type} NOT NULL, {columns}){table_options}");
        // `IF NOT EXISTS` needs the permission to create, and in PostgreSQL it still fails when two members race.
        if !exists(session, &table).await?
            && let Err(error) = session.run(&create).await
            && !(error.is_permanent && exists(session, &table).await?)
        {
            return Err(error);
        }
    }
    Ok(())
}

async fn exists(session: &mut Session<'_>, table: &str) -> Result<bool, SqlError> {
    match session.run(&format!("SELECT stream FROM {table} WHERE 1 = 0")).await {
        Err(error) if !error.is_permanent => Err(error),
        outcome => Ok(outcome.is_ok()),
    }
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

    /// Runs each kind of statement, so that the server can object to it now.
    async fn rehearse(&mut self) -> Result<(), SqlError> {
        let (before, write_id) = self.lock_head().await?;
        let head = Head { last: 1, snapshot: 1, deleted: 1, ..before };
        self.insert("events", 1, &[b"event"]).await?;
        self.events(0).await?;
        self.change(Head { last: 1, ..before }, head, &Change::Snapshot(Vec::new())).await?;
        self.snapshot(head).await?;
        self.set_head(head, write_id).await
    }

    /// Begins a transaction. Returns the head and the id of the last write.
    pub(super) async fn lock_head(&mut self) -> Result<(Head, u64), SqlError> {
        let (prefix, Dialect { begin, unless_present, .. }) = (self.prefix, self.session.dialect());
        self.session.run(begin).await?;
        let columns = HEAD_COLUMNS.join(", ");
        let select = format!("SELECT {columns} FROM {prefix}_heads_v1 WHERE stream = ? FOR UPDATE");
        let mut rows = self.query(&select, &[]).await?;
        if rows.is_empty() {
            let insert = format!(
                "INSERT INTO {prefix}_heads_v1 ({columns}, stream) VALUES (0, 0, 0, 0, 0, 0, ?) {unless_present}"
            );
            self.query(&insert, &[]).await?;
            rows = self.query(&select, &[]).await?;
        }
        let numbers = rows.pop().and_then(|row| <[i64; 6]>::try_from(row.numbers).ok());
        let numbers = numbers.ok_or_else(|| SqlError::permanent(format_args!("{prefix}_heads_v1 is damaged")))?;
        let [view, serial, last, snapshot, deleted, write_id] = numbers.map(i64::cast_unsigned);
        Ok((Head { fence: Epoch { view, serial }, last, snapshot, deleted }, write_id))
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
        let pieces = state.chunks_exact(PIECE_BYTES);
        let last = pieces.remainder();
        for (number, piece) in (0..).zip(pieces.chain([last])) {
            self.insert("snapshots", number, &[piece]).await?;
        }
        Ok(())
    }

    pub(super) async fn snapshot(&mut self, head: Head) -> Result<Option<Vec<u8>>, SqlError> {
        let select = format!("SELECT data FROM {}_snapshots_v1 WHERE number = ? AND stream = ?", self.prefix);
        let mut state = Vec::new();
        while let Some(piece) = self.query(&select, &[(state.len() / PIECE_BYTES) as u64]).await?.pop() {
            state.extend(&piece.data);
            if piece.data.len() < PIECE_BYTES {
                return Ok(Some(state));
            }
        }
        if state.is_empty() && head.snapshot == 0 {
            return Ok(None);
        }
        Err(SqlError::permanent(format_args!("rows of the snapshot are missing from {}_snapshots_v1", self.prefix)))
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
