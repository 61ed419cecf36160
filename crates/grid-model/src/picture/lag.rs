//! How far a source is behind.

use serde::{Deserialize, Serialize};

/// How much a source has yet to read, in the unit that it knows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Lag {
    /// The unread bytes, as of files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// The unread records, as of a topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub records: Option<u64>,
    /// For how long the pipeline has not read, or a sink has not returned, if that is a minute or more. The other figures
    /// are then out of date. The pipeline sets this, and not its source.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stalled_seconds: Option<u64>,
}

impl Lag {
    /// So many bytes are unread.
    pub fn bytes(bytes: u64) -> Self {
        Self { bytes: Some(bytes), ..Self::default() }
    }

    /// So many records are unread.
    pub fn records(records: u64) -> Self {
        Self { records: Some(records), ..Self::default() }
    }
}
