//! Requests to an agent's gossip pool. Each agent answers for itself.

use quorate_base::Coordinate;
use quorate_gossip::{KeyReport, Statistics};

use crate::permissions::{Access, Resource};
use crate::request::{Call, Need, Reply, requests};
use crate::tags::Member;

requests! {
    /// A request to the gossip pool.
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub enum PoolRequest {
        /// The members, including those that recently left or failed, and whether some were left out by ACLs.
        Members => {
            call: members -> (Vec<Member>, bool)
                = Reply::Pool(PoolReply::Members(members, is_filtered)) => (members, is_filtered),
            rules: Rules::new(Write, Unlimited, Cluster, Agent, Need::CheckedLater),
        }
        /// The member with this name.
        Member(name: String) => {
            call: member -> Option<Member> = Reply::Pool(PoolReply::Members(mut members, _)) => members.pop(),
            rules: Rules::new(Write, Unlimited, Cluster, Agent, Need::CheckedLater),
        }
        /// The agent's gossip statistics.
        Statistics => {
            call: pool_statistics -> PoolStatistics = Reply::Pool(PoolReply::Statistics(statistics)) => *statistics,
            rules: Rules::new(Write, Unlimited, Cluster, Agent, Need::ThisAgent(Access::Read)),
        }
        /// Joins the pool that these addresses belong to, each `host` or `host:port`. The reply says how many answered.
        Join(addresses: Vec<String>) => {
            call: join -> usize = Reply::Pool(PoolReply::Joined(count)) => count,
            rules: Rules::new(Write, Unlimited, Cluster, Agent, Need::ThisAgent(Access::Write)),
        }
        /// Sends a request to a server's WAN pool: see [`Call::in_wan_pool`]. Without such a pool it is refused with
        /// [`Refusal::NoPath`](crate::Refusal::NoPath).
        Wan(request: Box<Self>) => {
            rules: Rules { checked_by: Agent, ..request.rules() },
        }
        /// Marks a failed member as having left.
        ForceLeave {
            /// Its name.
            node: String,
            /// Whether to forget it altogether.
            prune: bool,
        } => {
            call: force_leave -> () = Reply::Pool(PoolReply::Done) => (),
            rules: Rules::new(Write, Unlimited, Cluster, AgentOrServer, Need::OPERATOR_WRITE),
        }
        /// Changes or lists the keys that encrypt gossip, on all members.
        Keys {
            /// What to do.
            request: KeyRequest,
            /// How many other members relay each response, in addition to the direct reply.
            relay_factor: u8,
        } => {
            call: keys -> KeyReport = Reply::Pool(PoolReply::Keys(report)) => report,
            rules: Rules::new(Write, Unlimited, Cluster, RemoteServer, request.need()),
        }
    }
}

/// [`keys`](calls::keys) for an agent that uses Consul's servers, which report on each pool.
pub fn keys_by_pool(request: KeyRequest, relay_factor: u8) -> Call<Vec<PoolKeys>> {
    Call::new(PoolRequest::Keys { request, relay_factor }, |reply| {
        if let Reply::Pool(PoolReply::KeysByPool(pools)) = reply { Some(pools) } else { None }
    })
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

impl KeyRequest {
    pub(crate) fn need(&self) -> Need<'static> {
        Need::Permission(Resource::Keyring, if *self == Self::List { Access::Read } else { Access::Write }, "")
    }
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
