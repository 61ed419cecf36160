//! Follows the pool of a client agent that can use Consul's servers.

use std::sync::Arc;

use quorate_gossip::Gossip;
use quorate_protocol::tags::PoolKind;

use super::admission::Admission;
use crate::members::{Presence, collect_changes, foreign_servers, standing};
use crate::route::Foreign;

/// The event that each new leader of Consul fires.
const NEW_LEADER: &str = "consul:new-leader";

/// Announces the agent's decision, and then follows the foreign servers and their leader. Ends with the pool, or as soon
/// as that turns out to be Quorate's.
pub(super) async fn follow(gossip: Gossip, admission: Arc<Admission>, foreign: Arc<Foreign>) {
    let mut changes = gossip.changes();
    if changes.wait_for(|_| admission.kind().is_some()).await.is_err() {
        return;
    }
    if let Err(error) = gossip.ensure_tags(admission.tags()) {
        tracing::error!(%error, "announcing this agent's kind of pool failed");
    }
    if admission.kind() == Some(PoolKind::Consul) {
        futures_util::future::join(follow_servers(&gossip, &foreign), follow_leader(&gossip, &foreign)).await;
    }
}

async fn follow_servers(gossip: &Gossip, foreign: &Foreign) {
    let mut changes = gossip.changes();
    while changes.changed().await.is_ok() {
        let servers = foreign_servers(gossip);
        let alive = servers.iter().filter(|(_, presence)| *presence == Presence::Alive).count();
        // First, because it may say that these servers must not be used.
        foreign.switch.set_pool(standing(gossip), alive as u64);
        foreign.set_servers(servers);
        collect_changes(gossip).await;
    }
}

async fn follow_leader(gossip: &Gossip, foreign: &Foreign) {
    let mut events = gossip.events();
    while let Some((_, event)) = events.next().await {
        if event.name == NEW_LEADER {
            foreign.leader_changed();
        }
    }
}
