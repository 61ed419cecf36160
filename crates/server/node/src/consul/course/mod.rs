//! How a node follows the course of a migration: a client agent as a `follower`, and a server as a `successor`.

mod file;
mod floor;
mod follower;
mod successor;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_base::Disk;
use quorate_gossip::Gossip;
use quorate_state::Course;

pub use self::file::COURSE_FILE;
use self::follower::Follower;
use crate::membership::admission::Admission;
use crate::membership::connections::Connections;
use crate::membership::pool_files::was_in_own_pool;
use crate::node::config::Config;
use crate::node::handle::Handle;

/// The course with which a node starts, or why it can't. A server that has finished its migration loses the setting.
pub(crate) fn at_start(config: &mut Config, disk: &dyn Disk, directory: Option<&Path>) -> Result<Course, String> {
    let Some(directory) = directory else { return Ok(Course::default()) };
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
    Ok(Course::default())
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
