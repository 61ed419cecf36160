//! How bytes are framed wherever they outlive a process: in the log, the mark next to it, snapshot files and archives.
//!
//! ```text
//! length    u32 LE   of the payload
//! checksum  u32 LE   CRC-32C over the context, the length, the payload and the padding
//! payload
//! padding            zeroes up to the framing's alignment
//! ```
//! The *context* is something both sides know and nobody stores: the frame's position, or everything that came before
//! it. A frame that turns up in a different context fails its checksum.
//!
//! [`head`] is how a file begins, [`stream`] a file of records. Readers take bytes from a disk or a client, so none of
//! them panics, reads past the length it finds, or believes a length above its limit.

pub mod head;
pub mod stream;

use std::ops::Range;

/// The length and checksum that precede each payload.
pub const FRAME_HEAD_BYTES: usize = 8;

/// The checksum of these bytes.
pub fn checksum(bytes: &[u8]) -> u32 {
    crc32c::crc32c(bytes)
}

/// A way to frame payloads, in one context.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Framing {
    /// The checksum of the context.
    context: u32,
    alignment: usize,
    payload_bytes_max: usize,
}

/// A frame that was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Frame<'a> {
    pub payload: &'a [u8],
    /// The length of the whole frame, head and padding included.
    pub bytes: usize,
    /// Its checksum, which can serve as the context of the next frame.
    pub checksum: u32,
}

/// Why there is no frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Broken {
    /// The bytes end before the frame does.
    #[error("it ends early")]
    Torn,
    /// These bytes were never written as a frame in this context.
    #[error("the checksum does not match")]
    Damaged,
    /// The length is above the limit, so no memory is set aside for it.
    #[error("a length of {bytes} bytes, more than the {limit} allowed")]
    TooLarge { bytes: usize, limit: usize },
}

impl Framing {
    /// Frames with payloads of up to this length, without context or padding.
    pub const fn new(payload_bytes_max: usize) -> Self {
        Self { context: 0, alignment: 1, payload_bytes_max }
    }

    /// Pads each frame to a multiple of `alignment`.
    pub const fn aligned(self, alignment: usize) -> Self {
        Self { alignment, ..self }
    }

    /// Puts the frames in the context of these bytes.
    pub fn in_context(self, context: &[u8]) -> Self {
        Self { context: checksum(context), ..self }
    }

    /// Puts the frames in the context of everything that this checksum covers. Frames linked this way form a chain in
    /// which none can be missing, repeated or moved.
    pub const fn after(self, checksum: u32) -> Self {
        Self { context: checksum, ..self }
    }

    /// The length of a frame with a payload of this length.
    pub const fn frame_bytes(&self, payload_bytes: usize) -> usize {
        (FRAME_HEAD_BYTES + payload_bytes).next_multiple_of(self.alignment)
    }

    /// The length of the frame that begins with this head, whether or not the rest of it is valid.
    pub fn announced_bytes(&self, head: &[u8; FRAME_HEAD_BYTES]) -> Result<usize, Broken> {
        let [a, b, c, d, ..] = *head;
        let bytes = u32::from_le_bytes([a, b, c, d]) as usize;
        if bytes > self.payload_bytes_max {
            return Err(Broken::TooLarge { bytes, limit: self.payload_bytes_max });
        }
        Ok(self.frame_bytes(bytes))
    }

    /// Begins a frame at the end of `out`; append the payload next. Returns the position to pass to [`Self::end`].
    pub fn begin(&self, out: &mut Vec<u8>) -> usize {
        let start = out.len();
        out.extend_from_slice(&[0; FRAME_HEAD_BYTES]);
        start
    }

