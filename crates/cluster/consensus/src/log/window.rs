//! Reads the bytes and records of one log file, a part at a time.

use std::io;

use quorate_base::File;

use crate::log::legacy;
use crate::log::record::{self, Decoded, HEADER_BYTES as RECORD_HEADER_BYTES, Invalid};
use crate::log::segment::Segment;

/// How much of a file is read at a time. A larger buffer would stay resident in an idle server after it is freed.
const READ_BYTES: usize = 64 << 10;

/// The end of the last non-zero byte from `start` on; `start` if there is none.
pub(super) fn written_end(segment: &Segment, start: u64) -> io::Result<u64> {
    let mut buffer = vec![0; READ_BYTES];
    let mut at = start;
    let mut written = start;
    while at < segment.capacity {
        let length = buffer.len().min((segment.capacity - at) as usize);
        let read = read_available(&*segment.file, &mut buffer[..length], at)?;
        if let Some(end) = nonzero_end(&buffer[..read]) {
            written = at + end as u64;
        }
        if read < length {
            break;
        }
        at += length as u64;
    }
    Ok(written)
}

/// The end of the last non-zero byte. Checks 64 bytes at a time, which compiles to a few instructions.
fn nonzero_end(bytes: &[u8]) -> Option<usize> {
    let chunk = bytes.chunks(64).rposition(|chunk| chunk.iter().fold(0, |any, byte| any | byte) != 0)?;
    let within = bytes[chunk * 64..].iter().take(64).rposition(|byte| *byte != 0)?;
    Some(chunk * 64 + within + 1)
}

/// Reads until `buffer` is full or the file ends.
pub(super) fn read_available(file: &dyn File, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
    let mut done = 0;
    while done < buffer.len() {
        match file.read_at(&mut buffer[done..], offset + done as u64)? {
            0 => break,
            read => done += read,
        }
    }
    Ok(done)
}

/// A sliding window over a file's records.
pub(super) struct Window<'a> {
    segment: &'a Segment,
    /// Where the window begins.
    start: u64,
    bytes: Vec<u8>,
    /// How much is read at a time.
    pub(super) read_bytes: usize,
}

impl<'a> Window<'a> {
    pub(super) fn new(segment: &'a Segment) -> Self {
        Self { segment, start: 0, bytes: Vec::new(), read_bytes: READ_BYTES }
    }

    pub(super) fn record(&mut self, offset: u64) -> io::Result<Result<Decoded, Invalid>> {
        let is_legacy = self.segment.is_legacy;
        let header = self.get(offset, RECORD_HEADER_BYTES as u64)?;
        let Some(header) = header.first_chunk() else { return Ok(Err(Invalid::Short)) };
        let length = match if is_legacy { legacy::length_of(header) } else { record::length_of(header) } {
            Ok(length) => length,
            Err(invalid) => return Ok(Err(invalid)),
        };
        if offset + length > self.segment.capacity {
            // No record extends past the end of its file, so this is not one.
            return Ok(Err(Invalid::Checksum));
        }
        let place = self.segment.place(offset);
        let bytes = self.get(offset, length)?;
        Ok(if is_legacy { legacy::decode(bytes, place) } else { record::decode(bytes, place) })
    }

    /// `length` bytes from `offset`, or as many as there are.
    pub(super) fn get(&mut self, offset: u64, length: u64) -> io::Result<&[u8]> {
        let end = (offset + length).min(self.segment.capacity);
        let window_end = self.start + self.bytes.len() as u64;
        if offset < self.start || end > window_end {
            let wanted = (end.saturating_sub(offset) as usize).max(self.read_bytes);
            let wanted = wanted.min(self.segment.capacity.saturating_sub(offset) as usize);
            self.bytes.resize(wanted, 0);
            let read = read_available(&*self.segment.file, &mut self.bytes, offset)?;
            self.bytes.truncate(read);
            self.start = offset;
        }
        let from = (offset - self.start) as usize;
        let to = ((end - self.start) as usize).min(self.bytes.len());
        Ok(self.bytes.get(from..to.max(from)).unwrap_or_default())
    }
}
