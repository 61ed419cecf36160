//! Each member's neighbours: those next to it when all stand in a ring, in the order of a hash of their names.
//!
//! Random probes leave gaps: in a large pool, one death in a hundred would go unnoticed for five seconds. So each
//! member also probes its two neighbours in turn. As everyone has two, who do not depend on each other, a dead member
//! is probed within two probe intervals. Tables that differ for a while, or members that don't do this, do no harm: the
//! random probes remain.

use super::table::{Entry, Table};
use crate::wire::message::Name;

/// A direction in the ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    After,
    Before,
}

struct Neighbour {
    node: Name,
    distance: u64,
}

pub(super) struct Neighbours {
    position: u64,
    after: Option<Neighbour>,
    before: Option<Neighbour>,
    /// Whether one of them is gone, so that the ring must be searched.
    is_outdated: bool,
}

impl Neighbours {
    pub(super) fn of(node: &str) -> Self {
        Self { position: position(node), after: None, before: None, is_outdated: false }
    }

    /// The neighbour on one side, if there is anybody else.
    pub(super) fn get(&mut self, side: Side, table: &Table) -> Option<&Name> {
        if self.is_outdated {
            self.is_outdated = false;
            (self.after, self.before) = (None, None);
            table.iter_present().for_each(|Entry { profile, .. }| self.joined(&profile.node));
        }
        let neighbour = match side {
            Side::After => &self.after,
            Side::Before => &self.before,
        };
        neighbour.as_ref().map(|neighbour| &neighbour.node)
    }

    /// A member has joined.
    pub(super) fn joined(&mut self, node: &Name) {
        let position = position(node);
        let after = position.wrapping_sub(self.position);
        // Nobody is their own neighbour.
        if after == 0 {
            return;
        }
        take_if_nearer(&mut self.after, node, after);
        take_if_nearer(&mut self.before, node, after.wrapping_neg());
    }

    /// A member has gone.
    pub(super) fn gone(&mut self, node: &str) {
        let is_it = |neighbour: &Neighbour| *neighbour.node == *node;
        self.is_outdated |= self.after.as_ref().is_some_and(is_it) || self.before.as_ref().is_some_and(is_it);
    }
}

fn take_if_nearer(neighbour: &mut Option<Neighbour>, node: &Name, distance: u64) {
    if neighbour.as_ref().is_none_or(|neighbour| distance < neighbour.distance) {
        *neighbour = Some(Neighbour { node: node.clone(), distance });
    }
}

/// A member's position in the ring (FNV-1a, mixed). All members must agree on it, so it never changes.
fn position(node: &str) -> u64 {
    let hash = node
        .bytes()
        .fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3));
    (hash ^ (hash >> 32)).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use bytes::Bytes;

    use super::*;
    use crate::swim::member::Profile;
    use crate::wire::message::Condition;

    fn table(count: usize) -> Table {
        let mut table = Table::new(1);
        for number in 0..count {
            let node = format!("node-{number}").into();
            let address = "10.0.0.1:8301".parse().unwrap();
            table.add(Arc::new(Profile { node, address, meta: Bytes::new(), versions: [0; 6] }), 1, 0);
        }
        table
    }

    fn neighbours(node: &str, table: &Table) -> Neighbours {
        let mut neighbours = Neighbours::of(node);
        table.iter_present().for_each(|entry| neighbours.joined(&entry.profile.node));
        neighbours
    }

    #[test]
    fn everyone_is_watched_from_both_sides() {
        for count in [2, 3, 50] {
            let table = table(count);
            let mut watched: BTreeMap<Name, Vec<Side>> = BTreeMap::new();
            for entry in table.iter() {
                let mut neighbours = neighbours(&entry.profile.node, &table);
                for side in [Side::After, Side::Before] {
                    watched.entry(neighbours.get(side, &table).unwrap().clone()).or_default().push(side);
                }
            }
            assert_eq!(watched.len(), count);
            assert!(watched.values().all(|sides| sides.len() == 2 && sides[0] != sides[1]), "{watched:?}");
        }
    }

    #[test]
    fn the_next_one_takes_the_place_of_a_neighbour_that_is_gone() {
        let mut table = table(10);
        let mut neighbours = neighbours("node-3", &table);
        let first = neighbours.get(Side::After, &table).unwrap().clone();
        table.set_condition(table.find(&first).unwrap(), Condition::Dead, 0);
        neighbours.gone(&first);
        let second = neighbours.get(Side::After, &table).unwrap().clone();
        assert_ne!(first, second);
        assert_eq!(
            neighbours.get(Side::Before, &table),
            Neighbours::get(&mut self::neighbours("node-3", &table), Side::Before, &table)
        );
    }

    #[test]
    fn nobody_is_alone_with_themselves() {
        let table = table(1);
        assert_eq!(neighbours("node-0", &table).get(Side::After, &table), None);
    }
}
