//! Reads the `Config` of an auth method as leniently as Consul does: keys in any case, a single value for a list,
//! numbers and booleans for strings and the reverse. Unknown keys are errors. Errors never show a string's value.

use std::collections::BTreeMap;

use quorate_base::spelling::nearest;
use serde_json::{Map, Value};

use crate::error::Error;

/// The keys that have not been read yet, and what was wrong with the others.
pub(super) struct Fields {
    left: Map<String, Value>,
    /// The keys that were asked for.
    known: Vec<String>,
    problems: Vec<String>,
}

impl Fields {
    /// Parses a JSON object. An empty text has no keys.
    pub(super) fn parse(json: &str) -> Result<Self, Error> {
        let left: Option<Map<String, Value>> = match json {
            "" => None,
            json => quorate_json::from_str(json).map_err(|_| "error decoding config: it is not a JSON object")?,
        };
        Ok(Self { left: left.unwrap_or_default(), known: Vec::new(), problems: Vec::new() })
    }

    pub(super) fn text(&mut self, name: &str) -> String {
        let value = self.take(name);
        self.as_text(name, value)
    }

    pub(super) fn texts(&mut self, name: &str) -> Vec<String> {
        let items = match self.take(name) {
            Value::Null => Vec::new(),
            Value::Object(map) if map.is_empty() => Vec::new(),
            Value::Array(items) => items,
            single => vec![single],
        };
        items.into_iter().enumerate().map(|(index, item)| self.as_text(&format!("{name}[{index}]"), item)).collect()
    }

    /// A map of strings. HCL turns a block into a list of maps, so these are joined.
    pub(super) fn map(&mut self, name: &str) -> BTreeMap<String, String> {
        let maps = match self.take(name) {
            Value::Array(maps) => maps,
            single => vec![single],
        };
        let mut joined = BTreeMap::new();
        for map in maps {
            match map {
                Value::Null => {}
                Value::Object(map) => joined.extend(map.into_iter().map(|(key, value)| {
                    let text = self.as_text(&format!("{name}[{key}]"), value);
                    (key, text)
                })),
                other => self.problems.push(format!("'{name}' expected a map, got '{}'", go_type(&other))),
            }
        }
        joined
    }

    /// Makes the fields of a nested object readable as `name.field`, and says whether there is such an object.
    pub(super) fn flatten(&mut self, name: &str) -> bool {
        let value = match self.take(name) {
            // A block of HCL.
            Value::Array(mut blocks) if blocks.len() <= 1 => blocks.pop().unwrap_or_default(),
            value => value,
        };
        let is_object = value.is_object();
        match value {
            Value::Null => {}
            Value::Object(map) => {
                self.left.extend(map.into_iter().map(|(key, value)| (format!("{name}.{key}"), value)))
            }
            other => self.problems.push(format!("'{name}' expected a map, got '{}'", go_type(&other))),
        }
        is_object
    }

    pub(super) fn number(&mut self, name: &str) -> i64 {
        let number = match self.take(name) {
            Value::Null => Ok(0),
            Value::Bool(value) => Ok(value.into()),
            Value::Number(number) => Ok(number.as_f64().unwrap_or_default() as i64),
            Value::String(text) if text.is_empty() => Ok(0),
            Value::String(text) => text.parse().map_err(|_| {
                format!("cannot parse '{name}' as int: strconv.ParseInt: parsing {text:?}: invalid syntax").into()
            }),
            other => Err(unconvertible(name, "time.Duration", &other)),
        };
        self.or_note(number)
    }

    pub(super) fn flag(&mut self, name: &str) -> bool {
        let flag = match self.text(name).as_str() {
            "" => Ok(false),
            text => {
                quorate_base::strconv::parse_bool(text).ok_or_else(|| format!("cannot parse '{name}' as bool").into())
            }
        };
        self.or_note(flag)
    }

    /// Reports all problems, including the keys that nobody has read.
    pub(super) fn finish(mut self) -> Result<(), Error> {
        if !self.left.is_empty() {
            let with_nearest = |key: &String| match nearest(key, self.known.iter().map(String::as_str)) {
                Some(near) => format!("{key} (did you mean {near:?}?)"),
                None => key.clone(),
            };
            let keys: Vec<String> = self.left.keys().map(with_nearest).collect();
            self.problems.push(format!("'' has invalid keys: {}", keys.join(", ")));
        }
        self.problems.sort();
        match self.problems.len() {
            0 => Ok(()),
            count => {
                Err(format!("error decoding config: {count} error(s) decoding:\n\n* {}", self.problems.join("\n* "))
                    .into())
            }
        }
    }

    fn take(&mut self, name: &str) -> Value {
        self.known.push(name.to_owned());
        let value = self.left.remove(name).or_else(|| {
            let key = self.left.keys().find(|key| key.eq_ignore_ascii_case(name))?.clone();
            self.left.remove(&key)
        });
        value.unwrap_or_default()
    }

    fn as_text(&mut self, name: &str, value: Value) -> String {
        self.or_note(match value {
            Value::Null => Ok(String::new()),
            Value::String(text) => Ok(text),
            Value::Bool(value) => Ok(u8::from(value).to_string()),
            Value::Number(number) => Ok(number.to_string()),
            other => Err(unconvertible(name, "string", &other)),
        })
    }

    fn or_note<T: Default>(&mut self, read: Result<T, Error>) -> T {
        read.map_err(|problem| self.problems.push(problem.to_string())).unwrap_or_default()
    }
}

fn unconvertible(name: &str, expected: &str, value: &Value) -> Error {
    format!("'{name}' expected type '{expected}', got unconvertible type '{}'", go_type(value)).into()
}

fn go_type(value: &Value) -> &'static str {
    match value {
        Value::Null => "nil",
        Value::Bool(_) => "bool",
        Value::Number(_) => "float64",
        Value::String(_) => "string",
        Value::Array(_) => "[]interface {}",
        Value::Object(_) => "map[string]interface {}",
    }
}
