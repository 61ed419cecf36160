//! This node's identity: a UUID that is generated once and stored in the data directory.
//!
//! The Raft log names its servers by their ids, so a directory belongs to one id. A different one in the configuration
//! is refused.
//!
//! Once the log contains a cluster, and before anything is acknowledged, the file `formed` keeps the id a second time,
//! outside the log's directory. At startup, it shows whether a server is new or has lost part of its directory:
//! - its log: it would start empty, and could vote twice in a term;
//! - its `node-id`: with a different id it is a stranger to its own cluster and waits for a leader for ever.
//!
//! Both are refused. The id could be restored automatically, but whatever removed one file may have removed others.
//! Writing the id back takes the operator one line; a wrong guess can't be undone.

use std::io;
use std::path::Path;

use anyhow::Context as _;
use quorate_base::{Host, OpenMode};
use quorate_config::Settings;
use quorate_node::LOST_DATA_REMEDY;
use uuid::Uuid;

use super::data_directory::{cluster_file, directory_of_consul, formed_file, has_log, id_file, raft_directory};

/// The text of a UUID with its line end.
const ID_BYTES: usize = 37;

/// What a data directory says about the node's id.
pub(super) struct Identity {
    id: Uuid,
    is_cached: bool,
}

impl Identity {
    /// The identity of an agent with these settings. In Consul's directory `node_id` overrides the file, as it does for
    /// Consul.
    pub(super) fn of(settings: &Settings, host: &Host, directory: &Path) -> anyhow::Result<Self> {
        match settings.node.id {
            Some(id) if directory_of_consul(settings).is_some() && !has_log(host, directory)? => {
                Ok(Self { id, is_cached: true })
            }
            configured => Self::find(host, directory, configured),
        }
    }

    /// The id kept in `directory`, otherwise the configured one, otherwise a new one for a directory without a log.
    /// Refuses a directory that is incomplete or belongs to Consul. Changes nothing.
    pub(super) fn find(host: &Host, directory: &Path, configured: Option<Uuid>) -> anyhow::Result<Self> {
        let kept = read(host, &id_file(directory))?;
        let formed = read(host, &formed_file(directory))?;
        let has_log = has_log(host, directory)?;
        if let Some(id) = formed.filter(|_| !has_log) {
            anyhow::bail!(
                "{} holds no log, but {} says that server {id} was part of a cluster: its log, its vote and perhaps its \
                 snapshots are gone; {LOST_DATA_REMEDY}",
                raft_directory(directory).display(),
                formed_file(directory).display()
            );
        }
        match (kept, configured, formed) {
            (Some(kept), Some(other), _) if kept != other => anyhow::bail!(
                "{} belongs to node {kept}, but the configuration says {other}; remove node_id or use a new directory",
                directory.display()
            ),
            (Some(id), _, Some(formed)) | (None, Some(id), Some(formed)) if id != formed => anyhow::bail!(
                "the log in {} belongs to server {formed}, according to {}, but the node's id is {id}; write {formed} into {}, \
                 or else {LOST_DATA_REMEDY}",
                raft_directory(directory).display(),
                formed_file(directory).display(),
                id_file(directory).display()
            ),
            (Some(id), _, _) => Ok(Self { id, is_cached: true }),
            (None, Some(id), _) => Ok(Self { id, is_cached: false }),
            (None, None, Some(formed)) => anyhow::bail!(
                "{} is missing, and the log in {} belongs to server {formed}; if nothing else is missing, write {formed} into \
                 the file, otherwise {LOST_DATA_REMEDY}",
                id_file(directory).display(),
                raft_directory(directory).display()
            ),
            (None, None, None) if has_log => anyhow::bail!(
                "{} is missing, and {} holds the log of a server; write that server's id into the file (its log has it at each \
                 start, and the list of peers has it, too), or else {LOST_DATA_REMEDY}",
                id_file(directory).display(),
                raft_directory(directory).display()
            ),
            (None, None, None) => Ok(Self { id: host.random.uuid(), is_cached: false }),
        }
    }

