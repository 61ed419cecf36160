//! The bytes of MessagePack, one token at a time, and of its extended form.
//!
//! ```text
//!                   plain                      extended
//! start             nothing                    c1 01
//! Some(x)           x                          c1 x if x starts with c0 (nil) or c1; otherwise x
//! unit struct       90 (an empty array)        c0
//! IpAddr, Uuid...   their compact form         their text, as in JSON
//! ```
//!
//! In both, a struct is a map by field names, a variant is its name or a map from its name to its data, and a 128-bit
//! integer is 16 bytes, big-endian. Neither MessagePack nor JSON uses the byte `c1`, so a reader that doesn't know the
//! extended form fails instead of reading a wrong value.
//!
//! **Invariant:** the plain form is byte for byte what rmp-serde's `to_vec_named` writes.

use super::{Error, Result};

pub(super) const NIL: u8 = 0xc0;
pub(super) const ESCAPE: u8 = 0xc1;

/// The version of the extended form.
pub(super) const VERSION: u8 = 1;

/// By rmp-serde's convention, a newtype of this name around `(i8, bytes)` is a MessagePack extension.
pub(super) const EXTENSION: &str = "_ExtStruct";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Plain,
    Extended,
}

/// A value without the values in it. Integers keep their widths, because a visitor can tell them apart.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Token<'a> {
    Nil,
    Some,
    Bool(bool),
    U8(u8),
    U16(u16),
    U32(u32),
    U64(u64),
    I8(i8),
    I16(i16),
    I32(i32),
    I64(i64),
    F32(f32),
    F64(f64),
    Text(&'a str),
    Bytes(&'a [u8]),
    Array(usize),
    Map(usize),
    Extension(i8, &'a [u8]),
}

impl<'a> Token<'a> {
    /// Takes a token from the start of `rest`.
    #[inline]
    pub(super) fn read(rest: &mut &'a [u8]) -> Result<Self> {
        Self::try_read(rest).ok_or_else(|| Error::new(&"the bytes end in the middle of a value"))
    }

    #[inline]
    pub(super) fn try_read(rest: &mut &'a [u8]) -> Option<Self> {
        let [marker] = take(rest)?;
        Some(match marker {
            0x00..=0x7f => Self::U8(marker),
            0x80..=0x8f => Self::Map(usize::from(marker & 0x0f)),
            0x90..=0x9f => Self::Array(usize::from(marker & 0x0f)),
            0xa0..=0xbf => Self::text(rest.split_off(..usize::from(marker & 0x1f))?),
            NIL => Self::Nil,
            ESCAPE => Self::Some,
            0xc2 | 0xc3 => Self::Bool(marker == 0xc3),
            0xc4..=0xc6 => Self::Bytes(with_length(rest, 1 << (marker - 0xc4))?),
            0xc7..=0xc9 => Self::extension(length(rest, 1 << (marker - 0xc7))?, rest)?,
            0xca => Self::F32(f32::from_be_bytes(take(rest)?)),
            0xcb => Self::F64(f64::from_be_bytes(take(rest)?)),
            0xcc => Self::U8(u8::from_be_bytes(take(rest)?)),
            0xcd => Self::U16(u16::from_be_bytes(take(rest)?)),
            0xce => Self::U32(u32::from_be_bytes(take(rest)?)),
            0xcf => Self::U64(u64::from_be_bytes(take(rest)?)),
            0xd0 => Self::I8(i8::from_be_bytes(take(rest)?)),
            0xd1 => Self::I16(i16::from_be_bytes(take(rest)?)),
            0xd2 => Self::I32(i32::from_be_bytes(take(rest)?)),
            0xd3 => Self::I64(i64::from_be_bytes(take(rest)?)),
            0xd4..=0xd8 => Self::extension(1 << (marker - 0xd4), rest)?,
            0xd9..=0xdb => Self::text(with_length(rest, 1 << (marker - 0xd9))?),
            0xdc | 0xdd => Self::Array(length(rest, 2 << (marker - 0xdc))?),
            0xde | 0xdf => Self::Map(length(rest, 2 << (marker - 0xde))?),
            0xe0..=0xff => Self::I8(marker.cast_signed()),
        })
    }

    /// Older writers of MessagePack use strings for bytes too.
    #[inline]
    fn text(bytes: &'a [u8]) -> Self {
        str::from_utf8(bytes).map_or(Self::Bytes(bytes), Self::Text)
    }

    fn extension(length: usize, rest: &mut &'a [u8]) -> Option<Self> {
        Some(Self::Extension(i8::from_be_bytes(take(rest)?), rest.split_off(..length)?))
    }

    pub(super) fn integer(self) -> Option<i128> {
        Some(match self {
            Self::U8(number) => number.into(),
            Self::U16(number) => number.into(),
            Self::U32(number) => number.into(),
            Self::U64(number) => number.into(),
            Self::I8(number) => number.into(),
            Self::I16(number) => number.into(),
            Self::I32(number) => number.into(),
            Self::I64(number) => number.into(),
            Self::Bytes(bytes) => i128::from_be_bytes(bytes.try_into().ok()?),
            _ => return None,
        })
    }
}

/// Skips a whole value, without recursion.
pub(super) fn skip(rest: &mut &[u8]) -> Result<()> {
    let mut left = 1_usize;
    while left > 0 {
        left = (left - 1).saturating_add(match Token::read(rest)? {
            Token::Some => 1,
            Token::Array(length) => length,
            Token::Map(length) => length.saturating_mul(2),
            _ => 0,
        });
    }
    Ok(())
}

pub(super) fn take_value<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let whole = *rest;
    skip(rest).ok()?;
    Some(&whole[..whole.len() - rest.len()])
}

#[inline]
fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    let (first, others) = rest.split_first_chunk()?;
    *rest = others;
    Some(*first)
}

