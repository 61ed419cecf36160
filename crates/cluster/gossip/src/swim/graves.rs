//! Members that are gone, by departure time. They are remembered, so that old news doesn't revive them, until the layer
//! above forgets them or space runs out.

use std::collections::BTreeSet;

use crate::wire::message::{Condition, Name};

/// When a member departed, as a [`moment`](super::table::moment), and its name.
type Grave = (u32, Name);

/// Those that died and those that left.
#[derive(Default)]
pub(super) struct Graves {
    dead: BTreeSet<Grave>,
    left: BTreeSet<Grave>,
}

impl Graves {
    /// Records a departure.
    pub(super) fn add(&mut self, condition: Condition, since: u32, node: &Name) {
        self.of(condition).insert((since, node.clone()));
    }

    /// Removes a member that is back or forgotten. Condition and time are those of its departure.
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

    /// The member that has been gone longest.
    pub(super) fn oldest(&self) -> Option<&Name> {
        let first = [self.dead.first(), self.left.first()].into_iter().flatten().min();
        first.map(|(_, node)| node)
    }
}
