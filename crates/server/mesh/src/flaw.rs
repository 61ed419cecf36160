//! Why a value can't work.

use quorate_base::spelling::did_you_mean;

/// How much of a client's text an error repeats.
const QUOTED_CHARS_MAX: usize = 64;

/// What is wrong with one value. It is refused in a write, and only reported in what is already stored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Flaw {
    /// It is none of the words that the field takes.
    #[error("{} is not one of {}{}", quoted(.given), .known.join(", "), did_you_mean(.given, .known.iter().copied()))]
    UnknownWord { given: String, known: &'static [&'static str] },
    /// Its key is unknown. The text suggests a known one, or is empty.
    #[error("there is no such setting{0}")]
    UnknownKey(String),
    /// It is not of this type.
    #[error("it must be {0}")]
    Type(&'static str),
    /// It is too small or too large.
    #[error("{given} is not in the range from {min} to {max}")]
    Range {
        given: i64,
        /// The smallest that works.
        min: i64,
        /// The largest that works.
        max: i64,
    },
    /// It is a negative duration.
    #[error("it must not be negative")]
    Negative,
    /// It is a duration that nothing can meet.
    #[error("it is less than a millisecond; a number counts nanoseconds, so write a text such as \"5s\"")]
    Unit,
    /// It is a regular expression that Envoy would reject for this reason.
    #[error("it is not a valid regular expression: {0}")]
    Regex(String),
    /// It is the name of a header that no proxy can edit.
    #[error("a proxy can't edit the header {}", quoted(.0))]
    FixedHeader(String),
    /// It is a text that doesn't fit into a request.
    #[error("it must have at most {0} bytes, and no line break")]
    Text(usize),
    /// It is a name that no service in the mesh can have, for this reason.
    #[error("no service in the mesh can be called {name}: {1}", name = quoted(.0))]
    ServiceName(String, &'static str),
    /// It is a condition that no request can meet, for this reason.
    #[error("{text} can never match: {1}", text = quoted(.0))]
    NeverMatches(String, &'static str),
    /// It is a regular expression that was written as if for a shell.
    #[error("{} is a regular expression, in which * only repeats the character before it; for any text, write .*", quoted(.0))]
    Glob(String),
    /// It has more items than this.
    #[error("it must have at most {0} items")]
    Items(usize),
    /// Consul may act on it, but Quorate can't, for this reason.
    #[error("it can't take effect: {0}")]
    Unserved(&'static str),
}

/// A flaw, and where it is.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{path}: {flaw}")]
pub struct FieldError {
    /// The field, such as `Routes[0].Destination.RetryOn[1]`.
    pub path: String,
    /// What is wrong with its value.
    pub flaw: Flaw,
}

impl Flaw {
    pub(crate) fn at(self, path: &str) -> FieldError {
        FieldError { path: path.to_owned(), flaw: self }
    }

    /// Checks that a word is empty or known.
    pub(crate) fn unless_one_of(given: &str, known: &'static [&'static str]) -> Result<(), Self> {
        if given.is_empty() || known.contains(&given) {
            Ok(())
        } else {
            Err(Self::UnknownWord { given: given.into(), known })
        }
    }

    pub(crate) fn unless_in_range(given: i64, min: i64, max: i64) -> Result<(), Self> {
        if (min..=max).contains(&given) { Ok(()) } else { Err(Self::Range { given, min, max }) }
    }
}

fn quoted(text: &str) -> String {
    format!("{:?}", format!("{text:.QUOTED_CHARS_MAX$}"))
}
