//! The table of all members, this one included: 24 bytes for each, and about 5 to find it by name.
//!
//! Present members (alive or suspect) come first. So a random one is found in constant time, however many are gone. A
//! *place* is valid until the table next changes.

use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashTable;

use super::member::{Member, Profile};
use crate::wire::message::Condition;

/// The maximum number of members, those that are gone included: more than six times the largest pool that we test.
/// Packets can name any number. In a full table, a newcomer takes the place of the one that has been gone longest.
pub const MEMBERS_MAX: usize = 65_536;

const _: () = assert!(MEMBERS_MAX <= 1 << u16::BITS, "the index stores places as u16");
const _: () = assert!(size_of::<Entry>() == 24);

/// What is known about a member.
pub(super) struct Entry {
    /// What it says about itself. Processes with several tables share it.
    pub(super) profile: Arc<Profile>,
    pub(super) incarnation: u32,
    /// When its condition last changed, as a [`moment`].
    pub(super) since: u32,
    hash: u32,
    pub(super) condition: Condition,
}

impl Entry {
    pub(super) fn member(&self) -> Member {
        Member { profile: self.profile.clone(), incarnation: self.incarnation, condition: self.condition }
    }

    pub(super) fn is_present(&self) -> bool {
        matches!(self.condition, Condition::Alive | Condition::Suspect)
    }
}

/// A time in tenths of a second, which is exact enough for a change, and lasts for 13 years.
pub(super) fn moment(time: Duration) -> u32 {
    u32::try_from(time.as_millis() / 100).unwrap_or(u32::MAX)
}

pub(super) struct Table {
    entries: Vec<Entry>,
    /// How many are present.
    present: usize,
    /// The places of the entries, by the hashes of their names.
    index: HashTable<u16>,
    /// Others don't know it, so they can't choose names whose hashes collide.
    key: u64,
}

