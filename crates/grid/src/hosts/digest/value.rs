//! Hashes an encoded value by its structure, so that the order of a map's entries makes no difference.
//!
//! It follows MessagePack and its [extended form](quorate_actor::encoding). Anything else, such as Protocol Buffers, is
//! hashed as a multiset of bytes.

/// It protects the stack. The encoder refuses values long before this depth.
const DEPTH_MAX: u32 = 512;

/// How the extended form begins.
const EXTENDED: [u8; 2] = [0xc1, 1];

static BYTE_HASHES: [u64; 256] = {
    let mut hashes = [0; 256];
    let mut byte = 0;
    while byte < hashes.len() {
        hashes[byte] = mix(mix(byte as u64 + 1));
        byte += 1;
    }
    hashes
};

#[derive(Clone, Copy)]
pub(super) struct Hashes {
    /// Ignores the order in both maps and lists.
    pub(super) unordered: u64,
    /// Ignores it only in maps.
    pub(super) lists: u64,
}

impl Hashes {
    pub(super) fn of(value: &[u8]) -> Self {
        let mut rest = value.strip_prefix(&EXTENDED).unwrap_or(value);
        Self::next(&mut rest, 0).filter(|_| rest.is_empty()).unwrap_or_else(|| {
            Self::both(value.iter().fold(0, |sum, byte| sum.wrapping_add(BYTE_HASHES[usize::from(*byte)])))
        })
    }

    fn both(hash: u64) -> Self {
        Self { unordered: hash, lists: hash }
    }

    /// Takes one value from the start of `rest`.
    #[inline]
    fn next(rest: &mut &[u8], depth: u32) -> Option<Self> {
        let marker = *rest.split_off_first().filter(|_| depth < DEPTH_MAX)?;
        let seed = BYTE_HASHES[usize::from(marker)];
        let len = match marker {
            0x00..=0x7f | 0xc0 | 0xc2 | 0xc3 | 0xe0..=0xff => return Some(Self::both(seed)),
            0x80..=0x8f => return Self::map(seed, usize::from(marker & 0x0f), rest, depth),
            0xde | 0xdf => return Self::map(seed, length(rest, 2 << (marker - 0xde))?, rest, depth),
            0x90..=0x9f => return Self::list(seed, usize::from(marker & 0x0f), rest, depth),
            0xdc | 0xdd => return Self::list(seed, length(rest, 2 << (marker - 0xdc))?, rest, depth),
            // `Some` in the extended form.
            0xc1 => return Self::list(seed, 1, rest, depth),
            // Strings and bytes.
            0xa0..=0xbf => usize::from(marker & 0x1f),
            0xd9..=0xdb => length(rest, 1 << (marker - 0xd9))?,
            0xc4..=0xc6 => length(rest, 1 << (marker - 0xc4))?,
            // Floats and integers.
            0xca..=0xd3 => 1 << (marker & 3),
            // Extensions, which begin with their type.
            0xc7..=0xc9 => length(rest, 1 << (marker - 0xc7))?.checked_add(1)?,
            0xd4..=0xd8 => 1 + (1 << (marker - 0xd4)),
        };
        Some(Self::both(hash_in_order(seed ^ len as u64, rest.split_off(..len)?)))
    }

    fn list(seed: u64, len: usize, rest: &mut &[u8], depth: u32) -> Option<Self> {
        let mut unordered = seed;
        let mut lists = seed;
        for _ in 0..len {
            let element = Self::next(rest, depth + 1)?;
            (unordered, lists) = (unordered.wrapping_add(element.unordered), mix(lists ^ element.lists));
        }
        Some(Self { unordered: mix(unordered), lists })
    }

    fn map(seed: u64, len: usize, rest: &mut &[u8], depth: u32) -> Option<Self> {
        let entry = |key: u64, value: u64| mix(key.rotate_left(1) ^ value);
        let mut unordered = seed;
        let mut lists = seed;
        for _ in 0..len {
            let key = Self::next(rest, depth + 1)?;
            let value = Self::next(rest, depth + 1)?;
            unordered = unordered.wrapping_add(entry(key.unordered, value.unordered));
            lists = lists.wrapping_add(entry(key.lists, value.lists));
        }
        Some(Self { unordered: mix(unordered), lists: mix(lists) })
    }
}

fn length(rest: &mut &[u8], width: usize) -> Option<usize> {
    Some(rest.split_off(..width)?.iter().fold(0, |sum, digit| (sum << 8) | usize::from(*digit)))
}

pub(super) fn hash_in_order(seed: u64, bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks();
    let last = rest.iter().fold(0, |word, byte| (word << 8) | u64::from(*byte));
    mix(words.iter().fold(mix(seed), |hash, word| mix(hash ^ u64::from_le_bytes(*word))) ^ last)
}

/// The finaliser of SplitMix64.
pub(super) const fn mix(mut bits: u64) -> u64 {
    bits = (bits ^ bits >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ bits >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ bits >> 31
}
