//! What nodes and operators exchange with a cluster that is joined with tokens.

use std::sync::Arc;

use quorate_state::{BuiltInCa, FederationAccess, JoinToken, JoinedNode, RemoteServer, Roster, Rotation, Secret};
use uuid::Uuid;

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
    /// The id of the cluster whose log it has, if it is a server from before joining.
    pub cluster: Option<Uuid>,
}

/// How a new datacenter asks the primary to admit it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DatacenterApplication {
    pub name: String,
    /// The root of its CA, in PEM.
    pub root: String,
    pub join_token: Secret,
    /// The secret of the global management token that its operator will have.
    pub management_token: Secret,
}

/// What a datacenter's leader tells the primary. Its certificate proves the name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DatacenterReport {
    pub name: String,
    /// The roots of its CA, in PEM.
    pub roots: Vec<String>,
    pub servers: Vec<RemoteServer>,
    /// The [version](FederationAccess::version) that it has. If that is current, the reply lists no datacenters.
    pub version: Uuid,
}

/// The cluster's keys, as far as a node may have them, and where its servers are.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterAccess {
    /// The CA's revision. Each step of a rotation raises it.
    pub revision: u64,
    /// What a server shows after its own certificate: [`ClusterKeys::chain`](quorate_state::ClusterKeys::chain).
    pub chain: Vec<String>,
    /// See [`ClusterKeys::gossip`](quorate_state::ClusterKeys::gossip).
    pub gossip_keys: Vec<Secret>,
    /// Only for servers: the CA's key. With it, they sign for themselves when all their certificates have expired.
    pub ca_key: Option<Secret>,
    /// Only for servers: the ids of all servers that may have these keys.
    pub server_ids: Vec<Uuid>,
    /// The server ports.
    pub servers: Vec<String>,
    /// The gossip ports of the same servers.
    pub members: Vec<String>,
    /// Whether nodes that have not joined still get in.
    pub is_open: bool,
    /// Only for servers: as much of the access to other datacenters as they need to start.
    pub federation: Option<Arc<FederationAccess>>,
}

/// What the first server has made before there was a log to put it in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterBootstrap {
    /// The CA, with the gossip key.
    pub ca: BuiltInCa,
    /// That server.
    pub node: JoinedNode,
    /// The first join tokens.
    pub tokens: Vec<JoinToken>,
    /// The secret of the first management token.
    pub management_token: Secret,
    /// What the primary has granted, if this is a further datacenter.
    pub federation: Option<Arc<FederationAccess>>,
    /// Whether the cluster was in use without ACLs. Its programs then keep their access through the anonymous token.
    pub admits_anonymous: bool,
}

/// A join token, at the only time that its secret is known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewJoinToken {
    /// What the cluster keeps of it.
    pub token: JoinToken,
    /// What a node is given.
    pub text: Secret,
    /// The gossip addresses of the servers: in the WAN pool, if the token is for a datacenter.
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
    /// The live nodes that have yet to take that step. While the cluster is open, also the members that have yet to join.
    pub behind: Vec<String>,
}
