//! Snapshots in a directory. Each is written as `.NAME.partial`, and renamed when all of it is on the disk.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;

use crate::TRANSFER_TIMEOUT;
use crate::id::Id;
use crate::retention::Listing;
use crate::snapshot::{Snapshot, create_private};

const PARTIAL: &str = ".partial";

pub(crate) fn store(directory: &Path, snapshot: &Snapshot) -> io::Result<()> {
    remove_abandoned(directory, snapshot.id);
    let name = snapshot.id.name();
    let partial = format!(".{name}{PARTIAL}");
    let mut file = create_private(directory, &partial)?;
    let partial = directory.join(partial);
    let written = snapshot.chunks().try_for_each(|chunk| file.write_all(&chunk?)).and_then(|()| file.sync_all());
    written.and_then(|()| fs::rename(&partial, directory.join(name))).inspect_err(|_| {
        // Best effort: the original failure is the one to report.
        let _ = fs::remove_file(&partial);
    })?;
    File::open(directory)?.sync_all()
}

/// Removes what crashes have left, as far as possible. A recent file may belong to an agent that is still writing.
fn remove_abandoned(directory: &Path, now: Id) {
    let id_of = |name: &str| now.sibling(name.strip_prefix('.')?.strip_suffix(PARTIAL)?);
    for entry in fs::read_dir(directory).into_iter().flatten().map_while(Result::ok) {
        if entry.file_name().to_str().and_then(id_of).is_some_and(|id| now.since(id) > TRANSFER_TIMEOUT) {
            let _ = fs::remove_file(entry.path());
        }
    }
}

/// The siblings of `saved`. Links and directories are never ours.
pub(crate) fn list(directory: &Path, saved: Id) -> io::Result<Listing> {
    let mut listing = Listing::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if let Some(id) = entry.file_name().to_str().and_then(|name| saved.sibling(name))
            && let Some(metadata) = unless_gone(entry.metadata())?.filter(fs::Metadata::is_file)
        {
            listing.insert(id, metadata.len());
        }
    }
    Ok(listing)
}

pub(crate) fn delete(directory: &Path, id: Id) -> io::Result<()> {
    unless_gone(fs::remove_file(directory.join(id.name()))).map(drop)
}

/// A different agent may delete the same files.
fn unless_gone<T>(outcome: io::Result<T>) -> io::Result<Option<T>> {
    match outcome {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}
