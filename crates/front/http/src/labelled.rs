//! Adds a token's `Name` and an auth method's `TokenNameFormat` to the types of `quorate_api`, which can't gain fields.
//!
//! `#[serde(flatten)]` would lose Go's way of matching keys, and its errors. So the decoder is told of one more field,
//! whose value is taken out before the entry sees it.

use std::fmt;
use std::sync::OnceLock;

use quorate_api::acl::{AuthMethod, Token};
use serde::de::value::StringDeserializer;
use serde::de::{DeserializeSeed, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

/// Any form of a token, with its name.
#[derive(Serialize)]
pub(crate) struct Named<T> {
    #[serde(rename = "Name", skip_serializing_if = "String::is_empty")]
    pub(crate) name: String,
    #[serde(flatten)]
    pub(crate) token: T,
}

/// An auth method, with the template for the names of its tokens.
#[derive(Serialize)]
pub(crate) struct Naming {
    #[serde(flatten)]
    pub(crate) method: AuthMethod,
    #[serde(rename = "TokenNameFormat", skip_serializing_if = "String::is_empty")]
    pub(crate) format: String,
}

impl<'de> Deserialize<'de> for Named<Token> {
    fn deserialize<D: Deserializer<'de>>(inner: D) -> Result<Self, D::Error> {
        static LABEL: Label = Label { key: "Name", fields: OnceLock::new() };
        let mut name = String::new();
        let token = Token::deserialize(Splitter { inner, label: &LABEL, value: &mut name })?;
        Ok(Self { name, token })
    }
}

impl<'de> Deserialize<'de> for Naming {
    fn deserialize<D: Deserializer<'de>>(inner: D) -> Result<Self, D::Error> {
        static LABEL: Label = Label { key: "TokenNameFormat", fields: OnceLock::new() };
        let mut format = String::new();
        let method = AuthMethod::deserialize(Splitter { inner, label: &LABEL, value: &mut format })?;
        Ok(Self { method, format })
    }
}

/// The added field of one struct.
struct Label {
    key: &'static str,
    /// The struct's own fields, and this one.
    fields: OnceLock<Vec<&'static str>>,
}

/// Wraps the decoder, the visitor and the map in turn.
struct Splitter<'a, T> {
    inner: T,
    label: &'static Label,
    value: &'a mut String,
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for Splitter<'_, D> {
    type Error = D::Error;

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        let Self { inner, label, value } = self;
        let fields = label.fields.get_or_init(|| fields.iter().copied().chain([label.key]).collect());
        inner.deserialize_struct(name, fields, Splitter { inner: visitor, label, value })
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        self.inner.deserialize_any(visitor)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Splitter<'_, V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.expecting(f)
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<V::Value, A::Error> {
        self.inner.visit_map(Splitter { inner: map, label: self.label, value: self.value })
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Splitter<'_, A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        while let Some(key) = self.inner.next_key::<String>()? {
            if key != self.label.key {
                return seed.deserialize(StringDeserializer::new(key)).map(Some);
            }
            *self.value = self.inner.next_value()?;
        }
        Ok(None)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        self.inner.next_value_seed(seed)
    }
}
