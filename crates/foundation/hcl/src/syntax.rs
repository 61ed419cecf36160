//! A text as it was written: repeated keys stay apart, and everything has its line and column.

pub use crate::cursor::LineColumn;
use crate::value::Kind;

/// A key with its labels and its value.
#[derive(Debug)]
pub struct Item {
    pub key: Key,
    /// The labels of a block: `"web"` in `service "web" { }`. JSON has none.
    pub labels: Vec<Key>,
    pub node: Node,
}

/// A key or a label.
#[derive(Debug)]
pub struct Key {
    /// Where it begins.
    pub place: LineColumn,
    /// Its text, without quotes.
    pub name: String,
}

/// A value and where it begins.
#[derive(Debug)]
pub struct Node {
    /// Where it begins.
    pub place: LineColumn,
    pub shape: Shape,
}

/// A value.
#[derive(Debug)]
pub enum Shape {
    /// Anything but an object or a list.
    Literal(Kind),
    /// An object, or the body of a block.
    Object(Vec<Item>),
    List(Vec<Node>),
}

impl Shape {
    /// Its name in error messages.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Literal(kind) => kind.name(),
            Self::Object(_) => "an object",
            Self::List(_) => "a list",
        }
    }
}
