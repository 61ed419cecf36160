//! A server that has taken over from Consul stays in that pool until the migration is finished. Without
//! `migrate_from_consul` its own agents would refuse it, so it keeps the same files as they do, and insists on that setting.

use std::path::PathBuf;
use std::sync::Arc;

use quorate_base::Host;
use quorate_state::{Migration, MigrationStatus};
use tokio::sync::watch;

use super::file;
use crate::membership::admission::Admission;
use crate::membership::pool_files::note_own_pool;
use crate::node::config::Config;

/// Notes when this server has the data, and makes it an ordinary one when the migration is finished.
pub(super) async fn follow(
    host: Host,
    directory: Option<PathBuf>,
    mut record: watch::Receiver<Arc<Migration>>,
    admission: Arc<Admission>,
) {
    let Ok(status) = record.wait_for(|it| it.status.phase.is_at_quorate()).await.map(|it| it.status) else { return };
    if let Some(directory) = directory {
        host.spawn(note_own_pool(host.clone(), directory.clone(), admission.changes()));
        let disk = host.disk.clone();
        if let Some(Err(error)) = host.offload(move || file::save(&*disk, &directory, status)).await {
            tracing::warn!(%error, "noting the switch in the data directory failed");
        }
    }
    if record.wait_for(|it| it.is_finished).await.is_ok() {
        tracing::info!("the migration is finished");
        admission.finish_migration();
    }
}

/// Refuses a server that has the file, but not the setting.
pub(super) fn check(config: &Config, kept: MigrationStatus) -> Result<(), String> {
    if config.consensus.is_some() && kept.phase.is_at_quorate() && !config.migrates_from_consul {
        return Err(
            "this server has taken over from Consul, and its agents accept it only with migrate_from_consul = true; \
                    put that setting back until it has seen `quorate migrate finish`"
                .to_owned(),
        );
    }
    Ok(())
}
