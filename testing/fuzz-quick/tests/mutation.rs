//! Damages seeds, in the same way on every run.

use quorate_base::SplitMix64;

/// The most edits of one input. With more, hardly any input would get past its first bytes.
const EDITS_MAX: usize = 4;
/// The longest piece that an edit removes or inserts.
const PIECE_BYTES_MAX: usize = 16;
/// Bytes at which lengths, tags and signs change their meaning.
const EDGES: [u8; 6] = [0, 1, 2, 0x7f, 0x80, 0xff];

pub(crate) struct Mutator<'a> {
    seeds: &'a [Vec<u8>],
    random: SplitMix64,
}

impl<'a> Mutator<'a> {
    pub(crate) fn new(seeds: &'a [Vec<u8>]) -> Self {
        Self { seeds, random: SplitMix64::new(1) }
    }

    /// A seed with a few edits.
    pub(crate) fn mutation(&mut self) -> Vec<u8> {
        let mut input = self.seed().to_vec();
        for _ in 0..=self.below(EDITS_MAX) {
            let start = self.below(input.len() + 1);
            let removed = [0, 1, self.below(PIECE_BYTES_MAX)][self.below(3)];
            input.splice(start..input.len().min(start + removed), self.piece());
        }
        input
    }

    /// Nothing, a byte at an edge, random bytes, or a part of a seed.
    fn piece(&mut self) -> Vec<u8> {
        let length = 1 + self.below(PIECE_BYTES_MAX);
        match self.below(4) {
            0 => Vec::new(),
            1 => vec![EDGES[self.below(EDGES.len())]],
            2 => (0..length).map(|_| self.random.number() as u8).collect(),
            _ => {
                let seed = self.seed();
                seed.iter().copied().skip(self.below(seed.len() + 1)).take(length).collect()
            }
        }
    }

    fn seed(&mut self) -> &'a [u8] {
        &self.seeds[self.below(self.seeds.len())]
    }

    fn below(&mut self, limit: usize) -> usize {
        (self.random.number() % limit as u64) as usize
    }
}
