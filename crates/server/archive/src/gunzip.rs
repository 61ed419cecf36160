//! Unpacks gzip that arrives in pieces, a bounded amount at a time.

use std::collections::VecDeque;
use std::io::{self, BufRead, Read};

use flate2::bufread::GzDecoder;

/// How much is unpacked in one go. It limits how far a few compressed bytes can expand before the result is checked.
const UNPACKED_BYTES: usize = 64 << 10;

/// The result of unpacking some more.
pub(crate) enum Unpacked {
    /// There is more to take.
    More,
    /// More bytes must be fed first.
    Starved,
    /// Everything is unpacked, and its checksum matches.
    End,
}

/// Takes compressed bytes, gives plain ones.
pub(crate) struct Gunzip {
    decoder: GzDecoder<Input>,
    plain: Vec<u8>,
    /// How much of `plain` was already taken.
    taken: usize,
}

impl Default for Gunzip {
    fn default() -> Self {
        let input = Input { bytes: VecDeque::new(), has_ended: false };
        Self { decoder: GzDecoder::new(input), plain: Vec::new(), taken: 0 }
    }
}

impl Gunzip {
    /// Adds compressed bytes.
    pub(crate) fn feed(&mut self, bytes: &[u8]) {
        self.decoder.get_mut().bytes.extend(bytes);
    }

    /// Says that no more bytes will arrive.
    pub(crate) fn end_input(&mut self) {
        self.decoder.get_mut().has_ended = true;
    }

    /// Unpacks some more.
    pub(crate) fn unpack(&mut self) -> io::Result<Unpacked> {
        self.plain.drain(..std::mem::take(&mut self.taken));
        let length = self.plain.len();
        self.plain.resize(length + UNPACKED_BYTES, 0);
        let unpacked = self.decoder.read(&mut self.plain[length..]);
        self.plain.truncate(length + *unpacked.as_ref().unwrap_or(&0));
        let input = self.decoder.get_ref();
        match unpacked {
            Ok(0) if !input.bytes.is_empty() => Err(io::Error::other("bytes follow its end")),
            Ok(0) if !input.has_ended => Ok(Unpacked::Starved),
            Ok(0) => Ok(Unpacked::End),
            Ok(_) => Ok(Unpacked::More),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(Unpacked::Starved),
            Err(error) => Err(error),
        }
    }

    /// The next `length` plain bytes; `None` if fewer are unpacked.
    pub(crate) fn take(&mut self, length: usize) -> Option<&[u8]> {
        let taken = self.plain.get(self.taken..self.taken + length)?;
        self.taken += length;
        Some(taken)
    }

    /// How many plain bytes there are to take.
    pub(crate) fn available(&self) -> usize {
        self.plain.len() - self.taken
    }
}

/// Compressed bytes that have arrived. Until the input has ended, reading past them is `WouldBlock`.
struct Input {
    bytes: VecDeque<u8>,
    has_ended: bool,
}

impl Read for Input {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let length = self.fill_buf()?.read(out)?;
        self.consume(length);
        Ok(length)
    }
}

impl BufRead for Input {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.bytes.is_empty() && !self.has_ended {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        self.bytes.fill_buf()
    }

    fn consume(&mut self, length: usize) {
        self.bytes.consume(length);
    }
}
