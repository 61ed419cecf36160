//! Writes and reads one snapshot file in chunks, so that neither needs more memory than a chunk and a record.

use std::convert::Infallible;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_base::File;
use quorate_base::framing::stream::{Part, StreamReader, StreamWriter, Unreadable};

use crate::application::{SNAPSHOT_RECORD_BYTES_MAX, SnapshotError, SnapshotRecords, SnapshotSink, SnapshotSource};
use crate::protocol::SnapshotIdentity;
use crate::snapshot::format::{self, SnapshotMeta};
use crate::snapshot::legacy::LegacyReader;

/// How much is written or read at a time.
const CHUNK_BYTES: usize = 256 << 10;

/// A snapshot file that can be read and sent.
#[derive(Clone)]
pub(crate) struct SnapshotFile {
    /// The file itself.
    pub(crate) file: Arc<dyn File>,
    pub(crate) path: PathBuf,
    /// What it covers.
    pub(crate) meta: Arc<SnapshotMeta>,
    pub(crate) identity: SnapshotIdentity,
    /// Whether it has the framing of the first release.
    pub(crate) is_legacy: bool,
}

/// Writes a snapshot to an empty file.
pub(crate) struct SnapshotWriter {
    file: Arc<dyn File>,
    stream: StreamWriter,
    /// What is not in the file yet.
    buffer: Vec<u8>,
    /// How many bytes are in the file.
    written: u64,
}

impl SnapshotWriter {
    pub(crate) fn new(file: Arc<dyn File>, meta: &SnapshotMeta) -> Self {
        let mut buffer = Vec::with_capacity(CHUNK_BYTES);
        let stream = StreamWriter::begin(&format::KIND, format::VERSION, &format::encode_meta(meta), &mut buffer);
        Self { file, stream, buffer, written: 0 }
    }

    /// Writes the end and makes the file durable. Returns its length and checksum.
    pub(crate) fn finish(mut self) -> io::Result<(u64, u32)> {
        let checksum = self.stream.finish(&mut self.buffer);
        flush(&*self.file, &mut self.buffer, &mut self.written)?;
        self.file.sync()?;
        Ok((self.written, checksum))
    }
}

fn flush(file: &dyn File, buffer: &mut Vec<u8>, written: &mut u64) -> io::Result<()> {
    file.write_at(buffer, *written)?;
    *written += buffer.len() as u64;
    buffer.clear();
    Ok(())
}

impl SnapshotSink for SnapshotWriter {
    fn record(&mut self, bytes: &[u8]) -> io::Result<()> {
        if bytes.len() > SNAPSHOT_RECORD_BYTES_MAX {
            let what =
                format!("a snapshot record has {} bytes, and the limit is {SNAPSHOT_RECORD_BYTES_MAX}", bytes.len());
            return Err(io::Error::new(io::ErrorKind::InvalidInput, what));
        }
        let Ok(()) = self.stream.record(&mut self.buffer, |out| {
            out.extend_from_slice(bytes);
            Ok::<(), Infallible>(())
        });
        if self.buffer.len() >= CHUNK_BYTES {
            flush(&*self.file, &mut self.buffer, &mut self.written)?;
        }
        Ok(())
    }
}

/// Reads a snapshot's records and checks each. Reaching the end proves that the whole file is intact.
pub(crate) struct SnapshotReader {
    file: Arc<dyn File>,
    name: String,
    meta: Arc<SnapshotMeta>,
    records: Records,
    /// The checksum of the whole file, once it was read to the end.
    ended: Option<u32>,
}

/// What follows the head, in either framing.
enum Records {
    Current(StreamReader),
    Legacy(LegacyReader),
}

impl SnapshotReader {
    /// Opens a snapshot and reads its head.
    pub(crate) fn open(file: Arc<dyn File>, path: &Path) -> Result<Self, SnapshotError> {
        let name = path.display().to_string();
        let (records, meta) = match read_head(&*file, &name) {
            Ok((stream, meta)) => (Records::Current(stream), meta),
            Err(error @ SnapshotError::Damaged { .. }) => {
                let (reader, meta) = LegacyReader::open(file.clone(), &name)?.ok_or(error)?;
                (Records::Legacy(reader), meta)
            }
            Err(error) => return Err(error),
        };
        Ok(Self { file, name, meta: Arc::new(meta), records, ended: None })
    }