fn length(rest: &mut &[u8], width: usize) -> Option<usize> {
    Some(rest.split_off(..width)?.iter().fold(0, |sum, digit| (sum << 8) | usize::from(*digit)))
}

fn with_length<'a>(rest: &mut &'a [u8], width: usize) -> Option<&'a [u8]> {
    let length = length(rest, width)?;
    rest.split_off(..length)
}

/// Appends a marker and the bytes of a number, with one check of the capacity.
#[inline]
pub(super) fn put<const N: usize>(bytes: &mut Vec<u8>, marker: u8, number: [u8; N]) {
    let mut token = [marker; 9];
    token[1..=N].copy_from_slice(&number);
    bytes.extend_from_slice(&token[..=N]);
}

#[inline]
pub(super) fn put_unsigned(bytes: &mut Vec<u8>, number: u64) {
    match number {
        0..0x80 => bytes.push(number as u8),
        0x80..0x100 => put(bytes, 0xcc, [number as u8]),
        0x100..0x1_0000 => put(bytes, 0xcd, (number as u16).to_be_bytes()),
        0x1_0000..0x1_0000_0000 => put(bytes, 0xce, (number as u32).to_be_bytes()),
        _ => put(bytes, 0xcf, number.to_be_bytes()),
    }
}

#[inline]
pub(super) fn put_signed(bytes: &mut Vec<u8>, number: i64) {
    match number {
        0.. => put_unsigned(bytes, number.cast_unsigned()),
        -0x20..0 => bytes.push(number as u8),
        -0x80..-0x20 => put(bytes, 0xd0, [number as u8]),
        -0x8000..-0x80 => put(bytes, 0xd1, (number as i16).to_be_bytes()),
        -0x8000_0000..-0x8000 => put(bytes, 0xd2, (number as i32).to_be_bytes()),
        _ => put(bytes, 0xd3, number.to_be_bytes()),
    }
}

/// The tokens that have a length. Each has the number of its marker for a length of 16 bits.
#[derive(Clone, Copy)]
pub(super) enum Header {
    Bytes = 0xc5,
    Extension = 0xc8,
    Text = 0xda,
    Array = 0xdc,
    Map = 0xde,
}

impl Header {
    #[inline]
    pub(super) fn put(self, bytes: &mut Vec<u8>, length: usize) -> Result<()> {
        match (self, length) {
            (Self::Map, 0..16) => bytes.push(0x80 | length as u8),
            (Self::Array, 0..16) => bytes.push(0x90 | length as u8),
            (Self::Text, 0..32) => bytes.push(0xa0 | length as u8),
            _ => return self.put_long(bytes, length),
        }
        Ok(())
    }

    fn put_long(self, bytes: &mut Vec<u8>, length: usize) -> Result<()> {
        let too_long = |_| Error::new(&format_args!("a length is {length}, and the limit is {}", u32::MAX));
        match (self, length) {
            (Self::Extension, 1 | 2 | 4 | 8 | 16) => bytes.push(0xd4 + length.ilog2() as u8),
            (Self::Bytes | Self::Extension | Self::Text, 0..0x100) => put(bytes, self as u8 - 1, [length as u8]),
            (_, 0..0x1_0000) => put(bytes, self as u8, (length as u16).to_be_bytes()),
            _ => put(bytes, self as u8 + 1, u32::try_from(length).map_err(too_long)?.to_be_bytes()),
        }
        Ok(())
    }
}
