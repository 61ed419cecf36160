//! Compares values that have no `PartialEq`, by hashing all that their `Serialize` shows.
//!
//! Each part is hashed with its path, and the hashes are added up. Positions in sequences and maps are not part of the
//! path, because a `HashSet` and its copy have different orders. No format reorders anything.

use std::cell::{Cell, RefCell};

use serde::{Serialize, Serializer, ser};

use super::survey::Survey;
use super::{Error, RECURSION_MAX, Result};

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Fingerprint {
    /// Covers the types, variants and fields, and how many there are.
    pub(super) shape: u64,
    /// Covers the numbers, texts and bytes.
    content: u64,
    /// Covers what a plain form can lose: a `Some` or a float that JSON writes as `null`, and the scopes of IPv6 addresses.
    pub(super) fragile: u64,
}

impl Fingerprint {
    pub(super) fn of<T: Serialize + ?Sized>(value: &T) -> Result<Self> {
        Ok(Sum::default().of(value)?.fingerprint.get())
    }
}

pub(super) fn survey<T: Serialize>(value: &T) -> Result<Survey> {
    let sum = Sum { survey: Some(Survey::new().into()), ..Sum::default() };
    Ok(sum.of(value)?.survey.map_or_else(Survey::new, RefCell::into_inner))
}

#[derive(Default)]
struct Sum {
    fingerprint: Cell<Fingerprint>,
    /// Whether the next part has asked which form to write. That tells an `IpAddr` from a `String` with the same text.
    has_two_forms: Cell<bool>,
    survey: Option<RefCell<Survey>>,
}

impl Sum {
    fn of<T: Serialize + ?Sized>(self, value: &T) -> Result<Self> {
        Part { sum: &self, path: 0, depth: 0, fields: None }.visit(value)?;
        Ok(self)
    }

    fn add(&self, path: u64, content: &[u8]) {
        let path = mix(path, self.has_two_forms.take().into());
        let mut sum = self.fingerprint.get();
        sum.shape = sum.shape.wrapping_add(path);
        sum.content = sum.content.wrapping_add(hash(path, content));
        self.fingerprint.set(sum);
    }

    #[inline]
    fn count(&self, path: u64, kind: u64) {
        if let Some(survey) = &self.survey {
            survey.borrow_mut().count(path, mix(kind, self.has_two_forms.get().into()));
        }
    }

    #[inline]
    fn enter(&self, type_name: &'static str) {
        if let Some(survey) = &self.survey {
            survey.borrow_mut().enter(type_name);
        }
    }

    #[inline]
    fn leave(&self) {
        if let Some(survey) = &self.survey {
            survey.borrow_mut().leave();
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

    fn visit<T: Serialize + ?Sized>(self, value: &T) -> Result<IsNull> {
        self.sum.enter(std::any::type_name::<T>());
        let outcome = value.serialize(self);
        self.sum.leave();
        outcome
    }

    fn of_kind(self, kind: &str) -> Self {
        let part = self.at(kind);
        self.sum.count(self.path, part.path);
        part
    }

    /// All variants of an enum are of one kind, and each has its own path.
    fn variant(self, name: &str, variant: &str) -> Self {
        self.of_kind(name).at(variant)
    }

    /// Tuples of different lengths are of different kinds.
    fn of_length(self, length: usize) -> Self {
        self.sum.count(self.path, length as u64);
        self
    }

    fn mark_fragile(self) {
        self.sum.fingerprint.update(|sum| Fingerprint { fragile: sum.fragile.wrapping_add(self.path), ..sum });
    }

    fn add(self, kind: &str, content: &[u8]) -> Self {
        let part = self.of_kind(kind);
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
        if is_null {
            self.mark_fragile();
        }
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
        if self.sum.has_two_forms.get() && text.contains('%') {
            self.mark_fragile();
        }
        self.scalar("str", text.as_bytes())
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Result<IsNull> {
        self.scalar("bytes", bytes)
    }

    fn serialize_none(self) -> Result<IsNull> {
        self.null("option")
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<IsNull> {
        self.false_null_if(self.inside("option")?.visit(value)?)
    }

    fn serialize_unit(self) -> Result<IsNull> {
        self.null("unit")
    }

    fn serialize_unit_struct(self, name: &str) -> Result<IsNull> {
        self.null(name)
    }

    fn serialize_unit_variant(self, name: &str, _: u32, variant: &str) -> Result<IsNull> {
        self.variant(name, variant).scalar("unit", &[])
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &str, value: &T) -> Result<IsNull> {
        self.of_kind(name).visit(value)
    }

    fn serialize_newtype_variant<T>(self, name: &str, _: u32, variant: &str, value: &T) -> Result<IsNull>
    where
        T: Serialize + ?Sized,
    {
        self.variant(name, variant).inside("newtype")?.visit(value).and(Ok(false))
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<Self> {
        self.inside("seq")
    }

    fn serialize_tuple(self, length: usize) -> Result<Self> {
        Ok(self.inside("tuple")?.of_length(length))
    }

    fn serialize_tuple_struct(self, name: &str, _: usize) -> Result<Self> {
        self.inside(name)
    }

    fn serialize_tuple_variant(self, name: &str, _: u32, variant: &str, _: usize) -> Result<Self> {
        self.variant(name, variant).inside("tuple")
    }

    /// A struct with a flattened field shows itself as a map of unknown length.
    fn serialize_map(self, length: Option<usize>) -> Result<Self> {
        if length.is_some() { self.inside("map") } else { self.inside_struct("map") }
    }

    fn serialize_struct(self, name: &str, _: usize) -> Result<Self> {
        self.inside_struct(name)
    }

    fn serialize_struct_variant(self, name: &str, _: u32, variant: &str, _: usize) -> Result<Self> {
        self.variant(name, variant).inside_struct("struct")
    }
}

macro_rules! container {
    ($name:ident: $($method:ident($outer:ident $(, $field:ident)?) => $inner:expr),+ $(; $skip:ident)?) => {
        impl ser::$name for Part<'_> {
            type Ok = IsNull;
            type Error = Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $($field: &str,)? value: &T) -> Result<()> {
                let $outer = self;
                $inner.visit(value).map(drop)
            })+

            $(fn $skip(&mut self, name: &str) -> Result<()> {
                self.field(name);
                Ok(())
            })?

            fn end(self) -> Result<IsNull> {
                if let Some(fields) = self.fields {
                    self.sum.count(mix(self.path, 1), fields);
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
