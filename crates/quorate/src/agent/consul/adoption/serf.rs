//! The file with Consul's gossip snapshot.

use std::io;
use std::ops::Deref;
use std::path::Path;

use anyhow::Context as _;
use quorate_base::{Host, text_file};
use quorate_gossip::pool::SerfSnapshot;

use crate::agent::data_directory::{SERF_SNAPSHOT, serf_directory, serf_snapshot};

/// Consul compacts the file at 256 bytes per member.
const FILE_BYTES_MAX: usize = 16 << 20;

pub(super) struct Snapshot(pub(super) SerfSnapshot);

impl Snapshot {
    pub(super) fn read(host: &Host, directory: &Path) -> anyhow::Result<Self> {
        let path = serf_snapshot(directory);
        let text = text_file::read(&*host.disk, &path, FILE_BYTES_MAX).with_context(|| path.display().to_string())?;
        Ok(Self(SerfSnapshot(text.unwrap_or_default())))
    }

    pub(super) fn write(&self, host: &Host, directory: &Path) -> io::Result<()> {
        text_file::replace(&*host.disk, &serf_directory(directory), SERF_SNAPSHOT, &self.0.0)
    }

    pub(super) fn digest(&self) -> String {
        let digest = ring::digest::digest(&ring::digest::SHA256, self.0.0.as_bytes());
        digest.as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
    }
}

impl Deref for Snapshot {
    type Target = SerfSnapshot;

    fn deref(&self) -> &SerfSnapshot {
        &self.0
    }
}
