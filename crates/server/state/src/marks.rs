//! When each topic last changed.
//!
//! Things that carry their own last change need no mark. Keys have it in their entries and tombstones; live sessions,
//! coordinates and autopilot's configuration have it in themselves.

use crate::tables::{Set, Table};
use crate::{Index, Topic};

/// The last change of every topic that needs a mark.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Marks {
    changed: Table<Topic, Mark>,
    /// The topics in `changed` that no longer exist, by index, so that the oldest is found without a search.
    dead: Set<(Index, Topic)>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct Mark {
    index: Index,
    existence: Existence,
}

/// Whether the thing that a topic stands for exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Existence {
    /// It exists, so its mark is kept.
    Present,
    /// It is gone, so its mark may be forgotten in time.
    Gone,
}

impl Marks {
    /// When a topic was last marked, unless that was forgotten.
    pub(crate) fn get(&self, topic: &Topic) -> Option<Index> {
        self.changed.get(topic).map(|mark| mark.index)
    }

    /// All marks.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Topic, Index)> + use<'_> {
        self.changed.iter().map(|(topic, mark)| (topic, mark.index))
    }

    /// The marks from a topic on, in the order of their topics.
    pub(crate) fn starting_at(&self, first: &Topic) -> impl Iterator<Item = (&Topic, Index)> + use<'_> {
        self.changed.starting_at(first).map(|(topic, mark)| (topic, mark.index))
    }

    /// The topics that may be forgotten, oldest first.
    pub(crate) fn dead(&self) -> impl Iterator<Item = &(Index, Topic)> + use<'_> {
        self.dead.keys()
    }

    pub(crate) fn set(&mut self, topic: &Topic, index: Index, existence: Existence) {
        let old = self.changed.insert(topic.clone(), Mark { index, existence });
        self.unlist_dead(topic, old);
        if existence == Existence::Gone {
            self.dead.insert((index, topic.clone()), ());
        }
    }

    /// Removes the mark of a topic that carries its own last change from now on.
    pub(crate) fn remove(&mut self, topic: &Topic) {
        let old = self.changed.remove(topic);
        self.unlist_dead(topic, old);
    }

    fn unlist_dead(&mut self, topic: &Topic, old: Option<Mark>) {
        if let Some(Mark { index, existence: Existence::Gone }) = old {
            self.dead.remove(&(index, topic.clone()));
        }
    }

    /// Forgets the oldest mark of something that is gone, unless it is newer than `up_to`. Returns its index.
    pub(crate) fn reap(&mut self, up_to: Index) -> Option<Index> {
        let (oldest, ()) = self.dead.first()?;
        let oldest = oldest.clone();
        if oldest.0 > up_to {
            return None;
        }
        self.dead.remove(&oldest);
        self.changed.remove(&oldest.1);
        Some(oldest.0)
    }
}
