//! Follows the pool of a client agent that can use Consul's servers.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_base::{Disk, Host, text_file};
use quorate_gossip::Gossip;
use quorate_protocol::tags::PoolKind;

use super::admission::Admission;
use crate::members::{Presence, collect_changes, foreign_servers, standing};
use crate::route::Foreign;

/// The event that each new leader of Consul fires.
const NEW_LEADER: &str = "consul:new-leader";

/// An empty file in the gossip directory, which says that this agent has been in a pool of Quorate. A leftover Consul
/// must not capture it by answering first after a restart.
pub const OWN_POOL_FILE: &str = "quorate-pool";

/// Whether the file is there. In doubt, it is.
pub(super) fn was_in_own_pool(disk: &dyn Disk, directory: &Path) -> bool {
    !matches!(text_file::read(disk, &directory.join(OWN_POOL_FILE), 0), Ok(None))
}

/// Writes the file, if the agent decides for a pool of Quorate.
pub(super) async fn note_own_pool(host: Host, directory: PathBuf, gossip: Gossip, admission: Arc<Admission>) {
    // An error means that gossip has stopped.
    let _ = gossip.changes().wait_for(|_| admission.kind().is_some()).await;
    let disk = host.disk.clone();
    if admission.kind() == Some(PoolKind::Quorate)
        && let Some(Err(error)) = host.offload(move || text_file::replace(&*disk, &directory, OWN_POOL_FILE, "")).await
    {
        tracing::warn!(%error, "storing this agent's kind of pool failed");
    }
}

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
