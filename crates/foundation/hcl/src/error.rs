//! Errors of parsing.

use crate::DEPTH_MAX;

/// Where parsing failed, and why.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{line}:{column}: {problem}")]
pub struct Error {
    /// Counted from 1.
    pub line: usize,
    /// In characters, counted from 1.
    pub column: usize,
    /// What is wrong.
    pub problem: Problem,
}

/// What is wrong.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// A character that can't begin anything.
    #[error("unexpected character {0:?}")]
    Character(char),
    /// A `/` that doesn't begin a comment.
    #[error("unexpected \"/\"; comments begin with \"#\", \"//\" or \"/*\"")]
    Slash,
    /// A comment without an end.
    #[error("the comment is not closed with \"*/\"")]
    CommentEnd,
    /// A string without a closing quote on the same line.
    #[error("the string is not closed on its line")]
    QuoteEnd,
    /// An unknown or incomplete escape.
    #[error("{0:?} is not a valid escape")]
    Escape(String),
    /// Escapes for bytes that are not UTF-8.
    #[error("the escapes in this string are not valid UTF-8")]
    Utf8,
    /// A control character in a JSON string.
    #[error("control characters in a string must be escaped")]
    Control,
    /// A heredoc whose word is missing or not at the end of the line.
    #[error("a heredoc begins with \"<<\" and a word at the end of the line")]
    HeredocStart,
    /// A heredoc without its last line.
    #[error("the heredoc is not closed with a line that has only {0:?}")]
    HeredocEnd(String),
    /// An invalid number, or one that is too large.
    #[error("{0:?} is not a valid number, or too large")]
    Number(String),
    /// Something different was expected.
    #[error("expected {expected}, found {found}")]
    Expected { expected: &'static str, found: String },
    /// `a "b" = 1`.
    #[error("a key with labels must be followed by \"{{\", not \"=\"")]
    LabelledAssignment,
    /// A key that is given twice with values of different kinds.
    #[error("{key:?} is {now} here, but was {before} earlier")]
    Conflict {
        key: String,
        /// The first kind.
        before: &'static str,
        /// The second kind.
        now: &'static str,
    },
    /// Too many nested values.
    #[error("objects and lists are nested more than {DEPTH_MAX} levels deep")]
    Depth,
}
