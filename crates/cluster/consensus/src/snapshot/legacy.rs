//! Snapshot files in the first framing of version 1, which the first release wrote. They are only read, and converted
//! at startup. `docs/internals/framing.md` draws them.

use std::io::{self, BufReader, Read};
use std::sync::Arc;

use quorate_base::File;

use crate::application::{SNAPSHOT_RECORD_BYTES_MAX, SnapshotError};
use crate::codec::{self, Reader};
use crate::log::legacy::head_fields;
use crate::snapshot::format::{KIND, SnapshotMeta};

/// The fixed part of the header. The membership follows it.
const HEADER_BYTES: usize = 64;

/// Where the header has the length of the membership.
const MEMBERSHIP_LENGTH_AT: usize = 16;

/// Stands in place of a record's length at the end.
const END: u32 = u32::MAX;

/// How much is read at a time.
const CHUNK_BYTES: usize = 256 << 10;

/// Reads such a file's records and checks each. Reaching the end proves that the whole file is intact.
pub(super) struct LegacyReader {
    input: BufReader<Cursor>,
    name: String,
    /// How many bytes were taken, and their checksum.
    offset: u64,
    checksum: u32,
    records: u64,
    /// The bytes taken last.
    taken: Vec<u8>,
}

impl LegacyReader {
    /// Reads the header; `None` if it is not an intact one of this framing.
    pub(super) fn open(file: Arc<dyn File>, name: &str) -> Result<Option<(Self, SnapshotMeta)>, SnapshotError> {
        let input = BufReader::with_capacity(CHUNK_BYTES, Cursor { file, offset: 0 });
        let mut reader = Self { input, name: name.to_owned(), offset: 0, checksum: 0, records: 0, taken: Vec::new() };
        match reader.header() {
            Ok(meta) => Ok(meta.map(|meta| (reader, meta))),
            Err(SnapshotError::Damaged { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn header(&mut self) -> Result<Option<SnapshotMeta>, SnapshotError> {
        let mut header = self.take(HEADER_BYTES)?.to_vec();
        let length = Reader::new(&header[MEMBERSHIP_LENGTH_AT..]).u32().map(|length| length as usize);
        let Some(length) = length.filter(|length| *length <= KIND.file.fields_bytes_max) else { return Ok(None) };
        header.extend_from_slice(self.take(length)?);
        Ok(decode_header(&header))
    }

    /// Moves on to the next record. At the end it returns the checksum of the file instead.
    pub(super) fn advance(&mut self) -> Result<Option<u32>, SnapshotError> {
        let start = self.offset;
        let length = u32::from_le_bytes(self.array()?);
        if length == END {
            return self.end(start).map(Some);
        }
        if length as usize > SNAPSHOT_RECORD_BYTES_MAX {
            return Err(self.damaged(start, "the length of a record"));
        }
        let checksum = u32::from_le_bytes(self.array()?);
        if crc32c::crc32c_append(crc32c::crc32c(&length.to_le_bytes()), self.take(length as usize)?) != checksum {
            return Err(self.damaged(start, "the checksum does not match"));
        }
        self.records += 1;
        Ok(None)
    }

    fn end(&mut self, start: u64) -> Result<u32, SnapshotError> {
        let records = u64::from_le_bytes(self.array()?);
        let checksum = self.checksum;
        if u32::from_le_bytes(self.array()?) != checksum || records != self.records {
            return Err(self.damaged(start, "its end does not match its records"));
        }
        match self.input.read(&mut [0]) {
            Ok(0) => Ok(checksum),
            Ok(_) => Err(self.damaged(self.offset, "there are bytes after its end")),
            Err(source) => Err(SnapshotError::Io { file: self.name.clone(), source }),
        }
    }

    /// The record that [`Self::advance`] moved on to.
    pub(super) fn record(&self) -> &[u8] {
        &self.taken
    }

    /// How many bytes of the file were read.
    pub(super) fn offset(&self) -> u64 {
        self.offset
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], SnapshotError> {
        let mut array = [0; N];
        array.copy_from_slice(self.take(N)?);
        Ok(array)
    }

    fn take(&mut self, length: usize) -> Result<&[u8], SnapshotError> {
        self.taken.clear();
        let read = self.input.by_ref().take(length as u64).read_to_end(&mut self.taken);
        let read = read.map_err(|source| SnapshotError::Io { file: self.name.clone(), source })?;
        self.offset += read as u64;
        if read < length {
            return Err(self.damaged(self.offset, "the file ends early"));
        }
        self.checksum = crc32c::crc32c_append(self.checksum, &self.taken);
        Ok(&self.taken)
    }

    fn damaged(&self, offset: u64, what: &str) -> SnapshotError {
        SnapshotError::Damaged { file: self.name.clone(), offset, what: what.to_owned() }
    }
}

fn decode_header(header: &[u8]) -> Option<SnapshotMeta> {
    let mut fields = Reader::new(head_fields(header, KIND.file.magic)?);
    let _membership_length = fields.u32()?;
    let last = codec::log_id(&mut fields)??;
    let membership_at = codec::log_id(&mut fields)?;
    let mut rest = Reader::new(header.get(HEADER_BYTES..)?);
    let membership = codec::membership(&mut rest)?;
    rest.end()?;
    Some(SnapshotMeta { last, membership_at, membership })
}

/// Reads a file from its beginning to its end.
struct Cursor {
    file: Arc<dyn File>,
    offset: u64,
}

impl Read for Cursor {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read_at(buffer, self.offset)?;
        self.offset += read as u64;
        Ok(read)
    }
}
