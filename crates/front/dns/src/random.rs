//! Randomness for answers: a small generator that the caller seeds, so that the core stays pure.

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
}