    /// The cluster that the directory belongs to. A single server from a release that predates this file formed its
    /// own cluster, and a cluster takes its first server's id.
    pub(super) fn cluster(host: &Host, directory: &Path) -> anyhow::Result<Option<Uuid>> {
        Ok(read(host, &cluster_file(directory))?.or(read(host, &formed_file(directory))?))
    }

    pub(super) fn id(&self) -> Uuid {
        self.id
    }

    /// Keeps the id in the directory, and gives it.
    pub(super) fn keep(self, host: &Host, directory: &Path) -> anyhow::Result<Uuid> {
        if !self.is_cached {
            write(host, directory, &id_file(directory), self.id)?;
        }
        Ok(self.id)
    }
}

/// Durably records which cluster this server and its log belong to.
pub(super) fn join_cluster(host: &Host, directory: &Path, id: Uuid, cluster: Uuid) -> anyhow::Result<()> {
    if read(host, &cluster_file(directory))? != Some(cluster) {
        write(host, directory, &cluster_file(directory), cluster)?;
    }
    mark_formed(host, directory, id)
}

fn mark_formed(host: &Host, directory: &Path, id: Uuid) -> anyhow::Result<()> {
    let path = formed_file(directory);
    if read(host, &path)? != Some(id) {
        write(host, directory, &path, id)?;
    }
    Ok(())
}

fn read(host: &Host, path: &Path) -> anyhow::Result<Option<Uuid>> {
    let file = match host.disk.open(path, OpenMode::Read) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        file => file.with_context(|| path.display().to_string())?,
    };
    let mut text = [0; ID_BYTES];
    let length = file.read_at(&mut text, 0).with_context(|| path.display().to_string())?;
    let id = std::str::from_utf8(&text[..length]).ok().and_then(|text| Uuid::try_parse(text.trim()).ok());
    match id {
        Some(id) => Ok(Some(id)),
        None => anyhow::bail!("{} does not contain a UUID; write the id back into it", path.display()),
    }
}

