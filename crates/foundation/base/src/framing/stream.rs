//! A file of records, written and read as a stream: snapshot files and archives.
//!
//! ```text
//! head                 see `head`
//! frame*               1 and the record
//! frame                0: the end
//! ```
//! Each frame's context is everything before it, so checksums build on one another and the last one covers the whole
//! file. A file without its end frame was cut short; one that continues after it is damaged.

use std::ops::Range;

use super::head::{BadHead, FileKind, Head};
use super::{Broken, Framing};

/// The first byte of a payload says what the frame is.
const KIND_BYTES: usize = 1;
const KIND_END: u8 = 0;
const KIND_RECORD: u8 = 1;

/// A kind of file made of records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamKind {
    /// How such a file begins.
    pub file: FileKind,
    /// The length of the longest record.
    pub record_bytes_max: usize,
}

impl StreamKind {
    const fn framing(&self) -> Framing {
        Framing::new(KIND_BYTES + self.record_bytes_max)
    }
}

/// Writes such a file into buffers that the caller passes on.
pub struct StreamWriter {
    /// In the context of everything written so far.
    framing: Framing,
    checksum: u32,
}

impl StreamWriter {
    /// Appends the head of a file to `out`.
    pub fn begin(kind: &StreamKind, version: u32, fields: &[u8], out: &mut Vec<u8>) -> Self {
        let checksum = kind.file.put_head(version, fields, out);
        Self { framing: kind.framing().after(checksum), checksum }
    }

    /// Appends a record, which `encode` appends to the buffer it is given. If that fails, `out` is left as it was.
    ///
    /// # Panics
    /// If the record is longer than this kind of file allows.
    pub fn record<E>(
        &mut self,
        out: &mut Vec<u8>,
        encode: impl FnOnce(&mut Vec<u8>) -> Result<(), E>,
    ) -> Result<(), E> {
        let start = self.framing.begin(out);
        out.push(KIND_RECORD);
        if let Err(error) = encode(out) {
            out.truncate(start);
            return Err(error);
        }
        self.end_frame(out, start);
        Ok(())
    }

    /// Appends the end frame and returns the checksum of the file.
    pub fn finish(mut self, out: &mut Vec<u8>) -> u32 {
        let start = self.framing.begin(out);
        out.push(KIND_END);
        self.end_frame(out, start);
        self.checksum
    }

    fn end_frame(&mut self, out: &mut Vec<u8>, start: usize) {
        self.checksum = self.framing.end(out, start);
        self.framing = self.framing.after(self.checksum);
    }
}

/// A part of such a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part<'a> {
    /// The head, which always comes first.
    Head {
        /// The version of the file.
        version: u32,
        /// The content of the head.
        fields: &'a [u8],
    },
    Record(&'a [u8]),
    /// The end, with the checksum of the whole file.
    End(u32),
}

/// Why bytes can't be read as such a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    /// The file is of some other kind.
    #[error("it does not begin with its mark")]
    Foreign,
    /// The file was written in a version that this program does not read.
    #[error("it is of version {0}")]
    Version(u32),
    /// The file was changed after it was written.
    #[error("it is damaged at byte {offset}: {what}")]
    Damaged {
        /// Where the damaged part begins.
        offset: u64,
        /// What is wrong with it.
        what: Damage,
    },
    /// The file ends after this many bytes, before its end frame.
    #[error("it is cut short after {0} bytes")]
    CutShort(u64),
}

/// What is wrong with a damaged part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    /// The frame itself is damaged.
    #[error(transparent)]
    Frame(#[from] Broken),
    /// The frame is neither a record nor the end.
    #[error("a part of unknown kind")]
    Kind,
    /// There are more bytes after the end.
    #[error("there are bytes after its end")]
    Trailing,
}

/// Reads such a file as it arrives: feed it bytes, take parts. It holds on to what was fed until it is taken.
pub struct StreamReader {
    kind: StreamKind,
    /// `fed[consumed..]` is yet to be read.
    fed: Vec<u8>,
    consumed: usize,
    /// The offset of `fed` in the file.
    base: u64,
    /// The record taken last, as a range of `fed`.
    record: Range<usize>,
    phase: Phase,
    /// In the context of everything read so far.
    framing: Framing,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Head,
    Records,
    Done,
}

