//! Randomness for answers: a small generator that the caller seeds, so that the core stays pure.

use std::collections::HashMap;

/// Random numbers for shuffling. They spread load well enough, but are easy to guess. (xorshift64*, Vigna 2016.)
#[derive(Clone, Debug)]
pub struct Shuffle(u64);

impl Shuffle {
    /// A generator that returns the same numbers for the same seed.
    pub fn new(seed: u64) -> Self {
        // The generator could never leave the state 0.
        Self(seed | 1)
    }

    fn next(&mut self) -> u64 {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        self.0.wrapping_mul(0x2545_f491_4f6c_dd1d)
    }

    /// A number below `limit`, which must not be 0. The bias is below 2⁻³² for any table that fits into memory.
    pub fn below(&mut self, limit: usize) -> usize {
        ((u128::from(self.next()) * limit as u128) >> 64) as usize
    }

    /// Puts the items into a random order.
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            items.swap(last, self.below(last + 1));
        }
    }

    /// The numbers below `count` in a random order. Only those that are taken cost anything: this is a Fisher-Yates
    /// shuffle that stores just the numbers that have moved.
    pub(crate) fn positions(&mut self, count: usize) -> impl Iterator<Item = usize> + use<> {
        let mut random = Self::new(self.next());
        let mut moved: HashMap<usize, usize> = HashMap::new();
        (0..count).rev().map(move |last| {
            let chosen = random.below(last + 1);
            let replacement = moved.get(&last).copied().unwrap_or(last);
            moved.insert(chosen, replacement).unwrap_or(chosen)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_order_of_positions_is_equally_likely() {
        let mut random = Shuffle::new(7);
        let mut counts: HashMap<Vec<usize>, usize> = HashMap::new();
        for _ in 0..12_000 {
            *counts.entry(random.positions(4).collect()).or_default() += 1;
        }
        assert_eq!(counts.len(), 24);
        for (order, count) in counts {
            assert!((0..4).all(|it| order.contains(&it)) && (400..600).contains(&count), "{order:?}: {count}");
        }
    }

    #[test]
    fn positions_that_are_not_taken_cost_nothing() {
        let mut positions = Shuffle::new(7).positions(usize::MAX);
        assert_ne!(positions.next(), positions.next());
    }
}
