//! Which instances have changed lately, so that a copy of a service can be updated instead of replaced.
//!
//! The journal says only *what* has changed. Readers take the new values from the same state, so nothing is queued for
//! any of them, and a slow one gets each instance once, however often that has changed. Keys need no journal: their
//! entries and tombstones carry indices.
//!
//! It is no part of the replicated data. A state that was loaded from a snapshot starts with an empty one.
//!
//! **Invariant:** every mark of a service's health either adds an entry, which names the mark before it, or removes all
//! entries of the service. The oldest entries go first. So the first entry after an index shows whether any is missing.

use std::borrow::Cow;
use std::sync::Arc;

use crate::tables::{Table, fold};
use crate::{Index, Node, Service, Topic, bytes_of};

/// The size of a server's journal: some 40,000 changes of usual instances.
pub(crate) const JOURNAL_BYTES_MAX: usize = 32 << 20;
/// How much one command may add. A change to a node with very many services must not push out everything else.
pub(crate) const COMMAND_BYTES_MAX: usize = JOURNAL_BYTES_MAX / 4;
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
    /// Adds an entry, and subtracts its bytes from `room`. If it doesn't fit, the topic's readers start over.
    pub(crate) fn add(
        &mut self,
        topic: &Topic,
        previous: Index,
        index: Index,
        now_ms: u64,
        instances: Vec<Before>,
        room: &mut usize,
    ) {
        // Weighing a node takes as long as the node is large, so this stops when the room is used up.
        let weights = instances.iter().map(bytes_of);
        let mut weights = std::iter::once(bytes_of(topic)).chain(weights).map(|bytes| OVERHEAD_BYTES + bytes);
        let Some(left) = weights.try_fold(*room, usize::checked_sub) else {
            *room = 0;
            self.forget(topic);
            return;
        };
        let bytes = *room - left;
        *room = left;
        self.bytes += bytes;
        self.by_age.insert((index, topic.clone()), now_ms);
        self.entries.insert((topic.clone(), index), Arc::new(Entry { previous, instances, bytes }));
    }

    /// Forgets the entries that are too old, or don't fit.
    pub(crate) fn trim(&mut self, now_ms: u64, bytes_max: usize) {
        while let Some((oldest, made_ms)) = self.by_age.first()
            && (self.bytes > bytes_max || now_ms.saturating_sub(*made_ms) > AGE_MS_MAX)
        {
            let (index, topic) = oldest.clone();
            self.remove(topic, index);
        }
    }

    fn forget(&mut self, topic: &Topic) {
        let first: (Topic, Index) = (topic.clone(), 0);
        let keys = self.entries.starting_at(&first).map(|(key, _)| key);
        let own: Vec<_> = keys.take_while(|(other, _)| other == topic).cloned().collect();
        for (topic, index) in own {
            self.remove(topic, index);
        }
    }

    fn remove(&mut self, topic: Topic, index: Index) {
        self.by_age.remove(&(index, topic.clone()));
        self.bytes -= self.entries.remove(&(topic, index)).map_or(0, |entry| entry.bytes);
    }

    /// The changes to a topic after an index, oldest first. `None` if there are none, or some were forgotten.
    pub(crate) fn after(&self, topic: Topic, index: Index) -> Option<impl Iterator<Item = &Before> + use<'_>> {
        let later = self.entries.starting_at(&(topic.clone(), index.saturating_add(1)));
        let mut entries = later.take_while(move |((other, _), _)| *other == topic).map(|(_, entry)| entry).peekable();
        let is_complete = entries.peek()?.previous <= index;
        is_complete.then(|| entries.flat_map(|entry| &entry.instances))
    }
}
