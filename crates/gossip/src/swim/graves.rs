//! Members that are gone, by when they went. They are remembered, so that old news doesn't revive them, until the layer
//! above or the lack of room ends that.

use std::collections::BTreeSet;

use crate::wire::message::{Condition, Name};

/// When somebody went, as a [`moment`](super::table::moment), and who.
type Grave = (u32, Name);

/// Those that died and those that left.
#[derive(Default)]
pub(super) struct Graves {
    dead: BTreeSet<Grave>,
    left: BTreeSet<Grave>,
}

impl Graves {
    /// Somebody has gone.
    pub(super) fn add(&mut self, condition: Condition, since: u32, node: &Name) {
        self.of(condition).insert((since, node.clone()));
    }

    /// Somebody has come back, or is forgotten. Condition and time are those with which they went.
    pub(super) fn remove(&mut self, condition: Condition, since: u32, node: &Name) {
        self.of(condition).remove(&(since, node.clone()));
    }

    fn of(&mut self, condition: Condition) -> &mut BTreeSet<Grave> {
        match condition {
            Condition::Left => &mut self.left,
            _ => &mut self.dead,
        }
    }

    /// Those that died since then, the last one first.
    pub(super) fn died_since(&self, since: u32) -> impl Iterator<Item = &Name> {
        self.dead.iter().rev().take_while(move |grave| grave.0 >= since).map(|(_, node)| node)
    }

    /// Whoever has been gone for the longest time.
    pub(super) fn oldest(&self) -> Option<&Name> {
        let first = [self.dead.first(), self.left.first()].into_iter().flatten().min();
        first.map(|(_, node)| node)
    }
}
