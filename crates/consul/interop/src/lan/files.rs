//! Two empty files in a client agent's gossip directory, which say whether it may join a pool of Consul. A leftover Consul
//! must not capture an agent of a cluster of Quorate by answering first after a restart.

use std::io;
use std::path::{Path, PathBuf};

use quorate_base::{Disk, Host, text_file};
use quorate_gossip::MEMBERS_FILE;
use quorate_protocol::migration::{ANY_POOL_FILE, OWN_POOL_FILE};
use quorate_protocol::tags::PoolKind;
use tokio::sync::watch;

use super::state::PoolState;

/// In doubt, it does.
fn exists(disk: &dyn Disk, directory: &Path, name: &str) -> bool {
    !matches!(text_file::read(disk, &directory.join(name), 0), Ok(None))
}

pub(crate) fn was_in_own_pool(disk: &dyn Disk, directory: &Path) -> bool {
    exists(disk, directory, OWN_POOL_FILE)
}

/// The kind that the files hold this agent to. Call it before gossip saves any members.
pub(crate) fn at_start(disk: &dyn Disk, directory: &Path) -> Option<PoolKind> {
    let is_current = exists(disk, directory, ANY_POOL_FILE);
    let is_own = was_in_own_pool(disk, directory) || !is_current && exists(disk, directory, MEMBERS_FILE);
    if !is_current {
        let mut names = is_own.then_some(OWN_POOL_FILE).into_iter().chain([ANY_POOL_FILE]);
        report(names.try_for_each(|name| text_file::replace(disk, directory, name, "")));
    }
    is_own.then_some(PoolKind::Quorate)
}

/// Writes [`OWN_POOL_FILE`] once the pool is Quorate's.
pub(crate) async fn note_own_pool(host: Host, directory: PathBuf, mut pool_state: watch::Receiver<PoolState>) {
    if pool_state.wait_for(|pool_state| pool_state.kind == Some(PoolKind::Quorate)).await.is_ok() {
        let disk = host.disk.clone();
        host.offload(move || report(text_file::replace(&*disk, &directory, OWN_POOL_FILE, ""))).await;
    }
}

fn report(written: io::Result<()>) {
    if let Err(error) = written {
        tracing::warn!(%error, "storing this agent's kind of pool failed");
    }
}
