//! A client agent follows its pool, which may have Consul's servers or Consul's agents.

use std::sync::Arc;

use futures_util::future::join;
use quorate_gossip::Gossip;
use quorate_protocol::tags::PoolKind;

use crate::membership::admission::Admission;
use crate::routing::ConsulRoute;
use crate::routing::members::{NEW_LEADER, Presence, Servers, collect_changes, consul_servers, standing};

/// Keeps the agent's tags in line with its pool. Ends with the pool.
pub(crate) async fn announce(gossip: Gossip, admission: Arc<Admission>, mut servers: Servers) {
    let mut pool_state = admission.changes();
    loop {
        admission.follow_servers(&servers.borrow_and_update());
        if let Err(error) = gossip.ensure_tags(admission.tags()) {
            tracing::error!(%error, "announcing this agent's kind of pool failed");
        }
        let changed = tokio::select! {
            biased;
            changed = servers.changed() => changed,
            changed = pool_state.changed() => changed,
        };
        if changed.is_err() {
            return;
        }
    }
}

/// Follows the Consul servers and their leader. Ends with the pool, or as soon as that is Quorate's.
pub(crate) async fn follow(gossip: Gossip, admission: Arc<Admission>, consul: Arc<ConsulRoute>) {
    if gossip.changes().wait_for(|_| admission.kind().is_some()).await.is_err() {
        return;
    }
    let mut pool_state = admission.changes();
    tokio::select! {
        biased;
        _ = pool_state.wait_for(|pool_state| pool_state.kind == Some(PoolKind::Quorate)) => {}
        _ = join(follow_servers(&gossip, &consul), follow_leader(&gossip, &consul)) => return,
    }
    consul.switch.set_pool(None, 0);
    consul.set_servers(Vec::new());
}

async fn follow_servers(gossip: &Gossip, consul: &ConsulRoute) {
    let mut changes = gossip.changes();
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
            consul.leader_changed();
        }
    }
}
