//! The two messages of a call: the one being sent and the one being received.

use bytes::Bytes;
use quorate_base::account::Charge;

use super::budget::OverBudget;
use super::{Budget, Push, Read};
use crate::error::Refusal;
use crate::wire::{Frame, MESSAGE_BYTES_MAX, Malformed, PIECE_BYTES_MAX, WINDOW_BYTES};

/// A message on its way out. The other side must have room for what is sent.
#[derive(Debug)]
pub(super) struct Outgoing {
    /// What is left of the message. For a stream, of the chunk that is being sent.
    chunk: Bytes,
    /// Whether the message ends with `chunk`.
    is_last: bool,
    /// Whether all of it was sent.
    pub(super) is_sent: bool,
    /// How many more bytes the other side has room for.
    credit: usize,
}

impl Outgoing {
    /// A message that has no end yet.
    pub(super) fn new(chunk: Bytes) -> Self {
        Self { chunk, is_last: false, is_sent: false, credit: WINDOW_BYTES }
    }

    pub(super) fn whole(message: Bytes) -> Self {
        Self { is_last: true, ..Self::new(message) }
    }

    /// Adds a chunk, if the previous one was sent.
    pub(super) fn push(&mut self, chunk: &Bytes) -> Push {
        if self.is_last {
            return Push::Over;
        }
        if !self.chunk.is_empty() {
            return Push::Full;
        }
        self.chunk = chunk.clone();
        Push::Taken
    }

    /// Ends the message after the last chunk.
    pub(super) fn finish(&mut self) {
        self.is_last = true;
    }

    /// Whether a stream can take the next chunk.
    pub(super) fn has_room(&self) -> bool {
        self.chunk.is_empty() && !self.is_last
    }

    /// Whether there is something to send and room for it.
    pub(super) fn is_ready(&self) -> bool {
        if self.chunk.is_empty() { self.is_last && !self.is_sent } else { self.credit > 0 }
    }

    /// The other side has room for more.
    pub(super) fn add_credit(&mut self, bytes: u32) -> Result<(), Malformed> {
        self.credit = self.credit.saturating_add(bytes as usize);
        if self.credit > WINDOW_BYTES { Err(Malformed("more credit than there is")) } else { Ok(()) }
    }

    /// Takes the next piece. Also returns whether it is the last one.
    pub(super) fn next(&mut self) -> Option<(Bytes, bool)> {
        if !self.is_ready() {
            return None;
        }
        let piece = self.chunk.split_to(self.chunk.len().min(PIECE_BYTES_MAX).min(self.credit));
        self.credit -= piece.len();
        self.is_sent = self.is_last && self.chunk.is_empty();
        Some((piece, self.is_sent))
    }
}

/// A complete message. Its memory is charged until it is dropped.
#[derive(Debug)]
pub(crate) struct Message {
    pub(crate) bytes: Bytes,
    /// What it is charged, unless it is short.
    pub(crate) charge: Option<Charge>,
}

/// The result of receiving a piece.
pub(super) enum Taken {
    /// There is nothing to do yet.
    Nothing,
    /// The message is complete.
    Message(Message),
    /// The stream has something to read.
    Readable,
    /// There is no room for the message.
    Refused(Refusal),
}

/// The approximate overhead of a call. It matters if a peer begins many and never completes them.
const CALL_BYTES: usize = 1 << 10;

/// A message that is arriving.
#[derive(Debug)]
pub(super) struct Incoming {
    /// What has arrived. For a stream, what has not been read.
    bytes: Vec<u8>,
    charge: Option<Charge>,
    is_stream: bool,
    is_complete: bool,
    /// How many more bytes the other side may send.
    window: usize,
    /// How many bytes have been used up and not been credited.
    used: usize,
}

impl Incoming {
    /// A message that nobody is waiting for.
    pub(super) fn unwanted() -> Self {
        Self { bytes: Vec::new(), charge: None, is_stream: false, is_complete: false, window: WINDOW_BYTES, used: 0 }
    }

    /// A message to be handed on when it is complete or, if it is a stream, to be read as it arrives. For a stream, the
    /// whole window is charged from the beginning.
    pub(super) fn new(is_stream: bool, budget: &Budget) -> Result<Self, OverBudget> {
        let mut incoming = Self { is_stream, ..Self::unwanted() };
        budget.pay(&mut incoming.charge, if is_stream { WINDOW_BYTES } else { CALL_BYTES })?;
        Ok(incoming)
    }

    /// Adds the next piece.
    pub(super) fn take(&mut self, piece: &[u8], is_last: bool, budget: &Budget) -> Result<Taken, Malformed> {
        if self.is_complete {
            return Err(Malformed("more of a message that had ended"));
        }
        self.window = self.window.checked_sub(piece.len()).ok_or(Malformed("more than there was room for"))?;
        self.is_complete = is_last;
        if self.is_stream {
            // Otherwise the reader knows already.
            let is_news = self.bytes.is_empty() || is_last;
            self.bytes.extend_from_slice(piece);
            return Ok(if is_news { Taken::Readable } else { Taken::Nothing });
        }
        if let Err(refusal) = self.reserve(piece.len(), budget) {
            return Ok(Taken::Refused(refusal));
        }
        self.bytes.extend_from_slice(piece);
        self.used += piece.len();
        if !is_last {
            return Ok(Taken::Nothing);
        }
        Ok(Taken::Message(Message { bytes: std::mem::take(&mut self.bytes).into(), charge: self.charge.take() }))
    }

    fn reserve(&mut self, more: usize, budget: &Budget) -> Result<(), Refusal> {
        let held = self.bytes.capacity();
        let length = self.bytes.len() + more;
        if length > MESSAGE_BYTES_MAX {
            return Err(Refusal::Refused(format!("the message is longer than {MESSAGE_BYTES_MAX} bytes")));
        }
        if length > held {
            // Doubling keeps the cost of copying linear. Most messages have a single piece and need no more.
            let room = length.max((2 * held).min(MESSAGE_BYTES_MAX));
            budget.pay(&mut self.charge, room - held)?;
            self.bytes.reserve_exact(room - self.bytes.len());
        }
        Ok(())
    }

    /// Whether all of it has arrived.
    pub(super) fn is_complete(&self) -> bool {
        self.is_complete
    }

    /// Reads from a stream.
    pub(super) fn read(&mut self) -> Read {
        if self.bytes.is_empty() {
            return if self.is_complete { Read::End } else { Read::Nothing };
        }
        self.used += self.bytes.len();
        Read::Bytes(std::mem::take(&mut self.bytes).into())
    }

    /// Whether there is enough to credit to be worth a frame.
    pub(super) fn owes_credit(&self) -> bool {
        self.used >= WINDOW_BYTES / 2 && !self.is_complete
    }

    /// Writes the credit that is due, if any.
    pub(super) fn put_credit(&mut self, call: u64, out: &mut Vec<u8>) {
        if self.owes_credit() {
            self.window += self.used;
            // Never more than the window.
            let bytes = std::mem::take(&mut self.used) as u32;
            Frame::Credit { call, bytes }.put(out);
        }
    }
}
