//! The identity that a node claims.

use uuid::Uuid;

/// What a node does in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It keeps the cluster's state.
    Server,
    /// It forwards requests to the servers.
    Client,
}

/// Who a node is.
///
/// The name is displayed in quotes, because the other side chose it.
#[derive(Clone, Debug, PartialEq, Eq, derive_more::Display)]
#[display("{name:?} ({id})")]
pub struct Identity {
    /// Its identity, which it keeps for good.
    pub id: Uuid,
    /// Its name, for people.
    pub name: String,
    /// The datacenter it belongs to.
    pub datacenter: String,
    /// What it does there.
    pub role: Role,
    /// The cluster whose state it keeps. `None` for a server that belongs to no cluster yet, and for client agents.
    /// Servers of different clusters refuse each other.
    pub cluster: Option<Uuid>,
}
