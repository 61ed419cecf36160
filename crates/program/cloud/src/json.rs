//! Picks values out of JSON. Clouds leave out what is empty, so a missing list or text is an empty one.

use serde_json::Value;

use crate::error::Error;

/// An object. The error quotes nothing, since the text may have secrets.
pub fn parse(bytes: &[u8]) -> Result<Value, Error> {
    let value: Value = quorate_json::from_slice(bytes).map_err(|error| Error::new(error).about("invalid JSON"))?;
    Some(value).filter(Value::is_object).ok_or_else(|| Error::new("the JSON is not an object"))
}

/// The items of a list.
pub fn list(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// A text, unless it is empty.
pub fn text(value: &Value) -> Option<&str> {
    value.as_str().filter(|text| !text.is_empty())
}

pub(crate) fn required<'a>(object: &'a Value, name: &str) -> Result<&'a str, Error> {
    text(&object[name]).ok_or_else(|| Error::new(format!("{name} is missing")))
}
