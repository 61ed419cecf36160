//! Whether this agent's node in the catalog is its own. A copy of an agent's disk has the original's id, and whatever
//! it wrote would replace the original's services and checks, and end its sessions.

use std::net::SocketAddr;

use quorate_gossip::pool::ID_TAG;
use quorate_state::Node;

use super::Handle;

/// Why this agent may not treat the node in the catalog as its own.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OwnershipError {
    #[error("no leader has contacted this server yet")]
    NoLeaderYet,
    #[error("the pool has given this node's name to the member at {address}")]
    NameTaken { address: String },
    #[error("the member {name:?} at {address} has this node's id")]
    IdTaken { name: String, address: SocketAddr },
}

impl Handle {
    /// Refuses, with the reason, unless this agent may write its node. `registered` is the catalog's node with its
    /// name.
    ///
    /// A client agent knows servers only once gossip has admitted it. A server knows them from its disk, so it needs a
    /// call from a leader, which only the original gets.
    pub fn require_own_node(&self, registered: Option<&Node>) -> Result<(), OwnershipError> {
        if self.is_server() && self.last_contact().is_none() {
            return Err(OwnershipError::NoLeaderYet);
        }
        let Some(gossip) = &self.0.pool.gossip else { return Ok(()) };
        if let Some(node) = registered {
            if gossip.has_lost_name() && node.address != self.0.leader.registration().node.address {
                // The other member may be gone by the next try.
                gossip.vote_on_name();
                return Err(OwnershipError::NameTaken { address: node.address.clone() });
            }
            return Ok(());
        }
        // Registering its id under a new name would rename the node that has it.
        let id = self.id().to_string();
        let mut others = gossip.members().into_iter().filter(|member| member.address() != gossip.address());
        match others.find(|member| !member.is_gone() && member.has_tag(ID_TAG, &id)) {
            Some(owner) => Err(OwnershipError::IdTaken { name: owner.name().to_string(), address: owner.address() }),
            None => Ok(()),
        }
    }
}
