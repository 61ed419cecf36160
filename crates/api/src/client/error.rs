//! Why a request failed.

use super::AddressError;

/// Why a request failed, and whether the server may have acted on it.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The address is invalid.
    #[error(transparent)]
    Address(#[from] AddressError),
    /// The server answered with an error. Its text has to say whether anything changed.
    #[error("Unexpected response code: {status} ({body})")]
    Status {
        /// The HTTP status.
        status: u16,
        /// The body, trimmed.
        body: String,
    },
    /// The request can't be sent.
    #[error("{url}: the request can't be sent: {problem}")]
    Request {
        /// The URL.
        url: String,
        /// What is wrong.
        problem: String,
    },
    /// There is no connection, so the server never saw the request.
    #[error("{url}: {}", innermost(.source.as_ref()))]
    Connect {
        /// The URL.
        url: String,
        /// The reason.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The connection failed during the request; the server may have acted.
    #[error("{url}: {}", innermost(.source.as_ref()))]
    Transport {
        /// The URL.
        url: String,
        /// The reason.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// No answer came in time; the server may have acted.
    #[error("{url}: no answer within {limit:?}")]
    Timeout {
        /// The URL.
        url: String,
        /// How long the client waited.
        limit: std::time::Duration,
    },
    /// The server redirects the request to something else, such as the key `a/b` for `a//b`. Nothing was read or
    /// changed.
    #[error("{url}: the server redirects this to {location}, which names something else; nothing was done")]
    Redirect {
        /// The URL.
        url: String,
        /// Where the server redirects to.
        location: String,
    },
    /// The answer is not of the form that this route has.
    #[error("{url}: the answer can't be read: {problem}")]
    Answer {
        /// The URL.
        url: String,
        /// What is wrong.
        problem: String,
    },
}

impl Error {
    /// The HTTP status, if the server answered.
    pub fn status(&self) -> Option<u16> {
        match self {
            Self::Status { status, .. } => Some(*status),
            _ => None,
        }
    }
}

/// The innermost error, which says what happened. The outer ones only say who noticed.
fn innermost(error: &(dyn std::error::Error + Send + Sync + 'static)) -> String {
    let mut innermost: &dyn std::error::Error = error;
    while let Some(source) = innermost.source() {
        innermost = source;
    }
    innermost.downcast_ref().map_or_else(|| innermost.to_string(), quorate_tls::explain_io)
}
