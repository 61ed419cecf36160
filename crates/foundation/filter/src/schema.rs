//! Which selectors exist for a result, and what each of them leads to.

/// The type of an endpoint's results: a record, with whose fields selectors begin.
#[derive(Debug)]
pub struct Schema {
    pub(crate) fields: &'static [Field],
}

/// A field that filters can use. It has the same name in the result's JSON, which leaves fields out if they have the
/// zero value of their type.
#[derive(Debug)]
pub(crate) struct Field {
    pub(crate) name: &'static str,
    pub(crate) kind: Kind,
}

/// What a selector leads to.
#[derive(Debug)]
pub(crate) enum Kind {
    /// A string.
    String,
    /// A signed 64-bit integer.
    Int,
    /// A boolean.
    Bool,
    /// A list of strings.
    Strings,
    /// A map from strings to values of this kind.
    Map(&'static Kind),
    /// A record. Its fields can be compared, but not the record itself.
    Record(&'static [Field]),
    /// A list of records. A selector that continues into it asks whether any of them matches.
    Records(&'static [Field]),
}

/// What the next part of a selector refers to.
#[derive(Debug)]
pub(crate) enum SelectorStep {
    /// A field of a record.
    Field(&'static Field),
    /// A field of each record in a list.
    FieldOfEach(&'static Field),
    /// Any key of a map whose values have this kind.
    Key(&'static Kind),
}

impl SelectorStep {
    /// What the part leads to.
    pub(crate) fn kind(&self) -> &'static Kind {
        match self {
            Self::Field(field) | Self::FieldOfEach(field) => &field.kind,
            Self::Key(kind) => kind,
        }
    }
}

impl Kind {
    /// Follows one part of a selector; `None` if this kind does not have it.
    pub(crate) fn enter(&self, part: &[u8]) -> Option<SelectorStep> {
        match self {
            Self::Record(fields) => find(fields, part).map(SelectorStep::Field),
            Self::Records(fields) => find(fields, part).map(SelectorStep::FieldOfEach),
            Self::Map(values) => Some(SelectorStep::Key(values)),
            Self::String | Self::Int | Self::Bool | Self::Strings => None,
        }
    }
}

fn find(fields: &'static [Field], name: &[u8]) -> Option<&'static Field> {
    fields.iter().find(|field| field.name.as_bytes() == name)
}

impl Schema {
    /// Follows the first part of a selector.
    pub(crate) fn enter(&self, part: &[u8]) -> Option<SelectorStep> {
        find(self.fields, part).map(SelectorStep::Field)
    }
}
