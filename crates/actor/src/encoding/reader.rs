//! Reads a value in either [form](super::token). The bytes may be damaged, so all recursion is bounded.

use std::any::type_name;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::mem::discriminant;
use std::str::FromStr;

use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{DeserializeSeed, Deserializer, EnumAccess, MapAccess, SeqAccess, VariantAccess, Visitor};

use super::candidates::Address;
use super::token::{self, ESCAPE, EXTENSION, Form, NIL, Token, VERSION};
use super::watch::Watch;
use super::{DEPTH_MAX, Error, Result, WRAPPERS_MAX};

/// serde_json's `RawValue` is written as a struct of this name, but asks for a newtype.
const RAW_JSON: &str = "$serde_json::private::RawValue";

/// What counts towards [`DEPTH_MAX`]. Sender and receiver must agree on it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Nesting {
    Containers,
    /// For remote messages.
    ContainersAndVariants,
}

pub(super) struct Reader<'a> {
    pub(super) rest: &'a [u8],
    pub(super) form: Form,
    /// Whether some type has read a value without saying what it expects. It may have come to a wrong conclusion.
    pub(super) has_guessed: bool,
    /// Those to present as text to a type that guesses, in the order of the bytes.
    pub(super) addresses: &'a [&'a Address<'a>],
    /// Only for stored data.
    pub(super) watch: Option<Box<Watch<'a>>>,
    nesting: Nesting,
    depth: Depth,
}

#[derive(Clone, Copy, Default)]
struct Depth {
    levels: u32,
    wrappers: u32,
}

impl<'a> Reader<'a> {
    #[inline]
    pub(super) fn new(bytes: &'a [u8], nesting: Nesting) -> Result<Self> {
        let (form, rest) = match bytes {
            [ESCAPE, VERSION, rest @ ..] => (Form::Extended, rest),
            [ESCAPE, ..] => return Err(Error::new(&"it is damaged, or was written by a later release")),
            _ => (Form::Plain, bytes),
        };
        Ok(Self { rest, form, has_guessed: false, addresses: &[], watch: None, nesting, depth: Depth::default() })
    }

    pub(super) fn watching(bytes: &'a [u8], watch: Watch<'a>) -> Result<Self> {
        Ok(Self { watch: Some(Box::new(watch)), ..Self::new(bytes, Nesting::Containers)? })
    }

    /// `note` gets the bytes that are left.
    #[inline]
    fn note(&mut self, note: impl FnOnce(&mut Watch<'a>, &'a [u8])) {
        if let Some(watch) = &mut self.watch {
            note(watch, self.rest);
        }
    }

    /// Takes the next value if it is a key that JSON has turned into text.
    #[inline]
    fn quoted_key<T: FromStr>(&mut self) -> Option<T> {
        self.watch.as_ref().filter(|watch| watch.is_quoted_key(self.rest))?;
        let mut rest = self.rest;
        let Token::Text(text) = Token::try_read(&mut rest)? else { return None };
        text.parse().ok().inspect(|_| self.rest = rest)
    }

    /// Returns the depth to go back to.
    #[inline]
    fn descend(&mut self, levels: u32, wrappers: u32) -> Result<Depth> {
        let outer = self.depth;
        self.depth = Depth { levels: outer.levels + levels, wrappers: outer.wrappers + wrappers };
        let is_too_deep = self.depth.levels > DEPTH_MAX || self.depth.wrappers > WRAPPERS_MAX;
        if is_too_deep { Err(Error::too_deep()) } else { Ok(outer) }
    }

    #[inline]
    fn begin(&mut self, length: usize) -> Result<Items<'_, 'a>> {
        Ok(Items { outer: self.descend((length > 0).into(), 0)?, reader: self, left: length })
    }

    /// Takes the next byte if it is this one.
    #[inline]
    fn eat(&mut self, marker: u8) -> bool {
        self.rest.first() == Some(&marker) && self.rest.split_off_first().is_some()
    }

