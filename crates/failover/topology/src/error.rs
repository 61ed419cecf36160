//! Why a recovery ends without success.

/// Why a recovery can't go on, or couldn't if it began now. The message is for the operator.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct RecoveryError(pub String);

impl From<String> for RecoveryError {
    fn from(message: String) -> Self {
        Self(message)
    }
}

impl From<&str> for RecoveryError {
    fn from(message: &str) -> Self {
        Self(message.to_owned())
    }
}
