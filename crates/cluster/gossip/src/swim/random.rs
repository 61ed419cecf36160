//! Random numbers from a seed, and a random order in which everyone's turn comes once.

use std::time::Duration;

use quorate_base::SplitMix64;

/// The random numbers that the protocol needs.
pub(crate) struct Random(SplitMix64);

impl Random {
    pub(crate) fn new(seed: u64) -> Self {
        Self(SplitMix64::new(seed))
    }

    pub(crate) fn number(&mut self) -> u64 {
        self.0.number()
    }

    /// A number from the whole range of `u32`.
    pub(crate) fn small(&mut self) -> u32 {
        // The upper half, so nothing is lost.
        (self.number() >> 32) as u32
    }

    /// A number below `limit`; 0 if that is 0.
    pub(crate) fn below(&mut self, limit: usize) -> usize {
        // The product's upper half is below `limit`, so it fits.
        ((u128::from(self.number()) * limit as u128) >> 64) as usize
    }

    pub(crate) fn part_of(&mut self, whole: Duration) -> Duration {
        whole.mul_f64(f64::from(self.small()) / f64::from(u32::MAX))
    }
}

/// A random order of the numbers below a count, without a list of them.
///
/// The sequence `x → factor · x + step`, modulo a power of two, takes every value once before it repeats, if `factor`
/// is 1 modulo 4 and `step` is odd. Values that are not below the count are skipped.
#[derive(Default)]
pub(super) struct Order {
    last: u32,
    factor: u32,
    step: u32,
    /// The power of two, less one.
    mask: u32,
    /// How many values this round still has.
    left: u32,
}

impl Order {
    /// The next number below `count`, which must not be 0. Each has its turn once before any has a second, as long as
    /// the count stays about the same.
    pub(super) fn next(&mut self, count: u32, random: &mut Random) -> u32 {
        // A count that has shrunk a lot would have us skip most values.
        let fits = count <= self.mask.saturating_add(1) && count > self.mask / 4;
        if !fits {
            self.left = 0;
        }
        loop {
            if self.left == 0 {
                self.begin(count, random);
            }
            self.left -= 1;
            self.last = self.last.wrapping_mul(self.factor).wrapping_add(self.step) & self.mask;
            if self.last < count {
                return self.last;
            }
        }
    }

    fn begin(&mut self, count: u32, random: &mut Random) {
        self.mask = count.next_power_of_two() - 1;
        self.left = self.mask.saturating_add(1);
        self.factor = random.small() & !3 | 1;
        self.step = random.small() | 1;
        self.last = random.small();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everyone_has_a_turn_once_in_a_round() {
        let mut random = Random::new(7);
        for count in [1, 2, 3, 5, 64, 100, 1000] {
            let mut order = Order::default();
            let mut rounds = Vec::new();
            for _ in 0..3 {
                let round: Vec<u32> = (0..count).map(|_| order.next(count, &mut random)).collect();
                let mut sorted = round.clone();
                sorted.sort_unstable();
                assert_eq!(sorted, (0..count).collect::<Vec<_>>());
                rounds.push(round);
            }
            assert!(count < 5 || rounds[0] != rounds[1], "{count}");
        }
    }

    #[test]
    fn a_count_that_changes_ends_the_round_when_it_no_longer_fits() {
        let mut random = Random::new(7);
        let mut order = Order::default();
        for count in [1000, 1001, 1025, 3, 2, 1, 70_000, 9] {
            assert!(order.next(count, &mut random) < count);
        }
        // 9 is well below 70,000, so the round is a new one.
        assert_eq!(order.mask, 15);
    }
}
