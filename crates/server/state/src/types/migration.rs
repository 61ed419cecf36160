//! The record of a move from Consul's servers to these, or back. docs/internals/migration.md has the protocol.

use uuid::Uuid;

use crate::Index;

/// Whose servers have the data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// Consul's. This state is empty, rehearsed or out of date.
    #[default]
    Consul,
    /// Still Consul's, and agents hold requests.
    ToQuorate,
    Quorate,
    /// Still Quorate's. This state takes no writes, and agents hold requests.
    ToConsul,
}

impl Phase {
    /// Whether Quorate's servers have the data.
    pub fn is_at_quorate(self) -> bool {
        self.origin() == Self::Quorate
    }

    /// Whether agents hold requests.
    pub fn is_moving(self) -> bool {
        self.origin() != self
    }

    /// The phase that follows if a move is called off.
    #[must_use]
    pub fn origin(self) -> Self {
        match self {
            Self::Consul | Self::ToQuorate => Self::Consul,
            Self::Quorate | Self::ToConsul => Self::Quorate,
        }
    }
}

/// The part of a migration's state that client agents follow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MigrationStatus {
    /// Counts the changes.
    pub epoch: u64,
    /// Whose servers have the data.
    pub phase: Phase,
    /// How long a move may stay in this epoch.
    pub hold_ms: u64,
    /// The last index that Quorate gave out before it handed the data back; 0 if it never has.
    pub index_min: Index,
}

/// How far a migration has come. It belongs to the cluster: archives don't have it, and restores keep it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Migration {
    /// What agents follow.
    pub status: MigrationStatus,
    /// What the command has stored for its next run. The state doesn't look into it.
    pub note: String,
    /// The epoch in which Consul's state was last restored here.
    pub restored_in: Option<u64>,
    /// A server of Consul that was sent this state and has not confirmed it. It might still restore it at any time.
    pub unconfirmed: Option<Uuid>,
    /// Whether the way back was given up. No step follows that.
    pub is_finished: bool,
}
