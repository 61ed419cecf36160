//! The nodes that have joined with a token, and the tokens with which more may.
//!
//! A token and a node are each known by the [id](super::SecretDigest::id) of their secret.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use uuid::Uuid;

use super::Secret;

/// The most nodes in a roster. It is stored as one record.
pub const JOINED_NODES_MAX: usize = 32_768;
/// The most join tokens that have not expired.
pub const JOIN_TOKENS_MAX: usize = 1_024;
/// How many removed nodes are remembered. Their certificates expire within days.
pub const REVOKED_NODES_MAX: usize = 4_096;

/// The most datacenters that can join each other with tokens.
pub const JOINED_DATACENTERS_MAX: usize = 128;

/// Who belongs to the cluster. Like the built-in CA, it is left out of archives and survives a restore.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Roster {
    /// The join tokens. One that is used up stays until it expires, so that a refusal can say why.
    pub tokens: Vec<JoinToken>,
    /// The nodes, by their folded names.
    pub nodes: BTreeMap<String, JoinedNode>,
    /// The ids of nodes that were removed or replaced, oldest first.
    pub revoked: Vec<Uuid>,
    /// How many nodes were removed. Each of them knows the gossip key of its time.
    pub removals: u64,
    /// The last of those that was a server, and so knows the CA's key, counted from 1.
    pub last_server_removal: u64,
    /// `None` while the datacenter is alone. Exists since format 20.
    pub federation: Option<Arc<FederationAccess>>,
}

/// What a join token admits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JoinRole {
    /// Client agents.
    Client,
    Server,
    /// A new datacenter of this name. It has a roster and a CA of its own.
    Datacenter(String),
}

impl JoinRole {
    pub fn of_node(is_server: bool) -> Self {
        if is_server { Self::Server } else { Self::Client }
    }
}

impl fmt::Display for JoinRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Client => f.write_str("a client agent"),
            Self::Server => f.write_str("a server"),
            Self::Datacenter(name) => write!(f, "the datacenter {name:?}"),
        }
    }
}

/// What a datacenter's servers need to work with those of the others. The primary hands it out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FederationAccess {
    /// The primary at that time.
    pub primary: String,
    /// The keys of the WAN pool, which are the primary's gossip keys.
    pub gossip_keys: Vec<Secret>,
    /// The global token with which this datacenter copies the primary's data.
    pub replication_token: Secret,
    /// The global token that stands in for those of this datacenter's nodes, when they look up a name elsewhere.
    pub dns_token: Secret,
    /// Changes with the `datacenters`.
    pub version: Uuid,
    /// By name, with this one and the primary.
    pub datacenters: BTreeMap<String, JoinedDatacenter>,
}

/// How a datacenter is recognised, and where it is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JoinedDatacenter {
    /// The roots of its CA, in PEM. The first one signs.
    pub roots: Vec<String>,
    /// Empty until it has reported them.
    pub servers: Vec<RemoteServer>,
    /// The id of its join token, until it has reported its servers.
    pub token: Option<Uuid>,
    /// Whether it was removed from the federation. It is still recognised, so that it can be told.
    pub is_removed: bool,
}

/// A server as other datacenters reach it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteServer {
    /// Its node id.
    pub id: Uuid,
    /// Its server port.
    pub address: String,
    /// Its port in the WAN pool.
    pub member: String,
}

/// Lets nodes join.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinToken {
    /// The id of its secret.
    pub id: Uuid,
    /// What it admits.
    pub role: JoinRole,
    /// When it ends, in milliseconds since the Unix epoch.
    pub expires_ms: u64,
    /// How many more nodes may use it; `None` for any number.
    pub uses_left: Option<u32>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinedNode {
    /// The id of its credential. It is in its certificates, and is the accessor of its ACL token.
    pub id: Uuid,
    pub name: String,
    /// Whether it is a server, or else a client agent.
    pub is_server: bool,
    /// When it joined, in milliseconds since the Unix epoch.
    pub joined_ms: u64,
    /// The id of its join token; `None` for the first server.
    pub token: Option<Uuid>,
}

/// A change to the [`Roster`]. Each may be repeated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RosterOperation {
    /// Adds a join token, and drops those that had expired by this time.
    AddToken(JoinToken, u64),
    /// Removes a join token.
    RemoveToken(Uuid),
    /// Adds a node, with a use of its join token. It replaces a node of the same name.
    Join(JoinedNode),
    /// Removes the node with this id, and the join token that it knows.
    Remove(Uuid),
    /// Replaces [`Roster::federation`].
    Federate(Federate),
}

/// A change to a datacenter's access to the others. It is refused if a different one came first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Federate {
    /// The version that it replaces.
    pub replaces: Option<Uuid>,
    /// What follows.
    pub access: Arc<FederationAccess>,
    /// The join token of which it takes a use.
    pub token: Option<Uuid>,
    /// Whether somebody who knows the gossip key has lost access. That counts as a [removal](Roster::removals).
    pub is_removal: bool,
}

impl Roster {
    /// The node with this name, in any case.
    pub fn node(&self, name: &str) -> Option<&JoinedNode> {
        self.nodes.get(&*crate::fold(name))
    }

    /// Whether this is the token that a node has got by joining.
    pub fn is_of_node(&self, token: &super::Token) -> bool {
        token.grants.nodes.first().and_then(|it| self.node(&it.node)).is_some_and(|node| node.id == token.accessor)
    }

    /// The join token with this id.
    pub fn token(&self, id: Uuid) -> Option<&JoinToken> {
        self.tokens.iter().find(|token| token.id == id)
    }
}
