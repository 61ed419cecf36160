//! The syntax tree of a filter, and its canonical text.
//!
//! This module does not know which selectors exist; [`super::compile`] checks that against a schema. Values and the
//! parts of selectors are bytes, since a quoted string may contain any byte (`"\xff"`).

use std::fmt;

use quorate_base::quote::quote_with;

/// A filter expression.
///
/// `Any` and `All` have two or more terms. `Not` never contains another `Not`: the parser cancels them out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Expression {
    /// True if any term is: `a or b or c`.
    Any(Vec<Expression>),
    /// True if all terms are: `a and b and c`.
    All(Vec<Expression>),
    /// True if the operand is not.
    Not(Box<Expression>),
    /// One selector with a test.
    Comparison(Comparison),
}

/// One selector with a test.
#[derive(Clone, Debug, Eq)]
pub(crate) struct Comparison {
    /// The parts of the selector, outermost first: `Service.Meta["a b"]` has three. There is at least one, and the
    /// first is an identifier.
    pub(crate) selector: Vec<Vec<u8>>,
    /// Whether the test is negated, as in `!=` or `is not empty`.
    pub(crate) negated: bool,
    pub(crate) test: Test,
    /// The position of the comparison in the source text, in bytes.
    pub(crate) offset: usize,
}

/// Expressions are equal if they mean the same, regardless of positions.
impl PartialEq for Comparison {
    fn eq(&self, other: &Self) -> bool {
        self.selector == other.selector && self.negated == other.negated && self.test == other.test
    }
}

/// The test in a comparison.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Test {
    /// `selector == value`
    Equal(Vec<u8>),
    /// `value in selector`, or `selector contains value`
    Contains(Vec<u8>),
    /// `selector matches value`
    Matches(Vec<u8>),
    /// `selector is empty`
    Empty,
}

impl Comparison {
    /// The name of the operator in error texts.
    pub(crate) fn operator_name(&self) -> &'static str {
        match (&self.test, self.negated) {
            (Test::Equal(_), false) => "Equal",
            (Test::Equal(_), true) => "Not Equal",
            (Test::Contains(_), false) => "In",
            (Test::Contains(_), true) => "Not In",
            (Test::Matches(_), false) => "Matches",
            (Test::Matches(_), true) => "Not Matches",
            (Test::Empty, false) => "Is Empty",
            (Test::Empty, true) => "Is Not Empty",
        }
    }
}

/// Whether a part of a selector can be written after a dot.
fn is_identifier(part: &[u8]) -> bool {
    part.first().is_some_and(u8::is_ascii_alphabetic) && part.iter().all(|b| b.is_ascii_alphanumeric() || *b == b'_')
}

/// A string literal. In this grammar, a quoted string can't contain its own quotation mark, not even escaped.
pub fn literal(bytes: &[u8]) -> String {
    quote_with(bytes, "\\x22")
}

impl fmt::Display for Expression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let joined = |f: &mut fmt::Formatter<'_>, terms: &[Self], word: &str, loosest: bool| {
            for (position, term) in terms.iter().enumerate() {
                if position > 0 {
                    f.write_str(word)?;
                }
                match term {
                    Self::Any(_) => write!(f, "({term})")?,
                    Self::All(_) if !loosest => write!(f, "({term})")?,
                    _ => write!(f, "{term}")?,
                }
            }
            Ok(())
        };
        match self {
            Self::Any(terms) => joined(f, terms, " or ", true),
            Self::All(terms) => joined(f, terms, " and ", false),
            Self::Not(operand) if matches!(**operand, Self::Comparison(_)) => write!(f, "not {operand}"),
            Self::Not(operand) => write!(f, "not ({operand})"),
            Self::Comparison(comparison) => comparison.fmt(f),
        }
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The value comes first here: in `not contains "x"`, the selector would be parsed as the operator `not`.
        if let Test::Contains(value) = &self.test {
            write!(f, "{}{}", literal(value), if self.negated { " not in " } else { " in " })?;
        }
        for (position, part) in self.selector.iter().enumerate() {
            match (position, is_identifier(part)) {
                (0, _) => write!(f, "{}", String::from_utf8_lossy(part))?,
                (_, true) => write!(f, ".{}", String::from_utf8_lossy(part))?,
                (_, false) => write!(f, "[{}]", literal(part))?,
            }
        }
        match (&self.test, self.negated) {
            (Test::Equal(value), false) => write!(f, " == {}", literal(value)),
            (Test::Equal(value), true) => write!(f, " != {}", literal(value)),
            (Test::Matches(value), false) => write!(f, " matches {}", literal(value)),
            (Test::Matches(value), true) => write!(f, " not matches {}", literal(value)),
            (Test::Empty, false) => f.write_str(" is empty"),
            (Test::Empty, true) => f.write_str(" is not empty"),
            (Test::Contains(_), _) => Ok(()),
        }
    }
}
