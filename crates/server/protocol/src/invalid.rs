//! The error of checks that HTTP, Consul's RPC and the node share, and that each reports in its own way.

/// What is wrong with a request. The message is for the client, and the caller chooses the status.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidRequest(pub String);

impl From<String> for InvalidRequest {
    fn from(message: String) -> Self {
        Self(message)
    }
}

impl From<&str> for InvalidRequest {
    fn from(message: &str) -> Self {
        Self(message.to_owned())
    }
}
