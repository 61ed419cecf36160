//! What nodes and operators exchange with a cluster that is joined with tokens.

use std::sync::Arc;

use quorate_state::{BuiltInCa, JoinToken, JoinedNode, Roster, Rotation, Secret};

/// How a node proves that it belongs to the cluster, or may join it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Application {
    /// The secret that the node has made for itself. It never expires, so the node can be off for any time.
    pub credential: Secret,
    /// Whether it runs as a server.
    pub is_server: bool,
    /// The secret of a join token, until the cluster knows the credential.
    pub join_token: Option<Secret>,
    /// The revision of the keys that it has.
    pub revision: u64,
}

/// The cluster's keys, as far as a node may have them, and where its servers are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterAccess {
    /// The CA's revision. Each step of a rotation raises it.
    pub revision: u64,
    /// What a server shows after its own certificate: [`ClusterKeys::chain`](quorate_state::ClusterKeys::chain).
    pub chain: Vec<String>,
    /// The gossip keys in base64. The first one encrypts.
    pub gossip_keys: Vec<Secret>,
    /// Only for servers: the CA's key. With it, they sign for themselves when all their certificates have expired.
    pub ca_key: Option<Secret>,
    /// Only for servers: the ids of all servers that may have these keys.
    pub server_ids: Vec<uuid::Uuid>,
    /// The server ports.
    pub servers: Vec<String>,
    /// The gossip ports of the same servers.
    pub members: Vec<String>,
}

/// What the first server has made before there was a log to put it in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Founding {
    /// The CA, with the gossip key.
    pub ca: BuiltInCa,
    /// That server.
    pub node: JoinedNode,
    /// The first join tokens.
    pub tokens: Vec<JoinToken>,
    /// The secret of the first management token.
    pub management_token: Secret,
}

/// A join token, at the only time that its secret is known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewJoinToken {
    /// What the cluster keeps of it.
    pub token: JoinToken,
    /// What a node is given.
    pub text: Secret,
    /// The gossip addresses of the servers.
    pub members: Vec<String>,
    /// The port on which the leader admits nodes.
    pub server_port: u32,
}

/// Who has joined, and how far the keys have spread.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterOverview {
    /// The nodes and the join tokens.
    pub roster: Arc<Roster>,
    /// The step that the keys are in.
    pub rotation: Rotation,
    /// The live nodes that have yet to take that step.
    pub behind: Vec<String>,
}
