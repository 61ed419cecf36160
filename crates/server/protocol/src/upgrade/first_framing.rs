//! The first framing of the earlier archive format, which the first release wrote.
//!
//! ```text
//! magic, version 1
//! frame              the head's fields
//! frame*             a record
//! frame              empty: the end
//! count     u64 LE   of the records
//! checksum  u32 LE   of the count
//! ```
//! A frame is its length (u32 LE), the checksum of its payload (u32 LE), and the payload. Checksums are CRC-32 (IEEE).

use std::ops::Range;

use quorate_base::framing::head::PREFIX_BYTES;
use quorate_base::framing::stream::{Damage, Part, StreamKind, Unreadable};
use quorate_base::framing::{Broken, FRAME_HEAD_BYTES};

/// The only version that was written in this framing.
const VERSION: u32 = 1;

/// The empty frame, the count and its checksum.
const END_BYTES: usize = FRAME_HEAD_BYTES + 12;

/// Reads such an archive as it arrives, like [`StreamReader`](quorate_base::framing::stream::StreamReader).
pub(super) struct LegacyReader {
    record_bytes_max: usize,
    /// `fed[consumed..]` is yet to be read.
    fed: Vec<u8>,
    consumed: usize,
    /// The offset of `fed` in the archive.
    base: u64,
    /// How many frames were read, including the head.
    frames: u64,
    is_done: bool,
}

impl LegacyReader {
    /// A reader that was fed these bytes, if they begin with an intact head of this framing.
    pub(super) fn recognise(kind: &StreamKind, bytes: &[u8]) -> Option<Self> {
        bytes.strip_prefix(&kind.file.magic)?.strip_prefix(&VERSION.to_le_bytes())?;
        let record_bytes_max = kind.record_bytes_max;
        let fed = bytes.to_vec();
        let reader = Self { record_bytes_max, fed, consumed: PREFIX_BYTES, base: 0, frames: 0, is_done: false };
        matches!(reader.payload(), Ok(Some(fields)) if !fields.is_empty()).then_some(reader)
    }

    pub(super) fn feed(&mut self, bytes: &[u8]) {
        self.fed.drain(..self.consumed);
        self.base += self.consumed as u64;
        self.consumed = 0;
        self.fed.extend_from_slice(bytes);
    }

    /// The next part; `None` if it needs more bytes, or everything is read.
    pub(super) fn next_part(&mut self) -> Result<Option<Part<'_>>, Unreadable> {
        if self.is_done {
            return if self.rest().is_empty() { Ok(None) } else { Err(self.damaged(Damage::Trailing)) };
        }
        let Some(payload) = self.payload()? else { return Ok(None) };
        if payload.is_empty() {
            return self.end();
        }
        self.consumed = payload.end;
        self.frames += 1;
        let payload = &self.fed[payload];
        Ok(Some(if self.frames == 1 {
            Part::Head { version: VERSION, fields: payload }
        } else {
            Part::Record(payload)
        }))
    }

    /// Call this when there are no more bytes. It fails unless the archive was complete.
    pub(super) fn finish(&self) -> Result<(), Unreadable> {
        if self.is_done { Ok(()) } else { Err(Unreadable::CutShort(self.base + self.fed.len() as u64)) }
    }

    /// Where the next payload is in `fed`, if all of it has arrived.
    fn payload(&self) -> Result<Option<Range<usize>>, Unreadable> {
        let Some(&[a, b, c, d, e, f, g, h]) = self.rest().first_chunk() else { return Ok(None) };
        let bytes = u32::from_le_bytes([a, b, c, d]) as usize;
        let limit = self.record_bytes_max;
        if bytes > limit {
            return Err(self.damaged(Broken::TooLarge { bytes, limit }));
        }
        let start = self.consumed + FRAME_HEAD_BYTES;
        let Some(payload) = self.fed.get(start..start + bytes) else { return Ok(None) };
        if crc32fast::hash(payload) != u32::from_le_bytes([e, f, g, h]) {
            return Err(self.damaged(Broken::Damaged));
        }
        Ok(Some(start..start + bytes))
    }

    fn end(&mut self) -> Result<Option<Part<'_>>, Unreadable> {
        let Some(end) = self.rest().get(FRAME_HEAD_BYTES..END_BYTES) else { return Ok(None) };
        let count = (self.frames - 1).to_le_bytes();
        let checksum = crc32fast::hash(&count);
        if end.strip_prefix(&count) != Some(&checksum.to_le_bytes()) {
            return Err(self.damaged(Broken::Damaged));
        }
        self.consumed += END_BYTES;
        self.is_done = true;
        Ok(Some(Part::End(checksum)))
    }

    fn rest(&self) -> &[u8] {
        &self.fed[self.consumed..]
    }

    fn damaged(&self, what: impl Into<Damage>) -> Unreadable {
        Unreadable::Damaged { offset: self.base + self.consumed as u64, what: what.into() }
    }
}
