//! The state: its tables and its header.
//!
//! There are ten families of tables, which keep their own indices ([`crate::tables`]), and the marks, which record
//! when each topic last changed. Nothing here is ever locked: readers hold a clone, and the single writer publishes a
//! new clone after each batch.

use std::sync::Arc;

use uuid::Uuid;

use crate::apply::{KeptState, Staging};
use crate::history::History;
use crate::journal::Journal;
use crate::marks::Marks;
use crate::tables::{
    Acl, Catalog, Config, Coordinates, Documents, Federated, Keys, Queries, Sessions, Table, VirtualIps,
};
use crate::{Autopilot, BuiltInCa, Format, Header, Index, Key, Migration, Roster, ServiceCa};

/// The replicated data. Cloning it increments some twenty reference counts; all entries are shared.
#[derive(Clone, Debug, Default)]
pub struct State {
    pub(crate) header: Header,
    pub(crate) keys: Keys,
    pub(crate) catalog: Catalog,
    pub(crate) sessions: Sessions,
    pub(crate) coordinates: Coordinates,
    /// `None` until it is set; then the default holds.
    pub(crate) autopilot: Option<Arc<Autopilot>>,
    pub(crate) queries: Queries,
    /// Behind one pointer, because it has many tables and seldom changes.
    pub(crate) acl: Arc<Acl>,
    /// `None` until a client agent has asked for a certificate.
    pub(crate) ca: Option<Arc<BuiltInCa>>,
    /// `None` unless nodes join with tokens.
    pub(crate) roster: Option<Arc<Roster>>,
    pub(crate) documents: Documents,
    pub(crate) federated: Arc<Federated>,
    pub(crate) config: Config,
    pub(crate) virtual_ips: VirtualIps,
    pub(crate) service_ca: Option<Arc<ServiceCa>>,
    /// `None` unless these servers take over from Consul's.
    pub(crate) migration: Option<Arc<Migration>>,
    /// `None` until its format is active.
    pub(crate) history: Option<Arc<History>>,
    pub(crate) marks: Marks,
    pub(crate) journal: Journal,
    /// The index at the end of each recent second. Like the journal, it is not stored.
    pub(crate) timeline: Table<u64, Index>,
    /// The unfinished restore, which nobody sees until it is complete.
    pub(crate) staging: Option<Arc<Staging>>,
    /// The states that restores have replaced, oldest first.
    pub(crate) kept: Vec<Arc<KeptState>>,
}

/// Two states are equal if their entries are, and if each topic last changed at the same index. What
/// the journal remembers makes no difference.
impl PartialEq for State {
    fn eq(&self, other: &Self) -> bool {
        self.header == other.header
            && self.keys == other.keys
            && self.catalog == other.catalog
            && self.sessions == other.sessions
            && self.coordinates == other.coordinates
            && self.autopilot == other.autopilot
            && self.queries == other.queries
            && self.acl == other.acl
            && self.ca == other.ca
            && self.roster == other.roster
            && self.documents == other.documents
            && self.federated == other.federated
            && self.config == other.config
            && self.virtual_ips == other.virtual_ips
            && self.service_ca == other.service_ca
            && self.migration == other.migration
            && self.history == other.history
            && self.staging == other.staging
            && self.kept == other.kept
            && self.marks == other.marks
    }
}

impl State {
    /// An empty state.
    pub fn new() -> Self {
        Self::default()
    }

    /// The largest index given out.
    pub fn index(&self) -> Index {
        self.header.index
    }

    /// The state's clock in milliseconds since the Unix epoch: the largest time that a command carried.
    pub fn clock_ms(&self) -> u64 {
        self.header.clock_ms
    }

    /// The history, once its format is active.
    pub fn history(&self) -> Option<&History> {
        self.history.as_deref()
    }

    /// The index of the last restore; 0 if there was none.
    pub fn restored(&self) -> Index {
        self.header.restored
    }

    /// The restore in progress, and how many of its steps have arrived.
    pub fn restore_under_way(&self) -> Option<(Uuid, u64)> {
        self.staging.as_deref().map(|staging| (staging.id, staging.steps))
    }

    /// What has arrived of that restore.
    pub fn staged(&self) -> Option<&Self> {
        self.staging.as_deref().map(|staging| &staging.state)
    }

    /// Whether a command at this time would drop old changes or a kept state, or end a lock delay.
    pub fn has_expired(&self, now_ms: u64) -> bool {
        self.history().is_some_and(|history| history.has_expired(now_ms))
            || self.kept.iter().any(|kept| kept.has_expired(now_ms))
            || self.keys.delays().any(|(_, until_ms)| (self.header.clock_ms + 1..=now_ms).contains(until_ms))
    }

    /// The built-in certificate authority, if there is one yet.
    pub fn ca(&self) -> Option<&Arc<BuiltInCa>> {
        self.ca.as_ref()
    }

    /// Who belongs to the cluster, if nodes join it with tokens.
    pub fn roster(&self) -> Option<&Arc<Roster>> {
        self.roster.as_ref()
    }

    /// The certificate authority of services, if there is one yet.
    pub fn service_ca(&self) -> Option<&Arc<ServiceCa>> {
        self.service_ca.as_ref()
    }

    /// How far a migration from Consul has come, once it has taken a step.
    pub fn migration(&self) -> Option<&Arc<Migration>> {
        self.migration.as_ref()
    }

    /// When the last lock delay ends, by the state's clock; 0 if there is none.
    pub fn lock_delays_end_ms(&self) -> u64 {
        self.keys.delays().map(|(_, until_ms)| *until_ms).max().unwrap_or(0)
    }

    /// The documents of the failover controller, in the order of their keys. No query of a client reads them.
    pub fn documents(&self) -> impl Iterator<Item = (&Key, &Arc<[u8]>)> + use<'_> {
        self.documents.contents.iter()
    }

    /// One of those documents.
    pub fn document(&self, key: &Key) -> Option<&Arc<[u8]>> {
        self.documents.contents.get(key)
    }

    /// The index of the last change to a document, or of the last restore; 0 if there was neither.
    pub fn documents_changed(&self) -> Index {
        self.documents.changed.unwrap_or(self.header.restored)
    }

    /// The active format, in which commands and snapshots of this state are written.
    pub fn format(&self) -> Format {
        self.header.format
    }
}
