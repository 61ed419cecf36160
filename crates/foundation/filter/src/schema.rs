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
