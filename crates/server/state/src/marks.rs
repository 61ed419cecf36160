//! When each topic last changed.
//!
//! Things that carry their own last change need no mark. Keys have it in their entries and tombstones; live sessions,
//! coordinates and autopilot's configuration have it in themselves. A change that affects all services on a node doesn't mark each of them either, since there
//! may be thousands. Instead the node's stamp says when the node changed, and `own_checks` when its own checks did; a
//! query about a service looks at the nodes of its instances.

use crate::tables::{Name, Set, Table};
use crate::{Index, Topic};

/// The last change of every topic that needs a mark.
#[derive(Clone, Debug, Default)]
pub(crate) struct Marks {
    changed: Table<Topic, Mark>,
    /// The topics in `changed` that no longer exist, by index, so that the oldest is found without a search.
    dead: Set<(Index, Topic)>,
    /// When a check of the node itself last changed, by the node's folded name. It affects the health of all services
    /// that are on the node now. In records it appears as marks of those services.
    own_checks: Table<Name, Index>,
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

    /// The topics that may be forgotten, oldest first.
    pub(crate) fn dead(&self) -> impl Iterator<Item = &(Index, Topic)> + use<'_> {
        self.dead.keys()
    }

    /// Marks a topic.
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

    /// When a check of the node itself last changed; 0 if no service is affected by it any more.
    pub(crate) fn own_checks(&self, node: &str) -> Index {
        self.own_checks.get(node).copied().unwrap_or(0)
    }

    /// The nodes whose own checks have changed, each with the index of the last change.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = (&Name, Index)> + use<'_> {
        self.own_checks.iter().map(|(node, index)| (node, *index))
    }

    /// Records that a check of the node itself changed.
    pub(crate) fn set_own_checks(&mut self, node: &Name, index: Index) {
        self.own_checks.insert(node.clone(), index);
    }

    /// Forgets a node that is gone, after its last service.
    pub(crate) fn forget_node(&mut self, node: &str) {
        self.own_checks.remove(node);
    }
}
