//! The servers that the operator counts on. A cluster that drops one of them by itself must still make progress with
//! any majority of them all; shrinking the membership is no excuse.

use std::collections::{BTreeMap, BTreeSet};

use quorate_protocol::NodeId;

/// Follows the voters, and who took them away.
#[derive(Default)]
pub struct Roster {
    /// As the leader had them last.
    voters: BTreeSet<NodeId>,
    /// Those that were dropped without the operator's say, since the last change that the operator made.
    dropped: BTreeSet<NodeId>,
    /// How many more removals of each server the operator has asked for.
    removals: BTreeMap<NodeId, u32>,
}

impl Roster {
    /// Notes that the operator has asked to remove a server once. That may take effect at any later time.
    pub fn allow_removal(&mut self, server: NodeId) {
        let removals = self.removals.entry(server).or_default();
        *removals = removals.saturating_add(1);
    }

    /// Notes that a server has left or lost its disk. Any leader may remove it, as often as it hears of that.
    pub fn retire(&mut self, server: NodeId) {
        self.removals.insert(server, u32::MAX);
    }

    /// Notes the voters of the current leader.
    pub fn observe(&mut self, voters: BTreeSet<NodeId>) {
        let mut is_intended = !voters.is_subset(&self.voters);
        for gone in self.voters.difference(&voters) {
            match self.removals.get_mut(gone).filter(|removals| **removals > 0) {
                Some(removals) => (*removals, is_intended) = (*removals - 1, true),
                None => drop(self.dropped.insert(*gone)),
            }
        }
        if is_intended {
            self.dropped.clear();
        }
        self.voters = voters;
    }

    /// The servers that count, for a server that knows of these voters.
    pub fn servers(&self, voters: BTreeSet<NodeId>) -> BTreeSet<NodeId> {
        if voters == self.voters { &voters | &self.dropped } else { voters }
    }
}
