//! The one way to read JSON. `clippy.toml` bans the readers of `serde_json`.
//!
//! `serde_json` stops at 128 levels of nesting, with one exception. If the first key of an object is [`RESERVED_KEY`],
//! its `Value` parses the string under that key, with a fresh limit. A few kilobytes of such strings, one inside the
//! other, overflow any stack. The feature that causes this, `raw_value`, is part of the interface of `quorate-api`, and
//! any dependency may turn it on.
//!
//! | to read | use | the reserved key is |
//! |---|---|---|
//! | a free-form tree | [`value`] | a key like any other |
//! | a type | [`from_slice`], [`from_str`], [`from_value`] | an error inside a `Value`, unless the field is read with [`free_form`] |
//! | a type, from another format | [`deserialize`] | the same |
//!
//! **Invariant:** nothing here parses the content of a string.

#![expect(clippy::disallowed_methods, reason = "this is the reader that everything else is asked to use")]

pub mod free_form;
mod guard;
#[cfg(test)]
mod tests;
pub mod whitespace;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::RawValue;
use serde_json::{Error, Value};

use self::free_form::FreeForm;
use self::guard::Guard;

/// The key that `serde_json` uses internally for raw text.
pub const RESERVED_KEY: &str = "$serde_json::private::RawValue";

/// Parses any JSON.
pub fn value(text: impl AsRef<[u8]>) -> Result<Value, Error> {
    from_slice(text.as_ref()).map(|FreeForm(value)| value)
}

/// Parses bytes as a `T`.
pub fn from_slice<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, Error> {
    let mut reader = serde_json::Deserializer::from_slice(bytes);
    let parsed = deserialize(&mut reader)?;
    reader.end()?;
    Ok(parsed)
}

/// Parses text as a `T`.
pub fn from_str<'a, T: Deserialize<'a>>(text: &'a str) -> Result<T, Error> {
    from_slice(text.as_bytes())
}

/// Parses the first value in `text` as a `T`, and ignores the rest.
pub fn from_prefix<'a, T: Deserialize<'a>>(text: &'a str) -> Result<T, Error> {
    deserialize(&mut serde_json::Deserializer::from_slice(text.as_bytes()))
}

/// Converts a tree to a `T`.
pub fn from_value<T: DeserializeOwned>(value: Value) -> Result<T, Error> {
    deserialize(value)
}

/// Reads a `T` that may contain a `Value` from any format. That format must limit the depth itself.
pub fn deserialize<'de, T: Deserialize<'de>, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    T::deserialize(Guard::new(deserializer))
}

/// Text that is JSON already, and is written as it is.
///
/// Use it instead of `RawValue`, which `serde_json::to_value` and `json!` parse with the reader that is banned here.
#[derive(Clone, Copy, Debug)]
pub struct Verbatim<'a>(pub &'a str);

impl Serialize for Verbatim<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        use serde::ser::Error as _;
        if may_spell_reserved_key(self.0) {
            return value(self.0).map_err(S::Error::custom)?.serialize(serializer);
        }
        serde_json::from_str::<&RawValue>(self.0).map_err(S::Error::custom)?.serialize(serializer)
    }
}

/// Whether the text has the reserved key, or an escape that could hide one of its characters.
fn may_spell_reserved_key(text: &str) -> bool {
    let is_printable = |(at, _): (usize, &str)| matches!(text.as_bytes().get(at + 4), Some(b'2'..=b'7'));
    (text.contains('$') && text.contains(RESERVED_KEY))
        || (text.contains('\\') && text.match_indices("\\u00").any(is_printable))
}

/// Whether any object in the tree has the reserved key.
pub fn has_reserved_key(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(has_reserved_key),
        Value::Object(members) => members.contains_key(RESERVED_KEY) || members.values().any(has_reserved_key),
        _ => false,
    }
}

/// Whether a value is what Go's `omitempty` leaves out: null, false, 0 or empty.
pub fn is_zero(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(flag) => !flag,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    }
}

/// Whether a value is zero, or an object of such values.
pub fn is_blank(value: &Value) -> bool {
    value.as_object().map_or_else(|| is_zero(value), |fields| fields.values().all(is_blank))
}