/// Writes the file under a temporary name, syncs and renames it, so that a crash leaves a whole file or none.
fn write(host: &Host, directory: &Path, path: &Path, id: Uuid) -> anyhow::Result<()> {
    let temporary = path.with_extension("new");
    let write = || {
        let file = host.disk.open(&temporary, OpenMode::Replace)?;
        file.write_at(format!("{id}\n").as_bytes(), 0)?;
        file.sync()?;
        host.disk.rename(&temporary, path)?;
        host.disk.sync_directory(directory)
    };
    write().with_context(|| path.display().to_string())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_base::MemoryDisk;
    use quorate_transcript::{contents, fixtures, frozen};

    use super::*;

    fn find(host: &Host, directory: &Path, configured: Option<Uuid>) -> anyhow::Result<Uuid> {
        Identity::find(host, directory, configured)?.keep(host, directory)
    }

    #[test]
    fn an_id_is_drawn_once_and_kept() {
        let host = Host { disk: Arc::new(MemoryDisk::new(1 << 20)), ..Host::real() };
        let directory = Path::new("/data");
        host.disk.create_directory(directory).unwrap();
        let first = find(&host, directory, None).unwrap();
        assert_eq!(find(&host, directory, None).unwrap(), first);
        assert_eq!(find(&host, directory, Some(first)).unwrap(), first);
        let refusal = find(&host, directory, Some(Uuid::from_u128(1))).unwrap_err().to_string();
        assert!(refusal.contains(&first.to_string()), "{refusal}");
    }

    #[test]
    fn a_directory_that_lost_a_part_is_refused_with_the_file_and_the_remedy() {
        let host = Host { disk: Arc::new(MemoryDisk::new(1 << 20)), ..Host::real() };
        let directory = Path::new("/data");
        let log = Path::new("/data/raft/0000000000000000.log");
        let id = find(&host, directory, None).unwrap();
        host.disk.open(log, OpenMode::CreateNew).unwrap();
        // With or without the `formed` file, the log's owner is unknown if the id is missing.
        let refused = |configured| find(&host, directory, configured).unwrap_err().to_string();
        host.disk.remove(Path::new("/data/node-id")).unwrap();
        assert!(refused(None).starts_with("/data/node-id is missing"));
        mark_formed(&host, directory, id).unwrap();
        assert!(refused(None).starts_with("/data/node-id is missing") && refused(None).contains(&id.to_string()));
        assert!(refused(Some(Uuid::from_u128(1))).contains(&id.to_string()));
        assert_eq!(find(&host, directory, Some(id)).unwrap(), id);
        assert_eq!(find(&host, directory, None).unwrap(), id);
        host.disk.remove(log).unwrap();
        let text = refused(None);
        assert!(
            text.starts_with("/data/raft holds no log") && text.contains("/data/formed") && text.contains("older copy")
        );
    }

    #[test]
    fn a_directory_of_consul_is_refused_with_the_way_to_move_over() {
        let host = Host { disk: Arc::new(MemoryDisk::new(1 << 20)), ..Host::real() };
        let directory = Path::new("/data");
        host.disk.open(Path::new("/data/raft/raft.db"), OpenMode::CreateNew).unwrap();
        let refusal = find(&host, directory, None).unwrap_err().to_string();
        for part in ["/data holds the data of Consul (/data/raft/raft.db)", "consul snapshot save", "quorate import"] {
            assert!(refusal.contains(part), "{refusal}");
        }
        // A server that an earlier release started there has data of its own by now.
        host.disk.open(Path::new("/data/raft/0000000000000000.log"), OpenMode::CreateNew).unwrap();
        assert!(find(&host, directory, Some(Uuid::from_u128(1))).is_ok());
    }

    #[test]
    fn a_spoiled_file_is_named() {
        let host = Host { disk: Arc::new(MemoryDisk::new(1 << 20)), ..Host::real() };
        host.disk.create_directory(Path::new("/data")).unwrap();
        let file = host.disk.open(Path::new("/data/node-id"), OpenMode::Replace).unwrap();
        file.write_at(b"nonsense", 0).unwrap();
        assert!(find(&host, Path::new("/data"), None).unwrap_err().to_string().starts_with("/data/node-id "));
    }

    /// These files have no version: each is a UUID and a newline, and any other content is refused.
    #[test]
    fn the_files_of_version_1_are_read_and_written_as_ever() {
        let id = Uuid::from_u128(0x1111_2222_3333_4444_5555_6666_7777_8888);
        let directory = Path::new("/data");
        let written = Host { disk: Arc::new(MemoryDisk::default()), ..Host::real() };
        find(&written, directory, Some(id)).unwrap();
        mark_formed(&written, directory, id).unwrap();
        let folder = fixtures(env!("CARGO_MANIFEST_DIR"), 1);
        for path in [id_file(directory), formed_file(directory)] {
            let file = written.disk.open(&path, OpenMode::Read).unwrap();
            let mut bytes = vec![0; file.length().unwrap() as usize];
            file.read_exact_at(&mut bytes, 0).unwrap();
            frozen(&folder.join(path.file_name().unwrap()), &bytes);
        }

        let kept = Host { disk: Arc::new(MemoryDisk::default()), ..Host::real() };
        for (name, bytes) in contents(&folder) {
            kept.disk.open(&directory.join(name), OpenMode::CreateNew).unwrap().write_at(&bytes, 0).unwrap();
        }
        // What `formed` speaks of.
        kept.disk.open(Path::new("/data/raft/0000000000000000.log"), OpenMode::CreateNew).unwrap();
        assert_eq!(find(&kept, directory, None).unwrap(), id);
        assert_eq!(read(&kept, &formed_file(directory)).unwrap(), Some(id));
    }
}
