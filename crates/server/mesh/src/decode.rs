//! Gives a client's tree the names and types of a table.
//!
//! This is as lenient as Consul: numbers and booleans may be quoted, one value may stand for a list, and a record may
//! be in a list of one, which is how HCL's blocks arrive.

use base64::Engine as _;
use quorate_api::acl::Time;
use quorate_base::duration::GoDuration;
use quorate_base::spelling::did_you_mean;
use serde_json::{Map, Value};

use crate::context::{ERRORS_MAX, ensure, none_of};
use crate::error::InvalidEntry;
use crate::shape::{Field, Shape, Shown, is_spelling_of};
use crate::tree::{is_blank, is_zero, number, percent};

/// How deeply a proxy's own settings may be nested. Readers of answers and archives have limits of their own.
const SETTINGS_DEPTH_MAX: usize = 20;
/// How much of a key an error shows.
pub(crate) const KEY_CHARS_MAX: usize = 128;
/// Consul Enterprise has these in many records. They are accepted anywhere while they are empty.
const ENTERPRISE_FIELDS: [&str; 2] = ["Namespace", "Partition"];

/// Decodes a record. Unknown keys are errors.
pub(crate) fn decode(value: &Value, fields: &'static [Field]) -> Result<Value, InvalidEntry> {
    let mut decoder = Decoder { unknown: Vec::new() };
    let decoded = decoder.value(value, Shape::Record(fields), "")?;
    none_of(&decoder.unknown)?;
    Ok(decoded)
}

struct Decoder {
    unknown: Vec<String>,
}

impl Decoder {
    fn value(&mut self, value: &Value, shape: Shape, path: &str) -> Result<Value, InvalidEntry> {
        match (shape, value) {
            (Shape::Any, _) => settings(value, SETTINGS_DEPTH_MAX)
                .ok_or_else(|| format!("'{path}' is nested deeper than {SETTINGS_DEPTH_MAX} levels").into()),
            (Shape::List(_), Value::Object(fields)) if fields.is_empty() => Ok(Value::Array(Vec::new())),
            (Shape::List(of), _) => {
                let items = one_or_many(value).iter().enumerate();
                items.map(|(at, item)| self.value(item, *of, &format!("{path}[{at}]"))).collect()
            }
            (Shape::Map(of), _) => self.map(value, *of, path),
            (Shape::Record(fields), Value::Object(given)) => self.record(given, fields, path),
            (Shape::Record(_), Value::Null) => Ok(Value::Object(Map::new())),
            (_, Value::Array(items)) if items.len() == 1 => self.value(&items[0], shape, path),
            _ => scalar(value, shape).ok_or_else(|| mismatch(path, shape).into()),
        }
    }

    fn map(&mut self, value: &Value, of: Shape, path: &str) -> Result<Value, InvalidEntry> {
        let mut decoded = Map::new();
        for part in one_or_many(value) {
            for (key, item) in part.as_object().ok_or_else(|| mismatch(path, Shape::Record(&[])))? {
                let path = format!("{path}[{key:.KEY_CHARS_MAX$}]");
                let item = self.value(item, of, &path)?;
                ensure!(decoded.get(key).is_none_or(|earlier| *earlier == item), "'{path}' is set twice");
                decoded.insert(key.clone(), item);
            }
        }
        Ok(Value::Object(decoded))
    }

    fn record(&mut self, given: &Map<String, Value>, fields: &[Field], path: &str) -> Result<Value, InvalidEntry> {
        let dot = if path.is_empty() { "" } else { "." };
        let mut decoded = Map::new();
        for (key, value) in given {
            let Some(field) = fields.iter().find(|field| field.is_called(key)) else {
                if !is_blank(value) || !ENTERPRISE_FIELDS.iter().any(|name| is_spelling_of(key, name)) {
                    self.note_unknown(&format!("{path}{dot}{key:.KEY_CHARS_MAX$}"), key, fields);
                }
                continue;
            };
            if value.is_null() || field.shown == Shown::Never {
                continue;
            }
            let path = format!("{path}{dot}{}", field.name);
            let value = self.value(value, field.shape, &path)?;
            if field.shown != Shown::IfSet || !is_zero(&value) {
                ensure!(
                    decoded.get(field.name).is_none_or(|it| *it == value),
                    "'{path}' is set twice, also as {key:?}"
                );
                decoded.insert(field.name.to_owned(), value);
            }
        }
        Ok(Value::Object(decoded))
    }

    fn note_unknown(&mut self, path: &str, key: &str, fields: &[Field]) {
        // These are in what a client has read, and may write back.
        if matches!(path, "CreateIndex" | "ModifyIndex" | "Hash") || self.unknown.len() == ERRORS_MAX {
            return;
        }
        let is_namespace = path.to_lowercase().ends_with("namespace");
        let hint = match is_namespace {
            true => ", namespaces are a consul enterprise feature".to_owned(),
            false => did_you_mean(key, fields.iter().map(|field| field.name)),
        };
        self.unknown.push(format!("invalid config key {path:?}{hint}"));
    }
}

