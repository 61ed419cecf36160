//! Compares values that have no `PartialEq`, by hashing all that their `Serialize` shows.
//!
//! Each part is hashed with its path, and the hashes are added up. Positions in sequences and maps are not part of the
//! path, because a `HashSet` and its copy have different orders. No format reorders anything.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;

use serde::{Serialize, Serializer, ser};

use super::{Error, RECURSION_MAX, Result};

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Fingerprint {
    /// Covers the types, variants and fields, and how many there are.
    pub(super) shape: u64,
    /// Covers the numbers, texts and bytes.
    content: u64,
    /// Whether JSON would write `null` for a `Some` or a float.
    pub(super) has_false_null: bool,
}

impl Fingerprint {
    pub(super) fn of<T: Serialize + ?Sized>(value: &T) -> Result<Self> {
        Ok(Sum::default().of(value)?.fingerprint.get())
    }
}

/// Whether `copy` has the shape of `value`, except that some collections have fewer items or some options are `None`.
pub(super) fn is_subset<T: Serialize>(copy: &T, value: &T) -> Result<bool> {
    let counts = |value: &T| {
        let sum = Sum { counts: Some(RefCell::default()), ..Sum::default() };
        sum.of(value).map(|sum| sum.counts.unwrap_or_default().into_inner())
    };
    let sent = counts(value)?;
    Ok(counts(copy)?.iter().all(|(path, count)| sent.get(path) >= Some(count)))
}

#[derive(Default)]
struct Sum {
    fingerprint: Cell<Fingerprint>,
    /// Whether the next part has asked which form to write. That tells an `IpAddr` from a `String` with the same text.
    has_two_forms: Cell<bool>,
    /// How many parts have each path, if that is wanted.
    counts: Option<RefCell<HashMap<u64, usize>>>,
}

impl Sum {
    fn of<T: Serialize + ?Sized>(self, value: &T) -> Result<Self> {
        value.serialize(Part { sum: &self, path: 0, depth: 0, fields: None })?;
        Ok(self)
    }

    fn add(&self, path: u64, content: &[u8]) {
        let (path, mut sum) = (mix(path, self.has_two_forms.take().into()), self.fingerprint.get());
        sum.shape = sum.shape.wrapping_add(path);
        sum.content = sum.content.wrapping_add(hash(path, content));
        self.fingerprint.set(sum);
        if let Some(counts) = &self.counts {
            *counts.borrow_mut().entry(path).or_default() += 1;
        }
    }
}

/// A folded multiplication by the golden ratio. The input is the sender's own, so it need not resist attacks.
#[inline]
fn mix(state: u64, word: u64) -> u64 {
    let product = u128::from(!state ^ word) * 0x9e37_79b9_7f4a_7c15;
    product as u64 ^ (product >> 64) as u64
}

#[inline]
fn hash(state: u64, bytes: &[u8]) -> u64 {
    let (words, tail) = bytes.as_chunks();
    let state = words.iter().fold(state, |state, word| mix(state, u64::from_le_bytes(*word)));
    mix(state, tail.iter().fold(1, |word, byte| (word << 8) | u64::from(*byte)))
}

/// Whether JSON writes a part as `null`.
type IsNull = bool;

#[derive(Clone, Copy)]
struct Part<'s> {
    sum: &'s Sum,
    path: u64,
    depth: u32,
    /// In a struct: the sum of the paths of its fields so far. With a different set of them, it is a different type.
    fields: Option<u64>,
}

impl Part<'_> {
    fn at(self, name: &str) -> Self {
        Self { path: hash(self.path, name.as_bytes()), ..self }
    }

    fn add(self, kind: &str, content: &[u8]) -> Self {
        let part = self.at(kind);
        self.sum.add(part.path, content);
        part
    }

    fn scalar(self, kind: &str, content: &[u8]) -> Result<IsNull> {
        self.add(kind, content);
        Ok(false)
    }

    fn null(self, kind: &str) -> Result<IsNull> {
        self.add(kind, &[]);
        Ok(true)
    }

    fn false_null_if(self, is_null: IsNull) -> Result<IsNull> {
        self.sum.fingerprint.update(|sum| Fingerprint { has_false_null: sum.has_false_null || is_null, ..sum });
        Ok(is_null)
    }

    fn inside(self, kind: &str) -> Result<Self> {
        if self.depth >= RECURSION_MAX {
            return Err(Error::too_deep());
        }
        Ok(Self { depth: self.depth + 1, fields: None, ..self.add(kind, &[]) })
    }

    fn inside_struct(self, kind: &str) -> Result<Self> {
        Ok(Self { fields: Some(0), ..self.inside(kind)? })
    }

    fn field(&mut self, name: &str) -> Self {
        let field = self.at(name);
        self.fields = self.fields.map(|sum| sum.wrapping_add(field.path));
        field
    }

    /// The next field of a tuple.
    fn advance(&mut self) -> Self {
        self.path = mix(self.path, 0);
        *self
    }
}