impl StreamReader {
    /// A reader for a file of this kind.
    pub fn new(kind: StreamKind) -> Self {
        let framing = kind.framing();
        Self { kind, fed: Vec::new(), consumed: 0, base: 0, record: 0..0, phase: Phase::Head, framing }
    }

    /// Adds the next bytes of the file.
    pub fn feed(&mut self, bytes: &[u8]) {
        self.feed_with(|fed| fed.extend_from_slice(bytes));
    }

    /// Lets `append` add the next bytes of the file.
    pub fn feed_with<T>(&mut self, append: impl FnOnce(&mut Vec<u8>) -> T) -> T {
        self.record = 0..0;
        self.fed.drain(..self.consumed);
        self.base += self.consumed as u64;
        self.consumed = 0;
        append(&mut self.fed)
    }

    /// How many bytes of the file were fed so far.
    pub fn fed_bytes(&self) -> u64 {
        self.base + self.fed.len() as u64
    }

    /// Whether [`Self::next_part`] can return a part or an error without more bytes.
    pub fn is_ready(&self) -> bool {
        let rest = self.rest();
        let announced = match self.phase {
            Phase::Head => self.kind.file.announced_bytes(rest),
            Phase::Records => match rest.first_chunk() {
                Some(head) => self.framing.announced_bytes(head).map_err(BadHead::from),
                None => return false,
            },
            Phase::Done => return !rest.is_empty(),
        };
        match announced {
            Ok(bytes) => bytes <= rest.len(),
            Err(error) => error != BadHead::Broken(Broken::Torn),
        }
    }

