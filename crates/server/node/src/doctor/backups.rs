//! When a snapshot was last saved.
//!
//! Only the client knows whether a snapshot has reached its disk, so it reports that. Every server that is up then
//! records the time by its own clock, in the file `last-backup`:
//!
//! ```text
//! version 1
//! saved_at_ms 1700000000000
//! ```
//!
//! It is not in the replicated state, which earlier releases must be able to read, and which a restore replaces. A file
//! that can't be read counts as no record, and the next backup replaces it.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::{join, join_all};
use quorate_base::panics::OrAbort as _;
use quorate_base::{Disk, text_file};
use quorate_protocol::{Caller, Refusal, calls};
use tokio::time::timeout;

use super::Doctor;
use super::direct::ANSWER_TIMEOUT;
use crate::routing::members::Presence;

/// The name of the file in the data directory.
pub const LAST_BACKUP_FILE: &str = "last-backup";
/// All that precedes the time in it.
const HEAD: &str = "version 1\nsaved_at_ms ";
/// More than the file ever has.
const FILE_BYTES_MAX: usize = 256;
/// A record that is further in the future was dated by a wrong clock, and says nothing.
const AHEAD_MS_MAX: u64 = 5 * 60_000;

/// The last backup since this server started.
#[derive(Default)]
pub(super) struct LastBackup {
    saved_at_ms: Mutex<Option<u64>>,
    /// Held while the file is written.
    writing: Arc<tokio::sync::Mutex<()>>,
}

impl LastBackup {
    /// The age of that backup, or else of the one in the file.
    pub(super) fn age(&self, stored_ms: Option<u64>, now_ms: u64) -> Option<Duration> {
        let saved_at_ms = self.saved_at_ms.lock().or_abort().or(stored_ms)?;
        (saved_at_ms.saturating_sub(now_ms) <= AHEAD_MS_MAX)
            .then(|| Duration::from_millis(now_ms.saturating_sub(saved_at_ms)))
    }
}

/// The time in the file.
pub(super) fn read(disk: &dyn Disk, directory: &Path) -> Option<u64> {
    decode(&text_file::read(disk, &directory.join(LAST_BACKUP_FILE), FILE_BYTES_MAX).ok()??)
}

fn encode(saved_at_ms: u64) -> String {
    format!("{HEAD}{saved_at_ms}\n")
}

fn decode(text: &str) -> Option<u64> {
    text.strip_prefix(HEAD)?.strip_suffix('\n')?.parse().ok()
}

impl Doctor {
    /// Has all servers record a backup. It succeeds if one of them does.
    pub(super) async fn announce_backup(&self, caller: &Caller) -> Result<(), Refusal> {
        // No rule asks for the backups of servers of a different kind.
        if self.role.router().uses_upstream() {
            return Ok(());
        }
        let call = calls::record_backup().by(self.caller_for_servers(caller));
        let mut servers = self.other_own_servers();
        servers.retain(|server| server.presence == Presence::Alive);
        let others = join_all(servers.iter().map(|server| self.ask(server, call.clone(), ANSWER_TIMEOUT)));
        let (own, others) = join(timeout(ANSWER_TIMEOUT, self.record_backup()), others).await;
        if matches!(own, Ok(Ok(()))) || others.iter().any(Result::is_ok) {
            return Ok(());
        }
        let denial = others.into_iter().find_map(|answer| answer.err()?.into_denial());
        let unrecorded = "no server has recorded the backup; that needs one that is up";
        Err(denial.unwrap_or_else(|| Refusal::Failed(unrecorded.to_owned())))
    }

    /// Records a backup on this server.
    pub(super) async fn record_backup(&self) -> Result<(), Refusal> {
        if !self.role.is_server() {
            return Err(Refusal::Invalid("only servers record backups".to_owned()));
        }
        let host = &self.local.host;
        let directory = self.setup()?.directory.clone();
        let now_ms = host.wall.now_ms();
        *self.last_backup.saved_at_ms.lock().or_abort() = Some(now_ms);
        let writing = self.last_backup.writing.clone().lock_owned().await;
        let disk = host.disk.clone();
        let write = move || {
            let _writing = writing;
            text_file::replace_in_existing(&*disk, &directory, LAST_BACKUP_FILE, &encode(now_ms))
        };
        if let Err(error) = host.offload(write).await.ok_or_else(Refusal::stopping)? {
            tracing::warn!(%error, "can't store the time of the last backup; this server will forget it when it restarts");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_of_the_file_is_read_and_written_as_before() {
        let fixture = include_str!("../../fixtures/last-backup/v1");
        assert_eq!(decode(fixture), Some(1_700_000_000_000));
        assert_eq!(encode(1_700_000_000_000), fixture);
        assert_eq!(decode(&fixture[..fixture.len() - 2]), None);
        assert_eq!(decode(&fixture.replace("version 1", "version 2")), None);
    }

    #[test]
    fn a_backup_from_the_future_does_not_count() {
        let age = |saved_at_ms| LastBackup::default().age(Some(saved_at_ms), 1_000);
        assert_eq!([age(0), age(2_000), age(3_600_000)], [Some(Duration::from_secs(1)), Some(Duration::ZERO), None]);
    }
}
