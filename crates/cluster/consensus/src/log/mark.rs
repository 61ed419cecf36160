//! A lower bound on what is durable, written next to the log. It survives even if the end of the log doesn't.
//!
//! From the log alone, a torn tail looks the same as an end that was cut off later: in both cases records are missing.
//! So after each batch is synced, the position where it *began* is written to a separate file, in place and without a
//! sync. After a power failure this mark may therefore be older than the truth, but never newer. Everything before that
//! position is durable, because a batch begins only after the previous one was synced; at startup the log must reach
//! it. The mark does not vouch for the batch itself: if that is incomplete, it counts as torn.
//!
//! A missing or incomplete mark vouches for nothing. A mark of a newer version vouches for something that this program
//! can't know, so the start is refused. A mark of the first release is read, and replaced after the first batch.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_base::framing::head::{BadHead, FileKind};
use quorate_base::{Disk, File, OpenMode};

use crate::codec::{Reader, put_u64};
use crate::error::{LogError, StartError};
use crate::log::legacy;
use crate::log::segment::Segment;

/// The name of the file.
pub(crate) const NAME: &str = "durable";

/// The version of the format. A reader refuses a newer one.
const VERSION: u32 = 1;

const KIND: FileKind = FileKind {
    magic: *b"QRMARK\r\n",
    newest_version: VERSION,
    fields_bytes_max: SECTOR_BYTES - FileKind::head_bytes(0),
};

/// The file's length.
const BYTES: usize = FileKind::head_bytes(24);

/// Disks write a sector as a whole, so the mark fits into one in every version.
const SECTOR_BYTES: usize = 512;

/// A position before which the log is durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Mark {
    /// The log file.
    pub(crate) sequence: u64,
    /// The salt of that file.
    pub(crate) salt: u64,
    /// The position in the file. All earlier files are durable as a whole.
    pub(crate) offset: u64,
    /// Whether the first release wrote it, so that no batch has been written since the conversion began.
    pub(crate) is_legacy: bool,
}

impl Mark {
    /// The mark for `offset` in this file.
    pub(crate) fn new(segment: &Segment, offset: u64) -> Self {
        Self { sequence: segment.sequence, salt: segment.salt, offset, is_legacy: false }
    }

    fn encode(self) -> Vec<u8> {
        let mut fields = Vec::with_capacity(BYTES);
        put_u64(&mut fields, self.sequence);
        put_u64(&mut fields, self.salt);
        put_u64(&mut fields, self.offset);
        let mut out = Vec::with_capacity(BYTES);
        KIND.put_head(VERSION, &fields, &mut out);
        out
    }

    /// The mark in these bytes, or `None` if there is no valid one. `Err` has the version if it is a newer one.
    fn decode(bytes: &[u8]) -> Result<Option<Self>, u32> {
        let (fields, is_legacy) = match KIND.read_head(bytes) {
            Ok(head) => (Some(head.fields), false),
            Err(BadHead::Version(version)) => return Err(version),
            Err(BadHead::Foreign | BadHead::Broken(_)) => (legacy::mark_fields(bytes, KIND.magic), true),
        };
        let decode = |mut from: Reader<'_>| {
            Some(Self { sequence: from.u64()?, salt: from.u64()?, offset: from.u64()?, is_legacy })
        };
        Ok(fields.map(Reader::new).and_then(decode))
    }
}

/// The mark in a directory, if there is one.
pub(crate) fn read(disk: &dyn Disk, directory: &Path) -> Result<Option<Mark>, StartError> {
    let path = directory.join(NAME);
    let at_file = |source| StartError::Io { path: path.display().to_string(), source };
    let file = match disk.open(&path, OpenMode::Read) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(at_file(error)),
    };
    let mut bytes = [0; SECTOR_BYTES];
    let read = file.read_at(&mut bytes, 0).map_err(at_file)?;
    Mark::decode(&bytes[..read])
        .map_err(|version| LogError::Version { file: path.display().to_string(), version, newest: VERSION }.into())
}

/// Writes marks.
pub(crate) struct Marker {
    path: PathBuf,
    file: Option<Arc<dyn File>>,
}

impl Marker {
    /// Opens the file, creating it if necessary, so that writing a mark later needs no space and no sync.
    pub(crate) fn open(disk: &dyn Disk, directory: &Path) -> io::Result<Self> {
        let path = directory.join(NAME);
        let file = match disk.open(&path, OpenMode::Edit) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let file = disk.open(&path, OpenMode::CreateNew)?;
                file.write_at(&[0; BYTES], 0)?;
                file.sync()?;
                disk.sync_directory(directory)?;
                file
            }
            Err(error) => return Err(error),
        };
        Ok(Self { path, file: Some(file) })
    }

    /// Records that everything before this position is durable. An older mark is still true, so a failure only ends the
    /// updates.
    pub(crate) fn set(&mut self, mark: Mark) {
        let Some(file) = &self.file else { return };
        if let Err(error) = file.write_at(&mark.encode(), 0) {
            tracing::warn!("{} is no longer updated: {error}", self.path.display());
            self.file = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_is_read_back_and_a_damaged_one_is_not() {
        let mark = Mark { sequence: 7, salt: u64::MAX, offset: 4096, is_legacy: false };
        let bytes = mark.encode();
        assert_eq!((bytes.len(), Mark::decode(&bytes)), (BYTES, Ok(Some(mark))));
        for byte in 0..BYTES {
            let mut changed = bytes.clone();
            changed[byte] ^= 0x10;
            assert_eq!(Mark::decode(&changed), Ok(None));
            assert_eq!(Mark::decode(&bytes[..byte]), Ok(None));
        }
        let mut newer = Vec::new();
        KIND.put_head(2, &[0; 24], &mut newer);
        assert_eq!(Mark::decode(&newer), Err(2));
    }
}
