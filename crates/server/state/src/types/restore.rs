//! What replaces the state in a restore or a rollback.

use uuid::Uuid;

use super::Index;

/// The last step of a restore, or a rollback.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replacement {
    pub source: RestoreSource,
    /// Whether tokens come back as they were, although they were deleted or updated.
    pub revives_tokens: bool,
    /// The policies that agents or operators may depend on. A token that has one stays, even if the source lacks it.
    /// The leader names them, because the state doesn't read rules.
    pub access_policies: Vec<Uuid>,
}

/// Where the new state comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreSource {
    /// The restore in progress, if all its steps have arrived.
    Staged {
        id: Uuid,
        steps: u64,
        /// Whether this cluster has saved the snapshot.
        is_own: bool,
    },
    /// The state that was replaced at this index.
    Kept(Index),
}

/// When a state was replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replaced {
    /// The index of the restore or the rollback.
    pub index: Index,
    /// Its time by the leader's wall clock, in milliseconds since the Unix epoch.
    pub time_ms: u64,
}
