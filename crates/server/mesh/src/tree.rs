//! Reads and builds trees of values. As in Go, a missing field reads as zero or empty.

use std::iter::Flatten;

use quorate_hcl::Kind;
pub(crate) use quorate_json::{is_blank, is_zero};
use serde_json::{Map, Value};

use crate::error::InvalidEntry;
use crate::repeats::NoRepeats;

/// The name that stands for all services.
pub(crate) const WILDCARD: &str = "*";
/// The only namespace, and the only partition.
pub(crate) const DEFAULT: &str = "default";

/// The fields of an object in the API's JSON.
pub trait Tree {
    /// A string.
    fn text(&self, name: &str) -> &str;
    /// A string, or the default if that is empty.
    fn text_or<'a>(&'a self, name: &str, default: &'a str) -> &'a str;
    /// A list of strings.
    fn texts(&self, name: &str) -> Vec<&str>;
    /// An integer.
    fn int(&self, name: &str) -> i64;
    /// A list.
    fn items(&self, name: &str) -> &[Value];
    /// A list whose items can be changed.
    fn items_mut(&mut self, name: &str) -> &mut [Value];
    /// All fields with their names.
    fn pairs(&self) -> Flatten<std::option::IntoIter<&Map<String, Value>>>;
    /// Whether a field is set. A record counts even if it is empty.
    fn has(&self, name: &str) -> bool;
    /// Sets a field. Anything but a record becomes one first.
    fn set(&mut self, name: &str, value: Value);
    /// Sets a field unless it is set.
    fn fill(&mut self, name: &str, value: Value);
    /// Removes a field, and returns it.
    fn unset(&mut self, name: &str) -> Value;
}

impl Tree for Value {
    fn text(&self, name: &str) -> &str {
        self[name].as_str().unwrap_or_default()
    }

    fn text_or<'a>(&'a self, name: &str, default: &'a str) -> &'a str {
        or(self.text(name), default)
    }

    fn texts(&self, name: &str) -> Vec<&str> {
        self.items(name).iter().map(|item| item.as_str().unwrap_or_default()).collect()
    }

    fn int(&self, name: &str) -> i64 {
        self[name].as_i64().unwrap_or_default()
    }

    fn items(&self, name: &str) -> &[Value] {
        self[name].as_array().map(Vec::as_slice).unwrap_or_default()
    }

    fn items_mut(&mut self, name: &str) -> &mut [Value] {
        self.get_mut(name).and_then(Value::as_array_mut).map(Vec::as_mut_slice).unwrap_or_default()
    }

    fn pairs(&self) -> Flatten<std::option::IntoIter<&Map<String, Value>>> {
        self.as_object().into_iter().flatten()
    }

    fn has(&self, name: &str) -> bool {
        self[name].is_object() || !is_zero(&self[name])
    }

    fn set(&mut self, name: &str, value: Value) {
        if !self.is_object() {
            *self = Value::Null;
        }
        self[name] = value;
    }

    fn fill(&mut self, name: &str, value: Value) {
        if is_zero(&self[name]) && !is_zero(&value) {
            self.set(name, value);
        }
    }

    fn unset(&mut self, name: &str) -> Value {
        self.as_object_mut().and_then(|fields| fields.remove(name)).unwrap_or_default()
    }
}

/// A text, or the default if that is empty.
pub fn or<'a>(text: &'a str, default: &'a str) -> &'a str {
    if text.is_empty() { default } else { text }
}

/// A number, without a fraction if it is whole.
pub(crate) fn number(value: f64) -> Value {
    if (value as i64) as f64 == value { (value as i64).into() } else { value.into() }
}

/// A percentage in hundredths. Consul rounds with 32 bits, which decides whether weights add up.
pub(crate) fn hundredths(percent: f32) -> i32 {
    (percent * 100.0).round() as i32
}

pub(crate) fn percent(value: f32) -> Value {
    number(f64::from(hundredths(value)) / 100.0)
}

/// Parses JSON that this crate has written.
pub(crate) fn stored(text: &str) -> Value {
    quorate_json::value(text).unwrap_or_default()
}

/// Parses a request's body. It must not have the reserved key, which breaks clients that use `serde_json`.
pub(crate) fn parse(json: &[u8]) -> Result<Value, InvalidEntry> {
    match json.strip_prefix("\u{feff}".as_bytes()).unwrap_or(json).trim_ascii_end() {
        [] => Err("EOF".into()),
        json => {
            let tree = quorate_json::from_slice(json).map_err(|error| error.to_string())?;
            quorate_json::from_slice(json).map(|NoRepeats| tree).map_err(|error| error.to_string().into())
        }
    }
}

/// A value from an HCL or JSON file.
pub fn from_hcl(value: &Kind) -> Value {
    match value {
        Kind::Null => Value::Null,
        Kind::Bool(flag) => (*flag).into(),
        Kind::Integer(integer) => (*integer).into(),
        Kind::Float(float) => number(*float),
        Kind::Text(text) => text.as_str().into(),
        Kind::List(items) => items.iter().map(|item| from_hcl(&item.kind)).collect(),
        Kind::Object(object) => {
            Value::Object(object.members.iter().map(|it| (it.key.clone(), from_hcl(&it.value.kind))).collect())
        }
    }
}

/// Refuses a `null` in a list. Consul panics on one in free-form settings, in its agents and when it restores them.
pub(crate) fn no_null_item(tree: &Value) -> Result<(), InvalidEntry> {
    match tree {
        Value::Array(items) if items.iter().any(Value::is_null) => Err("a list must not contain null".into()),
        Value::Array(items) => items.iter().try_for_each(no_null_item),
        Value::Object(members) => members.values().try_for_each(no_null_item),
        _ => Ok(()),
    }
}
