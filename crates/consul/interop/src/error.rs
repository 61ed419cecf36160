//! Why a step of a migration fails.

use std::io;
use std::path::PathBuf;

use quorate_gossip::NotAdmitted;

/// Why a file about a migration can't be read from the data directory.
#[derive(Debug, thiserror::Error)]
pub enum UnreadableFile {
    #[error("{} can't be read: {error}", path.display())]
    Status { path: PathBuf, error: io::Error },
    #[error("{} can't be read: {error}; delete it if no migration is under way", path.display())]
    Successors { path: PathBuf, error: io::Error },
}

/// Why a migration can't go on for now.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MigrationError {
    #[error(transparent)]
    NotAdmitted(#[from] NotAdmitted),
    #[error("writing to the data directory: {0}")]
    Save(io::Error),
    #[error("{0}")]
    Other(String),
}

impl From<String> for MigrationError {
    fn from(message: String) -> Self {
        Self::Other(message)
    }
}

impl From<&str> for MigrationError {
    fn from(message: &str) -> Self {
        Self::Other(message.to_owned())
    }
}
