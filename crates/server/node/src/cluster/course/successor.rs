//! A server that has taken over from Consul stays in that pool. Without `migrate_from_consul` its own agents would refuse
//! it, so it keeps the same file as they do, and then doesn't start without that setting.

use std::path::PathBuf;
use std::sync::Arc;

use quorate_base::Host;
use quorate_state::{Course, Migration};
use tokio::sync::watch;

use super::file;
use crate::config::Config;

/// Writes the file once this server has the data.
pub(in crate::cluster) async fn note(host: Host, directory: PathBuf, mut record: watch::Receiver<Arc<Migration>>) {
    let Ok(course) = record.wait_for(|it| it.course.phase.is_at_quorate()).await.map(|it| it.course) else { return };
    let disk = host.disk.clone();
    if let Some(Err(error)) = host.offload(move || file::save(&*disk, &directory, course)).await {
        tracing::warn!(%error, "noting the switch in the data directory failed");
    }
}

/// Refuses a server that has the file, but not the setting.
pub(super) fn check(config: &Config, kept: Course) -> Result<(), String> {
    if config.consensus.is_some() && kept.phase.is_at_quorate() && !config.migrates_from_consul {
        return Err(
            "this server has taken over from Consul, and its agents accept it only with migrate_from_consul = true; \
                    put that setting back"
                .to_owned(),
        );
    }
    Ok(())
}
