//! Copies a server's binary logs into one file on this machine, which `mysqlbinlog` can read.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_topology::Gtids;

use super::{Actor, Outcome};
use crate::wire::{BINLOG_DUMP, Dump, dump_request};

/// How each binary log begins.
const MAGIC: &[u8] = b"\xfebin";
/// How much is written at a time.
const CHUNK_BYTES: usize = 1 << 20;
/// Says that we understand checksums and all of MariaDB's events. Otherwise the server refuses, or replaces them.
const CAPABILITIES: &str = "SET @master_binlog_checksum = @@global.binlog_checksum, \
    @source_binlog_checksum = @@global.binlog_checksum, @mariadb_slave_capability = 4";

impl Actor<'_> {
    pub(super) async fn save_binlogs(&mut self, path: &Path, shared: Option<&Gtids>) -> Outcome {
        let (first, bytes) = self.first_unshared_log(shared).await?;
        let own_path = path.to_owned();
        let file = Arc::new(self.on_disk(path, move || create(own_path, bytes)).await?);
        self.connection.run(CAPABILITIES).await?;
        self.connection.link.command(BINLOG_DUMP, &dump_request(&first)).await?;
        let mut dump = Dump::default();
        let mut chunk = MAGIC.to_vec();
        let mut written = 0;
        loop {
            let events = dump.feed(self.connection.link.receive().await?)?;
            let is_last = events.map(|events| chunk.extend_from_slice(events)).is_none();
            if chunk.len() < CHUNK_BYTES && !is_last {
                continue;
            }
            written += chunk.len() as u64;
            if written > bytes.saturating_add(CHUNK_BYTES as u64) {
                return Err("the server sends more than its binary logs have".into());
            }
            let file = file.clone();
            let chunk = std::mem::take(&mut chunk);
            self.on_disk(path, move || (&*file).write_all(&chunk).and_then(|()| file.sync_data())).await?;
            if is_last {
                self.notes.push(format!("{written} bytes, from {first} on"));
                return Ok(());
            }
        }
    }

    /// The newest binary log before which there is nothing to save, and its size with that of all later ones.
    async fn first_unshared_log(&mut self, shared: Option<&Gtids>) -> Outcome<(String, u64)> {
        let logs = self.connection.query("SHOW BINARY LOGS").await?;
        let logs: Vec<_> =
            logs.iter().map(|it| (it.text("log_name"), it.number::<u64>("file_size").unwrap_or(0))).collect();
        let mut bytes = 0_u64;
        for (number, (name, size)) in logs.into_iter().enumerate().rev() {
            bytes = bytes.saturating_add(size);
            let is_first = match shared {
                Some(shared) => self.before_log(&name).await?.is_some_and(|before| before.without(shared).is_empty()),
                None => number == 0,
            };
            if is_first {
                return Ok((name, bytes));
            }
        }
        Err("some of its own transactions are in no binary log any more".into())
    }

    async fn on_disk<T: Send + 'static>(
        &mut self,
        path: &Path,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> Outcome<T> {
        let result = self.connector.host.offload(work).await.unwrap_or_else(|| Err(io::ErrorKind::Interrupted.into()));
        Ok(result.map_err(|error| format!("{}: {error}", path.display()))?)
    }
}

/// A new file that only we can read. Quorate's own data may be on the same disk, so half of its free space must be left.
fn create(path: PathBuf, bytes: u64) -> io::Result<File> {
    let directory = path.parent().ok_or(io::ErrorKind::InvalidInput)?;
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    let disk = rustix::fs::statvfs(directory)?;
    if bytes > disk.f_bavail.saturating_mul(disk.f_frsize) / 2 {
        return Err(io::Error::other(format!("{bytes} bytes would take more than half of the free space")));
    }
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path)?;
    File::open(directory)?.sync_all()?;
    Ok(file)
}