    /// The next part; `None` if it needs more bytes, or everything is read.
    pub fn next_part(&mut self) -> Result<Option<Part<'_>>, Unreadable> {
        match self.phase {
            Phase::Head => self.take_head(),
            Phase::Records => self.take_frame(),
            Phase::Done if self.rest().is_empty() => Ok(None),
            Phase::Done => Err(self.damaged(Damage::Trailing)),
        }
    }

    /// The record taken last. Gone once more is fed.
    pub fn record(&self) -> &[u8] {
        &self.fed[self.record.clone()]
    }

    /// Call this when there are no more bytes. It fails unless the file was complete.
    pub fn finish(&self) -> Result<(), Unreadable> {
        if self.phase == Phase::Done { Ok(()) } else { Err(Unreadable::CutShort(self.fed_bytes())) }
    }

    fn rest(&self) -> &[u8] {
        &self.fed[self.consumed..]
    }

    fn damaged(&self, what: impl Into<Damage>) -> Unreadable {
        Unreadable::Damaged { offset: self.base + self.consumed as u64, what: what.into() }
    }

    /// Moves past a part of this length. Its checksum becomes the context of the next one.
    fn pass(&mut self, bytes: usize, checksum: u32) {
        self.consumed += bytes;
        self.framing = self.framing.after(checksum);
    }

    fn take_head(&mut self) -> Result<Option<Part<'_>>, Unreadable> {
        match self.kind.file.read_head(self.rest()) {
            Ok(Head { version, fields, bytes, checksum }) => {
                let fields = self.consumed + bytes - fields.len()..self.consumed + bytes;
                self.pass(bytes, checksum);
                self.phase = Phase::Records;
                Ok(Some(Part::Head { version, fields: &self.fed[fields] }))
            }
            Err(BadHead::Broken(Broken::Torn)) => Ok(None),
            Err(BadHead::Foreign) => Err(Unreadable::Foreign),
            Err(BadHead::Version(version)) => Err(Unreadable::Version(version)),
            Err(BadHead::Broken(broken)) => Err(self.damaged(broken)),
        }
    }

    fn take_frame(&mut self) -> Result<Option<Part<'_>>, Unreadable> {
        let frame = match self.framing.read(self.rest()) {
            Ok(frame) => frame,
            Err(Broken::Torn) => return Ok(None),
            Err(broken) => return Err(self.damaged(broken)),
        };
        let bytes = frame.bytes;
        let checksum = frame.checksum;
        match frame.payload.split_first() {
            Some((&KIND_RECORD, record)) => {
                self.record = self.consumed + bytes - record.len()..self.consumed + bytes;
                self.pass(bytes, checksum);
                Ok(Some(Part::Record(self.record())))
            }
            Some((&KIND_END, [])) => {
                self.phase = Phase::Done;
                self.pass(bytes, checksum);
                Ok(Some(Part::End(checksum)))
            }
            _ => Err(self.damaged(Damage::Kind)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KIND: StreamKind = StreamKind {
        file: FileKind { magic: *b"A-TEST\r\n", newest_version: 1, fields_bytes_max: 50 },
        record_bytes_max: 100,
    };

    fn record(writer: &mut StreamWriter, record: &[u8], out: &mut Vec<u8>) {
        let put = |out: &mut Vec<u8>| {
            out.extend_from_slice(record);
            Ok::<(), ()>(())
        };
        writer.record(out, put).unwrap();
    }

    fn file(records: &[&[u8]]) -> (Vec<u8>, u32) {
        let mut out = Vec::new();
        let mut writer = StreamWriter::begin(&KIND, 1, b"fields", &mut out);
        records.iter().for_each(|bytes| record(&mut writer, bytes, &mut out));
        let checksum = writer.finish(&mut out);
        (out, checksum)
    }

    /// Reads a file that arrives in pieces; returns its records and its checksum.
    fn read(bytes: &[u8], piece: usize) -> Result<(Vec<Vec<u8>>, u32), Unreadable> {
        let mut reader = StreamReader::new(KIND);
        let mut records = Vec::new();
        let mut checksum = 0;
        for piece in bytes.chunks(piece) {
            reader.feed(piece);
            loop {
                let is_ready = reader.is_ready();
                let part = reader.next_part();
                assert_eq!(is_ready, !matches!(part, Ok(None)));
                match part? {
                    Some(Part::Head { version, fields }) => assert_eq!((version, fields), (1, &b"fields"[..])),
                    Some(Part::Record(record)) => records.push(record.to_vec()),
                    Some(Part::End(whole)) => checksum = whole,
                    None => break,
                }
            }
        }
        reader.finish()?;
        Ok((records, checksum))
    }

    #[test]
    fn a_file_is_read_back_in_pieces_of_any_size() {
        let (bytes, checksum) = file(&[b"one", b"", &[7; 100]]);
        for piece in 1..60 {
            let (records, read_checksum) = read(&bytes, piece).unwrap();
            assert_eq!(records, [b"one".to_vec(), Vec::new(), vec![7; 100]]);
            assert_eq!(read_checksum, checksum);
        }
    }

    #[test]
    fn every_cut_flipped_bit_and_trailing_byte_is_noticed() {
        let (bytes, _) = file(&[b"one", b"two"]);
        for length in 0..bytes.len() {
            assert_eq!(read(&bytes[..length], 7), Err(Unreadable::CutShort(length as u64)));
        }
        for bit in 0..bytes.len() * 8 {
            let mut changed = bytes.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert!(read(&changed, 7).is_err(), "bit {bit}");
        }
        let more = [&bytes[..], b"x"].concat();
        let trailing = Unreadable::Damaged { offset: bytes.len() as u64, what: Damage::Trailing };
        assert_eq!(read(&more, 7), Err(trailing));
    }

    #[test]
    fn missing_repeated_and_moved_records_are_noticed() {
        let (bytes, _) = file(&[b"one", b"two"]);
        let head = FileKind::head_bytes(6);
        let first = &bytes[head..head + 12];
        let second = &bytes[head + 12..head + 24];
        let end = &bytes[head + 24..];
        for records in [&[second][..], &[first], &[second, first], &[first, first, second]] {
            let changed = [&bytes[..head], &records.concat(), end].concat();
            assert!(matches!(read(&changed, 1000), Err(Unreadable::Damaged { .. })));
        }
    }

    #[test]
    fn a_record_that_cannot_be_encoded_leaves_no_trace() {
        let (bytes, _) = file(&[b"one"]);
        let mut out = Vec::new();
        let mut writer = StreamWriter::begin(&KIND, 1, b"fields", &mut out);
        let fails = |out: &mut Vec<u8>| {
            out.push(9);
            Err("no")
        };
        assert_eq!(writer.record(&mut out, fails), Err("no"));
        record(&mut writer, b"one", &mut out);
        writer.finish(&mut out);
        assert_eq!(out, bytes);
    }
}
