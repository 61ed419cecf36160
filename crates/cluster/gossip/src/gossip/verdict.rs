//! Remembers that this member is a [copy](super::duplicate), until an operator deletes the file that says so.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};

use quorate_base::{Host, OpenMode, text_file};

use super::settings::Settings;

/// The name of the file. Only its presence counts.
const FILE: &str = "duplicate";

/// Whether this member is known to be a copy.
pub(super) struct Verdict {
    directory: Option<PathBuf>,
    is_copy: AtomicBool,
}

impl Verdict {
    /// `None` unless the settings ask for one. Blocking.
    pub(super) fn load(host: &Host, settings: &Settings) -> Option<Self> {
        if !settings.yields_to_original {
            return None;
        }
        let directory = settings.directory.clone();
        let is_copy = directory.as_ref().is_some_and(|it| host.disk.open(&it.join(FILE), OpenMode::Read).is_ok());
        let verdict = Self { directory, is_copy: is_copy.into() };
        if is_copy {
            verdict.log();
        }
        Some(verdict)
    }

    pub(super) fn is_copy(&self) -> bool {
        self.is_copy.load(Ordering::Relaxed)
    }

    /// Notes that the member at this address has the same id.
    pub(super) async fn record(&self, host: &Host, original: SocketAddr) {
        if self.is_copy.swap(true, Ordering::Relaxed) {
            return;
        }
        self.log();
        let Some(directory) = self.directory.clone() else { return };
        let disk = host.disk.clone();
        let text = format!("The agent at {original} had this agent's id while both ran.\n");
        if let Some(Err(error)) = host.offload(move || text_file::replace(&*disk, &directory, FILE, &text)).await {
            tracing::warn!(%error, "this agent can't note that it is a copy, and forgets it when it restarts");
        }
    }

    fn log(&self) {
        let delete = self.directory.as_ref().map(|it| format!("delete {} and ", it.join(FILE).display()));
        tracing::error!(
            "this agent has met another one with its id, so it stays out of the cluster; give it an empty data \
             directory and a name of its own. To let it replace the other one, stop that, then {}restart this one",
            delete.unwrap_or_default()
        );
    }
}