impl Table {
    pub(super) fn new(key: u64) -> Self {
        Self { entries: Vec::new(), present: 0, index: HashTable::new(), key }
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn is_full(&self) -> bool {
        self.len() >= MEMBERS_MAX
    }

    /// How many members are present. They have the places below this.
    pub(super) fn present(&self) -> usize {
        self.present
    }

    pub(super) fn find(&self, node: &str) -> Option<usize> {
        let hash = self.hash(node);
        let found = self.index.find(widen(hash), |&place| {
            let entry = &self.entries[usize::from(place)];
            entry.hash == hash && *entry.profile.node == *node
        });
        found.copied().map(usize::from)
    }

    pub(super) fn get(&self, place: usize) -> &Entry {
        &self.entries[place]
    }

    /// For changes of everything but the condition.
    pub(super) fn get_mut(&mut self, place: usize) -> &mut Entry {
        &mut self.entries[place]
    }

    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = &Entry> {
        self.entries.iter()
    }

    pub(super) fn iter_present(&self) -> impl ExactSizeIterator<Item = &Entry> {
        self.entries[..self.present].iter()
    }

    /// Makes room for this many more, up to the table's limit.
    pub(super) fn reserve(&mut self, more: usize) {
        let count = (self.len() + more).min(MEMBERS_MAX);
        if count > self.entries.capacity() {
            // Grow by an eighth instead of doubling: with many members, and many tables in one process, that matters.
            let with_spare = count.max(self.len() + self.len() / 8 + 4);
            self.entries.reserve_exact(with_spare - self.len());
        }
        self.index.reserve(count - self.entries.len(), hasher(&self.entries));
    }

    /// Adds a member that is alive and not in the table. Returns its place, if there was room.
    pub(super) fn add(&mut self, profile: Arc<Profile>, incarnation: u32, since: u32) -> Option<usize> {
        if self.is_full() {
            return None;
        }
        self.reserve(1);
        let hash = self.hash(&profile.node);
        let place = self.len();
        self.entries.push(Entry { profile, incarnation, since, hash, condition: Condition::Alive });
        self.index.insert_unique(widen(hash), place as u16, hasher(&self.entries));
        self.swap(place, self.present);
        self.present += 1;
        Some(self.present - 1)
    }

    /// Changes a member's condition, which may move it and others. Returns its place from now on.
    pub(super) fn set_condition(&mut self, place: usize, condition: Condition, since: u32) -> usize {
        let entry = &mut self.entries[place];
        let was_present = entry.is_present();
        entry.condition = condition;
        entry.since = since;
        match (was_present, entry.is_present()) {
            (true, false) => {
                self.present -= 1;
                self.swap(place, self.present);
                self.present
            }
            (false, true) => {
                self.swap(place, self.present);
                self.present += 1;
                self.present - 1
            }
            _ => place,
        }
    }

    /// Removes a member that is gone.
    pub(super) fn remove(&mut self, place: usize) {
        let last = self.len() - 1;
        self.swap(place, last);
        if let Ok(found) = self.index.find_entry(widen(self.entries[last].hash), |&place| usize::from(place) == last) {
            found.remove();
        }
        self.entries.pop();
    }

    fn swap(&mut self, one: usize, other: usize) {
        if one != other {
            let places = [one as u16, other as u16];
            let hashes = places.each_ref().map(hasher(&self.entries));
            if let [Some(first), Some(second)] = self.index.get_disjoint_mut(hashes, |at, &place| place == places[at]) {
                std::mem::swap(first, second);
            }
            self.entries.swap(one, other);
        }
    }

    /// A hash that depends on the key: each word of the name is mixed in by a long multiplication, of which both halves
    /// are kept.
    fn hash(&self, node: &str) -> u32 {
        let mix = |hash: u64, word: u64| {
            let product = u128::from(hash ^ word) * u128::from(self.key | 1);
            // Both casts keep half of the bits.
            (product >> 64) as u64 ^ product as u64
        };
        let mut hash = mix(node.len() as u64, self.key);
        for part in node.as_bytes().chunks(8) {
            let mut word = [0; 8];
            word[..part.len()].copy_from_slice(part);
            hash = mix(hash, u64::from_le_bytes(word));
        }
        // A quarter of a million buckets need fewer bits than these.
        (hash >> 32) as u32
    }
}

/// Returns the hash under which the index stores a place.
fn hasher(entries: &[Entry]) -> impl Fn(&u16) -> u64 {
    move |&place| widen(entries[usize::from(place)].hash)
}

/// Repeats a hash in both halves, because hashbrown takes the bucket from the lowest bits and a tag from the highest.
fn widen(hash: u32) -> u64 {
    (u64::from(hash) << 32) | u64::from(hash)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::prelude::*;

    use super::*;

    fn profile(node: &str) -> Arc<Profile> {
        let address = "10.0.0.1:8301".parse().unwrap();
        Arc::new(Profile { node: node.into(), address, meta: Bytes::new(), versions: [1, 5, 2, 2, 5, 4] })
    }

    const CONDITIONS: [Condition; 4] = [Condition::Alive, Condition::Suspect, Condition::Dead, Condition::Left];

    proptest! {
        #[test]
        fn finds_everyone_and_keeps_the_present_in_front(
            steps in prop::collection::vec((0_usize..40, 0_usize..5), 0..300),
        ) {
            let mut table = Table::new(3);
            let mut expected = std::collections::BTreeMap::new();
            for (number, what) in steps {
                let node = format!("node-{number}");
                match (table.find(&node), CONDITIONS.get(what)) {
                    (None, _) => {
                        prop_assert!(table.add(profile(&node), 1, 0).is_some());
                        expected.insert(node, Condition::Alive);
                    }
                    (Some(place), Some(&condition)) => {
                        table.set_condition(place, condition, 0);
                        expected.insert(node, condition);
                    }
                    (Some(place), None) if !table.get(place).is_present() => {
                        table.remove(place);
                        expected.remove(&node);
                    }
                    (Some(_), None) => {}
                }
                prop_assert_eq!(table.len(), expected.len());
                prop_assert!(table.iter_present().all(Entry::is_present));
                prop_assert!(!table.iter().skip(table.present()).any(Entry::is_present));
                for (node, condition) in &expected {
                    let entry = table.get(table.find(node).unwrap());
                    prop_assert_eq!((&*entry.profile.node, entry.condition), (node.as_str(), *condition));
                }
            }
        }
    }
}
