//! How results expose their fields to filters.

use std::collections::BTreeMap;

use serde_json::Value;

/// A record with fields that can be selected by name.
pub trait Select {
    /// The value of a field. Filters ask only for fields in the schema that they were parsed for.
    fn field(&self, name: &'static str) -> FieldValue<'_>;
}

/// The value that a selector leads to. A missing value counts as the zero value of its type.
pub enum FieldValue<'a> {
    /// Missing.
    Nothing,
    Text(&'a str),
    /// A number.
    Int(i64),
    /// A boolean.
    Bool(bool),
    /// A list of strings.
    Texts(&'a [String]),
    /// A map from strings to strings.
    TextMap(&'a BTreeMap<String, String>),
    /// A map from strings to records.
    Map(&'a dyn Records),
    Record(&'a dyn Select),
    /// An owned record.
    Made(Box<dyn Select + 'a>),
    /// A list of records.
    List(Box<dyn Iterator<Item = Box<dyn Select + 'a>> + 'a>),
    /// A part that is kept as JSON.
    Json(&'a Value),
}

/// A map from strings to records.
pub trait Records {
    /// The record with this key.
    fn record(&self, key: &str) -> Option<Box<dyn Select + '_>>;
    /// Whether it is empty.
    fn is_empty(&self) -> bool;
}

impl Select for Value {
    fn field(&self, name: &'static str) -> FieldValue<'_> {
        self.get(name).map_or(FieldValue::Nothing, FieldValue::Json)
    }
}

impl<'a> FieldValue<'a> {
    /// The value as a string.
    pub(crate) fn text(&self) -> &[u8] {
        match self {
            Self::Text(text) => text.as_bytes(),
            Self::Json(value) => value.as_str().unwrap_or_default().as_bytes(),
            _ => &[],
        }
    }

    /// The value as a number.
    pub(crate) fn int(&self) -> i64 {
        match self {
            Self::Int(number) => *number,
            Self::Json(value) => value.as_i64().unwrap_or_default(),
            _ => 0,
        }
    }

    /// The value as a boolean.
    pub(crate) fn bool(&self) -> bool {
        match self {
            Self::Bool(value) => *value,
            Self::Json(value) => value.as_bool().unwrap_or_default(),
            _ => false,
        }
    }

    /// The value as a list of strings.
    pub(crate) fn texts(&self) -> impl Iterator<Item = &str> {
        let (list, json) = match self {
            Self::Texts(texts) => (*texts, &[][..]),
            Self::Json(value) => (&[][..], value.as_array().map_or(&[][..], Vec::as_slice)),
            _ => (&[][..], &[][..]),
        };
        list.iter().map(String::as_str).chain(json.iter().filter_map(Value::as_str))
    }

    /// Whether a map has a key.
    pub(crate) fn has_key(&self, key: &str) -> bool {
        match self {
            Self::TextMap(map) => map.contains_key(key),
            Self::Map(map) => map.record(key).is_some(),
            Self::Json(value) => value.as_object().is_some_and(|map| map.contains_key(key)),
            _ => false,
        }
    }

    /// Whether a list or map is empty.
    pub(crate) fn holds_nothing(self) -> bool {
        match self {
            Self::Texts(texts) => texts.is_empty(),
            Self::TextMap(map) => map.is_empty(),
            Self::Map(map) => map.is_empty(),
            Self::List(mut list) => list.next().is_none(),
            Self::Json(Value::Array(items)) => items.is_empty(),
            Self::Json(Value::Object(map)) => map.is_empty(),
            _ => true,
        }
    }

    /// The records of a list.
    pub(crate) fn list(self) -> Box<dyn Iterator<Item = Box<dyn Select + 'a>> + 'a> {
        match self {
            Self::List(list) => list,
            Self::Json(Value::Array(items)) => {
                Box::new(items.iter().map(|item| Box::new(Borrowed(item)) as Box<dyn Select + 'a>))
            }
            _ => Box::new(std::iter::empty()),
        }
    }
}

/// A part of a JSON value.
struct Borrowed<'a>(&'a Value);

impl Select for Borrowed<'_> {
    fn field(&self, name: &'static str) -> FieldValue<'_> {
        self.0.field(name)
    }
}
