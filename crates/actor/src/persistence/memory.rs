//! A journal in memory.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Mutex;

use super::journal::{Change, Head, Journal, JournalFuture, Opened, PAGE_EVENTS_MAX, PAGE_STREAMS_MAX};
use crate::{Epoch, lock};

/// A journal that lasts as long as the process: for tests, and for state that only has to survive restarts of actors.
///
/// It keeps each event until that is deleted, and the head of each stream for ever.
#[derive(Default)]
pub struct MemoryJournal {
    streams: Mutex<BTreeMap<String, Stream>>,
}

#[derive(Default)]
struct Stream {
    head: Head,
    snapshot: Option<Vec<u8>>,
    /// Those after `head.deleted`.
    events: VecDeque<Vec<u8>>,
}

impl MemoryJournal {
    /// An empty journal.
    pub fn new() -> Self {
        Self::default()
    }
}

impl Journal for MemoryJournal {
    fn open<'a>(&'a self, stream: &'a str, epoch: Epoch) -> JournalFuture<'a, Opened> {
        Box::pin(async move {
            let mut streams = lock(&self.streams);
            let head = streams.get(stream).map(|stream| stream.head).unwrap_or_default().opened(stream, epoch)?;
            let stream = streams.entry(stream.to_owned()).or_default();
            stream.head = head;
            Ok(Opened { head, snapshot: stream.snapshot.clone() })
        })
    }

    fn write<'a>(&'a self, stream: &'a str, epoch: Epoch, expected: u64, change: Change) -> JournalFuture<'a, Head> {
        Box::pin(async move {
            let mut streams = lock(&self.streams);
            let before = streams.get(stream).map(|stream| stream.head).unwrap_or_default();
            let head = before.changed(stream, epoch, expected, &change)?;
            let stream = streams.entry(stream.to_owned()).or_default();
            match change {
                Change::Append(events) => stream.events.extend(events),
                Change::Snapshot(state) | Change::Replace(state) => stream.snapshot = Some(state),
                Change::DeleteUpTo(_) => {}
            }
            let surplus = stream.events.len() - (head.last - head.deleted) as usize;
            stream.events.drain(..surplus);
            stream.head = head;
            Ok(head)
        })
    }

    fn read<'a>(&'a self, stream: &'a str, after: u64) -> JournalFuture<'a, Vec<Vec<u8>>> {
        Box::pin(async move {
            let streams = lock(&self.streams);
            let stream = streams.get(stream).filter(|stream| (stream.head.deleted..stream.head.last).contains(&after));
            let Some(stream) = stream else { return Ok(Vec::new()) };
            let first = (after - stream.head.deleted) as usize;
            Ok(stream.events.range(first..).take(PAGE_EVENTS_MAX).cloned().collect())
        })
    }

    fn streams<'a>(&'a self, from: &'a str) -> JournalFuture<'a, Vec<String>> {
        Box::pin(async move {
            let streams = lock(&self.streams);
            Ok(streams.range(from.to_owned()..).take(PAGE_STREAMS_MAX).map(|(name, _)| name.clone()).collect())
        })
    }
}

impl fmt::Debug for MemoryJournal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryJournal").field("streams", &lock(&self.streams).len()).finish()
    }
}