    pub(crate) fn meta(&self) -> Arc<SnapshotMeta> {
        self.meta.clone()
    }

    /// Reads to the end and returns the file, which is then known to be intact.
    pub(crate) fn verify(mut self, path: PathBuf) -> Result<SnapshotFile, SnapshotError> {
        while self.next()?.is_some() {}
        let (length, is_legacy) = match &self.records {
            Records::Current(stream) => (stream.fed_bytes(), false),
            Records::Legacy(reader) => (reader.offset(), true),
        };
        let identity = SnapshotIdentity { last: self.meta.last, length, checksum: self.ended.unwrap_or_default() };
        Ok(SnapshotFile { file: self.file, path, meta: self.meta, identity, is_legacy })
    }
}

fn read_head(file: &dyn File, name: &str) -> Result<(StreamReader, SnapshotMeta), SnapshotError> {
    let mut stream = StreamReader::new(format::KIND);
    let meta = match next_part(file, name, &mut stream)? {
        Some(Part::Head { fields, .. }) => format::decode_meta(fields),
        _ => None,
    };
    Ok((stream, meta.ok_or_else(|| damaged(name, 0, "the head".to_owned()))?))
}

/// Moves on to the next record. At the end it returns the checksum of the file instead, after checking that nothing
/// follows.
fn advance(file: &dyn File, name: &str, stream: &mut StreamReader) -> Result<Option<u32>, SnapshotError> {
    let checksum = match next_part(file, name, stream)? {
        Some(Part::Record(_)) => return Ok(None),
        Some(Part::End(checksum)) => checksum,
        Some(Part::Head { .. }) | None => return Err(error(name, Unreadable::CutShort(stream.fed_bytes()))),
    };
    next_part(file, name, stream)?;
    Ok(Some(checksum))
}

fn next_part<'a>(file: &dyn File, name: &str, stream: &'a mut StreamReader) -> Result<Option<Part<'a>>, SnapshotError> {
    feed(file, stream).map_err(|source| SnapshotError::Io { file: name.to_owned(), source })?;
    stream.next_part().map_err(|unreadable| error(name, unreadable))
}

/// Feeds the reader from the file until it has the next part or the file ends.
fn feed(file: &dyn File, stream: &mut StreamReader) -> io::Result<()> {
    while !stream.is_ready() {
        let offset = stream.fed_bytes();
        let read = stream.feed_with(|fed| {
            let start = fed.len();
            fed.resize(start + CHUNK_BYTES, 0);
            let read = file.read_at(&mut fed[start..], offset);
            fed.truncate(start + read.as_ref().copied().unwrap_or_default());
            read
        })?;
        if read == 0 {
            break;
        }
    }
    Ok(())
}

fn damaged(file: &str, offset: u64, what: String) -> SnapshotError {
    SnapshotError::Damaged { file: file.to_owned(), offset, what }
}

fn error(file: &str, unreadable: Unreadable) -> SnapshotError {
    match unreadable {
        Unreadable::Foreign => damaged(file, 0, unreadable.to_string()),
        Unreadable::Version(version) => {
            SnapshotError::Version { file: file.to_owned(), version, newest: format::VERSION }
        }
        Unreadable::Damaged { offset, what } => damaged(file, offset, what.to_string()),
        Unreadable::CutShort(length) => damaged(file, length, "the file ends early".to_owned()),
    }
}

impl SnapshotRecords for SnapshotReader {
    fn next(&mut self) -> Result<Option<&[u8]>, SnapshotError> {
        if self.ended.is_some() {
            return Ok(None);
        }
        let record;
        (self.ended, record) = match &mut self.records {
            Records::Current(stream) => (advance(&*self.file, &self.name, stream)?, stream.record()),
            Records::Legacy(reader) => (reader.advance()?, reader.record()),
        };
        Ok(self.ended.is_none().then_some(record))
    }
}

/// A snapshot is copied record by record.
impl SnapshotSource for SnapshotReader {
    fn write(mut self: Box<Self>, sink: &mut dyn SnapshotSink) -> io::Result<()> {
        while let Some(record) = self.next().map_err(io::Error::other)? {
            sink.record(record)?;
        }
        Ok(())
    }
}
