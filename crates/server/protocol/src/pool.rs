//! What requests to a gossip pool carry, and their replies.

use quorate_base::Coordinate;
use quorate_gossip::{KeyReport, Statistics};

use crate::tags::Member;

/// A request about the keys that encrypt gossip. Keys are in base64.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyRequest {
    /// Lists the keys.
    List,
    /// Adds a key.
    Install(String),
    /// Encrypts with this key from now on.
    Use(String),
    Remove(String),
}

/// A reply from the gossip pool.
#[derive(Clone, Debug, PartialEq)]
pub enum PoolReply {
    /// The members, and whether to report that some were left out, because the caller may not read them.
    Members(Vec<Member>, bool),
    /// The agent's gossip statistics.
    Statistics(Box<PoolStatistics>),
    /// How many of the addresses led to a pool.
    Joined(usize),
    Done,
    /// What the members said about their keys.
    Keys(KeyReport),
    /// The reports that a Consul server has gathered. Asked about the WAN pool, it includes those of all datacenters.
    KeysByPool(Vec<PoolKeys>),
}

/// What the members of one pool said about their keys.
#[derive(Clone, Debug, PartialEq)]
pub struct PoolKeys {
    /// The datacenter of the server that asked them.
    pub datacenter: String,
    /// Whether it is the WAN pool.
    pub is_wan: bool,
    /// Their answers, or why they can't be given.
    pub report: Result<KeyReport, String>,
}

/// The agent's gossip statistics.
#[derive(Clone, Debug, PartialEq)]
pub struct PoolStatistics {
    /// The statistics of the gossip protocol itself.
    pub gossip: Statistics,
    /// This agent's network coordinate.
    pub coordinate: Coordinate,
    /// How many servers are alive.
    pub servers: usize,
    /// How many other members are alive: client agents, and any serf agents.
    pub clients: usize,
}
