//! Semi-synchronous replication, as one server reports it.

use serde::{Deserialize, Serialize};

/// The settings and the state of semi-synchronous replication.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SemiSync {
    /// Whether the server has it at all.
    pub is_available: bool,
    /// Whether commits are to wait for replicas.
    pub is_source_enabled: bool,
    /// Whether they do; not after a time-out.
    pub is_source_active: bool,
    /// How long a commit waits at most.
    pub timeout_ms: u64,
    /// Whether they wait only once other sessions can see them (`AFTER_COMMIT`).
    pub waits_after_commit: bool,
    /// Whether they stop waiting when no replica is connected (`wait_no_slave = OFF`).
    pub lapses_without_replicas: bool,
    /// For how many replicas a commit waits. Always 1 for MariaDB.
    pub wait_count: u32,
    /// How many replicas that acknowledge are connected.
    pub clients: u32,
    /// How many sessions wait for them.
    pub waiting: u32,
    /// How many commits they have acknowledged.
    pub acknowledged: u64,
    /// How many commits have ended without that. On MariaDB, `KILL QUERY` ends a wait, and the client is told of success.
    pub unacknowledged: u64,
    /// Whether it is to acknowledge what it receives.
    pub is_replica_enabled: bool,
    /// Whether it does.
    pub is_replica_active: bool,
}

/// How the commits of a semi-synchronous primary wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WaitRules {
    pub timeout_ms: u64,
    /// For how many replicas. `None` keeps the server's own number.
    pub count: Option<u32>,
    pub is_after_commit: bool,
    pub lapses_without_replicas: bool,
}

impl WaitRules {
    /// Those that [`SemiSync::is_required`] looks for.
    pub const REQUIRED: Self = Self {
        timeout_ms: SemiSync::TIMEOUT_MS_MAX,
        count: None,
        is_after_commit: false,
        lapses_without_replicas: false,
    };

    /// The stricter value of each rule.
    pub(crate) fn at_least(self, other: Self) -> Self {
        Self {
            timeout_ms: self.timeout_ms.max(other.timeout_ms),
            count: self.count.max(other.count),
            is_after_commit: self.is_after_commit && other.is_after_commit,
            lapses_without_replicas: self.lapses_without_replicas && other.lapses_without_replicas,
        }
    }
}

impl SemiSync {
    /// The longest timeout that all releases accept: 49 days.
    pub const TIMEOUT_MS_MAX: u64 = u32::MAX as u64;

    /// Whether the timeout is above both vendors' default. An operator who raises it wants no commit lost.
    pub(crate) fn waits_long(&self) -> bool {
        const DEFAULT_TIMEOUT_MS: u64 = 10_000;
        self.timeout_ms > DEFAULT_TIMEOUT_MS
    }

    /// Whether it acknowledges, or will when it connects. A receiver keeps the setting that it has connected with.
    pub(crate) fn may_acknowledge(&self) -> bool {
        self.is_replica_enabled || self.is_replica_active
    }

    /// Whether commits are waiting, and too few replicas are connected to end that.
    pub(crate) fn lacks_acknowledgers(&self) -> bool {
        self.is_source_enabled && self.waiting > 0 && self.clients < self.wait_count
    }

    /// Whether commits wait for a replica, however long that takes.
    pub fn is_required(&self) -> bool {
        self.is_source_enabled
            && self.timeout_ms >= Self::TIMEOUT_MS_MAX
            && !self.waits_after_commit
            && !self.lapses_without_replicas
    }

    /// Whether they do so right now. After a timeout under earlier settings, a replica must catch up first.
    pub(crate) fn is_in_force(&self) -> bool {
        self.is_required() && self.is_source_active
    }

    /// The settings that say how commits wait.
    pub(crate) fn rules(&self) -> WaitRules {
        WaitRules {
            timeout_ms: self.timeout_ms,
            count: Some(self.wait_count.max(1)),
            is_after_commit: self.waits_after_commit,
            lapses_without_replicas: self.lapses_without_replicas,
        }
    }
}
