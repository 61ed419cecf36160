//! A [row](super::rows) of integers with one header, and without serde. Ids, counts and times are common signals, and
//! for them a header each and the way through a serializer cost several times as much as the work that they cause.
//!
//! **Invariant:** it stands for the items that serde would have written, and gives the values that serde would read.

use std::any::Any;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::rows::{HEADER_BYTES, header};

/// A header, a marker and 64 bits.
const ITEM_BYTES_MAX: usize = HEADER_BYTES + 9;

/// So many items are put together on the stack, and appended at once.
const BLOCK_LEN: usize = 64;

/// Integers that are not negative. Each stands for an item with one signal.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Packed {
    /// The writer's number of their contact.
    pub(crate) number: u16,
    width: Width,
    /// Little-endian. Bytes after the last whole value are ignored.
    bytes: Bytes,
}

/// The bytes of each value.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum Width {
    One = 1,
    Two = 2,
    Four = 4,
    Eight = 8,
}

/// Evaluates an expression with the width as a constant, so that its loop is compiled for that.
macro_rules! with_width {
    ($width:expr, $constant:ident => $body:expr) => {
        with_width!($width, $constant => $body; One, Two, Four, Eight)
    };
    ($width:expr, $constant:ident => $body:expr; $($name:ident),*) => {
        match $width {
            $(Width::$name => {
                const $constant: usize = Width::$name as usize;
                $body
            })*
        }
    };
}

trait Integer: Copy {
    const MAX: u64;

    /// A negative value becomes one above `MAX`.
    fn widen(self) -> u64;
    fn narrow(value: u64) -> Self;
}

macro_rules! integers {
    ($($integer:ty),*) => {
        $(impl Integer for $integer {
            const MAX: u64 = Self::MAX as u64;

            fn widen(self) -> u64 {
                self as u64
            }

            fn narrow(value: u64) -> Self {
                value as Self
            }
        })*

        impl Packed {
            /// `None` unless `values` is a `Vec` of integers, of which none is negative.
            pub(crate) fn of(number: u16, values: &dyn Any) -> Option<Self> {
                $(if let Some(values) = values.downcast_ref::<Vec<$integer>>() {
                    return Self::pack(number, values);
                })*
                None
            }

            /// Appends its values to a `Vec`, if that is one of integers in which they all fit. Returns whether it has.
            pub(crate) fn append_to(&self, values: &mut dyn Any) -> bool {
                $(if let Some(values) = values.downcast_mut::<Vec<$integer>>() {
                    return with_width!(self.width, WIDTH => self.unpack::<$integer, WIDTH>(values));
                })*
                false
            }
        }
    };
}

integers!(u64, u32, usize, i64, i32);

impl Packed {
    fn pack<T: Integer>(number: u16, values: &[T]) -> Option<Self> {
        let width = match values.iter().fold(0, |bits, value| bits | value.widen()) {
            bits if bits > T::MAX => return None,
            0..0x100 => Width::One,
            0x100..0x1_0000 => Width::Two,
            0x1_0000..0x1_0000_0000 => Width::Four,
            _ => Width::Eight,
        };
        let bytes = with_width!(width, WIDTH => {
            let digits = |value: &T| std::array::from_fn::<_, WIDTH, _>(|at| value.widen().to_le_bytes()[at]);
            Vec::from_iter(values.iter().map(digits)).into_flattened()
        });
        Some(Self { number, width, bytes: bytes.into() })
    }

    fn unpack<T: Integer, const WIDTH: usize>(&self, values: &mut Vec<T>) -> bool {
        let fits = self.values::<WIDTH>().fold(0, |bits, value| bits | value) <= T::MAX;
        if fits {
            values.extend(self.values::<WIDTH>().map(T::narrow));
        }
        fits
    }

    fn values<const WIDTH: usize>(&self) -> impl Iterator<Item = u64> {
        self.bytes.as_chunks::<WIDTH>().0.iter().map(|digits| {
            let mut word = [0; 8];
            word[..WIDTH].copy_from_slice(digits);
            u64::from_le_bytes(word)
        })
    }

    /// How many items it stands for.
    pub(crate) fn len(&self) -> usize {
        self.bytes.len() / self.width as usize
    }

    /// Takes out its first items, up to so many.
    pub(crate) fn split_to(&mut self, items_max: usize) -> Self {
        Self { bytes: self.bytes.split_to(items_max.min(self.len()) * self.width as usize), ..*self }
    }

    /// The items that it stands for.
    pub(crate) fn to_items(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.len() * (HEADER_BYTES + 1 + self.width as usize));
        with_width!(self.width, WIDTH => write_items(self.number, self.values::<WIDTH>(), &mut bytes));
        bytes
    }
}

fn write_items(number: u16, mut values: impl Iterator<Item = u64>, bytes: &mut Vec<u8>) {
    let mut block = [0; BLOCK_LEN * ITEM_BYTES_MAX];
    loop {
        let mut end = 0;
        for value in values.by_ref().take(BLOCK_LEN) {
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
        if end == 0 {
            return;
        }
        bytes.extend_from_slice(&block[..end]);
    }
}

#[cfg(test)]
mod tests {
    use quorate_actor::encoding::Encoder;

    use super::*;
    use crate::codec::rows::write_row;

    const NUMBER: u16 = 0x102;

    fn by_serde(values: &[i64]) -> Vec<u8> {
        let mut bytes = Vec::new();
        let encoder = Encoder::<i64>::new();
        assert!(write_row(NUMBER, values, &mut bytes, |value, bytes| encoder.append(value, bytes).is_ok()));
        bytes
    }

    #[test]
    fn each_width_stands_for_the_items_of_serde() {
        let all = Vec::from_iter((0..63).flat_map(|bit| [(1_i64 << bit) - 1, 1 << bit]));
        for len in 0..=all.len() {
            let values = all[..len].to_vec();
            let mut packed = Packed::of(NUMBER, &values).unwrap();
            assert_eq!(packed.to_items(), by_serde(&values));
            let mut copy = Vec::<i64>::new();
            assert!(packed.split_to(3).append_to(&mut copy));
            assert_eq!(copy.len(), len.min(3));
            assert!(packed.append_to(&mut copy));
            assert_eq!(copy, values);
        }
    }

    #[test]
    fn what_does_not_fit_is_left_to_serde() {
        assert!(Packed::of(NUMBER, &vec![1_i32, -1]).is_none());
        assert!(Packed::of(NUMBER, &vec![i64::MIN]).is_none());
        assert!(Packed::of(NUMBER, &vec![1.0]).is_none());
        let packed = Packed::of(NUMBER, &vec![1_u64, 1 << 31]).unwrap();
        let mut narrow = Vec::<i32>::new();
        assert!(!packed.append_to(&mut narrow));
        assert_eq!(narrow, [0; 0]);
        assert!(packed.append_to(&mut Vec::<u32>::new()));
        assert!(!packed.append_to(&mut Vec::<f64>::new()));
    }
}