/// Gives free-form settings the names and types of a table, and leaves out what doesn't fit.
///
/// Inherited settings are in CamelCase, and a proxy's own in snake_case. Those come later, and so they win.
pub(crate) fn respelled(value: &Value, shape: Shape) -> Value {
    match (shape, value) {
        (_, Value::Array(items)) if items.len() == 1 => respelled(&items[0], shape),
        (Shape::Record(fields), Value::Object(given)) => {
            let known = given.iter().filter_map(|(key, value)| {
                let field = fields.iter().find(|field| field.is_called(key))?;
                Some((field.name.to_owned(), respelled(value, field.shape)))
            });
            Value::Object(known.filter(|(_, value)| !value.is_null()).collect())
        }
        _ if value.is_null() || *value == "" => Value::Null,
        _ => scalar(value, shape).unwrap_or_default(),
    }
}

pub(crate) fn one_or_many(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

/// Takes blocks out of their lists. `None` if they are nested too deeply.
fn settings(value: &Value, depth_left: usize) -> Option<Value> {
    let inner = |item: &Value| settings(item, depth_left.checked_sub(1)?);
    match value {
        Value::Array(items) => {
            let mut items = items.iter().map(inner).collect::<Option<Vec<_>>>()?;
            if matches!(items[..], [Value::Object(_)]) { items.pop() } else { Some(Value::Array(items)) }
        }
        Value::Object(fields) => {
            fields.iter().map(|(key, item)| Some((key.clone(), inner(item)?))).collect::<Option<_>>().map(Value::Object)
        }
        Value::Number(given) if given.is_f64() => given.as_f64().map(number),
        _ => Some(value.clone()),
    }
}

/// Converts a value that has no parts.
pub(crate) fn scalar(value: &Value, shape: Shape) -> Option<Value> {
    let text = match value {
        Value::Null => String::new(),
        Value::Bool(flag) => u8::from(*flag).to_string(),
        Value::Number(given) if given.is_f64() => given.as_f64()?.to_string(),
        Value::Number(given) => given.to_string(),
        Value::String(text) => text.clone(),
        Value::Array(_) | Value::Object(_) => return None,
    };
    let digits = if text.is_empty() { "0" } else { &text };
    let float = || digits.parse::<f64>().ok().filter(|float| float.is_finite());
    let duration =
        || if value.is_number() { digits.parse().ok().map(GoDuration) } else { GoDuration::parse(digits).ok() };
    Some(match shape {
        Shape::Text => text.into(),
        Shape::Lower => text.to_lowercase().into(),
        Shape::Upper => text.to_uppercase().into(),
        Shape::Flag => match &*digits.to_lowercase() {
            "1" | "t" | "true" => true.into(),
            "0" | "f" | "false" => false.into(),
            _ => return None,
        },
        Shape::Int => digits.parse::<i64>().ok()?.into(),
        Shape::Count => digits.parse::<u32>().ok()?.into(),
        Shape::Float => number(float()?),
        Shape::Percent => percent(float().filter(|it| (0.0..=10_000.0).contains(it))? as f32),
        Shape::Duration if duration()?.0 == 0 => "".into(),
        Shape::Duration => duration()?.to_string().into(),
        Shape::Nanoseconds => duration()?.0.into(),
        Shape::Time => Time::parse(&text).map(|_| text)?.into(),
        Shape::Bytes => base64::engine::general_purpose::STANDARD.decode(&text).ok().map(|_| text)?.into(),
        Shape::Any | Shape::List(_) | Shape::Map(_) | Shape::Record(_) => return None,
    })
}

/// The value itself is not shown, since it may be a key.
fn mismatch(path: &str, shape: Shape) -> String {
    let wanted = described(shape);
    if path.is_empty() { format!("the body must be {wanted}") } else { format!("'{path}' must be {wanted}") }
}

pub(crate) fn described(shape: Shape) -> &'static str {
    match shape {
        Shape::Text | Shape::Lower | Shape::Upper => "a string",
        Shape::Flag => "true or false",
        Shape::Int => "a whole number",
        Shape::Count => "a whole number from 0 to 4294967295",
        Shape::Float => "a number",
        Shape::Percent => "a number from 0 to 100",
        Shape::Duration | Shape::Nanoseconds => "a duration, such as \"15s\"",
        Shape::Time => "a time in RFC 3339",
        Shape::Bytes => "Base64",
        Shape::List(_) => "a list",
        Shape::Any | Shape::Map(_) | Shape::Record(_) => "a single object",
    }
}
