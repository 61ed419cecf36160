//! Frames: what a connection carries once both sides have greeted each other.
//!
//! ```text
//! 0        2      3       4               12
//! | length | kind | flags | call          | `length` bytes of payload
//!
//! kind         payload
//! 1 open       kind of call: 1, time left in ms: 4, the first piece of the request
//! 2 piece      the next piece of the request or answer
//! 3 credit     bytes: 4
//! 4 cancel     -
//! 5 refused    code: 1, text
//! 6 ping       -             `call` is 0
//! 7 pong       -             `call` is 0
//! 8 closing    -             `call` is 0
//! ```
//!
//! Flags: 1 = the message ends with this piece, 2 = the call is urgent, 4 = the call is a stream.
//!
//! Frames of unknown kinds, unknown flags and surplus bytes are errors: whatever is new belongs to a new version.

use super::{Malformed, PIECE_BYTES_MAX};
use crate::error::Refusal;

const HEAD_BYTES: usize = 12;
/// What [`Frame::Open`] has before its piece.
const OPENING_BYTES: usize = 5;
const PAYLOAD_BYTES_MAX: usize = OPENING_BYTES + PIECE_BYTES_MAX;
/// The longest text of a refusal; the rest is cut off.
const TEXT_BYTES_MAX: usize = 1 << 10;

const OPEN: u8 = 1;
const PIECE: u8 = 2;
const CREDIT: u8 = 3;
const CANCEL: u8 = 4;
const REFUSED: u8 = 5;
const PING: u8 = 6;
const PONG: u8 = 7;
const CLOSING: u8 = 8;

const LAST: u8 = 1;
const URGENT: u8 = 2;
const STREAM: u8 = 4;

const BUSY: u8 = 1;
const NOT_DONE: u8 = 2;
const UNANSWERED: u8 = 3;

/// One frame. Calls are numbered by the caller, from 1. Urgent ones may overtake others, so they may begin in any
/// order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Frame<'a> {
    /// Begins a call.
    Open {
        call: u64,
        /// What the call is.
        opening: Opening,
        /// The first piece of the request.
        piece: &'a [u8],
        /// Whether that is all.
        is_last: bool,
    },
    /// Continues the request, or the answer.
    Piece {
        /// The call it belongs to.
        call: u64,
        piece: &'a [u8],
        /// Whether the message ends here.
        is_last: bool,
    },
    /// Allows the other side to send more of its message.
    Credit {
        /// The call whose message it is.
        call: u64,
        /// How many bytes more.
        bytes: u32,
    },
    /// Nobody is waiting for the answer any more.
    Cancel { call: u64 },
    /// Replaces an answer.
    Refused {
        call: u64,
        /// Why there is none.
        refusal: Refusal,
    },
    /// Asks whether the other side is alive.
    Ping,
    /// Answers a ping.
    Pong,
    /// The answering side is stopping: it refuses new calls.
    Closing,
}

/// What a call is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Opening {
    /// The kind of call. What the numbers mean is up to the callers.
    pub kind: u8,
    /// Whether it takes priority.
    pub is_urgent: bool,
    /// Whether request and answer are handed on piece by piece.
    pub is_stream: bool,
    /// How long the caller will wait.
    pub time_left_ms: u32,
}

