//! A key's value and its source location, which prefixes messages about it.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use serde_json::Value;

use super::keys::Key;

/// Where a value comes from.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
pub enum Origin {
    /// A line of a file, counted from 1, and the name of the key there.
    #[display("{}:{_1}: {_2:?}", _0.display())]
    File(Arc<PathBuf>, usize, &'static str),
    /// A flag, by its name without dashes.
    #[display("-{_0}")]
    Flag(&'static str),
    /// An environment variable, or a different setting that implies the value.
    #[display("{_0}")]
    Named(&'static str),
}

/// A value for a key.
#[derive(Clone, Debug)]
pub struct Entry {
    pub key: &'static Key,
    pub value: Value,
    pub(crate) origin: Origin,
    /// Where the elements of a list and the members of a map come from, if from elsewhere.
    pub parts: BTreeMap<String, Origin>,
}

impl Entry {
    /// A value from one place.
    pub fn new(key: &'static Key, value: Value, origin: Origin) -> Self {
        Self { key, value, origin, parts: BTreeMap::new() }
    }

    /// How a message names it: `a.json:3: "ports.http"` or `-http-port`.
    pub fn culprit(&self) -> String {
        self.origin.to_string()
    }

    /// Where an element of its list or a member of its map comes from.
    pub(crate) fn origin_of(&self, part: &str) -> &Origin {
        self.parts.get(part).unwrap_or(&self.origin)
    }

    /// Its old name, if it was given by that. The names in orchestrator's file don't count as old.
    pub(crate) fn old_name(&self) -> Option<&'static str> {
        match &self.origin {
            Origin::File(_, _, name) if *name != self.key.path && !self.key.path.starts_with("failover.") => Some(name),
            _ => None,
        }
    }
}

/// Whether a value asks for something: false, zero, empty and negative numbers, which mean off, do not.
pub(super) fn asks(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(is_on) => *is_on,
        Value::Number(number) => number.as_f64().is_some_and(|number| number > 0.0),
        Value::String(text) => !text.is_empty(),
        Value::Array(list) => !list.is_empty(),
        Value::Object(map) => map.values().any(asks),
    }
}
