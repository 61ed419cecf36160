//! The file with what a member remembers when it is restarted: see [`SavedState`].

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use quorate_base::Host;
use quorate_base::panics::OrAbort as _;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::shared::{Shared, stopped};
use crate::pool::{SAVED_MEMBERS_MAX, SavedState};
use quorate_base::text_file;

/// The name of the file.
pub const FILE: &str = "local.members";

/// Changes are batched and saved after this delay. An event received within this window before a crash is redelivered.
const SAVE_AFTER: Duration = Duration::from_secs(5);

/// The maximum number of bytes of the file that are read: the longest address has 60.
const FILE_BYTES_MAX: usize = 128 + 64 * SAVED_MEMBERS_MAX;

/// Loads the file. It only saves time, so a member can start without it.
pub(super) fn load(host: &Host, directory: &Path) -> SavedState {
    let path = directory.join(FILE);
    let text = match text_file::read(&*host.disk, &path, FILE_BYTES_MAX) {
        Ok(Some(text)) => text,
        Ok(None) => return SavedState::default(),
        Err(error) => return without(&path, &error),
    };
    SavedState::from_text(&text).unwrap_or_else(|error| without(&path, &error))
}

fn without(path: &Path, error: &dyn std::error::Error) -> SavedState {
    tracing::warn!("{} can't be read, so this member can't rejoin its pool automatically: {error}", path.display());
    SavedState::default()
}

/// Keeps the file up to date until the member is stopped, and once more then.
pub(super) async fn keep(shared: Arc<Shared>, directory: PathBuf, mut is_stopped: watch::Receiver<bool>) {
    let mut saved = SavedState::default();
    let mut is_over = false;
    while !is_over {
        tokio::select! {
            biased;
            () = stopped(&mut is_stopped) => {}
            () = shared.unsaved.notified() => {}
        }
        is_over = tokio::select! {
            biased;
            ended = timeout(SAVE_AFTER, stopped(&mut is_stopped)) => ended.is_ok(),
            () = first_member(&shared), if saved.members.is_empty() => false,
        };
        let state = shared.pool.lock().or_abort().saved_state();
        if state != saved {
            let started = Instant::now();
            save(&shared.host, &directory, &state).await;
            shared.metrics.save_time.record_duration(started.elapsed());
            saved = state;
        }
    }
}

/// Waits until there is a member to save. That can't be put off: after a crash, it may be the only way back to the pool.
async fn first_member(shared: &Shared) {
    while shared.pool.lock().or_abort().saved_state().members.is_empty() {
        shared.unsaved.notified().await;
    }
}

async fn save(host: &Host, directory: &Path, state: &SavedState) {
    let disk = host.disk.clone();
    let text = state.to_text();
    let target = directory.to_owned();
    if let Some(Err(error)) = host.offload(move || text_file::replace(&*disk, &target, FILE, &text)).await {
        let path = directory.join(FILE);
        tracing::warn!("{} can't be written, so a restarted member may not find its pool: {error}", path.display());
    }
}
