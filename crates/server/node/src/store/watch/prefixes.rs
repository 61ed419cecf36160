//! The watched prefixes of keys. All watched prefixes of a key are found in a single pass over it, however many there
//! are and however long.
//!
//! Prefixes are found by their hash, and hashing a key computes the hashes of all its prefixes on the way. Two prefixes
//! with the same hash are woken together, which only costs an unnecessary evaluation.

use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hasher as _};
use std::sync::Arc;

use quorate_state::Key;

use super::signals::{Signal, Signals};

#[derive(Default)]
pub(super) struct Prefixes {
    by_hash: HashMap<u64, Vec<(Key, Signals)>>,
    /// How many watched prefixes there are of each length.
    lengths: BTreeMap<usize, usize>,
}

/// The hash of a text that grows at its end.
#[derive(Default)]
struct RunningHash(DefaultHasher);

impl RunningHash {
    /// Only the same sequence of calls is guaranteed to give the same hash, so there is one call per byte.
    fn add(&mut self, bytes: &[u8]) -> u64 {
        bytes.iter().for_each(|byte| self.0.write_u8(*byte));
        self.0.finish()
    }
}

impl Prefixes {
    pub(super) fn add(&mut self, prefix: &Key, number: u64, signal: Arc<Signal>) {
        let same_hash = self.by_hash.entry(RunningHash::default().add(prefix.as_bytes())).or_default();
        if let Some((_, signals)) = same_hash.iter_mut().find(|(other, _)| other == prefix) {
            return signals.add(number, signal);
        }
        same_hash.push((prefix.clone(), Signals::One(number, signal)));
        *self.lengths.entry(prefix.as_bytes().len()).or_default() += 1;
    }

    pub(super) fn remove(&mut self, prefix: &Key, number: u64) {
        let hash = RunningHash::default().add(prefix.as_bytes());
        let Some(same_hash) = self.by_hash.get_mut(&hash) else { return };
        let Some(place) = same_hash.iter().position(|(other, _)| other == prefix) else { return };
        if !same_hash[place].1.remove(number) {
            return;
        }
        same_hash.swap_remove(place);
        if same_hash.is_empty() {
            self.by_hash.remove(&hash);
        }
        let length = prefix.as_bytes().len();
        if let Some(count) = self.lengths.get_mut(&length) {
            *count -= 1;
            if *count == 0 {
                self.lengths.remove(&length);
            }
        }
    }

    /// The watches of all prefixes of a key.
    pub(super) fn of<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = &'a Signals> {
        let mut hash = RunningHash::default();
        let mut hashed = 0;
        let found = self.lengths.range(..=key.len()).filter_map(move |(length, _)| {
            let found = self.by_hash.get(&hash.add(&key[hashed..*length]));
            hashed = *length;
            found
        });
        found.flatten().map(|(_, signals)| signals)
    }

    /// All prefixes with their watches.
    pub(super) fn iter(&self) -> impl Iterator<Item = &(Key, Signals)> {
        self.by_hash.values().flatten()
    }

    /// How many different hashes there are, which is practically the number of prefixes.
    pub(super) fn count(&self) -> usize {
        self.by_hash.len()
    }
}
