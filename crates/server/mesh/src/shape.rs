//! The types of fields, from which the tables are built.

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
    Field { name, alias: None, shape, shown: Shown::Always }
}

pub(crate) const fn if_set(name: &'static str, shape: Shape) -> Field {
    Field { name, alias: None, shape, shown: Shown::IfSet }
}

pub(crate) const fn if_given(name: &'static str, shape: Shape) -> Field {
    Field { name, alias: None, shape, shown: Shown::IfGiven }
}

pub(crate) const fn read_only(name: &'static str) -> Field {
    Field { name, alias: None, shape: Shape::Any, shown: Shown::Never }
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

    pub(crate) fn is_called(&self, key: &str) -> bool {
        is_spelling_of(key, self.name) || self.alias.is_some_and(|alias| is_spelling_of(key, alias))
    }
}

/// Whether a key is a name in CamelCase, snake_case or any mixture.
pub(crate) fn is_spelling_of(key: &str, name: &str) -> bool {
    let letters = key.bytes().filter(|byte| *byte != b'_').map(|byte| byte.to_ascii_lowercase());
    letters.eq(name.bytes().map(|byte| byte.to_ascii_lowercase()))
}
