//! The tree of values.

/// A value and the line on which it begins.
#[derive(Clone, Debug, PartialEq)]
pub struct Value {
    /// Counted from 1.
    pub line: usize,
    /// The value itself.
    pub kind: Kind,
}

/// A value without its line.
#[derive(Clone, Debug, PartialEq)]
pub enum Kind {
    /// `null`, which only JSON has.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// A number without fraction or exponent that fits.
    Integer(i64),
    /// Any other number.
    Float(f64),
    Text(String),
    List(Vec<Value>),
    Object(Object),
}

/// An object: its members, in the order in which their keys first appear.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Object {
    /// Their keys are unique.
    pub members: Vec<Member>,
}

/// A key with its value.
#[derive(Clone, Debug, PartialEq)]
pub struct Member {
    /// As it was written, without quotes.
    pub key: String,
    /// The line of the key, counted from 1. If the key is repeated, the last line.
    pub line: usize,
    /// The line of the same key whose value was replaced by this one, if any.
    pub earlier_line: Option<usize>,
    pub value: Value,
}

impl Object {
    /// The member with exactly this key.
    pub fn get(&self, key: &str) -> Option<&Member> {
        self.members.iter().find(|member| member.key == key)
    }
}

impl Kind {
    /// Its name in error messages.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Bool(_) => "a bool",
            Self::Integer(_) | Self::Float(_) => "a number",
            Self::Text(_) => "a string",
            Self::List(_) => "a list",
            Self::Object(_) => "an object",
        }
    }
}
