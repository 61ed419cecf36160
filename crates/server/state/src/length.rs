//! Estimates the size of values.

use std::hash::{Hash, Hasher};

/// Roughly how many bytes a value contains.
pub fn bytes_of(value: &impl Hash) -> usize {
    let mut length = Length(0);
    value.hash(&mut length);
    length.0
}

/// Counts bytes instead of hashing them, which saves listing the fields of each type again.
pub struct Length(pub usize);

impl Hasher for Length {
    fn write(&mut self, bytes: &[u8]) {
        self.0 += bytes.len();
    }

    fn finish(&self) -> u64 {
        self.0 as u64
    }
}
