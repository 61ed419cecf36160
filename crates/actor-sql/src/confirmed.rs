//! How far the streams that were used lately are known to be durable. It saves their reads a commit.

use std::hash::{BuildHasher as _, RandomState};
use std::sync::Mutex;

use crate::lock;

/// Streams that share a slot push each other out, which only costs a commit. This many take 64 KiB.
const SLOTS: usize = 4_096;

pub(super) struct Confirmed {
    hasher: RandomState,
    /// The hash of a stream's name, and the number of an event.
    slots: Mutex<Vec<(u64, u64)>>,
}

impl Confirmed {
    pub(super) fn new() -> Self {
        Self { hasher: RandomState::new(), slots: Mutex::new(vec![(0, 0); SLOTS]) }
    }

    pub(super) fn set(&self, stream: &str, last: u64) {
        let hash = self.hasher.hash_one(stream);
        lock(&self.slots)[hash as usize % SLOTS] = (hash, last);
    }

    /// The number of the last event that is known to be durable.
    pub(super) fn get(&self, stream: &str) -> u64 {
        let hash = self.hasher.hash_one(stream);
        let (found, last) = lock(&self.slots)[hash as usize % SLOTS];
        if found == hash { last } else { 0 }
    }
}
