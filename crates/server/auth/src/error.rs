//! Why an auth method refuses.

/// Why settings or a credential were not accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// They are invalid, or the provider could not confirm them. The text is for the client.
    #[error("{0}")]
    Refused(String),
    /// Too many logins are in progress.
    #[error("{limit} logins with this auth method are already in progress, which is the limit; try again later")]
    Busy { limit: usize },
}

impl From<String> for Error {
    fn from(message: String) -> Self {
        Self::Refused(message)
    }
}

impl From<&str> for Error {
    fn from(message: &str) -> Self {
        Self::Refused(message.to_owned())
    }
}
