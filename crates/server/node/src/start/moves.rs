//! Follows servers that change their name or address.
//!
//! Gossip announces a move, but anyone with the gossip key can announce anything under any id. Following a false claim
//! would cut a healthy server off, and two such claims would cost the quorum. So a claim counts only after a handshake
//! shows that the server is at the new address, and a second one that it is no longer at the old one.

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::StreamExt as _;
use quorate_consensus::Member;
use quorate_peer::Target;
use tokio::time::timeout;
use tracing::{info, warn};

use crate::membership::connections::Connections;
use crate::node::Node;
use crate::routing::members::Server;

/// How often claims that are not confirmed are checked again. A server may announce itself before it listens.
const RETRY: Duration = Duration::from_millis(500);
/// How often a claim is checked once it has failed for [`EAGER_ROUNDS`]. Such a claim is probably false.
const RETRY_LATER: Duration = Duration::from_secs(5);
const EAGER_ROUNDS: u32 = 10;
/// How many claims are checked at once.
const CHECKS_MAX: usize = 16;

/// Checks the claims of gossip, for as long as the node exists.
pub(crate) async fn follow(node: Weak<Node>, connections: Arc<Connections>) {
    let mut servers = connections.servers.clone();
    let mut failed_rounds = 0;
    while let Some(node) = node.upgrade() {
        let claims = servers.borrow_and_update().clone();
        let open = connections.addresses.review(&node.local, &node.role, &claims);
        let is_server = node.role.is_server();
        drop(node);
        let checks = futures_util::stream::iter(open).map(|(claim, old)| check(&connections, claim, old));
        let refusals: Vec<_> = checks.buffer_unordered(CHECKS_MAX).filter_map(std::future::ready).collect().await;
        failed_rounds = if refusals.is_empty() { 0 } else { failed_rounds + 1 };
        for (claim, reason) in refusals.iter().take(CHECKS_MAX).filter(|_| failed_rounds == EAGER_ROUNDS) {
            let Server { name, id, address, .. } = claim;
            warn!(member = name, %id, %address, reason, "ignoring a member that claims the id of a server");
        }
        // A server also looks without news from gossip, because its Raft configuration may have changed.
        let is_eager = failed_rounds < EAGER_ROUNDS && (is_server || failed_rounds > 0);
        match timeout(if is_eager { RETRY } else { RETRY_LATER }, servers.changed()).await {
            Ok(Err(_)) => return,
            Ok(Ok(())) => failed_rounds = 0,
            Err(_) => {}
        }
    }
}

/// Accepts a claim if it is true. Otherwise returns it, with the reason.
async fn check(connections: &Connections, claim: Server, old: Member) -> Option<(Server, String)> {
    let id = claim.id;
    let new = claim.raft_member();
    if id != connections.own {
        let target = |member: &Member| Target { id, name: Some(member.name.clone()), address: member.address.clone() };
        if let Err(error) = connections.endpoint.handshake(&target(&new)).await {
            return Some((claim, error.to_string()));
        }
        if connections.endpoint.handshake(&target(&old)).await.is_ok() {
            return Some((claim, format!("that server still answers at {}", old.address)));
        }
        info!(server = new.name, %id, address = new.address, "a server has a new name or address");
    }
    connections.addresses.confirm(id, new);
    None
}
