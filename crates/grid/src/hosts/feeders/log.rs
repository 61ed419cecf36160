//! The intake's events in a journal, whose fence keeps earlier starts from writing.
//!
//! ```text
//! record    a list of events as MessagePack, in one or more pieces
//! piece     format u8, flags u8 (1: first of its record, 2: last), bytes; one event of the journal
//! snapshot  u64, little-endian: the log begins after this piece, with a checkpoint
//! ```
//!
//! A record counts once its last piece is stored. A crash can leave one unfinished, which the next first piece replaces.

use quorate_actor::Epoch;
use quorate_actor::persistence::{APPEND_BYTES_MAX, Change, Journal, Opened, PersistenceError};

use super::accounts::{Accounts, Event};
use crate::codec::from_message_pack;
use crate::deployment::TroubleKind;
use crate::hosts::messages::FEEDERS;
use crate::hosts::retry::Retry;
use crate::hosts::snapshots::INSPECTIONS_MAX;
use crate::hosts::troubles::{Problem, Troubles};

const FORMAT: u8 = 1;
const FIRST: u8 = 1;
const LAST: u8 = 2;
const PIECE_BYTES: usize = APPEND_BYTES_MAX - 2;

/// A checkpoint is due when the log has so many bytes, and four times as many as the last checkpoint.
const LOG_BYTES_MIN: usize = 1 << 20;

/// What a piece counts for at least, since each costs the journal a row or a key.
const PIECE_BYTES_MIN: usize = 4 << 10;

pub(super) struct Log<'a> {
    journal: &'a dyn Journal,
    stream: String,
    epoch: Epoch,
    retry: Retry<'a>,
    /// The number of the last piece.
    last: u64,
    bytes: usize,
    checkpoint_bytes: usize,
}

impl<'a> Log<'a> {
    pub(super) fn new(journal: &'a dyn Journal, system: &str, epoch: Epoch, retry: Retry<'a>) -> Self {
        let stream = format!("$grid/{system}/{FEEDERS}");
        Self { journal, stream, epoch, retry, last: 0, bytes: 0, checkpoint_bytes: 0 }
    }

    /// Raises the fence, and reads all.
    pub(super) async fn load(&mut self) -> Result<Accounts, Problem> {
        let opened = self.retry.call(|| self.journal.open(&self.stream, self.epoch)).await?;
        self.read(opened).await
    }

    async fn read(&mut self, opened: Opened) -> Result<Accounts, Problem> {
        let start = opened.snapshot.map_or(Ok([0; 8]), <[u8; 8]>::try_from);
        self.last = u64::from_le_bytes(start.map_err(|_| self.damaged("its start is not a number"))?);
        let mut accounts = Accounts::default();
        let mut record = Vec::new();
        while self.last < opened.head.last {
            let pieces = self.retry.call(|| self.journal.read(&self.stream, self.last)).await?;
            if pieces.is_empty() {
                return Err(self.damaged("the event is missing"));
            }
            for piece in pieces {
                replay(&piece, &mut record, &mut accounts).map_err(|problem| self.damaged(&problem))?;
                (self.last, self.bytes) = (self.last + 1, self.bytes + piece.len().max(PIECE_BYTES_MIN));
            }
        }
        Ok(accounts)
    }

    fn damaged(&self, problem: &str) -> Problem {
        Problem::new(TroubleKind::Journal, format!("can't read {} after event {}: {problem}", self.stream, self.last))
    }

    /// Stores all of these events or none. They have led to `accounts`.
    pub(super) async fn store(&mut self, events: &[Event], accounts: &Accounts) -> Result<(), Problem> {
        if self.bytes < LOG_BYTES_MIN.max(4 * self.checkpoint_bytes) {
            return self.append(events).await;
        }
        let start = self.last;
        self.bytes = 0;
        self.append(&[Event::Checkpoint(accounts.clone())]).await?;
        self.checkpoint_bytes = self.bytes;
        self.write(Change::Snapshot(start.to_le_bytes().into())).await?;
        self.write(Change::DeleteUpTo(start)).await
    }

    async fn append(&mut self, events: &[Event]) -> Result<(), Problem> {
        let record = rmp_serde::to_vec_named(events).expect("events are plain data");
        let count = record.len().div_ceil(PIECE_BYTES);
        for (position, bytes) in record.chunks(PIECE_BYTES).enumerate() {
            let flags = if position == 0 { FIRST } else { 0 } | if position + 1 == count { LAST } else { 0 };
            self.write(Change::Append(vec![[&[FORMAT, flags], bytes].concat()])).await?;
            self.bytes += bytes.len().max(PIECE_BYTES_MIN);
        }
        Ok(())
    }

    async fn write(&mut self, change: Change) -> Result<(), Problem> {
        let write = || async {
            match self.journal.write(&self.stream, self.epoch, self.last, change.clone()).await {
                // Nobody else has this epoch, so an earlier try has arrived.
                Err(PersistenceError::Conflict { expected, actual }) if actual == expected + 1 => Ok(actual),
                outcome => outcome.map(|head| head.last),
            }
        };
        self.last = self.retry.call(write).await?;
        Ok(())
    }
}

/// Reads all, and leaves the fence where it is.
pub(super) async fn inspect(journal: &dyn Journal, system: &str) -> Result<Accounts, Problem> {
    let troubles = Troubles::default();
    let retry = Retry { troubles: &troubles, name: FEEDERS, tries_max: 1, holds_up: false };
    let mut tries = 1;
    loop {
        let mut log = Log::new(journal, system, Epoch::default(), retry);
        let opened = retry.call(|| journal.peek(&log.stream)).await?;
        match log.read(opened).await {
            // A checkpoint may have replaced what it was reading.
            Err(_) if tries < INSPECTIONS_MAX => tries += 1,
            outcome => return outcome,
        }
    }
}

/// Adds a piece to its record, and applies that if it is whole.
fn replay(piece: &[u8], record: &mut Vec<u8>, accounts: &mut Accounts) -> Result<(), String> {
    let [FORMAT, flags, bytes @ ..] = piece else { return Err(format!("this release reads only format {FORMAT}")) };
    if flags & FIRST != 0 {
        record.clear();
    }
    record.extend_from_slice(bytes);
    if flags & LAST != 0 {
        for event in from_message_pack::<Vec<Event>>(record)? {
            accounts.apply(event).ok_or("it contradicts the events before it")?;
        }
    }
    Ok(())
}
