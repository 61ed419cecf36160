//! The nodes that have joined with a token, and the tokens with which more may.
//!
//! No secret is stored here. A token and a node are each known by the [id](super::SecretDigest::id) of theirs.

use std::collections::BTreeMap;

use uuid::Uuid;

/// The most nodes in a roster. It is stored as one record.
pub const JOINED_NODES_MAX: usize = 32_768;
/// The most join tokens that have not expired.
pub const JOIN_TOKENS_MAX: usize = 1_024;
/// How many removed nodes are remembered. Their certificates expire within days.
pub const REVOKED_NODES_MAX: usize = 4_096;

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
}

/// Lets nodes join.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinToken {
    /// The id of its secret.
    pub id: Uuid,
    /// Whether it is for servers, or else for client agents.
    pub is_for_servers: bool,
    /// When it ends, in milliseconds since the Unix epoch.
    pub expires_ms: u64,
    /// How many more nodes may use it; `None` for any number.
    pub uses_left: Option<u32>,
}

/// A node that has joined.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinedNode {
    /// The id of its credential. It is in its certificates, and is the accessor of its ACL token.
    pub id: Uuid,
    /// Its name.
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
}

impl Roster {
    /// The node with this name, in any case.
    pub fn node(&self, name: &str) -> Option<&JoinedNode> {
        self.nodes.get(&*crate::fold(name))
    }

    /// The join token with this id.
    pub fn token(&self, id: Uuid) -> Option<&JoinToken> {
        self.tokens.iter().find(|token| token.id == id)
    }
}
