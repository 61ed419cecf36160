//! Why the proxy, or one of its connections, failed.

use std::io;
use std::time::Duration;

/// A failure, in words for the operator.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The agent failed a request, or did not answer.
    #[error(transparent)]
    Agent(#[from] quorate_api::client::Error),
    /// A socket or a TLS session failed. The usual remedies, such as `ca_file`, don't apply to services.
    #[error("{}", describe(.0))]
    Io(#[from] io::Error),
    /// The agent sent a certificate or key that can't be used.
    #[error(transparent)]
    Certificate(#[from] quorate_tls::Unusable),
    /// Something took too long.
    #[error("no answer within {} ms", .0.as_millis())]
    Timeout(Duration),
    /// Anything else.
    #[error("{0}")]
    Other(String),
}

fn describe(error: &io::Error) -> String {
    quorate_tls::tls_error(error).map_or_else(|| error.to_string(), quorate_tls::describe)
}

impl Error {
    /// Says what the error is about.
    pub(crate) fn about(self, subject: impl std::fmt::Display) -> Self {
        Self::Other(format!("{subject}: {self}"))
    }
}

/// Gives up on `work` after `limit`.
pub(crate) async fn within<T, E: Into<Error>>(
    limit: Duration,
    work: impl Future<Output = Result<T, E>>,
) -> Result<T, Error> {
    tokio::time::timeout(limit, work).await.map_err(|_| Error::Timeout(limit))?.map_err(Into::into)
}
