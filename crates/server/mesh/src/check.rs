//! Finds the values in a tree that can't work, by the rules in its table.
//!
//! The tree is a decoded entry, or a proxy's free-form settings. So keys and scalars may have any spelling.

use std::borrow::Cow;

use quorate_base::duration::GoDuration;
use quorate_base::spelling::did_you_mean;
use serde_json::Value;

use crate::decode::{KEY_CHARS_MAX, described, one_or_many, scalar};
use crate::flaw::{FieldError, Flaw};
use crate::model::go_duration;
use crate::shape::{Field, Rule, Shape};
use crate::tree::{Tree, is_blank};

/// A shorter key that is one letter away from a known one may well be a different word, unless two letters are swapped.
const MISSPELT_KEY_BYTES_MIN: usize = 8;

/// The flaws in these fields of a record. `path` says where the record is, and is empty at the top.
pub(crate) fn flaws(record: &Value, fields: &[Field], path: &str) -> Vec<FieldError> {
    let mut checker = Checker { found: Vec::new() };
    for field in fields {
        checker.field(&record[field.name], field, field.shape, &joined(path, field.name));
    }
    checker.found
}

/// Fails for the first flaw that no server could act on. The leader refuses the others, since it may be Consul's.
pub(crate) fn check_values(record: &Value, fields: &[Field], path: &str) -> Result<(), FieldError> {
    flaws(record, fields, path).into_iter().find(|it| !matches!(it.flaw, Flaw::Unserved(_))).map_or(Ok(()), Err)
}

struct Checker {
    found: Vec<FieldError>,
}

impl Checker {
    /// `shape` is that of the field, or of its items.
    fn field(&mut self, value: &Value, field: &Field, shape: Shape, path: &str) {
        match (field.rule, shape) {
            _ if value.is_null() => {}
            (Rule::Unserved(_), _) if is_blank(value) => {}
            (Rule::Unserved(reason), _) => self.note(path, Flaw::Unserved(reason)),
            (Rule::Settings(fields), _) => self.settings(value, fields, path),
            (_, Shape::List(of)) => {
                for (at, item) in one_or_many(value).iter().enumerate() {
                    self.field(item, field, *of, &format!("{path}[{at}]"));
                }
            }
            _ => {
                if let Err(flaw) = self.value(value, shape, path).and_then(|value| field.check(&value)) {
                    self.note(path, flaw);
                }
            }
        }
    }

    /// Checks the parts of a value. Returns it in the usual spelling if it has none.
    fn value<'a>(&mut self, value: &'a Value, shape: Shape, path: &str) -> Result<Cow<'a, Value>, Flaw> {
        match (shape, value) {
            (Shape::Any | Shape::List(_), _) => {}
            (_, Value::Array(items)) if items.len() == 1 => return self.value(&items[0], shape, path),
            (Shape::Record(fields), Value::Object(_)) => self.record(value, fields, path),
            (Shape::Map(Shape::Record(fields)), Value::Object(items)) => {
                for (key, item) in items {
                    self.record(item, fields, &format!("{path}[{key:.KEY_CHARS_MAX$}]"));
                }
            }
            (Shape::Map(_), Value::Object(_)) => {}
            (Shape::Duration, _) if go_duration(value).is_some_and(GoDuration::lacks_unit) => return Err(Flaw::Unit),
            _ => return scalar(value, shape).map(Cow::Owned).ok_or(Flaw::Type(described(shape))),
        }
        Ok(Cow::Borrowed(value))
    }

    fn record(&mut self, record: &Value, fields: &[Field], path: &str) {
        for key in self.known_fields(record, fields, path) {
            let hint = did_you_mean(key, fields.iter().map(|field| field.name));
            self.note(&joined(path, key), Flaw::UnknownKey(hint));
        }
    }

    /// Any proxy may have keys of its own here, so an unknown one is a flaw only if it is a typo.
    fn settings(&mut self, settings: &Value, fields: &[Field], path: &str) {
        for key in self.known_fields(settings, fields, path) {
            let letters = key.replace('_', "").to_ascii_lowercase();
            let is_meant = |name: &&str| {
                let name = name.to_ascii_lowercase();
                let is_swap = name.len() == letters.len() && strsim::hamming(&letters, &name) == Ok(2);
                (name.len() >= MISSPELT_KEY_BYTES_MIN || is_swap)
                    && name.len().abs_diff(letters.len()) <= 1
                    && strsim::osa_distance(&letters, &name) <= 1
            };
            if let Some(meant) = fields.iter().map(|field| field.name).find(is_meant) {
                self.note(&joined(path, key), Flaw::UnknownKey(format!("; did you mean {:?}?", snake_case(meant))));
            }
        }
    }

    /// Checks the fields that the table has, and returns the keys of the others.
    fn known_fields<'a>(&mut self, record: &'a Value, fields: &[Field], path: &str) -> Vec<&'a str> {
        let mut unknown = Vec::new();
        for (key, value) in record.pairs() {
            match fields.iter().find(|field| field.is_called(key)) {
                Some(field) => self.field(value, field, field.shape, &joined(path, key)),
                None => unknown.push(key.as_str()),
            }
        }
        unknown
    }

    fn note(&mut self, path: &str, flaw: Flaw) {
        self.found.push(flaw.at(path));
    }
}

fn joined(path: &str, key: &str) -> String {
    let dot = if path.is_empty() { "" } else { "." };
    format!("{path}{dot}{key:.KEY_CHARS_MAX$}")
}

/// How free-form settings spell a name. Not all of their readers take a different spelling.
pub(crate) fn snake_case(name: &str) -> String {
    let mut key = String::new();
    let mut follows_lower_case = false;
    for letter in name.chars() {
        key.extend((follows_lower_case && letter.is_ascii_uppercase()).then_some('_'));
        key.push(letter.to_ascii_lowercase());
        follows_lower_case = letter.is_ascii_lowercase();
    }
    key
}
