//! `snapshot save`, and reading the files of snapshots.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use quorate_api::client::SnapshotStream;
use quorate_protocol::archive::{ArchiveError, ArchiveReader, Next};
use quorate_state::Record;

use super::doctor::{Freshness, report_backup};
use super::output::{Failure, at_most_one, note, print};
use crate::flags::SnapshotFlags;

/// The chunk size for reading a file.
pub(super) const CHUNK_BYTES: usize = 64 * 1024;

/// Saves the state to a file, which gets its final name only after it is complete and verified.
pub(super) async fn save(flags: SnapshotFlags) -> Result<(), Failure> {
    let path = file_of(flags.arguments)?;
    let client = flags.http.client().await?;
    let query = flags.http.query();
    let snapshot = client.snapshot_save(&query).await.map_err(Failure::of("Error saving snapshot"))?;
    let index = snapshot.index;
    let freshness = Freshness::of(&query, &snapshot);
    let mut name = path.clone().into_os_string();
    name.push(".unverified");
    let unverified = PathBuf::from(name);
    let saved = save_as(snapshot.value, &unverified, &path).await;
    if saved.is_err() {
        // Best effort: the original failure is the one to report.
        let _ = std::fs::remove_file(&unverified);
    }
    saved?;
    if let Err(why) = report_backup(&client, freshness).await {
        note(format!("Warning: `quorate doctor` won't count this snapshot as a backup, because {why}"));
    }
    print(format!("Saved and verified snapshot to index {index}"))
}

async fn save_as(mut snapshot: SnapshotStream, unverified: &Path, path: &Path) -> Result<(), Failure> {
    let written = "Error writing unverified snapshot file";
    // Only the owner may read it, because it contains all data. The mode applies to new files only, so a file that an
    // earlier attempt left is removed; if that fails, so does the next line.
    let _ = std::fs::remove_file(unverified);
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(unverified);
    let mut file = file.map_err(|error| Failure::new(format!("{written}: open {}: {error}", unverified.display())))?;
    while let Some(chunk) = snapshot.chunk().await.map_err(Failure::of("Error saving snapshot"))? {
        file.write_all(&chunk).map_err(Failure::of(written))?;
    }
    file.sync_all().map_err(Failure::of(written))?;
    read_archive(&mut File::open(unverified).map_err(Failure::of(written))?, |_, _| {})
        .map_err(Failure::of("Error verifying snapshot file"))?;
    let renamed = format!("Error renaming {:?} to {:?}", unverified.display(), path.display());
    std::fs::rename(unverified, path).map_err(Failure::of(&renamed))?;
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    File::open(directory).and_then(|directory| directory.sync_all()).map_err(Failure::of(&renamed))
}

/// Kinds of entries with their counts, in one line.
pub(super) fn listed(things: &BTreeMap<impl std::fmt::Display, u64>) -> String {
    let things: Vec<String> = things.iter().map(|(what, count)| format!("{count} {what}")).collect();
    things.join(", ")
}

pub(super) fn file_of(arguments: Vec<std::ffi::OsString>) -> Result<PathBuf, Failure> {
    at_most_one(arguments)?.map(PathBuf::from).ok_or_else(|| Failure::new("Missing FILE argument"))
}

pub(super) fn cannot_open(path: &Path, error: &io::Error) -> Failure {
    Failure::new(format!("Error opening snapshot file: open {}: {error}", path.display()))
}

/// Why a snapshot can't be read.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReadError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Archive(#[from] ArchiveError),
}

/// Reads a whole archive, and calls `show` with each entry and its records.
pub(super) fn read_archive(file: &mut File, mut show: impl FnMut(&Next, &[Record])) -> Result<(), ReadError> {
    let mut archive = ArchiveReader::default();
    let mut chunk = vec![0; CHUNK_BYTES];
    let mut records = Vec::new();
    loop {
        records.clear();
        match archive.next(&mut records)? {
            Next::End => return Ok(()),
            Next::Starved => match file.read(&mut chunk)? {
                0 => archive.end_input(),
                length => archive.feed(&chunk[..length]),
            },
            next => show(&next, &records),
        }
    }
}