    #[inline]
    fn value<V: Visitor<'a>>(&mut self, visitor: V) -> Result<V::Value> {
        let start = self.rest;
        match Token::read(&mut self.rest)? {
            Token::Nil => visitor.visit_unit(),
            Token::Some => self.some(visitor),
            Token::Bool(value) => visitor.visit_bool(value),
            Token::U8(number) => visitor.visit_u8(number),
            Token::U16(number) => visitor.visit_u16(number),
            Token::U32(number) => visitor.visit_u32(number),
            Token::U64(number) => visitor.visit_u64(number),
            Token::I8(number) => visitor.visit_i8(number),
            Token::I16(number) => visitor.visit_i16(number),
            Token::I32(number) => visitor.visit_i32(number),
            Token::I64(number) => visitor.visit_i64(number),
            Token::F32(number) => visitor.visit_f32(number),
            Token::F64(number) => visitor.visit_f64(number),
            Token::Text(text) => visitor.visit_borrowed_str(text),
            Token::Bytes(bytes) => visitor.visit_borrowed_bytes(bytes),
            Token::Array(length) => self.array(length, visitor),
            Token::Map(length) => self.map(start, length, visitor),
            Token::Extension(kind, data) => visitor.visit_newtype_struct(Extension(Some(kind), Some(data))),
        }
    }

    /// Reads like [`value`](Self::value), but handles the usual integers in code that is small enough to be inlined.
    #[inline]
    fn integer<V: Visitor<'a>>(&mut self, visitor: V) -> Result<V::Value> {
        let value;
        (value, self.rest) = match *self.rest {
            [number @ 0x00..=0x7f, ref rest @ ..] | [0xcc, number, ref rest @ ..] => (visitor.visit_u8(number), rest),
            [0xcd, a, b, ref rest @ ..] => (visitor.visit_u16(u16::from_be_bytes([a, b])), rest),
            [0xce, a, b, c, d, ref rest @ ..] => (visitor.visit_u32(u32::from_be_bytes([a, b, c, d])), rest),
            _ => return self.other_value(visitor),
        };
        value
    }

    #[inline(never)]
    fn other_value<V: Visitor<'a>>(&mut self, visitor: V) -> Result<V::Value> {
        match self.quoted_key::<i128>() {
            Some(number @ 0..) => visitor.visit_u64(number as u64),
            Some(number) => visitor.visit_i64(number as i64),
            None => self.value(visitor),
        }
    }

    fn some<V: Visitor<'a>>(&mut self, visitor: V) -> Result<V::Value> {
        let outer = self.descend(0, 1)?;
        let value = visitor.visit_some(&mut *self);
        self.depth = outer;
        value
    }

    #[inline]
    fn array<V: Visitor<'a>>(&mut self, length: usize, visitor: V) -> Result<V::Value> {
        let mut items = self.begin(length)?;
        let value = visitor.visit_seq(&mut items)?;
        items.finish()?;
        Ok(value)
    }

    #[inline]
    fn map<V: Visitor<'a>>(&mut self, start: &'a [u8], length: usize, visitor: V) -> Result<V::Value> {
        let mut items = self.begin_map(type_name::<V::Value>(), start, length)?;
        let value = visitor.visit_map(&mut items)?;
        items.finish()?;
        self.end_map();
        Ok(value)
    }

    /// Not part of [`map`](Self::map), where each closure would be compiled again for each visitor.
    #[inline]
    fn begin_map(&mut self, type_name: &'static str, start: &'a [u8], length: usize) -> Result<Items<'_, 'a>> {
        self.note(|watch, _| watch.begin_map(type_name, start));
        self.begin(length)
    }

    #[inline]
    fn end_map(&mut self) {
        self.note(|watch, _| watch.end_map());
    }

    /// Takes the next token if it has bytes.
    #[inline]
    fn bytes(&mut self) -> Option<&'a [u8]> {
        let [0xc4..=0xc6, ..] = self.rest else { return None };
        let mut rest = self.rest;
        let Token::Bytes(bytes) = Token::try_read(&mut rest)? else { return None };
        self.rest = rest;
        Some(bytes)
    }

    fn wide_integer(&mut self) -> Result<i128> {
        if let Some(number) = self.quoted_key().or_else(|| self.quoted_key().map(u128::cast_signed)) {
            return Ok(number);
        }
        Token::read(&mut self.rest)?.integer().ok_or_else(|| Error::new(&"expected a 128-bit integer"))
    }

    /// Takes the next value if it is one of [`Self::addresses`].
    fn address(&mut self) -> Option<&'a str> {
        let found = self.addresses.binary_search_by(|address| self.rest.len().cmp(&address.from_end)).ok()?;
        token::skip(&mut self.rest).ok()?;
        Some(&self.addresses[found].text)
    }
}