impl Frame<'_> {
    /// Appends the frame to `out`.
    pub fn put(&self, out: &mut Vec<u8>) {
        match self {
            Self::Open { call, opening, piece, is_last } => {
                let urgent = if opening.is_urgent { URGENT } else { 0 };
                let stream = if opening.is_stream { STREAM } else { 0 };
                put_head(out, OPEN, last(*is_last) | urgent | stream, *call, OPENING_BYTES + piece.len());
                out.push(opening.kind);
                out.extend(opening.time_left_ms.to_le_bytes());
                out.extend_from_slice(piece);
            }
            Self::Piece { call, piece, is_last } => {
                put_head(out, PIECE, last(*is_last), *call, piece.len());
                out.extend_from_slice(piece);
            }
            Self::Credit { call, bytes } => {
                put_head(out, CREDIT, 0, *call, 4);
                out.extend(bytes.to_le_bytes());
            }
            Self::Cancel { call } => put_head(out, CANCEL, 0, *call, 0),
            Self::Refused { call, refusal } => {
                let (code, text) = match refusal {
                    Refusal::Busy(text) => (BUSY, text),
                    Refusal::Refused(text) => (NOT_DONE, text),
                    Refusal::Unanswered(text) => (UNANSWERED, text),
                };
                let text = &text[..text.floor_char_boundary(TEXT_BYTES_MAX)];
                put_head(out, REFUSED, 0, *call, 1 + text.len());
                out.push(code);
                out.extend_from_slice(text.as_bytes());
            }
            Self::Ping => put_head(out, PING, 0, 0, 0),
            Self::Pong => put_head(out, PONG, 0, 0, 0),
            Self::Closing => put_head(out, CLOSING, 0, 0, 0),
        }
    }
}

fn last(is_last: bool) -> u8 {
    if is_last { LAST } else { 0 }
}

fn put_head(out: &mut Vec<u8>, kind: u8, flags: u8, call: u64, length: usize) {
    debug_assert!(length <= PAYLOAD_BYTES_MAX);
    // The constants above keep every payload far below 64 KiB.
    out.extend((length as u16).to_le_bytes());
    out.extend([kind, flags]);
    out.extend(call.to_le_bytes());
}

impl<'a> Frame<'a> {
    /// Reads the frame at the start of `bytes`. Also returns its length. `None` if it has not arrived completely.
    pub fn read(bytes: &'a [u8]) -> Result<Option<(Self, usize)>, Malformed> {
        let Some((head, rest)) = bytes.split_first_chunk::<HEAD_BYTES>() else { return Ok(None) };
        let [low, high, kind, flags, call @ ..] = *head;
        let length = usize::from(u16::from_le_bytes([low, high]));
        if length > PAYLOAD_BYTES_MAX {
            return Err(Malformed("a frame that is too long"));
        }
        let Some(payload) = rest.get(..length) else { return Ok(None) };
        let frame = Self::of(kind, flags, u64::from_le_bytes(call), payload)?;
        Ok(Some((frame, HEAD_BYTES + length)))
    }

    fn of(kind: u8, flags: u8, call: u64, payload: &'a [u8]) -> Result<Self, Malformed> {
        let allowed = match kind {
            OPEN => LAST | URGENT | STREAM,
            PIECE => LAST,
            _ => 0,
        };
        if flags & !allowed != 0 {
            return Err(Malformed("a frame with unknown flags"));
        }
        let is_last = flags & LAST != 0;
        match (kind, call) {
            (OPEN, _) => {
                let Some((&[kind, time_left_ms @ ..], piece)) = payload.split_first_chunk::<OPENING_BYTES>() else {
                    return Err(Malformed("a call without its head"));
                };
                let time_left_ms = u32::from_le_bytes(time_left_ms);
                let is_urgent = flags & URGENT != 0;
                let is_stream = flags & STREAM != 0;
                let opening = Opening { kind, is_urgent, is_stream, time_left_ms };
                Ok(Self::Open { call, opening, piece, is_last })
            }
            (PIECE, _) if payload.len() <= PIECE_BYTES_MAX => Ok(Self::Piece { call, piece: payload, is_last }),
            (PIECE, _) => Err(Malformed("a piece that is too long")),
            (CREDIT, _) => {
                let bytes = payload.try_into().map_err(|_| Malformed("a credit of the wrong length"))?;
                Ok(Self::Credit { call, bytes: u32::from_le_bytes(bytes) })
            }
            (REFUSED, _) => Ok(Self::Refused { call, refusal: refusal(payload)? }),
            _ if !payload.is_empty() => Err(Malformed("an unknown frame, or one with surplus bytes")),
            (CANCEL, _) => Ok(Self::Cancel { call }),
            (PING, 0) => Ok(Self::Ping),
            (PONG, 0) => Ok(Self::Pong),
            (CLOSING, 0) => Ok(Self::Closing),
            _ => Err(Malformed("an unknown frame")),
        }
    }
}

