//! What an incremental snapshot has of one [`StateMap`], and how a series of them makes the map again.
//!
//! A [`Patch`] has entries by their positions, and the length of the map. A removal needs no record: it changes one
//! position, and the length.
//!
//! Besides the entries that have changed, each patch repeats some others, in a *sweep* of [`STEPS`] steps. So old patches
//! become needless one by one, and the whole map never has to be written at once.
//!
//! **Invariant:** patches in a row whose steps add up to a whole sweep have every entry. A position either existed when
//! its step came, or has been filled since.

use std::hash::Hash;
use std::iter::from_fn;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use indexmap::IndexMap;

use super::{BLOCK_LEN, StateMap};

/// How many steps a sweep has, and so how many patches a restore reads at most. It is part of the stored format.
pub(crate) const STEPS: usize = 256;

/// The length of the map; for each entry, how many positions were skipped before it; the keys; the values.
///
/// It is a tuple because standard types are encoded without being read back.
pub(crate) type Patch<K, V> = (usize, Vec<usize>, Vec<K>, Vec<V>);

/// A part of a sweep. Step `n` has every block of positions whose number leaves that remainder.
#[derive(Clone, Copy)]
pub(crate) struct Steps {
    pub(crate) first: usize,
    pub(crate) count: usize,
}

/// One moment of one map. No other has the same.
#[derive(Clone, Copy)]
pub(crate) struct Stamp(u64);

impl<K, V> StateMap<K, V> {
    /// Counts changes from now on.
    pub(crate) fn stamp(&mut self) -> Stamp {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        self.stamp = NEXT.fetch_add(1, Relaxed);
        self.changed.clear();
        self.changed.resize(self.len().div_ceil(BLOCK_LEN), 0);
        Stamp(self.stamp)
    }

    /// About how many entries have changed. `None` unless this is its last stamp.
    pub(crate) fn changed_since(&self, stamp: Stamp) -> Option<usize> {
        let marked = self.changed.iter().map(|word| word.count_ones() as usize);
        let added = self.len().saturating_sub(self.changed.len() * BLOCK_LEN);
        (stamp.0 == self.stamp).then(|| marked.sum::<usize>() + added)
    }

    /// The entries that have changed, and those of these steps.
    pub(crate) fn patch(&self, Steps { first, count }: Steps) -> Patch<K, V>
    where
        K: Clone,
        V: Clone,
    {
        let positions = (0..self.len().div_ceil(BLOCK_LEN)).flat_map(|block| {
            let is_swept = (block + STEPS - first) % STEPS < count;
            let word = self.changed.get(block).copied().filter(|_| !is_swept).unwrap_or(u64::MAX);
            set_bits(word).map(move |bit| block * BLOCK_LEN + bit)
        });
        let mut gaps = Vec::new();
        let mut keys = Vec::new();
        let mut values = Vec::new();
        let mut next = 0;
        for position in positions {
            let Some((key, value)) = self.entries.get_index(position) else { break };
            gaps.push(position - next);
            keys.push(key.clone());
            values.push(value.clone());
            next = position + 1;
        }
        (self.len(), gaps, keys, values)
    }

    /// The map after these patches, the oldest first. `None` if they lack an entry, or have a key twice.
    pub(crate) fn from_patches(patches: Vec<Patch<K, V>>) -> Option<Self>
    where
        K: Hash + Eq,
    {
        let len = patches.last()?.0;
        // A damaged length must not decide how much is allocated.
        if len > patches.iter().map(|(_, gaps, ..)| gaps.len()).sum() {
            return None;
        }
        let mut places = Vec::from_iter((0..len).map(|_| None));
        for (_, gaps, keys, values) in patches {
            let mut next = 0_usize;
            for (gap, entry) in gaps.into_iter().zip(keys.into_iter().zip(values)) {
                let Some(place) = places.get_mut(next.checked_add(gap)?) else { break };
                *place = Some(entry);
                next += gap + 1;
            }
        }
        let mut entries = IndexMap::with_capacity(len);
        entries.extend(places.into_iter().flatten());
        (entries.len() == len).then(|| Self::untracked(entries))
    }
}

fn set_bits(mut word: u64) -> impl Iterator<Item = usize> {
    from_fn(move || {
        let lowest = (word != 0).then(|| word.trailing_zeros() as usize)?;
        word &= word - 1;
        Some(lowest)
    })
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    #[test]
    fn the_patches_of_the_last_sweep_give_the_map_in_its_order() {
        let mut random = fastrand::Rng::with_seed(1);
        let mut map = StateMap::from_iter((0..20_000_u32).map(|key| (key, 0)));
        let mut patches = VecDeque::new();
        let mut first = 0;
        for round in 0..120_u32 {
            for _ in 0..random.usize(..300) {
                let key = random.u32(..30_000);
                match random.u8(..4) {
                    0 => _ = map.insert(key, round),
                    1 => _ = map.remove(&key),
                    2 => *map.get_or_default(key) += 1,
                    _ => map.get_mut(&key).into_iter().for_each(|value| *value += 2),
                }
            }
            match round {
                40 => map.retain(|key, _| key % 3 > 0),
                60 => map.iter_mut().for_each(|(_, value)| *value += 1),
                80 => map.clear(),
                _ => {}
            }
            let count = if round == 0 { STEPS } else { random.usize(1..60) };
            patches.push_back((count, map.patch(Steps { first, count })));
            map.stamp();
            first = (first + count) % STEPS;
            while patches.iter().skip(1).map(|(count, _)| count).sum::<usize>() >= STEPS {
                patches.pop_front();
            }
            let copy = StateMap::from_patches(patches.iter().map(|(_, patch)| patch.clone()).collect());
            assert!(copy.unwrap().iter().eq(map.iter()), "round {round}");
        }
    }
}
