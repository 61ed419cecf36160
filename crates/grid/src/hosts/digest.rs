//! A running hash of the items of one direction of a channel, to notice a replay that differs. It is pure.
//!
//! It covers the number of each item, and the contacts and bytes of its signals. It leaves out the order of the signals
//! in an item, which arrives whole or not at all. An equal `HashMap` can be encoded in any order, so there are two sums:
//! one ignores the order of the bytes in a signal, and one does not.
//!
//! Digests are stored and sent, so the function must never change.

use serde::{Deserialize, Serialize};

use super::items::{LENGTH_BYTES, each_item, split_signal};

static BYTE_HASHES: [u64; 256] = {
    let (mut hashes, mut byte) = ([0; 256], 0);
    while byte < hashes.len() {
        hashes[byte] = mix(mix(byte as u64 + 1));
        byte += 1;
    }
    hashes
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Digest {
    /// The first item that counts. The writer chooses it.
    pub(super) since: u64,
    pub(super) sum: u64,
    /// `None` once the order is known to vary without harm.
    pub(super) ordered_sum: Option<u64>,
}

impl Digest {
    pub(super) fn new(since: u64) -> Self {
        Self { since, sum: 0, ordered_sum: Some(0) }
    }

    /// Adds items, of which the first has this number. `paths` are the [hashes](hash_paths) of the writer's contacts.
    pub(super) fn add(&mut self, paths: &[u64], first: u64, items: &[u8]) {
        for (number, item) in (first..).zip(each_item(items)).filter(|(number, _)| *number >= self.since) {
            let mut signals = &item[LENGTH_BYTES..];
            while let Some((contact, value, rest)) = split_signal(signals) {
                let seed = paths.get(contact).unwrap_or(&0) ^ number;
                let hash = value.iter().fold(seed, |sum, byte| sum.wrapping_add(BYTE_HASHES[usize::from(*byte)]));
                self.ordered_sum = self.ordered_sum.map(|sum| sum.wrapping_add(hash_in_order(seed, value)));
                (self.sum, signals) = (self.sum.wrapping_add(mix(hash)), rest);
            }
        }
    }

    /// As it was before these later items were added.
    pub(super) fn before(self, later: Self) -> Self {
        let ordered_sum = self.ordered_sum.zip(later.ordered_sum).map(|(all, later)| all.wrapping_sub(later));
        Self { sum: self.sum.wrapping_sub(later.sum), ordered_sum, ..self }
    }
}

/// Builds can differ in their numbers of contacts, but not in these.
pub(super) fn hash_paths(paths: &[String]) -> Vec<u64> {
    paths.iter().map(|path| path.bytes().fold(1, |hash, byte| mix(hash ^ u64::from(byte)))).collect()
}

fn hash_in_order(seed: u64, bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks();
    let last = rest.iter().fold(0, |word, byte| (word << 8) | u64::from(*byte));
    mix(words.iter().fold(mix(seed), |hash, word| mix(hash ^ u64::from_le_bytes(*word))) ^ last)
}

/// The finaliser of SplitMix64.
const fn mix(mut bits: u64) -> u64 {
    bits = (bits ^ bits >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ bits >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ bits >> 31
}
