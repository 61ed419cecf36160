//! What an agent's gossip pool is asked. Each agent answers for itself.

use quorate_base::Coordinate;
use quorate_gossip::{Gossip, KeyReport, Statistics};

use crate::members::{Member, Presence, servers};

/// A request to the gossip pool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PoolRequest {
    /// The members, with those that left or failed not long ago.
    Members,
    /// The member with this name. Answered like the above.
    Member(String),
    /// What this agent's gossip does, in numbers.
    Statistics,
    /// Joins the pool that these addresses belong to, each `host` or `host:port`.
    Join(Vec<String>),
    /// Has a member that is dead count as one that left.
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
        /// How many other members take each answer to this one, in addition to the direct way.
        relay_factor: u8,
    },
}

/// A request about the keys that encrypt gossip. Keys are in base64.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyRequest {
    /// Which keys there are.
    List,
    /// Adds a key.
    Install(String),
    /// Encrypts with this key from now on.
    Use(String),
    /// Removes a key.
    Remove(String),
}

/// What a pool answers.
#[derive(Clone, Debug, PartialEq)]
pub enum PoolReply {
    /// The members.
    Members(Vec<Member>),
    /// What gossip does, in numbers.
    Statistics(Box<PoolStatistics>),
    /// How many of the addresses led to a pool.
    Joined(usize),
    /// It is done.
    Done,
    /// What the members said about their keys.
    Keys(KeyReport),
}

/// What an agent's gossip does, in numbers.
#[derive(Clone, Debug, PartialEq)]
pub struct PoolStatistics {
    /// Of gossip itself.
    pub gossip: Statistics,
    /// Where this agent is in the space of round-trip times.
    pub coordinate: Coordinate,
    /// How many servers are there.
    pub servers: usize,
    /// How many client agents are there.
    pub clients: usize,
}

impl PoolStatistics {
    pub(crate) fn of(gossip: &Gossip) -> Self {
        let statistics = gossip.statistics();
        let servers = servers(gossip).iter().filter(|server| server.presence == Presence::Alive).count();
        let present = statistics.members - statistics.failed - statistics.left;
        Self { gossip: statistics, coordinate: gossip.coordinate(), servers, clients: present.saturating_sub(servers) }
    }
}
