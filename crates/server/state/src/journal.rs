//! Which instances have changed lately, so that a copy of a service can be updated instead of replaced.
//!
//! The journal says only *what* has changed. Readers take the new values from the same state, so nothing is queued for
//! any of them, and a slow one gets each instance once, however often that has changed. Keys need no journal: their
//! entries and tombstones carry indices.
//!
//! It is no part of the replicated data. A state that was loaded from a snapshot starts with an empty one.
//!
//! **Invariant:** every mark of a service's health adds an entry, which names the mark before it, and the oldest entries
//! go first. So the first entry after an index shows whether any is missing.

use std::borrow::Cow;
use std::sync::Arc;

use crate::tables::{Table, fold};
use crate::{Index, Node, Service, Topic, bytes_of};

/// The size of a server's journal: some 40,000 changes of usual instances.
pub(crate) const JOURNAL_BYTES_MAX: usize = 32 << 20;
/// How long an entry is kept. That is enough for a subscriber to restart, or to find a different server.
const AGE_MS_MAX: u64 = 5 * 60_000;
/// What an entry or an instance takes besides its texts.
const OVERHEAD_BYTES: usize = 256;

/// An instance as it was before a change. One that the change added to the service has the index of the change.
pub(crate) type Before = (Arc<Node>, Arc<Service>);

/// What identifies an instance, and what lists of instances are sorted by.
pub fn instance_order<'a>(node: &'a str, id: &'a str) -> (Cow<'a, str>, Cow<'a, str>) {
    (fold(node), fold(id))
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Journal {
    entries: Table<(Topic, Index), Arc<Entry>>,
    /// When each entry was made, by the state's clock.
    by_age: Table<(Index, Topic), u64>,
    bytes: usize,
}

/// What one command did to one service.
#[derive(Debug)]
struct Entry {
    /// The index of the change before it.
    previous: Index,
    instances: Vec<Before>,
    bytes: usize,
}

impl Journal {
    pub(crate) fn add(&mut self, topic: &Topic, previous: Index, index: Index, now_ms: u64, instances: Vec<Before>) {
        let bytes = OVERHEAD_BYTES * (1 + instances.len()) + bytes_of(&(topic, &instances));
        self.bytes += bytes;
        self.by_age.insert((index, topic.clone()), now_ms);
        self.entries.insert((topic.clone(), index), Arc::new(Entry { previous, instances, bytes }));
    }

    /// Forgets the entries that are too old, or don't fit.
    pub(crate) fn trim(&mut self, now_ms: u64, bytes_max: usize) {
        while let Some((oldest, made_ms)) = self.by_age.first()
            && (self.bytes > bytes_max || now_ms.saturating_sub(*made_ms) > AGE_MS_MAX)
        {
            let oldest = oldest.clone();
            self.by_age.remove(&oldest);
            let (index, topic) = oldest;
            self.bytes -= self.entries.remove(&(topic, index)).map_or(0, |entry| entry.bytes);
        }
    }

    /// The changes to a topic after an index, oldest first. `None` if there are none, or some were forgotten.
    pub(crate) fn after(&self, topic: Topic, index: Index) -> Option<impl Iterator<Item = &Before> + use<'_>> {
        let later = self.entries.starting_at(&(topic.clone(), index.saturating_add(1)));
        let mut entries = later.take_while(move |((other, _), _)| *other == topic).map(|(_, entry)| entry).peekable();
        let is_complete = entries.peek()?.previous <= index;
        is_complete.then(|| entries.flat_map(|entry| &entry.instances))
    }
}
