//! How a node follows a migration: a client agent as a `follower`, and a server as a `successor`.

mod file;
mod follower;
mod index_min;
mod successor;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_base::Disk;
use quorate_gossip::Gossip;
use quorate_state::MigrationStatus;

pub use self::file::MIGRATION_FILE;
use self::follower::Follower;
use crate::membership::admission::Admission;
use crate::membership::connections::Connections;
use crate::membership::pool_files::was_in_own_pool;
use crate::node::config::Config;
use crate::node::handle::Handle;

/// Loads the migration status that a node starts with. Clears `migrates_from_consul` if the migration is finished.
pub(crate) fn at_start(
    config: &mut Config,
    disk: &dyn Disk,
    directory: Option<&Path>,
) -> Result<MigrationStatus, String> {
    let Some(directory) = directory else { return Ok(MigrationStatus::default()) };
    let kept = file::load(disk, directory)?;
    if config.migrates_from_consul || kept.phase.is_at_quorate() {
        // Its programs are used to Consul, which holds a read for as long as a write.
        config.read_wait = config.links().timeouts.leader_wait.0;
    }
    if !(kept.phase.is_at_quorate() && was_in_own_pool(disk, directory)) {
        return successor::check(config, kept).map(|()| kept);
    }
    if std::mem::take(&mut config.migrates_from_consul) {
        tracing::warn!("the migration is finished, so migrate_from_consul has no effect; remove it");
    }
    Ok(MigrationStatus::default())
}

/// Whether the client agent with this gossip directory used Quorate's servers when it stopped.
pub fn uses_own_servers(disk: &dyn Disk, directory: &Path) -> Result<bool, String> {
    Ok(was_in_own_pool(disk, directory) || file::load(disk, directory)?.phase.is_at_quorate())
}

/// Starts following, if this node can take part in a migration.
pub(crate) fn follow(
    node: &Handle,
    connections: &Arc<Connections>,
    admission: Arc<Admission>,
    gossip: &Gossip,
    directory: Option<PathBuf>,
) {
    let host = node.host();
    if let (Some(client), Some(consul)) = (node.0.role.client(), &connections.consul) {
        let follower = Follower::new(client, connections.clone(), consul.clone(), directory);
        host.spawn(follower.run(gossip.changes(), admission));
    } else if node.0.consul_servers.is_some() {
        host.spawn(successor::follow(host.clone(), directory, node.0.store.migration_changes(), admission));
    }
}
