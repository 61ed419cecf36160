//! The bytes of a file as they are on disk.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};

pub(super) const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// Reads `len` bytes, or up to the end.
pub(super) fn read_at(mut file: &File, start: u64, len: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.seek(SeekFrom::Start(start))?;
    file.take(len).read_to_end(&mut bytes)?;
    Ok(bytes)
}
