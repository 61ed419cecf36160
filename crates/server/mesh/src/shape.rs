//! The types of fields, from which the tables are built.

use serde_json::Value;

use crate::flaw::Flaw;

/// The type of a value.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Shape {
    Text,
    /// A text that is stored in lower case.
    Lower,
    /// A text that is stored in upper case.
    Upper,
    Flag,
    Int,
    /// An unsigned number of 32 bits.
    Count,
    Float,
    /// A percentage with two decimals.
    Percent,
    /// A duration that is shown as text, such as `1.5s`.
    Duration,
    /// A duration that is shown as a number.
    Nanoseconds,
    /// A time in RFC 3339.
    Time,
    /// Bytes in Base64.
    Bytes,
    /// Settings that only a proxy understands.
    Any,
    List(&'static Shape),
    Map(&'static Shape),
    Record(&'static [Field]),
}

pub(crate) const TEXTS: Shape = Shape::List(&Shape::Text);
pub(crate) const TEXT_MAP: Shape = Shape::Map(&Shape::Text);

/// A field of a record.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Field {
    pub(crate) name: &'static str,
    /// Another name that is accepted. Case and underscores never matter.
    pub(crate) alias: Option<&'static str>,
    pub(crate) shape: Shape,
    pub(crate) shown: Shown,
    of_type: Check,
    pub(crate) rule: Rule,
}

/// Checks a value that has the right shape.
pub(crate) type Check = fn(&Value) -> Result<(), Flaw>;

pub(crate) fn accept(_: &Value) -> Result<(), Flaw> {
    Ok(())
}

/// What a write must satisfy, besides the field's type. In a list it applies to each item.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Rule {
    Checked(Check),
    /// The smallest and the largest number.
    Between(i64, i64),
    /// Quorate can't act on it for this reason, so it must be empty.
    Unserved(&'static str),
    /// Quorate can't act on one word, for this reason.
    UnservedWord(&'static str, &'static str),
    /// It is free-form, but these fields have a type.
    Settings(&'static [Field]),
}

/// When the API shows a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shown {
    Always,
    /// Unless it is zero or empty.
    IfSet,
    /// If the client sent it. Here, zero or empty means something else than absent.
    IfGiven,
    /// Clients send it back, but can't set it.
    Never,
}

pub(crate) const fn always(name: &'static str, shape: Shape) -> Field {
    Field { name, alias: None, shape, shown: Shown::Always, of_type: accept, rule: Rule::Checked(accept) }
}

pub(crate) const fn if_set(name: &'static str, shape: Shape) -> Field {
    Field { shown: Shown::IfSet, ..always(name, shape) }
}

pub(crate) const fn if_given(name: &'static str, shape: Shape) -> Field {
    Field { shown: Shown::IfGiven, ..always(name, shape) }
}

pub(crate) const fn never(name: &'static str, shape: Shape) -> Field {
    Field { shown: Shown::Never, ..always(name, shape) }
}

pub(crate) const fn read_only(name: &'static str) -> Field {
    never(name, Shape::Any)
}

pub(crate) const fn text(name: &'static str) -> Field {
    if_set(name, Shape::Text)
}

pub(crate) const fn flag(name: &'static str) -> Field {
    if_set(name, Shape::Flag)
}

/// An optional record.
pub(crate) const fn block(name: &'static str, fields: &'static [Field]) -> Field {
    if_given(name, Shape::Record(fields))
}

pub(crate) const KIND: Field = always("Kind", Shape::Text);
pub(crate) const NAME: Field = always("Name", Shape::Text);
pub(crate) const META: Field = if_set("Meta", TEXT_MAP);

impl Field {
    pub(crate) const fn or(self, alias: &'static str) -> Self {
        Self { alias: Some(alias), ..self }
    }

    pub(crate) const fn of_type(self, of_type: Check) -> Self {
        Self { of_type, ..self }
    }

    /// For a field that Consul stores differently from others of its type.
    pub(crate) const fn stored_as(self, shape: Shape) -> Self {
        Self { shape, ..self }
    }

    pub(crate) const fn checked(self, check: Check) -> Self {
        Self { rule: Rule::Checked(check), ..self }
    }

    pub(crate) const fn between(self, min: i64, max: i64) -> Self {
        Self { rule: Rule::Between(min, max), ..self }
    }

    pub(crate) const fn unserved(self, reason: &'static str) -> Self {
        Self { rule: Rule::Unserved(reason), ..self }
    }

    pub(crate) const fn unserved_if(self, word: &'static str, reason: &'static str) -> Self {
        Self { rule: Rule::UnservedWord(word, reason), ..self }
    }

    pub(crate) const fn settings(self, fields: &'static [Field]) -> Self {
        Self { rule: Rule::Settings(fields), ..self }
    }

    /// Checks its value, or one item of its list.
    pub(crate) fn check(&self, value: &Value) -> Result<(), Flaw> {
        (self.of_type)(value)?;
        match self.rule {
            Rule::Checked(check) => check(value),
            Rule::Between(min, max) => Flaw::unless_in_range(value.as_i64().unwrap_or_default(), min, max),
            Rule::UnservedWord(word, reason) if *value == word => Err(Flaw::Unserved(reason)),
            Rule::UnservedWord(..) | Rule::Unserved(_) | Rule::Settings(_) => Ok(()),
        }
    }

    pub(crate) fn is_called(&self, key: &str) -> bool {
        is_spelling_of(key, self.name) || self.alias.is_some_and(|alias| is_spelling_of(key, alias))
    }
}

/// Whether a key is a name in CamelCase, snake_case or any mixture.
pub(crate) fn is_spelling_of(key: &str, name: &str) -> bool {
    let letters = key.bytes().filter(|byte| *byte != b'_').map(|byte| byte.to_ascii_lowercase());
    letters.eq(name.bytes().map(|byte| byte.to_ascii_lowercase()))
}
