//! The error of everything that reads or checks what a client wrote.

/// Why a config entry, an intention or a query about them is not accepted. The message is for the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidEntry(pub String);

impl From<String> for InvalidEntry {
    fn from(message: String) -> Self {
        Self(message)
    }
}

impl From<&str> for InvalidEntry {
    fn from(message: &str) -> Self {
        Self(message.to_owned())
    }
}
