//! [Rows](super::rows) of integers as MessagePack, without serde. Ids, counts and times are common signals, and for them
//! the way through a serializer costs several times as much as the bytes do.
//!
//! Both directions stop at the first value that is negative or unusual, and leave the rest to serde.
//!
//! **Invariant:** the bytes and the values are those that serde would give.

use std::any::Any;

use super::rows::{HEADER_BYTES, header, value_len};

/// A header, a marker and 64 bits.
const ITEM_BYTES_MAX: usize = HEADER_BYTES + 9;

/// So many items are put together on the stack, and appended at once.
const BLOCK_LEN: usize = 64;

macro_rules! integers {
    ($($integer:ty),*) => {
        /// Appends items for the first values of a `Vec`, if they are integers. Returns how many.
        pub(super) fn write_integers(number: u16, values: &dyn Any, bytes: &mut Vec<u8>) -> usize {
            $(if let Some(values) = values.downcast_ref::<Vec<$integer>>() {
                return write(number, values, bytes);
            })*
            0
        }

        /// Fills an empty `Vec` from the first items, if it is one of integers. Returns the size of those items.
        pub(super) fn read_integers(number: u16, bytes: &[u8], items_max: usize, values: &mut dyn Any) -> usize {
            $(if let Some(values) = values.downcast_mut::<Vec<$integer>>() {
                return read(number, bytes, items_max, values);
            })*
            0
        }
    };
}

integers!(u64, u32, usize, i64, i32);

fn write<T: Copy + TryInto<u64>>(number: u16, values: &[T], bytes: &mut Vec<u8>) -> usize {
    let (mut block, mut count) = ([0; BLOCK_LEN * ITEM_BYTES_MAX], 0);
    for values in values.chunks(BLOCK_LEN) {
        let mut end = 0;
        for &value in values {
            let Ok(value) = value.try_into() else { return count };
            let (marker, digits, len) = match value {
                0..0x80 => (value as u8, 0, 1),
                0x80..0x100 => (0xcc, value << 56, 2),
                0x100..0x1_0000 => (0xcd, value << 48, 3),
                0x1_0000..0x1_0000_0000 => (0xce, value << 32, 5),
                _ => (0xcf, value, 9),
            };
            let item = &mut block[end..end + ITEM_BYTES_MAX];
            item[..HEADER_BYTES].copy_from_slice(&header(number, len));
            item[HEADER_BYTES] = marker;
            item[HEADER_BYTES + 1..].copy_from_slice(&u64::to_be_bytes(digits));
            end += HEADER_BYTES + len;
        }
        bytes.extend_from_slice(&block[..end]);
        count += values.len();
    }
    count
}

fn read<T: Copy + Default + TryFrom<u64>>(number: u16, bytes: &[u8], items_max: usize, values: &mut Vec<T>) -> usize {
    let (mut rest, mut count) = (bytes, 0);
    values.reserve(items_max.min(bytes.len() / HEADER_BYTES));
    let mut block = [T::default(); BLOCK_LEN];
    loop {
        for place in &mut block[..BLOCK_LEN.min(items_max - values.len())] {
            let Some((value, after)) = split_integer(number, rest) else { break };
            let Ok(value) = T::try_from(value) else { break };
            (*place, rest, count) = (value, after, count + 1);
        }
        values.extend_from_slice(&block[..count]);
        if std::mem::take(&mut count) < BLOCK_LEN {
            return bytes.len() - rest.len();
        }
    }
}

/// A branch on the marker gives the length, so the processor need not wait for one item to find the next.
#[inline(always)]
fn split_integer(number: u16, bytes: &[u8]) -> Option<(u64, &[u8])> {
    let item = bytes.first_chunk::<ITEM_BYTES_MAX>()?;
    let digits = u64::from_be_bytes(*item.last_chunk()?);
    let (value, len) = match item[HEADER_BYTES] {
        small @ ..0x80 => (u64::from(small), 1),
        0xcc => (digits >> 56, 2),
        0xcd => (digits >> 48, 3),
        0xce => (digits >> 32, 5),
        0xcf => (digits, 9),
        _ => return None,
    };
    (value_len(number, item.first_chunk()?)? == len).then_some((value, &bytes[HEADER_BYTES + len..]))
}

#[cfg(test)]
mod tests {
    use quorate_actor::encoding::{Encoder, decode};

    use super::*;
    use crate::codec::rows::{read_row, write_row};

    const NUMBER: u16 = 0x102;

    fn by_serde(values: &[i64]) -> Vec<u8> {
        let (mut bytes, encoder) = (Vec::new(), Encoder::<i64>::new());
        assert!(write_row(NUMBER, values, &mut bytes, |value, bytes| encoder.append(value, bytes).is_ok()));
        bytes
    }

    #[test]
    fn each_width_has_the_bytes_of_serde() {
        let mut values = Vec::from_iter((0..63).flat_map(|bit| [(1_i64 << bit) - 1, 1 << bit]));
        let mut bytes = Vec::new();
        assert_eq!(write_integers(NUMBER, &values, &mut bytes), values.len());
        assert_eq!(bytes, by_serde(&values));
        for len in [0, 1, BLOCK_LEN, BLOCK_LEN + 1, values.len()] {
            let mut copy = Vec::<i64>::new();
            assert_eq!(read_integers(NUMBER, &bytes, len, &mut copy), by_serde(&values[..len]).len());
            assert_eq!(copy, values[..len]);
        }

        values.push(-1);
        bytes.clear();
        assert_eq!(write_integers(NUMBER, &values, &mut bytes), BLOCK_LEN);
        assert_eq!(bytes, by_serde(&values[..BLOCK_LEN]));
    }

    #[test]
    fn damaged_and_oversized_items_are_read_as_serde_reads_them() {
        let whole = by_serde(&[1, 200, 300, 70_000, 1 << 31, 1 << 40]);
        for bit in 0..8 * whole.len() {
            let (mut bytes, mut fast, mut slow) = (whole.clone(), Vec::<i32>::new(), Vec::<i32>::new());
            bytes[bit / 8] ^= 1 << (bit % 8);
            let size = read_integers(NUMBER, &bytes, 9, &mut fast);
            let size = size + read_row(NUMBER, &bytes[size..], 9, &mut fast, |value| decode(value).ok());
            assert_eq!(size, read_row(NUMBER, &bytes, 9, &mut slow, |value| decode(value).ok()));
            assert_eq!(fast, slow);
        }
    }
}
