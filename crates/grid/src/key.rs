//! The hash that decides which key group gets a signal.
//!
//! States in snapshots lie in the groups that it has chosen, so it must never change. `std::hash::Hash` promises no
//! such thing: what it feeds to a hasher depends on the platform and on the release of Rust.

use std::fmt::Display;

use serde::ser::{self, Serialize, Serializer};

/// The hash of a key, by which signals are [partitioned](crate::Contact::partition). It is the same in every build,
/// on every machine, and in every release of this crate.
///
/// It covers the values in a key, in order, and the names of enum variants. It doesn't depend on the names of types
/// and fields, or on the width of integers:
///
/// ```
/// # use quorate_grid::KeyHash;
/// #[derive(serde::Serialize)]
/// struct Account { bank: String, number: u32 }
/// assert_eq!(KeyHash::of(&Account { bank: "north".into(), number: 7 }), KeyHash::of(&("north", 7_u64)));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyHash(u64);

impl KeyHash {
    /// Hashes a key. Equal keys must serialize alike, so a key can't contain a `HashSet` or a `HashMap`. If its
    /// `Serialize` fails, the part before the failure counts.
    #[inline]
    pub fn of<K: Serialize + ?Sized>(key: &K) -> Self {
        let mut hasher = Hasher(GOLDEN_RATIO);
        let (Ok(()) | Err(Stopped)) = key.serialize(&mut hasher);
        Self(mix(hasher.0))
    }

    /// Which of so many key groups has the key, counted from 0.
    #[inline]
    pub fn group(self, groups: usize) -> usize {
        ((u128::from(self.0) * groups as u128) >> 64) as usize
    }
}

/// 2^64 divided by the golden ratio: an odd number without a pattern in its bits.
const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;

#[inline]
fn mix(word: u64) -> u64 {
    let product = u128::from(word) * u128::from(GOLDEN_RATIO);
    (product >> 64) as u64 ^ product as u64
}

struct Hasher(u64);

#[derive(Debug, thiserror::Error)]
#[error("the key can't be serialized")]
struct Stopped;

impl ser::Error for Stopped {
    fn custom<T: Display>(_: T) -> Self {
        Self
    }
}

type Outcome<T = ()> = Result<T, Stopped>;

/// Methods that hash one word, which they compute from their argument.
macro_rules! words {
    ($value:ident => $word:expr; $($method:ident($type:ty)),*) => {$(
        #[inline]
        fn $method(self, $value: $type) -> Outcome {
            self.0 = mix(self.0 ^ $word);
            Ok(())
        }
    )*};
}

impl Serializer for &mut Hasher {
    type Ok = ();
    type Error = Stopped;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    words!(it => u64::from(it); serialize_bool(bool), serialize_char(char));
    words!(it => u64::from(it); serialize_u8(u8), serialize_u16(u16), serialize_u32(u32));
    words!(it => it; serialize_u64(u64));
    words!(it => it as u64; serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_i64(i64));
    // The upper half adds nothing if the number fits into 64 bits.
    words!(it => it as u64 ^ mix((it >> 64) as u64); serialize_u128(u128));
    words!(it => it as u64 ^ mix((it.unsigned_abs() >> 64) as u64); serialize_i128(i128));
    // -0.0 equals 0.0, and the bits of a NaN depend on the processor.
    words!(it => if it.is_nan() { u64::MAX } else { (it + 0.0).to_bits() }; serialize_f64(f64));

    fn serialize_f32(self, value: f32) -> Outcome {
        self.serialize_f64(value.into())
    }

    #[inline]
    fn serialize_str(self, text: &str) -> Outcome {
        self.serialize_bytes(text.as_bytes())
    }

    #[inline]
    fn serialize_bytes(self, bytes: &[u8]) -> Outcome {
        let (words, rest) = bytes.as_chunks();
        words.iter().try_for_each(|word| self.serialize_u64(u64::from_le_bytes(*word)))?;
        self.serialize_u64(rest.iter().fold(1, |word, byte| word << 8 | u64::from(*byte)))
    }

    fn serialize_none(self) -> Outcome {
        Ok(())
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Outcome {
        value.serialize(self)
    }

    fn serialize_unit(self) -> Outcome {
        Ok(())
    }

    fn serialize_unit_struct(self, _: &str) -> Outcome {
        Ok(())
    }

    fn serialize_unit_variant(self, _: &str, _: u32, variant: &str) -> Outcome {
        self.serialize_str(variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> Outcome {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(self, _: &str, _: u32, variant: &str, value: &T) -> Outcome {
        (variant, value).serialize(self)
    }

    fn serialize_seq(self, _: Option<usize>) -> Outcome<Self> {
        Ok(self)
    }

    fn serialize_tuple(self, _: usize) -> Outcome<Self> {
        Ok(self)
    }

    fn serialize_tuple_struct(self, _: &str, _: usize) -> Outcome<Self> {
        Ok(self)
    }

    fn serialize_tuple_variant(self, _: &str, _: u32, variant: &str, _: usize) -> Outcome<Self> {
        self.serialize_str(variant).map(|()| self)
    }

    fn serialize_map(self, _: Option<usize>) -> Outcome<Self> {
        Ok(self)
    }

    fn serialize_struct(self, _: &str, _: usize) -> Outcome<Self> {
        Ok(self)
    }

    fn serialize_struct_variant(self, _: &str, _: u32, variant: &str, _: usize) -> Outcome<Self> {
        self.serialize_str(variant).map(|()| self)
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

/// A compound value is hashed part by part.
macro_rules! compounds {
    ($($kind:ident { $($method:ident($($name:ty)?)),* })*) => {$(
        impl ser::$kind for &mut Hasher {
            type Ok = ();
            type Error = Stopped;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $(_: $name,)? part: &T) -> Outcome {
                part.serialize(&mut **self)
            })*

            fn end(self) -> Outcome {
                Ok(())
            }
        }
    )*};
}

compounds! {
    SerializeSeq { serialize_element() }
    SerializeTuple { serialize_element() }
    SerializeTupleStruct { serialize_field() }
    SerializeTupleVariant { serialize_field() }
    SerializeMap { serialize_key(), serialize_value() }
    SerializeStruct { serialize_field(&str) }
    SerializeStructVariant { serialize_field(&str) }
}
