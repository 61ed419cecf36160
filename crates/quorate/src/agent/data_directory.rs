//! The data directory: its layout, its permissions, and whether it belongs to Consul.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use nix::unistd::{Uid, setgid, setuid};
use quorate_base::Host;
use quorate_base::disk::make_private;
use quorate_config::Settings;
use quorate_config::settings::{Mode, SelfSigned};

use quorate_config::introduced;

/// Everything that an agent keeps in its data directory.
const OWN_NAMES: [&str; 15] = [
    "acl-tokens.json",
    "adopted",
    "agent",
    quorate_config::settings::BACKUP_DIRECTORY,
    quorate_config::settings::CLOSED_FILE,
    "cluster-id",
    "formed",
    "gossip",
    introduced::DIRECTORY,
    quorate_node::LAST_BACKUP_FILE,
    "last-seen",
    quorate_cli::MANAGEMENT_TOKEN_FILE,
    "node-id",
    "raft",
    SelfSigned::DIRECTORY,
];

/// The name of Consul's list of members.
pub(super) const SERF_SNAPSHOT: &str = "local.snapshot";

/// The log and the snapshots in the data directory.
pub(super) fn raft_directory(directory: &Path) -> PathBuf {
    directory.join("raft")
}

/// The file in the data directory that marks its log as belonging to a cluster.
pub(super) fn formed_file(directory: &Path) -> PathBuf {
    directory.join("formed")
}

/// The file in the data directory that stores the id of the log's cluster.
pub(super) fn cluster_file(directory: &Path) -> PathBuf {
    directory.join("cluster-id")
}

/// The file in the data directory whose modification time says when the server last ran.
pub(super) fn last_seen_file(directory: &Path) -> PathBuf {
    directory.join("last-seen")
}

/// The members and keys of gossip in the data directory.
pub(super) fn gossip_directory(directory: &Path) -> PathBuf {
    directory.join("gossip")
}

/// The members and keys of the WAN pool in the data directory.
pub(super) fn wan_directory(directory: &Path) -> PathBuf {
    gossip_directory(directory).join("wan")
}

/// The file in the data directory that keeps the node's id.
pub(super) fn id_file(directory: &Path) -> PathBuf {
    directory.join("node-id")
}

/// What clients have registered.
pub(super) fn agent_directory(directory: &Path) -> PathBuf {
    directory.join("agent")
}

/// Files that were copied together differ in age by less than this.
const COPY_TIME: Duration = Duration::from_secs(60);

/// A directory that this agent has taken over, now or earlier.
pub(crate) struct Adopted {
    /// Whether Consul ran here until a moment ago.
    pub(super) is_recent: bool,
    pub(super) _lock: Box<dyn Send + Sync>,
}

/// The data directory, if this is a client agent and Consul's has run there.
pub(super) fn directory_of_consul(settings: &Settings) -> Option<&Path> {
    let (Mode::Disk(directory), false) = (&settings.mode, settings.cluster.is_server) else { return None };
    let modified = |path: &Path| path.metadata().and_then(|found| found.modified()).ok();
    // Earlier releases ignored Consul's files. What they have stored since must not be replaced.
    let we_ran = modified(&agent_directory(directory)).max(modified(&gossip_directory(directory)));
    let is_consuls = match modified(&serf_snapshot(directory)) {
        _ if adopted_directory(directory).exists() => serf_directory(directory).exists(),
        Some(consul_ran) => we_ran.is_none_or(|we_ran| consul_ran >= we_ran + COPY_TIME),
        // Some units delete that file before each start.
        None => we_ran.is_none() && serf_directory(directory).exists(),
    };
    is_consuls.then_some(directory)
}

/// The record of a takeover from Consul, and the files whose usual names Consul has taken.
pub(super) fn adopted_directory(directory: &Path) -> PathBuf {
    directory.join("adopted")
}

/// The members and keys of Consul's gossip.
pub(super) fn serf_directory(directory: &Path) -> PathBuf {
    directory.join("serf")
}

/// Consul's list of members, which every one of its agents has.
pub(super) fn serf_snapshot(directory: &Path) -> PathBuf {
    serf_directory(directory).join(SERF_SNAPSHOT)
}

/// Creates the directory, or makes an existing one private.
pub(super) fn prepare(host: &Host, directory: &Path) -> io::Result<()> {
    if directory.is_dir() {
        close_to_others(directory);
        return Ok(());
    }
    host.disk.create_directory(directory)
}

/// Makes an existing data directory private. One that also holds other files (`-data-dir=/tmp`) stays as it is: what
/// the agent keeps there is private anyway.
fn close_to_others(directory: &Path) {
    let mut names = std::fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.file_name());
    let is_shared = names.any(|name| !OWN_NAMES.iter().any(|own| name == *own) && name != "lost+found");
    let files =
        [id_file(directory), formed_file(directory), cluster_file(directory)].into_iter().filter(|file| file.is_file());
    make_private(directory, files.chain((!is_shared).then(|| directory.to_owned())));
}

/// Whether there is a log in the directory. An error if the log is Consul's: a server started there would be empty, and
/// the data would seem to be lost.
pub(super) fn has_log(host: &Host, directory: &Path) -> anyhow::Result<bool> {
    let raft = raft_directory(directory);
    let names = match host.disk.list(&raft) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        names => names.with_context(|| raft.display().to_string())?,
    };
    if names.iter().any(|name| name.ends_with(".log")) {
        return Ok(true);
    }
    if let Some(log) = names.iter().find(|name| matches!(name.as_str(), "raft.db" | "wal")) {
        anyhow::bail!(
            "{} holds the data of Consul ({}), which Quorate does not read; to move it: run \"consul snapshot save backup.snap\" \
             while Consul is still running there, start this server with a new -data-dir, then run \"quorate snapshot restore \
             backup.snap\"; or copy from the running Consul with \"quorate import http://OLD:8500\"",
            directory.display(),
            raft.join(log).display()
        );
    }
    Ok(false)
}

/// Continues as the user who owns one of the agent's files. That user could not read what root writes.
pub(super) fn become_owner(file: &Path) -> anyhow::Result<()> {
    let owner = file.metadata().with_context(|| file.display().to_string())?;
    if owner.uid() == Uid::effective().as_raw() {
        return Ok(());
    }
    setgid(owner.gid().into()).and_then(|()| setuid(owner.uid().into())).with_context(|| {
        format!("{} belongs to user {}; run this as that user or as root", file.display(), owner.uid())
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_directory_is_made_private_unless_others_use_it() {
        let directory = std::env::temp_dir().join(format!("quorate-shared-{}", std::process::id()));
        let mode = |path: &Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
        let open = |path: &Path, mode| std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
        let host = Host::real();
        prepare(&host, &directory).unwrap();
        assert_eq!(mode(&directory), 0o700);
        std::fs::write(id_file(&directory), "id").unwrap();
        std::fs::write(directory.join("acl-tokens.json"), "{}").unwrap();
        let open_all = || {
            open(&directory, 0o755);
            open(&id_file(&directory), 0o644);
        };
        open_all();
        prepare(&host, &directory).unwrap();
        assert_eq!((mode(&directory), mode(&id_file(&directory))), (0o700, 0o600));
        open_all();
        std::fs::write(directory.join("somebody's"), "").unwrap();
        prepare(&host, &directory).unwrap();
        assert_eq!((mode(&directory), mode(&id_file(&directory))), (0o755, 0o600));
        std::fs::remove_dir_all(&directory).unwrap();
    }
}
