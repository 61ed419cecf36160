//! The kinds of values that keys and the fields of blocks take.

/// What a value must be.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    /// True or false.
    Bool,
    /// A whole number.
    Int,
    /// A number that may have a fraction.
    Float,
    /// A string.
    Text,
    /// A string with a duration in Go's format.
    Duration,
    /// A list of strings. Lists given in several places are joined.
    List,
    /// Strings by name. Maps given in several places are merged.
    TextMap,
    /// Lists of strings by name, such as headers.
    TextsMap,
    /// An object with known keys.
    Block(&'static &'static [Field]),
    /// A list of such.
    Blocks(&'static &'static [Field]),
    /// Such by name.
    BlockMap(&'static &'static [Field]),
    AnyObject,
    /// Any value.
    Any,
}

impl PartialEq for Kind {
    /// Two kinds of blocks are the same if they have the very same keys.
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Block(a), Self::Block(b))
            | (Self::Blocks(a), Self::Blocks(b))
            | (Self::BlockMap(a), Self::BlockMap(b)) => std::ptr::eq(*a, *b),
            _ => std::mem::discriminant(self) == std::mem::discriminant(other),
        }
    }
}

impl Kind {
    /// What a message says that a value must be.
    pub(super) fn must_be(self) -> &'static str {
        match self {
            Self::Bool => "true or false",
            Self::Int => "a whole number",
            Self::Float => "a number",
            Self::Text => "a string",
            Self::Duration => "a duration, such as \"10s\"",
            Self::List => "a list of strings",
            Self::TextMap => "an object of strings",
            Self::TextsMap => "an object of lists of strings",
            Self::Block(_) | Self::AnyObject => "an object",
            Self::Blocks(_) => "a list of objects",
            Self::BlockMap(_) => "an object of objects",
            Self::Any => "anything",
        }
    }

    /// Whether it takes an object.
    pub(super) fn is_object(self) -> bool {
        matches!(self, Self::TextMap | Self::TextsMap | Self::Block(_) | Self::BlockMap(_) | Self::AnyObject)
    }
}

/// A key of a block.
#[derive(Debug)]
pub struct Field {
    /// In lower case.
    pub name: &'static str,
    /// Another name for it, in lower case; empty if there is none.
    pub alias: &'static str,
    pub kind: Kind,
}

pub(super) const fn field(name: &'static str, kind: Kind) -> Field {
    Field { name, alias: "", kind }
}

pub(super) const fn aliased(name: &'static str, alias: &'static str, kind: Kind) -> Field {
    Field { name, alias, kind }
}
