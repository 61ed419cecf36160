//! Random numbers from a seed, for pure machines and for simulations.

/// A small, fast generator of random numbers. Not for secrets.
///
/// The sequence of a seed must never change, because transcripts and the simulators' regression seeds depend on it.
/// That is why this is not a library's generator.
#[derive(Clone, Debug)]
pub struct SplitMix64(u64);

impl SplitMix64 {
    /// The sequence of this seed.
    pub const fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// A number from the whole range.
    #[inline]
    pub fn number(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// A number below `limit`; 0 if that is 0.
    #[inline]
    pub fn below(&mut self, limit: u64) -> u64 {
        self.number() % limit.max(1)
    }

    /// Like [`Self::below`], for lengths and counts.
    #[inline]
    pub fn index(&mut self, limit: usize) -> usize {
        self.below(limit as u64) as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sequence_never_changes() {
        let mut random = SplitMix64::new(0);
        assert_eq!(
            [(); 3].map(|()| random.number()),
            [0xe220_a839_7b1d_cdaf, 0x6e78_9e6a_a1b9_65f4, 0x06c4_5d18_8009_454f]
        );
        assert_eq!(SplitMix64::new(0).index(256), 0xaf);
        assert_eq!(random.below(0), 0);
    }
}
