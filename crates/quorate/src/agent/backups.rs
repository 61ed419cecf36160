//! A server saves snapshots to a directory on a schedule, so that a new cluster has backups without any further process.
//!
//! Every server saves its own, so there is no election, and the loss of one machine loses no backup.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use quorate_backup::{Destination, Snapshot};
use quorate_base::metrics::{Gauge, Registry};
use quorate_config::Settings;
use quorate_config::settings::BackupSettings;
use quorate_node::Handle;
use quorate_protocol::{Caller, Consistency, calls};
use tracing::{info, warn};

/// The time until a failed backup is tried again, unless the interval is shorter.
const RETRY_PAUSE: Duration = Duration::from_secs(60);
/// How often to look whether the cluster has formed.
const READY_POLL: Duration = Duration::from_millis(250);
/// The disk must have this many times as much free space as all backups take, so that they never stop the server.
const FREE_PER_BYTE: u64 = 2;

/// Starts the schedule, if this server has one.
pub(super) fn start(settings: &Settings, node: &Handle, metrics: &Registry) {
    if let Some(backups) = &settings.backups {
        node.host().spawn(run(node.clone(), backups.clone(), metrics.gauge("quorate.backups.own_failing")));
    }
}

async fn run(node: Handle, settings: BackupSettings, failing: Gauge) {
    loop {
        while node.readiness().is_err() || node.is_on_standby() {
            tokio::time::sleep(READY_POLL).await;
        }
        let saved = save(&node, &settings).await;
        failing.set(u8::from(saved.is_err()).into());
        let pause = match saved {
            Ok(()) => settings.interval,
            Err(error) => {
                warn!(path = %settings.path.display(), "can't save a backup: {error:#}");
                settings.interval.min(RETRY_PAUSE)
            }
        };
        tokio::time::sleep(pause).await;
    }
}

async fn save(node: &Handle, BackupSettings { path, interval, retain }: &BackupSettings) -> anyhow::Result<()> {
    let archive = node.call(calls::save(Consistency::Default).by(Caller::itself())).await?;
    let snapshot = Snapshot::collect(archive.index, archive.pieces, node.datacenter(), path).await?;
    let room = free_bytes(node, path.clone()).await? / FREE_PER_BYTE / snapshot.bytes.max(1);
    let room = NonZeroUsize::new(usize::try_from(room).unwrap_or(usize::MAX));
    let room = room.with_context(|| format!("the disk has too little free space for its {} bytes", snapshot.bytes))?;
    let destination = Destination::Directory(path.clone());
    destination.store(&snapshot).await?;
    info!(id = %snapshot.id, index = snapshot.index, bytes = snapshot.bytes, path = %path.display(), "backup saved");
    node.call(calls::record_backup().by(Caller::itself())).await?;
    destination.prune(&snapshot, room.min(*retain), *interval).await.context("can't delete old ones")
}

async fn free_bytes(node: &Handle, path: PathBuf) -> anyhow::Result<u64> {
    let disk = node.host().disk.clone();
    Ok(node.host().offload(move || disk.usage(&path)).await.context("the server is stopping")??.free_bytes)
}
