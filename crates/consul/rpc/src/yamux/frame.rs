//! The frames of yamux. All numbers are big-endian, and only data frames have a body.
//!
//! ```text
//! version (1)   kind (1)   flags (2)   stream (4)   length (4)   body
//! ```

const VERSION: u8 = 0;
const HEADER_BYTES: usize = 12;

/// How much each side may send on a new stream, by the specification.
pub(super) const WINDOW_BYTES: usize = 256 << 10;
/// The longest body that is sent. Long messages take turns with others after each.
pub(super) const BODY_BYTES_MAX: usize = 16 << 10;
/// About how much is handed out for one write. A ping waits behind no more than this.
pub(super) const BATCH_BYTES: usize = 64 << 10;

/// Opens a stream, or asks for the answer to a ping.
pub const SYN: u16 = 1;
/// Accepts a stream, or answers a ping.
pub const ACK: u16 = 2;
/// The sender has nothing more to send on this stream.
pub const FIN: u16 = 4;
/// Ends a stream in both directions.
pub const RST: u16 = 8;

/// Identifies a stream. Those of the side that connected are odd, and 0 is the session itself.
pub type StreamId = u32;

/// What a frame is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `length` bytes of a stream follow.
    Data = 0,
    /// The receiver may send `length` more bytes on a stream.
    Window = 1,
    /// A ping, or its answer with the same `length`.
    Ping = 2,
    /// The sender accepts no more streams. `length` is 0, or the code of an error.
    GoAway = 3,
}

/// The start of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    pub kind: Kind,
    /// Any of `SYN`, `ACK`, `FIN` and `RST`.
    pub flags: u16,
    /// The stream that it belongs to.
    pub stream: StreamId,
    /// See [`Kind`].
    pub length: u32,
}

impl Header {
    /// Appends its bytes.
    pub fn put(self, out: &mut Vec<u8>) {
        out.extend_from_slice(&[VERSION, self.kind as u8]);
        out.extend_from_slice(&self.flags.to_be_bytes());
        out.extend_from_slice(&self.stream.to_be_bytes());
        out.extend_from_slice(&self.length.to_be_bytes());
    }

    pub(super) fn has(self, flag: u16) -> bool {
        self.flags & flag != 0
    }

    fn read(bytes: &[u8; HEADER_BYTES]) -> Result<Self, &'static str> {
        let kind = match (bytes[0], bytes[1]) {
            (VERSION, 0) => Kind::Data,
            (VERSION, 1) => Kind::Window,
            (VERSION, 2) => Kind::Ping,
            (VERSION, 3) => Kind::GoAway,
            _ => return Err("it does not speak Consul's protocol"),
        };
        let number = |bytes: &[u8]| bytes.iter().fold(0, |number, byte| number << 8 | u32::from(*byte));
        Ok(Self { kind, flags: number(&bytes[2..4]) as u16, stream: number(&bytes[4..8]), length: number(&bytes[8..]) })
    }
}

/// A frame, or as much of it as has arrived since its last chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Chunk<'a> {
    /// The header of the whole frame.
    pub header: Header,
    /// The next bytes of its body.
    pub body: &'a [u8],
    /// Whether the frame ends here.
    pub is_last: bool,
}

/// Splits bytes into frames as they arrive. It never buffers a body.
#[derive(Debug, Default)]
pub struct FrameReader {
    header: [u8; HEADER_BYTES],
    /// How many bytes of the current frame's header have arrived.
    header_bytes: usize,
    /// How many bytes of the current frame's body have arrived.
    body_bytes: usize,
}

impl FrameReader {
    /// Takes the next chunk from the start of `input`; `None` once that is used up.
    pub fn next<'a>(&mut self, input: &mut &'a [u8]) -> Result<Option<Chunk<'a>>, &'static str> {
        if input.is_empty() {
            return Ok(None);
        }
        let arrived = take(input, HEADER_BYTES - self.header_bytes);
        self.header[self.header_bytes..][..arrived.len()].copy_from_slice(arrived);
        self.header_bytes += arrived.len();
        if self.header_bytes < HEADER_BYTES {
            return Ok(None);
        }
        let header = Header::read(&self.header)?;
        let length = if header.kind == Kind::Data { header.length as usize } else { 0 };
        let body = take(input, length - self.body_bytes);
        self.body_bytes += body.len();
        let is_last = self.body_bytes == length;
        if is_last {
            *self = Self::default();
        }
        Ok(Some(Chunk { header, body, is_last }))
    }
}

fn take<'a>(input: &mut &'a [u8], at_most: usize) -> &'a [u8] {
    let (taken, rest) = input.split_at(at_most.min(input.len()));
    *input = rest;
    taken
}
