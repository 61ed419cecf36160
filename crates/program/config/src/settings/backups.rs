//! The backups that a server saves by itself.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use super::resolver::{hours, seconds};
use super::{Mode, Resolver};

/// Where they are in the data directory, unless a path is given.
pub const BACKUP_DIRECTORY: &str = "backups";

const ENABLED: &str = "backups.enabled";
const INTERVAL: &str = "backups.interval";
const PATH: &str = "backups.path";
const RETAIN: &str = "backups.retain";

/// Where and when a server saves snapshots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupSettings {
    pub path: PathBuf,
    pub interval: Duration,
    /// How many are kept, if the disk has room for them.
    pub retain: NonZeroUsize,
}

impl Resolver<'_> {
    /// They are on in a cluster that is joined with tokens. Any other has its own arrangements, and its disks were sized
    /// without them.
    pub(super) fn backups(&self, mode: &Mode, is_server: bool, joins_with_tokens: bool) -> Option<BackupSettings> {
        let given = [INTERVAL, PATH, RETAIN].into_iter().find(|path| self.entry(path).is_some());
        let is_asked_for = self.flag(ENABLED).or(given.map(|_| true));
        let interval = self.given_duration(INTERVAL).unwrap_or(hours(1));
        let interval = self.nearest(INTERVAL, interval, seconds(1)..=hours(24)).to_std();
        let retain = NonZeroUsize::new(self.number(RETAIN, 48, 1..=100_000) as usize)?;
        match mode {
            // Client agents may share the servers' files.
            _ if !is_server || !is_asked_for.unwrap_or(joins_with_tokens) => None,
            Mode::Disk(directory) => {
                let path = self.text(PATH).filter(|path| !path.is_empty());
                Some(BackupSettings {
                    path: path.map_or(directory.join(BACKUP_DIRECTORY), PathBuf::from),
                    interval,
                    retain,
                })
            }
            Mode::Dev => {
                if is_asked_for.is_some() {
                    self.report(
                        given.unwrap_or(ENABLED),
                        "a server that keeps its data in memory saves no backups; set data_dir",
                    );
                }
                None
            }
        }
    }
}