macro_rules! by_token {
    ($read:ident: $($method:ident)*) => {$(
        #[inline]
        fn $method<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
            self.$read(visitor)
        }
    )*};
}

impl<'a> Deserializer<'a> for &mut Reader<'a> {
    type Error = Error;

    #[inline]
    fn is_human_readable(&self) -> bool {
        self.form == Form::Extended
    }

    by_token! {
        integer: deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64
    }

    by_token! {
        value: deserialize_unit
        deserialize_char deserialize_str deserialize_string deserialize_bytes deserialize_byte_buf
        deserialize_map deserialize_identifier
    }

    #[inline]
    fn deserialize_bool<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        match self.quoted_key() {
            Some(value) => visitor.visit_bool(value),
            None => self.value(visitor),
        }
    }

    #[inline]
    fn deserialize_f32<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        self.note(Watch::note_f32);
        self.value(visitor)
    }

    #[inline]
    fn deserialize_f64<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        self.note(Watch::note_f64);
        self.value(visitor)
    }

    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        self.has_guessed = true;
        match self.address() {
            Some(text) => visitor.visit_borrowed_str(text),
            None => self.value(visitor),
        }
    }

    fn deserialize_ignored_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        self.note(Watch::note_skip);
        token::skip(&mut self.rest)?;
        visitor.visit_unit()
    }

    fn deserialize_i128<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_i128(self.wide_integer()?)
    }

    fn deserialize_u128<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        visitor.visit_u128(self.wide_integer()?.cast_unsigned())
    }

    fn deserialize_option<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        if self.eat(NIL) {
            return visitor.visit_none();
        }
        self.eat(ESCAPE);
        self.some(visitor)
    }

    fn deserialize_unit_struct<V: Visitor<'a>>(self, _: &str, visitor: V) -> Result<V::Value> {
        const EMPTY_ARRAY: u8 = 0x90;
        if self.eat(EMPTY_ARRAY) { visitor.visit_unit() } else { self.value(visitor) }
    }

    fn deserialize_newtype_struct<V: Visitor<'a>>(self, name: &str, visitor: V) -> Result<V::Value> {
        if name == RAW_JSON && self.watch.as_ref().is_some_and(|watch| watch.is_json) {
            // It takes any JSON, and the caller has the real value already.
            token::skip(&mut self.rest)?;
            return visitor.visit_map(MapDeserializer::new([(RAW_JSON, "0")].into_iter()));
        }
        if matches!(name, EXTENSION | RAW_JSON) { self.value(visitor) } else { visitor.visit_newtype_struct(self) }
    }

    /// A field may have changed from `Bytes` to `Vec<u8>`.
    #[inline]
    fn deserialize_seq<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        self.note(|watch, rest| watch.note_sequence(type_name::<V::Value>(), rest));
        match self.bytes() {
            Some(bytes) => visitor.visit_seq(SeqDeserializer::new(bytes.iter().copied())),
            None => self.value(visitor),
        }
    }

    #[inline]
    fn deserialize_tuple<V: Visitor<'a>>(self, _: usize, visitor: V) -> Result<V::Value> {
        self.deserialize_seq(visitor)
    }

    fn deserialize_tuple_struct<V: Visitor<'a>>(self, _: &str, _: usize, visitor: V) -> Result<V::Value> {
        self.value(visitor)
    }

    fn deserialize_struct<V: Visitor<'a>>(
        self,
        _: &str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        self.note(|watch, _| watch.next_fields = fields);
        self.value(visitor)
    }

    fn deserialize_enum<V: Visitor<'a>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value> {
        const MAP_OF_ONE: u8 = 0x81;
        let has_data = self.eat(MAP_OF_ONE);
        let outer = self.descend((has_data && self.nesting == Nesting::ContainersAndVariants).into(), 1)?;
        let value = visitor.visit_enum(Variant { reader: &mut *self, has_data });
        self.depth = outer;
        value
    }
}

