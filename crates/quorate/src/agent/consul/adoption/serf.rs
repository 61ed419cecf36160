//! The file with Consul's gossip snapshot.

use std::io;
use std::path::Path;

use anyhow::Context as _;
use quorate_base::{Host, text_file};
use quorate_gossip::pool::SerfSnapshot;

use crate::agent::data_directory::{SERF_SNAPSHOT, serf_directory, serf_snapshot};

/// Consul compacts the file at 256 bytes per member.
const FILE_BYTES_MAX: usize = 16 << 20;

pub(super) fn read(host: &Host, directory: &Path) -> anyhow::Result<SerfSnapshot> {
    let path = serf_snapshot(directory);
    let bytes =
        text_file::read_bytes(&*host.disk, &path, FILE_BYTES_MAX).with_context(|| path.display().to_string())?;
    Ok(SerfSnapshot(text_file::decode_foreign(&bytes.unwrap_or_default())))
}

pub(super) fn write(host: &Host, directory: &Path, snapshot: &SerfSnapshot) -> io::Result<()> {
    text_file::replace(&*host.disk, &serf_directory(directory), SERF_SNAPSHOT, &snapshot.0)
}

pub(super) fn digest(snapshot: &SerfSnapshot) -> String {
    let digest = ring::digest::digest(&ring::digest::SHA256, snapshot.0.as_bytes());
    quorate_base::hex(digest.as_ref())
}
