//! Keeps a copy of a server's disk from acting as that server.
//!
//! The copy has the original's id, and the addresses of the other servers in its log. Gossip refuses it, but they
//! would take its calls for the original's: it could stand for election, or leave the cluster in the original's name.
//! So it makes no calls while it is alone because a live member has its id. A server that has only moved is refused in
//! the same way, until its old address has stopped answering.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_gossip::pool::ID_TAG;
use quorate_gossip::{Gossip, Previewed};
use quorate_peer::Endpoint;
use quorate_protocol::NodeId;
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::{info, warn};

/// How long a refusal counts, in case those that refused are gone. Joins are retried far more often.
const REFUSAL_TTL: Duration = Duration::from_mins(5);

/// The member that has this node's id at a different address.
pub(crate) fn original(id: NodeId, own: SocketAddr, members: Vec<Previewed>) -> Option<Previewed> {
    let id = id.to_string();
    members.into_iter().find(|member| member.address != own && member.tags.get(ID_TAG) == Some(&id))
}

/// Holds back this node's calls after each refusal that names an original. Ends with the pool.
pub(crate) async fn hold_calls(mut originals: watch::Receiver<Option<Previewed>>, gossip: Gossip, endpoint: Endpoint) {
    let mut changes = gossip.changes();
    loop {
        tokio::select! {
            Ok(()) = originals.changed() => {}
            changed = changes.changed() => match changed {
                Ok(()) => continue,
                Err(_) => return,
            },
        }
        let original = originals.borrow_and_update().clone();
        let Some(original) = original.filter(|_| is_alone(&gossip)) else { continue };
        warn!(
            member = &*original.name,
            address = %original.address,
            "a live member has this server's id, so this server calls no other until that member is gone; \
             if this is a copy of its disk, start with an empty data directory"
        );
        endpoint.set_duplicate(true);
        while is_alone(&gossip) {
            tokio::select! {
                Ok(()) = originals.changed() => {}
                changed = changes.changed() => if changed.is_err() {
                    return;
                },
                () = sleep(REFUSAL_TTL) => break,
            }
        }
        endpoint.set_duplicate(false);
        info!("this server calls the others again");
    }
}

fn is_alone(gossip: &Gossip) -> bool {
    gossip.members_where(|member| !member.is_gone()).len() <= 1
}
