//! Why something was not done.

use quorate_topology::{InstanceKey, Refused};

/// Why something was not done.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// It is not allowed, or makes no sense. Nothing has changed.
    #[error(transparent)]
    Refused(#[from] Refused),
    /// A database server has failed or refused. Parts of an action may have taken effect.
    #[error("{key}: {message}")]
    Database {
        key: InstanceKey,
        /// What happened.
        message: String,
    },
    /// Quorate's own cluster has no leader, or has changed it. It is unknown whether anything was done.
    #[error("{0}")]
    Cluster(String),
}

impl Error {
    pub(crate) fn cluster(reason: impl std::fmt::Display) -> Self {
        Self::Cluster(reason.to_string())
    }

    pub(crate) fn deposed() -> Self {
        Self::cluster("the leader has changed; a recovery that had begun is resumed by the next one")
    }
}
