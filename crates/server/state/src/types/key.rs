//! Keys and their values.

use std::cmp::Ordering;
use std::sync::Arc;

use super::{Index, SessionId, Stamp};

/// How many bytes of a key are stored inline. With the tag and the length, that makes a key 40 bytes, and copying a
/// node of the table touches no other memory. Longer keys are shared on the heap.
const INLINE_BYTES_MAX: usize = 38;

/// A key: arbitrary bytes, in byte order.
#[derive(Clone, derive_more::Debug)]
#[debug("{:?}", String::from_utf8_lossy(self.as_bytes()))]
pub struct Key(Repr);

#[derive(Clone)]
enum Repr {
    Inline { length: u8, bytes: [u8; INLINE_BYTES_MAX] },
    Shared(Arc<[u8]>),
}

impl Key {
    /// The empty key, which is the prefix of all.
    pub const EMPTY: Self = Self(Repr::Inline { length: 0, bytes: [0; INLINE_BYTES_MAX] });

    pub fn as_bytes(&self) -> &[u8] {
        match &self.0 {
            Repr::Inline { length, bytes } => &bytes[..usize::from(*length)],
            Repr::Shared(bytes) => bytes,
        }
    }
}

impl From<&[u8]> for Key {
    fn from(from: &[u8]) -> Self {
        if from.len() > INLINE_BYTES_MAX {
            return Self(Repr::Shared(from.into()));
        }
        let mut bytes = [0; INLINE_BYTES_MAX];
        bytes[..from.len()].copy_from_slice(from);
        Self(Repr::Inline { length: from.len() as u8, bytes })
    }
}

impl From<&str> for Key {
    fn from(from: &str) -> Self {
        from.as_bytes().into()
    }
}

impl PartialEq for Key {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Key {}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Key {
    /// Finding a key takes some twenty comparisons, mostly between inline keys. Those are padded with zeroes, so they
    /// can be compared word by word; the lengths matter only if two keys differ in trailing zeroes.
    fn cmp(&self, other: &Self) -> Ordering {
        /// Where the words begin. The last one overlaps, since the length is not a multiple of eight.
        const WORDS: [usize; 5] = [0, 8, 16, 24, INLINE_BYTES_MAX - 8];
        match (&self.0, &other.0) {
            (Repr::Inline { length, bytes }, Repr::Inline { length: other_length, bytes: other_bytes }) => {
                for at in WORDS {
                    let order = word(bytes, at).cmp(&word(other_bytes, at));
                    if order.is_ne() {
                        return order;
                    }
                }
                length.cmp(other_length)
            }
            _ => self.as_bytes().cmp(other.as_bytes()),
        }
    }
}

/// Eight bytes as a number that sorts the same way.
#[inline(always)]
fn word(bytes: &[u8; INLINE_BYTES_MAX], at: usize) -> u64 {
    let mut word = [0; 8];
    word.copy_from_slice(&bytes[at..at + 8]);
    u64::from_be_bytes(word)
}

impl std::hash::Hash for Key {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        self.as_bytes().hash(state);
    }
}

/// The content of a key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyEntry {
    /// The value: arbitrary bytes, possibly none.
    pub value: Box<[u8]>,
    /// A number that means something to the client only.
    pub flags: u64,
    /// The session that holds the lock.
    pub session: Option<SessionId>,
    /// How often the lock was acquired. Plain writes leave it alone, but it starts again when the key is deleted.
    pub lock_index: Index,
    /// When it was created and last changed.
    pub stamp: Stamp,
}

/// The flags by which Consul's clients, and `quorate lock`, recognize the key of a lock.
pub const LOCK_FLAGS: u64 = 0x2ddc_cbc0_58a5_0c18;
/// The flags of the keys of a semaphore: one for each contender, and the one that lists the holders.
pub const SEMAPHORE_FLAGS: u64 = 0xe0f6_9a2b_aa41_4de0;
/// The name of the latter in the semaphore's folder.
pub const SEMAPHORE_KEY: &str = ".lock";
/// The value of the key that `quorate lock` holds while its command may run. Releasing such a key starts its lock delay.
pub const LOCK_RUNNING: &[u8] = b"quorate:running";
/// The value with which the holder itself releases that key once the command has ended. That starts no delay.
pub const LOCK_STOPPED: &[u8] = b"quorate:stopped";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_all_lengths_are_read_back_and_sort_like_bytes() {
        let mut texts: Vec<Vec<u8>> = (0..100).map(|n| vec![b'a' + (n % 3) as u8; n]).collect();
        // Trailing zeroes count like any other bytes.
        texts.extend(
            (0..60).flat_map(|n| [vec![0; n], [&b"key"[..], &vec![0; n]].concat(), [&vec![0; n][..], b"b"].concat()]),
        );
        for left in &texts {
            assert_eq!(Key::from(&left[..]).as_bytes(), &left[..]);
            for right in &texts {
                assert_eq!(Key::from(&left[..]).cmp(&Key::from(&right[..])), left.cmp(right));
                assert_eq!(Key::from(&left[..]) == Key::from(&right[..]), left == right);
            }
        }
        assert_eq!(std::mem::size_of::<Key>(), 40);
    }
}
