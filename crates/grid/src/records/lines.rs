//! The lines of a file, good and bad.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A line without its ending. [`split`](crate::Contact::split) separates the good ones from the bad.
pub type Line = Result<String, BadLine>;

/// Bytes that are no line of text. Reading goes on after them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("line {number} {problem}")]
pub struct BadLine {
    /// Its number in its file, from 1.
    pub number: u64,
    /// What is wrong with it.
    pub problem: LineProblem,
    /// The line, or the next piece of one that is too long.
    pub bytes: Bytes,
}

/// What is wrong with a [`BadLine`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "each message says it")]
pub enum LineProblem {
    #[error("is not UTF-8")]
    NotUtf8,
    #[error("is longer than 1 MiB")]
    TooLong,
}

/// What a line counts for in a queue.
pub(crate) fn size(line: &Line) -> usize {
    line.as_ref().map_or_else(|bad| bad.bytes.len(), String::len)
}