fn refusal(payload: &[u8]) -> Result<Refusal, Malformed> {
    let Some((code, text)) = payload.split_first() else { return Err(Malformed("a refusal without a reason")) };
    if text.len() > TEXT_BYTES_MAX {
        return Err(Malformed("a refusal that is too long"));
    }
    let text = std::str::from_utf8(text).map_err(|_| Malformed("a refusal that is not text"))?;
    // It ends up in logs and messages.
    let text = text.replace(char::is_control, " ");
    match *code {
        BUSY => Ok(Refusal::Busy(text)),
        NOT_DONE => Ok(Refusal::Refused(text)),
        UNANSWERED => Ok(Refusal::Unanswered(text)),
        _ => Err(Malformed("a refusal of an unknown kind")),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn refusals() -> impl Strategy<Value = Refusal> {
        (0..3, "[^\\p{Cc}]{0,200}").prop_map(|(kind, text)| match kind {
            0 => Refusal::Busy(text),
            1 => Refusal::Refused(text),
            _ => Refusal::Unanswered(text),
        })
    }

    fn openings() -> impl Strategy<Value = Opening> {
        any::<(u8, bool, bool, u32)>().prop_map(|(kind, is_urgent, is_stream, time_left_ms)| Opening {
            kind,
            is_urgent,
            is_stream,
            time_left_ms,
        })
    }

    proptest! {
        #[test]
        fn what_is_written_is_read(
            call: u64, opening in openings(), piece: Vec<u8>, is_last: bool, bytes: u32, refusal in refusals(),
        ) {
            let frames = [
                Frame::Open { call, opening, piece: &piece, is_last },
                Frame::Piece { call, piece: &piece, is_last },
                Frame::Credit { call, bytes },
                Frame::Cancel { call },
                Frame::Refused { call, refusal },
                Frame::Ping,
                Frame::Pong,
                Frame::Closing,
            ];
            for frame in frames {
                let mut out = Vec::new();
                frame.put(&mut out);
                for length in [0, 1, HEAD_BYTES - 1, out.len() - 1] {
                    prop_assert_eq!(Frame::read(&out[..length]), Ok(None));
                }
                let length = out.len();
                out.extend(b"next");
                prop_assert_eq!(Frame::read(&out), Ok(Some((frame, length))));
            }
        }

        #[test]
        fn whatever_is_read_can_be_written(
            kind in 0u8..10, flags in 0u8..9, call in 0u64..3, payload in proptest::collection::vec(0u8..5, 0..12),
        ) {
            let mut bytes = Vec::new();
            put_head(&mut bytes, kind, flags, call, payload.len());
            bytes.extend(payload);
            if let Ok(Some((frame, length))) = Frame::read(&bytes) {
                let mut again = Vec::new();
                frame.put(&mut again);
                prop_assert_eq!(Frame::read(&again), Ok(Some((frame, length))));
            }
        }
    }

    #[test]
    fn long_texts_are_cut_and_long_frames_refused() {
        let mut out = Vec::new();
        Frame::Refused { call: 1, refusal: Refusal::Busy("é".repeat(1000)) }.put(&mut out);
        let Ok(Some((Frame::Refused { refusal: Refusal::Busy(text), .. }, _))) = Frame::read(&out) else { panic!() };
        assert_eq!(text, "é".repeat(512));
        // The length alone is enough to know: nobody is waiting for such a frame.
        let head = [0xff, 0xff, PIECE, 0, 1, 0, 0, 0, 0, 0, 0, 0];
        assert_eq!(Frame::read(&head), Err(Malformed("a frame that is too long")));
    }
}
