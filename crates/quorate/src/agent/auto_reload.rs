//! Notices changes to configuration files and certificates, for `auto_reload_config`.
//!
//! It polls their metadata. Unlike inotify, that also works on network file systems, and when a symbolic link anywhere
//! in the path is replaced, which is how Kubernetes updates its volumes.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::time::Duration;

use quorate_config::keys::is_own_certificate;
use quorate_config::{Configuration, Sources};
use tokio::sync::mpsc;

use super::reload;

/// How often the files are checked. A change must be this old, so that a certificate and its key are read together.
const INTERVAL: Duration = Duration::from_secs(1);
/// After this many checks, files that keep changing are read anyway.
const SETTLING_CHECKS_MAX: usize = 10;

/// The inode, size and time of the last change of each file.
type Versions = BTreeMap<PathBuf, (u64, u64, i64, i64)>;

/// Reports each change from now on. The channel is closed if the configuration doesn't ask for that.
pub(super) fn watch(configuration: &Configuration) -> std::io::Result<mpsc::Receiver<()>> {
    let (changed, changes) = mpsc::channel(1);
    if configuration.settings.process.auto_reload
        && let Some(sources) = quorate_cli::agent_sources()
    {
        let files = Files { sources, certificates: certificates(configuration) };
        let known = files.versions();
        std::thread::Builder::new().name("auto-reload".to_owned()).spawn(move || files.poll(known, &changed))?;
    }
    Ok(changes)
}

fn certificates(configuration: &Configuration) -> Vec<PathBuf> {
    let entries = configuration.merged.iter().filter(|(key, _)| is_own_certificate(key));
    entries.filter_map(|(_, entry)| entry.value.as_str()).map(PathBuf::from).collect()
}

struct Files {
    sources: Sources,
    certificates: Vec<PathBuf>,
}

impl Files {
    fn poll(mut self, mut known: Versions, changed: &mpsc::Sender<()>) {
        while !changed.is_closed() {
            std::thread::sleep(INTERVAL);
            let found = self.versions();
            if found == known {
                continue;
            }
            known = self.settled(found);
            // Even if the reload is refused: a certificate that is named now may arrive later.
            if let Ok(configuration) = reload::read() {
                self.certificates = certificates(&configuration);
            }
            // If the channel is full, a reload is yet to begin.
            let _ = changed.try_send(());
        }
    }

    /// Waits until the files have stopped changing.
    fn settled(&self, mut last: Versions) -> Versions {
        for _ in 0..SETTLING_CHECKS_MAX {
            std::thread::sleep(INTERVAL);
            let found = self.versions();
            if found == last {
                break;
            }
            last = found;
        }
        last
    }

    fn versions(&self) -> Versions {
        let paths = quorate_config::files_of(&self.sources).into_iter().chain(self.certificates.iter().cloned());
        let versions = paths.filter_map(|path| {
            let file = path.metadata().ok().filter(std::fs::Metadata::is_file)?;
            Some((path, (file.ino(), file.len(), file.ctime(), file.ctime_nsec())))
        });
        versions.collect()
    }
}
