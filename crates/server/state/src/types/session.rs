//! Sessions: the owners of locks.

use super::Stamp;

/// A session's id. It is never all zeroes, so `Option<SessionId>` takes no extra memory.
pub type SessionId = uuid::NonNilUuid;

/// What happens to a session's keys when it ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum SessionBehavior {
    /// Their locks are released; the keys stay.
    #[default]
    Release,
    /// The keys are deleted.
    Delete,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Session {
    pub id: SessionId,
    /// A name for people to read; may be empty and need not be unique.
    pub name: String,
    /// The node it belongs to. The session ends when the node is removed.
    pub node: String,
    /// How long a key can't be locked after this session lost it, in nanoseconds; no delay if 0 or less.
    pub lock_delay_ns: i64,
    /// What happens to its keys when it ends.
    pub behavior: SessionBehavior,
    /// The time-to-live as the client wrote it, for returning it unchanged; empty for none.
    pub ttl: String,
    /// The time-to-live in milliseconds; 0 for none.
    pub ttl_ms: u64,
    /// Ids of checks of the node. The session ends when one of them turns critical. `None` and an empty list mean the
    /// same, but are returned as the client sent them.
    pub node_checks: Option<Vec<String>>,
    /// More of the same, given under the field's older name.
    pub checks: Vec<String>,
    /// Checks of services on the node. The session ends when one of them turns critical. `None` and an empty list
    /// differ only as in `node_checks`.
    pub service_checks: Option<Vec<ServiceCheckReference>>,
    /// When it was created and last changed.
    pub stamp: Stamp,
}

/// The longest lock delay, whatever a session or an archive asks for: one minute, as in Consul.
pub(crate) const LOCK_DELAY_MS_MAX: u64 = 60_000;

impl Session {
    /// How long a key can't be locked after this session has lost it.
    pub(crate) fn lock_delay_ms(&self) -> u64 {
        self.lock_delay_ns.max(0).unsigned_abs().div_ceil(1_000_000).min(LOCK_DELAY_MS_MAX)
    }

    /// A session with no node yet, and no checks, time-to-live or lock delay. It releases its keys when it ends.
    pub fn new(id: SessionId) -> Self {
        Self {
            id,
            name: String::new(),
            node: String::new(),
            lock_delay_ns: 0,
            behavior: SessionBehavior::Release,
            ttl: String::new(),
            ttl_ms: 0,
            node_checks: None,
            checks: Vec::new(),
            service_checks: None,
            stamp: Stamp::default(),
        }
    }

    /// The ids of all checks that the session depends on.
    pub fn all_checks(&self) -> impl Iterator<Item = &str> {
        let of_node = self.node_checks.iter().flatten().chain(&self.checks);
        of_node.map(String::as_str).chain(self.service_checks.iter().flatten().map(|check| &*check.id))
    }
}

/// A service's check, as a session refers to it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ServiceCheckReference {
    pub id: String,
    /// The namespace that the client named, returned unchanged.
    pub namespace: String,
}
