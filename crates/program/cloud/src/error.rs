//! Why a cloud gave no usable answer.

use std::fmt::Display;
use std::time::Duration;

/// What went wrong, as one line for the log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct Error {
    text: String,
    /// How long the server wants to be left alone, if it said so.
    pub retry_after: Option<Duration>,
}

impl Error {
    pub(crate) fn new(text: impl Display) -> Self {
        Self { text: quorate_base::printable::line(&text.to_string()).into_owned(), retry_after: None }
    }

    /// Says first what the error is about.
    pub(crate) fn about(self, subject: impl Display) -> Self {
        Self { retry_after: self.retry_after, ..Self::new(format!("{subject}: {}", self.text)) }
    }
}
