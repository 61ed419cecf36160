//! Rewrites the log files of the first release in today's framing.
//!
//! Each file is written under a temporary name, synced, and renamed over the old one. Both hold the same records at the
//! same offsets ([`legacy`](super::legacy)), so a crash at any step leaves a log that reads the same, and the next
//! start converts what is left.

use std::io;
use std::path::Path;

use quorate_base::Disk;

use crate::log::record;
use crate::log::segment::{HEADER_BYTES, Header, Segment};
use crate::log::window::{Window, written_end};

/// How much is written at a time.
const WRITE_BYTES: usize = 1 << 20;

/// Replaces a file, which recovery has checked and freed of a torn tail. If this fails, the old file stays.
/// Sync the directory before writing to the new one.
pub(crate) fn convert(disk: &dyn Disk, directory: &Path, old: &Segment) -> io::Result<()> {
    let header = Header { sequence: old.sequence, capacity: old.capacity, salt: old.salt };
    let new = Segment::prepare(disk, directory, header, true)?;
    if let Err(error) = copy_records(old, &new).and_then(|()| disk.rename(&new.path, &old.path)) {
        // Best effort: whatever stays is removed at the next start.
        let _ = disk.remove(&new.path);
        return Err(error);
    }
    Ok(())
}

fn copy_records(old: &Segment, new: &Segment) -> io::Result<()> {
    let mut window = Window::new(old);
    let mut written = HEADER_BYTES;
    let mut buffer = Vec::new();
    let mut offset = written;
    while let Ok(decoded) = window.record(offset)? {
        record::encode(&decoded.record, new.place(offset), decoded.batch_start, &mut buffer);
        offset += decoded.length as u64;
        if written + buffer.len() as u64 != offset {
            return Err(io::Error::other(format!("the record before byte {offset} would change its length")));
        }
        if buffer.len() >= WRITE_BYTES {
            new.file.write_at(&buffer, written)?;
            written = offset;
            buffer.clear();
        }
    }
    if written_end(old, offset)? != offset {
        return Err(io::Error::other(format!("the record at byte {offset} could not be read a second time")));
    }
    new.file.write_at(&buffer, written)?;
    new.file.sync()
}
