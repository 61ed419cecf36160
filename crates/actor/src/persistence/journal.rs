//! What a store must offer, and the rules that all stores share.
//!
//! ```text
//!  1  2  3  4  5  6  7  8  9      the numbers of a stream's events
//!  ·  ·  ·  e  e  e  e  e  e
//!        │        │        └ last
//!        │        └ snapshot: the state after this event
//!        └ deleted
//! ```
//!
//! **Invariant:** `deleted <= snapshot <= last`, so the state can always be rebuilt. None of them ever goes down, and
//! neither does the fence.

use std::pin::Pin;

use super::error::PersistenceError;
use crate::Epoch;

/// The most events in one [`Change::Append`]. Consul takes 64 operations in a transaction.
pub const APPEND_EVENTS_MAX: usize = 50;

/// The most bytes in all events of one [`Change::Append`]. In base64 and with their keys, they fit Consul's 512 KiB.
pub const APPEND_BYTES_MAX: usize = 256 << 10;

/// The most bytes in a snapshot, which is held in memory in one piece. A journal may have a lower limit.
pub const SNAPSHOT_BYTES_MAX: usize = 64 << 20;

/// The most events that one [`Journal::read`] returns, so that a replay needs little memory.
pub const PAGE_EVENTS_MAX: usize = 100;

/// The most names in one answer of [`Journal::streams`], where a journal can choose.
pub const PAGE_STREAMS_MAX: usize = 1_000;

/// The most bytes in the name of a stream. It is a part of each event's key.
pub const STREAM_NAME_BYTES_MAX: usize = 512;

/// How often the default [`Journal::peek`] follows a fence that keeps rising.
const PEEKS_MAX: usize = 16;

/// What the methods of a [`Journal`] return.
pub type JournalFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, PersistenceError>> + Send + 'a>>;

/// A store of streams, each with numbered events and one snapshot. It sees only bytes.
///
/// Actors use it through [`Persistent`](super::Persistent) or [`Durable`](super::Durable).
///
/// An implementation keeps a [`Head`] per stream, and lets [`Head::opened`] and [`Head::changed`] decide. Each call
/// must be atomic, must see all calls that have ended, and must not end before its effect is durable.
pub trait Journal: Send + Sync + 'static {
    /// Raises the fence of a stream to `epoch`, and returns where the stream stands. An unknown stream is empty.
    fn open<'a>(&'a self, stream: &'a str, epoch: Epoch) -> JournalFuture<'a, Opened>;

    /// Makes a change, if `epoch` is not below the fence and the stream's last number is `expected`. Returns the new
    /// head.
    fn write<'a>(&'a self, stream: &'a str, epoch: Epoch, expected: u64, change: Change) -> JournalFuture<'a, Head>;

    /// The events that follow number `after`, in order and without gaps: at least one and at most
    /// [`PAGE_EVENTS_MAX`]. None if the next event does not exist, or was deleted.
    fn read<'a>(&'a self, stream: &'a str, after: u64) -> JournalFuture<'a, Vec<Vec<u8>>>;

    /// Returns where a stream stands, and leaves its fence alone. It is for inspection: unlike the other calls, it may
    /// show a write that is not durable yet.
    ///
    /// The default opens the stream with its own fence. Override it if you can answer without writing, and forward it if
    /// you wrap a journal.
    fn peek<'a>(&'a self, stream: &'a str) -> JournalFuture<'a, Opened> {
        Box::pin(async move {
            let mut epoch = Epoch::default();
            for _ in 1..PEEKS_MAX {
                match self.open(stream, epoch).await {
                    Err(PersistenceError::Fenced { fence, .. }) => epoch = fence,
                    outcome => return outcome,
                }
            }
            self.open(stream, epoch).await
        })
    }

    /// The next names of streams that are not less than `from`, in the order of their bytes and without gaps. None if
    /// there are no more. Only [`check_stored`](super::Persistent::check_stored) needs this.
    fn streams<'a>(&'a self, from: &'a str) -> JournalFuture<'a, Vec<String>> {
        let problem = format!("can't list the streams from {from:?}: this journal doesn't implement `streams`");
        Box::pin(std::future::ready(Err(PersistenceError::Storage(problem))))
    }
}

/// A stream at the moment when it was opened.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Opened {
    /// Where it stands.
    pub head: Head,
    /// The state after the event [`Head::snapshot`], if one was saved. `None` although that number is above 0 means that
    /// the snapshot is lost, not that the stream is empty.
    pub snapshot: Option<Vec<u8>>,
}

/// One write to a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Adds events: all or none.
    Append(Vec<Vec<u8>>),
    /// Saves the state after the last event, in place of the previous snapshot.
    Snapshot(Vec<u8>),
    /// Saves a new state that no event leads to. It takes the next number, and all events are deleted.
    Replace(Vec<u8>),
    /// Deletes the events up to and including this number. The snapshot must cover them.
    DeleteUpTo(u64),
}

/// Where a stream stands. The default is a stream that was never used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Head {
    /// The highest epoch that has opened it or written to it.
    pub fence: Epoch,
    /// The number of its last event; 0 if there was none.
    pub last: u64,
    /// The number of the last event that the snapshot covers.
    pub snapshot: u64,
    /// The number of the last event that was deleted.
    pub deleted: u64,
}

impl Head {
    /// Refuses a name that is too long for a stream.
    pub fn check_name(stream: &str) -> Result<(), PersistenceError> {
        PersistenceError::check_size("bytes in the stream's name", stream.len(), STREAM_NAME_BYTES_MAX)
    }

    /// The head after [`Journal::open`], or why that is refused.
    pub fn opened(self, stream: &str, epoch: Epoch) -> Result<Self, PersistenceError> {
        Self::check_name(stream)?;
        if epoch < self.fence {
            return Err(PersistenceError::Fenced { epoch, fence: self.fence });
        }
        Ok(Self { fence: epoch, ..self })
    }

    /// The head after [`Journal::write`], or why that is refused.
    pub fn changed(self, stream: &str, epoch: Epoch, expected: u64, change: &Change) -> Result<Self, PersistenceError> {
        let head = self.opened(stream, epoch)?;
        if expected != head.last {
            return Err(PersistenceError::Conflict { expected, actual: head.last });
        }
        change.check_size()?;
        match *change {
            Change::Append(ref events) => Ok(Self { last: head.last + events.len() as u64, ..head }),
            Change::Snapshot(_) => Ok(Self { snapshot: head.last, ..head }),
            Change::Replace(_) => {
                Ok(Self { last: head.last + 1, snapshot: head.last + 1, deleted: head.last + 1, ..head })
            }
            Change::DeleteUpTo(up_to) if up_to <= head.snapshot => {
                Ok(Self { deleted: head.deleted.max(up_to), ..head })
            }
            Change::DeleteUpTo(up_to) => Err(PersistenceError::NotCovered { up_to, covered: head.snapshot }),
        }
    }
}

impl Change {
    pub(super) fn check_size(&self) -> Result<(), PersistenceError> {
        match self {
            Self::Append(events) => {
                PersistenceError::check_size("events in one write", events.len(), APPEND_EVENTS_MAX)?;
                PersistenceError::check_size("bytes of events", events.iter().map(Vec::len).sum(), APPEND_BYTES_MAX)
            }
            Self::Snapshot(state) | Self::Replace(state) => {
                PersistenceError::check_size("bytes in a snapshot", state.len(), SNAPSHOT_BYTES_MAX)
            }
            Self::DeleteUpTo(_) => Ok(()),
        }
    }
}