/// The elements of an array, or the entries of a map.
struct Items<'r, 'a> {
    reader: &'r mut Reader<'a>,
    left: usize,
    outer: Depth,
}

impl Items<'_, '_> {
    #[inline]
    fn finish(self) -> Result<()> {
        self.reader.depth = self.outer;
        if self.left == 0 { Ok(()) } else { Err(Error::new(&"it has more elements than its type")) }
    }
}

impl<'a> SeqAccess<'a> for Items<'_, 'a> {
    type Error = Error;

    #[inline]
    fn next_element_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        let Some(left) = self.left.checked_sub(1) else { return Ok(None) };
        self.left = left;
        Ok(Some(seed.deserialize(&mut *self.reader)?))
    }

    /// Each item takes at least a byte, whatever a damaged length says.
    #[inline]
    fn size_hint(&self) -> Option<usize> {
        Some(self.left.min(self.reader.rest.len()))
    }
}

impl<'a> MapAccess<'a> for Items<'_, 'a> {
    type Error = Error;

    #[inline]
    fn next_key_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        self.reader.note(Watch::note_key);
        self.next_element_seed(seed)
    }

    #[inline]
    fn next_value_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<S::Value> {
        self.reader.note(|watch, _| watch.note_value(type_name::<S::Value>()));
        seed.deserialize(&mut *self.reader)
    }

    fn size_hint(&self) -> Option<usize> {
        SeqAccess::size_hint(self)
    }
}

struct Variant<'r, 'a> {
    reader: &'r mut Reader<'a>,
    has_data: bool,
}

impl<'r, 'a> Variant<'r, 'a> {
    #[inline]
    fn data(self) -> Result<&'r mut Reader<'a>> {
        if self.has_data { Ok(self.reader) } else { Err(Error::new(&"expected a variant with data")) }
    }
}

impl<'a> EnumAccess<'a> for Variant<'_, 'a> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'a>>(self, seed: S) -> Result<(S::Value, Self)> {
        let name = self.reader.rest;
        let variant = seed.deserialize(&mut *self.reader)?;
        // A derived `Deserialize` reads the name into an enum that has one variant for each of the type's.
        if self.reader.watch.is_some() && type_name::<S::Value>().ends_with("__Field") {
            let identity = BuildHasherDefault::<DefaultHasher>::new().hash_one(discriminant(&variant));
            self.reader.note(|watch, _| watch.note_variant(name, identity));
        }
        Ok((variant, self))
    }
}

impl<'a> VariantAccess<'a> for Variant<'_, 'a> {
    type Error = Error;

    #[inline]
    fn unit_variant(self) -> Result<()> {
        if !self.has_data || self.reader.eat(NIL) { Ok(()) } else { Err(Error::new(&"expected a unit variant")) }
    }

    fn newtype_variant_seed<S: DeserializeSeed<'a>>(self, seed: S) -> Result<S::Value> {
        seed.deserialize(self.data()?)
    }

    fn tuple_variant<V: Visitor<'a>>(self, _: usize, visitor: V) -> Result<V::Value> {
        self.data()?.value(visitor)
    }

    fn struct_variant<V: Visitor<'a>>(self, fields: &'static [&'static str], visitor: V) -> Result<V::Value> {
        self.data()?.deserialize_struct("", fields, visitor)
    }
}

/// Presents an extension as the pair of its kind and its data, or one of those alone.
struct Extension<'a>(Option<i8>, Option<&'a [u8]>);

impl<'a> Deserializer<'a> for Extension<'a> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value> {
        match self {
            Self(Some(kind), None) => visitor.visit_i8(kind),
            Self(None, Some(data)) => visitor.visit_borrowed_bytes(data),
            pair => visitor.visit_seq(pair),
        }
    }

    serde::forward_to_deserialize_any! {
        <V: Visitor<'a>>
        bool u8 u16 u32 u64 i8 i16 i32 i64 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}

impl<'a> SeqAccess<'a> for Extension<'a> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        let part = match self {
            Self(None, None) => return Ok(None),
            Self(None, data) => Self(None, data.take()),
            Self(kind, _) => Self(kind.take(), None),
        };
        seed.deserialize(part).map(Some)
    }
}
