//! Keeps a client agent's route in line with its pool.

use std::sync::Arc;

use futures_util::future::join;
use quorate_gossip::Gossip;
use quorate_node::extension::{collect_changes, is_claimant};
use quorate_protocol::tags::{PoolKind, Presence};

use super::ConsulRoute;
use crate::members::{NEW_LEADER, consul_servers, standing};

/// Follows the Consul servers and their leader. Ends with the pool, or as soon as that is Quorate's.
pub(crate) async fn follow(gossip: Gossip, consul: Arc<ConsulRoute>) {
    if gossip.changes().wait_for(|_| consul.rules.kind().is_some()).await.is_err() {
        return;
    }
    let mut pool_state = consul.rules.changes();
    tokio::select! {
        biased;
        _ = pool_state.wait_for(|pool_state| pool_state.kind == Some(PoolKind::Quorate)) => {}
        _ = join(follow_servers(&gossip, &consul), follow_leader(&gossip, &consul)) => return,
    }
    consul.switch.set_pool(None, 0);
    consul.set_servers(Vec::new());
}

async fn follow_servers(gossip: &Gossip, consul: &ConsulRoute) {
    let mut changes = gossip.changes_of(is_claimant);
    while changes.changed().await.is_ok() {
        let servers = consul_servers(gossip);
        let alive = servers.iter().filter(|(_, presence)| *presence == Presence::Alive).count();
        // First, because it may say that these servers must not be used.
        consul.switch.set_pool(standing(gossip), alive as u64);
        consul.set_servers(servers);
        collect_changes(gossip).await;
    }
}

async fn follow_leader(gossip: &Gossip, consul: &ConsulRoute) {
    let mut events = gossip.events();
    while let Some((_, event)) = events.next().await {
        if event.name == NEW_LEADER {
            consul.elections.notify_waiters();
        }
    }
}