    /// Ends the frame that began at `start` and returns its checksum.
    ///
    /// # Panics
    /// If the payload is longer than the limit: nobody could read it back.
    pub fn end(&self, out: &mut Vec<u8>, start: usize) -> u32 {
        let payload_bytes = out.len() - start - FRAME_HEAD_BYTES;
        assert!(
            payload_bytes <= self.payload_bytes_max,
            "a payload of {payload_bytes} bytes is too long for this framing"
        );
        out.resize(start + self.frame_bytes(payload_bytes), 0);
        let frame = &mut out[start..];
        frame[..4].copy_from_slice(&(payload_bytes as u32).to_le_bytes());
        let checksum = self.checksum(frame);
        frame[4..FRAME_HEAD_BYTES].copy_from_slice(&checksum.to_le_bytes());
        checksum
    }

    /// Appends a frame with this payload to `out` and returns its checksum.
    ///
    /// # Panics
    /// As [`Self::end`].
    pub fn put(&self, payload: &[u8], out: &mut Vec<u8>) -> u32 {
        let start = self.begin(out);
        out.extend_from_slice(payload);
        self.end(out, start)
    }

    /// Reads the frame at the front of `bytes`.
    pub fn read<'a>(&self, bytes: &'a [u8]) -> Result<Frame<'a>, Broken> {
        let head = bytes.first_chunk().ok_or(Broken::Torn)?;
        let frame = bytes.get(..self.announced_bytes(head)?).ok_or(Broken::Torn)?;
        let [a, b, c, d, checksum @ ..] = *head;
        let checksum = u32::from_le_bytes(checksum);
        if checksum != self.checksum(frame) {
            return Err(Broken::Damaged);
        }
        let payload: Range<usize> = FRAME_HEAD_BYTES..FRAME_HEAD_BYTES + u32::from_le_bytes([a, b, c, d]) as usize;
        Ok(Frame { payload: &frame[payload], bytes: frame.len(), checksum })
    }

    /// The checksum of a whole frame, except for the four bytes that hold it.
    fn checksum(&self, frame: &[u8]) -> u32 {
        let with_length = crc32c::crc32c_append(self.context, &frame[..4]);
        crc32c::crc32c_append(with_length, &frame[FRAME_HEAD_BYTES..])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FRAMING: Framing = Framing::new(100).aligned(8);

    fn framed(payload: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        FRAMING.put(payload, &mut out);
        out
    }

    #[test]
    fn a_frame_is_read_back_only_in_its_context() {
        for length in [0, 1, 7, 8, 100] {
            let payload = vec![7; length];
            let bytes = framed(&payload);
            assert_eq!(bytes.len(), FRAMING.frame_bytes(length));
            let more = [&bytes[..], b"after"].concat();
            let frame = FRAMING.read(&more).unwrap();
            assert_eq!((frame.payload, frame.bytes), (&payload[..], bytes.len()));
            assert_eq!(FRAMING.in_context(b"elsewhere").read(&bytes), Err(Broken::Damaged));
            assert_eq!(FRAMING.after(frame.checksum).read(&bytes), Err(Broken::Damaged));
        }
    }

    #[test]
    fn every_flipped_bit_and_every_cut_is_noticed() {
        let bytes = framed(b"a payload");
        for length in 0..bytes.len() {
            assert_eq!(FRAMING.read(&bytes[..length]), Err(Broken::Torn));
        }
        for bit in 0..bytes.len() * 8 {
            let mut changed = bytes.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert!(FRAMING.read(&changed).is_err(), "bit {bit}");
        }
    }

    #[test]
    fn a_length_above_the_limit_is_refused_immediately() {
        let too_large = Broken::TooLarge { bytes: 101, limit: 100 };
        assert_eq!(FRAMING.read(&[101, 0, 0, 0, 0, 0, 0, 0]), Err(too_large));
        assert_eq!(FRAMING.announced_bytes(&[101, 0, 0, 0, 0, 0, 0, 0]), Err(too_large));
    }

    #[test]
    #[should_panic = "is too long for this framing"]
    fn a_payload_too_long_to_read_back_is_not_written() {
        framed(&[0; 101]);
    }

    /// The published check value. Files must not depend on which crate computes the checksum.
    #[test]
    fn the_checksum_is_crc_32c() {
        assert_eq!(checksum(b"123456789"), 0xe306_9283);
    }
}
