//! The whole state as one file, for `snapshot save` and `restore`.
//!
//! Archives are written in Consul's format (`quorate_archive`). Those in Quorate's earlier format can still be read:
//! see `upgrade::archive`.

use quorate_state::Record;

pub use quorate_archive::{ArchiveError, Kind, Meta, Next};

use crate::upgrade::archive::{KIND, NativeReader};

/// The most memory that the entries of a restored archive may take, in bytes. They are held in addition to the old
/// state until the restore is complete. This is far more than a server should hold: past a few hundred MB, snapshots
/// and restarts take a long time.
pub const RESTORE_BYTES_MAX: u64 = 4 << 30;

/// What a record takes in memory besides its content, roughly. In an archive it can be as small as a few bytes.
pub const RECORD_BYTES: usize = 200;

/// Reads an archive of either format as it arrives: feed it bytes, take records.
#[derive(Default)]
pub struct ArchiveReader {
    reader: Reader,
    /// Whether the first byte, which decides the format, has arrived.
    has_begun: bool,
}

enum Reader {
    Consul(Box<quorate_archive::ArchiveReader>),
    Native(Box<NativeReader>),
}

impl Default for Reader {
    fn default() -> Self {
        Self::Consul(Box::default())
    }
}

impl ArchiveReader {
    /// Adds the next bytes of the archive.
    pub fn feed(&mut self, bytes: &[u8]) {
        if !self.has_begun && bytes.first() == KIND.file.magic.first() {
            self.reader = Reader::Native(Box::default());
        }
        self.has_begun |= !bytes.is_empty();
        match &mut self.reader {
            Reader::Consul(reader) => reader.feed(bytes),
            Reader::Native(reader) => reader.feed(bytes),
        }
    }

    /// Signals that no more bytes will arrive.
    pub fn end_input(&mut self) {
        match &mut self.reader {
            Reader::Consul(reader) => reader.end_input(),
            Reader::Native(reader) => reader.end_input(),
        }
    }

    /// Continues reading and appends the restored records to `records`. None of them may take effect before
    /// [`Next::End`].
    pub fn next(&mut self, records: &mut Vec<Record>) -> Result<Next, ArchiveError> {
        match &mut self.reader {
            Reader::Consul(reader) => reader.next(records),
            Reader::Native(reader) => reader.next(records),
        }
    }
}
