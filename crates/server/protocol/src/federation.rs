//! What requests about several datacenters carry, and their replies.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::time::Duration;

use quorate_gossip::KeyReport;
use quorate_state::{Federation, Feed, Grants, Index, Key, NodeCoordinate, OwnedPrefix, Revocation};
use uuid::Uuid;

use crate::permissions::Holder;
use crate::replication::Delta;

/// A change to the federation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Amendment {
    /// Stop writing, so that this datacenter can take over.
    HandOver(String),
    /// Remove a datacenter for good.
    Remove(String),
    /// Allow its name again.
    Readmit(String),
    Replicate(OwnedPrefix),
    StopReplicating(Key),
    /// Become part of the federation with this id.
    Merge(Uuid),
}

/// The reply to a [`FederationRequest`](crate::FederationRequest).
#[derive(Clone, Debug, PartialEq)]
pub enum FederationReply {
    /// What a server says about its datacenter.
    Heartbeat(Heartbeat),
    /// The federation, if there is one, and the datacenters by distance.
    Overview(Option<Arc<Federation>>, Vec<LinkStatus>),
    Replication(Vec<ReplicationStatus>),
    /// The coordinates, by datacenter.
    Coordinates(BTreeMap<String, Vec<NodeCoordinate>>),
    /// What the members said about their keys.
    Keys(KeyReport),
    /// The token's rules and grants, the revocation that would end it, and the lineage of the primary's ACLs.
    Resolve(Holder, Box<Grants>, Revocation, Option<Uuid>),
    /// Whether it is.
    IsRevoked(bool),
    Pull(Delta),
    LastDeletion(Index),
}

/// What a server tells remote servers about its datacenter.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Heartbeat {
    /// Whether it is in touch with a leader.
    pub has_leader: bool,
    /// Its `primary_datacenter`, if that is set.
    pub configured_primary: Option<String>,
    pub federation: Option<Arc<Federation>>,
    /// Whether it has config entries. Secondaries don't ask for them before that.
    pub has_config: bool,
}

impl Heartbeat {
    /// Differs between different heartbeats. Releases may compute it differently, which only costs bytes.
    pub fn fingerprint(&self) -> u64 {
        let version = self.federation.as_ref().map(|it| (it.id, it.epoch, &it.primary, it.revision));
        let hasher = BuildHasherDefault::<DefaultHasher>::new();
        hasher.hash_one((self.has_leader, &self.configured_primary, version)) ^ u64::from(self.has_config)
    }
}

/// How a server reaches a datacenter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkStatus {
    pub datacenter: String,
    /// Whether it answers.
    pub state: LinkState,
    /// How many servers it has.
    pub servers: usize,
    /// The shortest recent round trip; `None` if it has never answered.
    pub round_trip: Option<Duration>,
    /// Unless it is up: when it last was, or else when the server learned of it. In milliseconds since the Unix epoch.
    pub down_since_ms: Option<u64>,
}

/// Whether a datacenter answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LinkState {
    /// It is the server's own.
    Local,
    /// It answers.
    Up,
    /// Its servers are being tried.
    Connecting,
    /// It answers, but has no leader.
    NoLeader,
    /// None of its servers answers, for this reason.
    Down(String),
}

/// The state of a copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicationStatus {
    /// What is copied.
    pub feed: Feed,
    /// From which datacenter.
    pub source: String,
    /// Whether a copy of the ACLs includes tokens.
    pub has_tokens: bool,
    /// The source's index that the copy has reached.
    pub index: Index,
    /// For how long, at most, it has been behind. Zero while it waits for the next change.
    pub lag: Duration,
    /// When it was last confirmed, in milliseconds since the Unix epoch.
    pub last_success_ms: Option<u64>,
    /// When it last failed, and why.
    pub last_error: Option<(u64, String)>,
    /// Whether it has not succeeded since.
    pub is_failing: bool,
    /// Some of what it would delete or overwrite, if it is waiting for consent.
    pub conflicts: Vec<String>,
}
