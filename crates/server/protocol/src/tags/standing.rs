//! How far a migration has come, as a tag.

use quorate_state::Migration;

/// What one of our servers in a pool of Consul announces about its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
    /// Nothing of Consul's was ever restored.
    Empty,
    /// Consul's servers have the data.
    Waiting,
    /// Quorate's servers had the data in this epoch.
    Serving(u64),
}

impl Standing {
    /// What a server with this record announces.
    pub fn of(record: &Migration) -> Self {
        match record.restored_in {
            None => Self::Empty,
            Some(_) if record.status.phase.is_at_quorate() => Self::Serving(record.status.epoch),
            Some(_) => Self::Waiting,
        }
    }

    pub(super) fn from_tag(text: &str) -> Self {
        match text {
            "empty" => Self::Empty,
            other => other.parse().map_or(Self::Waiting, Self::Serving),
        }
    }

    pub(super) fn to_tag(self) -> String {
        match self {
            Self::Empty => "empty".to_owned(),
            Self::Waiting => "waiting".to_owned(),
            Self::Serving(epoch) => epoch.to_string(),
        }
    }
}
