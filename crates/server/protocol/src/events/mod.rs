//! User events: notifications that travel by gossip, outside the log.

mod wire;

use uuid::Uuid;

pub use self::wire::{Unreadable, from_gossip, from_payload, to_gossip};

/// A user event.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Event {
    pub id: Uuid,
    pub name: String,
    /// The sender's data.
    pub payload: Vec<u8>,
    /// A regular expression for the names of the nodes it is meant for; empty for all.
    pub node_filter: String,
    /// A regular expression for the services it is meant for; empty for all.
    pub service_filter: String,
    /// A regular expression for the tags of those services; empty for all.
    pub tag_filter: String,
    /// Its Lamport time, the same on all agents in the pool; 0 before it is fired.
    pub lamport_time: u64,
}

impl Event {
    /// Whether it is meant for some agents only.
    pub fn has_filters(&self) -> bool {
        [&self.node_filter, &self.service_filter, &self.tag_filter].iter().any(|filter| !filter.is_empty())
    }
}

/// Events seen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventList {
    /// Derived from the id of the last event, so different lists have different numbers, but the numbers are not
    /// ordered. At least 1.
    pub index: u64,
    /// The events, oldest first.
    pub events: Vec<Event>,
    /// Whether to report that events were left out, because the caller may not read them.
    pub is_filtered: bool,
}
