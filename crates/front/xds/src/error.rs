//! Why a part of a proxy's configuration is left out.

/// Why a resource can't be made, or would be rejected by Envoy.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidResource {
    /// It is not JSON, or doesn't fit its protobuf message.
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error(transparent)]
    Flaw(#[from] quorate_mesh::Flaw),
    #[error("{0}")]
    Other(String),
}

impl From<String> for InvalidResource {
    fn from(message: String) -> Self {
        Self::Other(message)
    }
}
