//! How a node follows a migration: a client agent as a `follower`, which `reports` to the servers, and a server as a
//! `successor`.

mod file;
mod follower;
mod index_min;
mod reports;
pub(crate) mod successor;

use std::path::Path;

use quorate_base::Disk;
use quorate_state::MigrationStatus;

pub(crate) use self::follower::Follower;
pub(crate) use self::reports::Reports;
use crate::error::UnreadableFile;
use crate::lan::files::was_in_own_pool;

/// Loads the migration status that a node stopped with. `None` if the migration is finished.
pub(crate) fn load(disk: &dyn Disk, directory: &Path) -> Result<Option<MigrationStatus>, UnreadableFile> {
    let kept = file::load(disk, directory)?;
    Ok(Some(kept).filter(|kept| !(kept.phase.is_at_quorate() && was_in_own_pool(disk, directory))))
}

/// Whether the client agent with this gossip directory used Quorate's servers when it stopped.
pub fn uses_own_servers(disk: &dyn Disk, directory: &Path) -> Result<bool, UnreadableFile> {
    Ok(was_in_own_pool(disk, directory) || file::load(disk, directory)?.phase.is_at_quorate())
}
