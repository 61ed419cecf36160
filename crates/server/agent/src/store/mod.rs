//! The agent's files: one for each service and check that a client registered, one for the last report or status of
//! each check, and one for each proxy that the agent has added to.
//!
//! A file is written under a temporary name and renamed, so after a crash it is either the old one or the new one.
//! Definitions are synced, with their directory, before the client gets its answer. Reports of TTL checks are not
//! synced: they come so often that syncing would slow everything down, and they soon expire. After a power failure the
//! reports of the last seconds may be lost; such a check is critical, or has its previous status, until the next
//! report. The two kinds have separate queues ([`queue`]), so neither delays the other.
//!
//! **Damage.** Each file ends in a checksum. A damaged definition is renamed to `NAME.damaged` and logged; its
//! registration is missing until a client repeats it. A damaged report is logged and removed, since the next one
//! replaces it. Definitions of the first version have no checksum and are written anew at the start.
//!
//! **Bounds.** A queue has at most one entry per file, and there are no more files than services, proxies and twice the
//! checks, plus one.

pub mod consul;
#[cfg(test)]
mod frozen;
mod queue;
mod record;

use std::io;
use std::path::Path;

use quorate_base::{Host, OpenMode, hex};

use crate::machine::StoreKey;
pub(crate) use queue::Receipt;
use queue::{Durability, Queue};
pub use record::{Record, Unusable};

/// The largest file that is read: the largest registration that HTTP accepts, with room for its encoding.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// Ends the name of a file that is still being written.
const UNFINISHED: &str = ".new";

/// Follows the name of a damaged file.
const DAMAGED: &str = ".damaged";

/// What file names begin with.
const SERVICE: &str = "service";
const CHECK: &str = "check";
const PROXY: &str = "proxy";
const STATE: &str = "state";

/// The files of one agent.
pub(crate) struct Store {
    definitions: Queue,
    states: Queue,
}

impl Store {
    /// Opens the directory and reads its files.
    pub(crate) fn open(host: Host, directory: &Path) -> io::Result<(Self, Vec<Record>)> {
        host.disk.create_directory(directory)?;
        let definitions = Queue::new(host.clone(), directory, Durability::PowerLoss);
        let mut records = Vec::new();
        let names = host.disk.list(directory)?;
        for name in &names {
            let path = directory.join(name);
            if name.ends_with(UNFINISHED) {
                host.disk.remove(&path)?;
                continue;
            }
            if name.ends_with(DAMAGED) {
                continue;
            }
            let bytes = match read(&host, &path) {
                Ok(bytes) => bytes,
                Err(error) => {
                    not_restored(&path, &error);
                    continue;
                }
            };
            let is_state = name.starts_with(STATE);
            match Record::decode(&bytes) {
                Ok(record) => {
                    if !is_state && !record::is_sealed(&bytes) {
                        // No need to wait for the write: the old file stays valid until then.
                        drop(definitions.put(name.clone(), Some(record.encode())));
                    }
                    records.push(record);
                }
                Err(Unusable::Damaged(reason)) if is_state => {
                    tracing::warn!(file = %path.display(), reason, "the last status of a check is damaged and ignored");
                    host.disk.remove(&path)?;
                }
                Err(Unusable::Damaged(reason)) => {
                    set_aside(&host, &path, &directory.join(free_name(&names, name)), &reason)
                }
                Err(reason) => not_restored(&path, &reason),
            }
        }
        let states = Queue::new(host, directory, Durability::Kill);
        Ok((Self { definitions, states }, records))
    }

    /// Writes a file, or removes it if there is no content.
    pub(crate) fn put(&self, key: &StoreKey, content: Option<Vec<u8>>) -> Receipt {
        let queue = match key {
            StoreKey::Service(_) | StoreKey::Check(_) | StoreKey::Proxy(_) => &self.definitions,
            StoreKey::State(_) => &self.states,
        };
        queue.put(file_name(key), content)
    }

    /// Whether a write has been hanging for a while.
    pub(crate) fn is_stalled(&self) -> bool {
        self.definitions.is_stalled() || self.states.is_stalled()
    }

    /// Waits until every write requested so far was attempted.
    pub(crate) async fn settle(&self) {
        self.definitions.settle().await;
        self.states.settle().await;
    }

    /// Does the writes, for as long as the agent runs.
    pub(crate) async fn run(&self) {
        futures_util::future::join(self.definitions.run(), self.states.run()).await;
    }
}

fn read(host: &Host, path: &Path) -> io::Result<Vec<u8>> {
    let file = host.disk.open(path, OpenMode::Read)?;
    let length = file.length()?;
    if length > FILE_BYTES_MAX {
        return Err(io::Error::other(format!("{length} bytes are more than {FILE_BYTES_MAX}")));
    }
    let mut bytes = vec![0; length as usize];
    file.read_exact_at(&mut bytes, 0)?;
    Ok(bytes)
}

fn not_restored(path: &Path, reason: &dyn std::fmt::Display) {
    tracing::warn!(file = %path.display(), %reason, "a registration was not restored: its file can't be used");
}

/// Renames a damaged file, so that the next registration does not overwrite it.
fn set_aside(host: &Host, path: &Path, kept_as: &Path, reason: &str) {
    let file = path.display();
    match host.disk.rename(path, kept_as) {
        Ok(()) => tracing::error!(
            %file,
            kept_as = %kept_as.display(),
            reason,
            "a registration was not restored: its file is damaged; register it again"
        ),
        Err(error) => tracing::error!(
            %file,
            reason,
            %error,
            "a registration was not restored: its file is damaged and can't be renamed; register it again"
        ),
    }
}

/// A name for a damaged file that none of `names` has.
fn free_name(names: &[String], name: &str) -> String {
    let mut free = format!("{name}{DAMAGED}");
    while names.contains(&free) {
        free.push_str(DAMAGED);
    }
    free
}

/// A file name for any id: the kind, and a hash of the id, since ids may be long and contain slashes.
fn file_name(key: &StoreKey) -> String {
    let (kind, id) = match key {
        StoreKey::Service(id) => (SERVICE, id),
        StoreKey::Check(id) => (CHECK, id),
        StoreKey::State(id) => (STATE, id),
        StoreKey::Proxy(id) => (PROXY, id),
    };
    format!("{kind}-{}.json", sha256(id))
}

fn sha256(id: &str) -> String {
    hex(ring::digest::digest(&ring::digest::SHA256, id.as_bytes()).as_ref())
}
