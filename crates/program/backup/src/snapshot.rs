//! Downloads a snapshot into a scratch file, and verifies it.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use quorate_api::client::{Client, Query, SnapshotStream};
use quorate_archive::{ArchiveReader, Next};
use quorate_base::Host;
use tokio::sync::mpsc;

use crate::id::Id;
use crate::{in_time, offload};

/// How long the agent may send nothing in the middle of a snapshot.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);

/// The chunk size for reading a file.
const CHUNK_BYTES: u64 = 64 * 1024;

/// A verified snapshot. Its scratch file has no name, so not even a crash leaves it behind.
#[derive(Clone, Debug)]
pub struct Snapshot {
    pub id: Id,
    /// The index at which it was taken.
    pub index: u64,
    pub bytes: u64,
    file: Arc<File>,
}

impl Snapshot {
    /// Takes a snapshot of `datacenter`, which is the one that the client asks.
    pub fn take<'a>(
        client: &'a Client,
        query: &'a Query,
        datacenter: &'a str,
        scratch: &'a Path,
    ) -> BoxFuture<'a, Result<Self>> {
        Box::pin(in_time(async move {
            let mut snapshot = Self::begin(scratch).await?;
            let answer = client.snapshot_save(query).await.map_err(plain)?;
            snapshot.index = answer.index;
            snapshot.download(answer.value, scratch).await?;
            snapshot.finish(datacenter).await
        }))
    }

    /// Takes a snapshot of `datacenter` from the pieces of its archive.
    pub fn collect<'a>(
        index: u64,
        mut pieces: mpsc::Receiver<Bytes>,
        datacenter: &'a str,
        scratch: &'a Path,
    ) -> BoxFuture<'a, Result<Self>> {
        Box::pin(in_time(async move {
            let mut snapshot = Self { index, ..Self::begin(scratch).await? };
            while let Some(piece) = pieces.recv().await {
                snapshot.append(piece, scratch).await?;
            }
            snapshot.finish(datacenter).await
        }))
    }

    /// An empty one, whose id has only the time.
    async fn begin(scratch: &Path) -> Result<Self> {
        let directory = scratch.to_owned();
        let file = offload(move || Ok(scratch_file(&directory)?)).await.with_context(|| unwritable(scratch))?;
        Ok(Self { id: Id::new(Host::real().wall.now_ms(), "", ""), index: 0, bytes: 0, file: Arc::new(file) })
    }

    async fn append(&mut self, chunk: Bytes, scratch: &Path) -> Result<()> {
        self.bytes += chunk.len() as u64;
        let file = self.file.clone();
        offload(move || Ok((&*file).write_all(&chunk)?)).await.with_context(|| unwritable(scratch))
    }

    async fn finish(self, datacenter: &str) -> Result<Self> {
        let datacenter = datacenter.to_owned();
        offload(move || Ok(Self { id: Id::new(self.id.time_ms(), &datacenter, &self.verify()?), ..self })).await
    }

    async fn download(&mut self, mut stream: SnapshotStream, scratch: &Path) -> Result<()> {
        loop {
            let chunk = tokio::time::timeout(STALL_TIMEOUT, stream.chunk()).await.ok();
            let chunk = chunk.with_context(|| format!("the agent sent nothing for {STALL_TIMEOUT:?}"))?;
            let Some(chunk) = chunk.map_err(plain)? else { return Ok(()) };
            self.append(chunk, scratch).await?;
        }
    }

    /// Reads every entry, as a restore does. Returns the cluster's id, which is empty in Consul's snapshots.
    fn verify(&self) -> Result<String> {
        let mut cluster = String::new();
        let mut archive = ArchiveReader::default();
        let mut chunks = self.chunks();
        loop {
            match archive.next(&mut Vec::new())? {
                Next::End => return Ok(cluster),
                Next::Starved => match chunks.next() {
                    Some(chunk) => archive.feed(&chunk?),
                    None => archive.end_input(),
                },
                Next::Meta(meta) => cluster = meta.cluster,
                Next::Entry { .. } | Next::Assembled(_) => {}
            }
        }
    }

    pub(crate) fn chunks(&self) -> impl Iterator<Item = io::Result<Vec<u8>>> {
        (0..self.bytes.div_ceil(CHUNK_BYTES)).map(|number| self.read(number * CHUNK_BYTES, CHUNK_BYTES))
    }

    pub(crate) fn read(&self, offset: u64, bytes_max: u64) -> io::Result<Vec<u8>> {
        let mut chunk = vec![0; bytes_max.min(self.bytes - offset) as usize];
        self.file.read_exact_at(&mut chunk, offset).map(|()| chunk)
    }
}

/// The client's messages contain their causes already.
fn plain(error: quorate_api::client::Error) -> anyhow::Error {
    anyhow::Error::msg(error.to_string())
}

fn unwritable(scratch: &Path) -> String {
    format!("can't write a scratch file in {}", scratch.display())
}

fn scratch_file(directory: &Path) -> io::Result<File> {
    let name = format!(".quorate-{}.tmp", Host::real().random.uuid());
    let file = create_private(directory, &name)?;
    std::fs::remove_file(directory.join(name)).map(|()| file)
}

/// Creates a file, and its directory if needed. Only the owner may read them: a snapshot has the secrets of all tokens.
pub(crate) fn create_private(directory: &Path, name: &str) -> io::Result<File> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    OpenOptions::new().read(true).write(true).create_new(true).mode(0o600).open(directory.join(name))
}