macro_rules! integers {
    ($($method:ident($integer:ty)),*) => {$(
        fn $method(self, number: $integer) -> Result<IsNull> {
            self.scalar(stringify!($integer), &number.to_le_bytes())
        }
    )*};
}

impl Serializer for Part<'_> {
    type Ok = IsNull;
    type Error = Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    fn is_human_readable(&self) -> bool {
        self.sum.has_two_forms.set(true);
        true
    }

    integers!(serialize_u8(u8), serialize_u16(u16), serialize_u32(u32), serialize_u64(u64), serialize_u128(u128));
    integers!(serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_i64(i64), serialize_i128(i128));

    fn serialize_bool(self, value: bool) -> Result<IsNull> {
        self.scalar("bool", &[value.into()])
    }

    fn serialize_f32(self, number: f32) -> Result<IsNull> {
        self.add("f32", &number.to_le_bytes()).false_null_if(!number.is_finite())
    }

    fn serialize_f64(self, number: f64) -> Result<IsNull> {
        self.add("f64", &number.to_le_bytes()).false_null_if(!number.is_finite())
    }

    fn serialize_char(self, character: char) -> Result<IsNull> {
        self.scalar("char", &u32::from(character).to_le_bytes())
    }

    fn serialize_str(self, text: &str) -> Result<IsNull> {
        self.scalar("str", text.as_bytes())
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Result<IsNull> {
        self.scalar("bytes", bytes)
    }

    fn serialize_none(self) -> Result<IsNull> {
        self.null("option")
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<IsNull> {
        self.false_null_if(value.serialize(self.inside("option")?)?)
    }

    fn serialize_unit(self) -> Result<IsNull> {
        self.null("unit")
    }

    fn serialize_unit_struct(self, name: &str) -> Result<IsNull> {
        self.null(name)
    }

    fn serialize_unit_variant(self, name: &str, _: u32, variant: &str) -> Result<IsNull> {
        self.at(name).scalar(variant, &[])
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &str, value: &T) -> Result<IsNull> {
        value.serialize(self.at(name))
    }

    fn serialize_newtype_variant<T>(self, name: &str, _: u32, variant: &str, value: &T) -> Result<IsNull>
    where
        T: Serialize + ?Sized,
    {
        value.serialize(self.at(name).inside(variant)?).and(Ok(false))
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Self> {
        self.inside("seq")
    }

    fn serialize_tuple(self, _: usize) -> Result<Self> {
        self.inside("tuple")
    }

    fn serialize_tuple_struct(self, name: &str, _: usize) -> Result<Self> {
        self.inside(name)
    }

    fn serialize_tuple_variant(self, name: &str, _: u32, variant: &str, _: usize) -> Result<Self> {
        self.at(name).inside(variant)
    }

    /// A struct with a flattened field shows itself as a map of unknown length.
    fn serialize_map(self, length: Option<usize>) -> Result<Self> {
        if length.is_some() { self.inside("map") } else { self.inside_struct("map") }
    }

    fn serialize_struct(self, name: &str, _: usize) -> Result<Self> {
        self.inside_struct(name)
    }

    fn serialize_struct_variant(self, name: &str, _: u32, variant: &str, _: usize) -> Result<Self> {
        self.at(name).inside_struct(variant)
    }
}

macro_rules! container {
    ($name:ident: $($method:ident($outer:ident $(, $field:ident)?) => $inner:expr),+ $(; $skip:ident)?) => {
        impl ser::$name for Part<'_> {
            type Ok = IsNull;
            type Error = Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($field: &str,)? value: &T) -> Result<()> {
                let $outer = self;
                value.serialize($inner).map(drop)
            })+

            $(fn $skip(&mut self, name: &str) -> Result<()> {
                self.field(name);
                Ok(())
            })?

            fn end(self) -> Result<IsNull> {
                if let Some(fields) = self.fields {
                    self.sum.add(mix(self.path, fields), &[]);
                }
                Ok(false)
            }
        }
    };
}

container!(SerializeSeq: serialize_element(part) => *part);
container!(SerializeTuple: serialize_element(part) => part.advance());
container!(SerializeTupleStruct: serialize_field(part) => part.advance());
container!(SerializeTupleVariant: serialize_field(part) => part.advance());
container!(SerializeMap: serialize_key(part) => part.field("key"), serialize_value(part) => *part);
container!(SerializeStruct: serialize_field(part, name) => part.field(name); skip_field);
container!(SerializeStructVariant: serialize_field(part, name) => part.field(name); skip_field);
