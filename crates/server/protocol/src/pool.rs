//! Requests to an agent's gossip pool. Each agent answers for itself.

use quorate_base::Coordinate;
use quorate_gossip::{KeyReport, Statistics};

use crate::tags::Member;

/// A request to the gossip pool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PoolRequest {
    /// The members, including those that recently left or failed.
    Members,
    /// The member with this name. Answered like the above.
    Member(String),
    /// The agent's gossip statistics.
    Statistics,
    /// Joins the pool that these addresses belong to, each `host` or `host:port`.
    Join(Vec<String>),
    /// The same request to a server's WAN pool. Without one it is refused with
    /// [`Refusal::NoPath`](crate::Refusal::NoPath).
    Wan(Box<Self>),
    /// Marks a failed member as having left.
    ForceLeave {
        /// Its name.
        node: String,
        /// Whether to forget it altogether.
        prune: bool,
    },
    /// Changes or lists the keys that encrypt gossip, on all members.
    Keys {
        /// What to do.
        request: KeyRequest,
        /// How many other members relay each response, in addition to the direct reply.
        relay_factor: u8,
    },
}

/// A request about the keys that encrypt gossip. Keys are in base64.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyRequest {
    /// Lists the keys.
    List,
    /// Adds a key.
    Install(String),
    /// Encrypts with this key from now on.
    Use(String),
    /// Removes a key.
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
    /// It is done.
    Done,
    /// What the members said about their keys.
    Keys(KeyReport),
    /// The same from a foreign server. Asked about the WAN pool, it includes the pools of all datacenters.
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
