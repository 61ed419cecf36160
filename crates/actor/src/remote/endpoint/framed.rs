//! A stream with a buffer in each direction. Frames go in and come out; many of them share one system call.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::remote::codec::Payload;
use crate::remote::network::Stream;
use crate::remote::packet::Packet;
use crate::remote::wire::{Ask, Decoder, Encoder, Frame, WireError};

/// The read buffer of a new connection. Most connections of a cluster are quiet and never need more.
const BUFFER_BYTES_MIN: usize = 4 << 10;

/// A buffer grows to this size under load. It grows further only for one large frame, and then shrinks again.
const BUFFER_BYTES_KEPT: usize = 256 << 10;

pub(super) struct Framed {
    stream: Box<dyn Stream>,
    decoder: Decoder,
    /// `input[start..end]` has been read and not decoded.
    input: Vec<u8>,
    start: usize,
    end: usize,
    encoder: Encoder,
    /// `output[written..]` has yet to be written.
    output: Vec<u8>,
    written: usize,
}

impl Framed {
    pub(super) fn new(stream: Box<dyn Stream>, frame_bytes_max: usize) -> Self {
        Self {
            stream,
            decoder: Decoder::new(frame_bytes_max),
            input: vec![0; BUFFER_BYTES_MIN],
            start: 0,
            end: 0,
            encoder: Encoder::default(),
            output: vec![],
            written: 0,
        }
    }

    /// Reads once. Call it only after [`Self::next_frame`] has returned `None`: that is what bounds the buffer.
    pub(super) fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.make_room();
        let mut space = ReadBuf::new(&mut self.input[self.end..]);
        ready!(Pin::new(&mut self.stream).poll_read(cx, &mut space))?;
        if space.filled().is_empty() {
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the peer closed the connection")));
        }
        self.end += space.filled().len();
        Poll::Ready(Ok(()))
    }

    /// The buffer grows with the bytes that have really arrived, not with the length that a frame claims.
    fn make_room(&mut self) {
        let was_full = self.end == self.input.len();
        if self.start > 0 {
            self.input.copy_within(self.start..self.end, 0);
            (self.start, self.end) = (0, self.end - self.start);
        }
        if self.end == self.input.len() || (was_full && self.input.len() < BUFFER_BYTES_KEPT) {
            self.input.resize(2 * self.input.len(), 0);
        } else if self.end == 0 && self.input.len() > BUFFER_BYTES_KEPT {
            self.input = vec![0; BUFFER_BYTES_KEPT];
        }
    }

    #[inline(always)]
    pub(super) fn next_frame(&mut self) -> Result<Option<Frame>, WireError> {
        let Some((frame, length)) = self.decoder.read(&self.input[self.start..self.end])? else { return Ok(None) };
        self.start += length;
        Ok(Some(frame))
    }

    /// Turns a packet with this cost into the next one, if that is much like it.
    #[inline(always)]
    pub(super) fn next_message_over(&mut self, packet: &mut Packet, cost: usize) -> bool {
        let length = self.decoder.read_message_over(&self.input[self.start..self.end], packet, cost);
        length.inspect(|length| self.start += length).is_some()
    }

    /// Turns the payload of an answer into that of the next one, if that is much like it.
    #[inline(always)]
    pub(super) fn next_answer_over(&mut self, payload: &mut Payload) -> Option<Ask> {
        let (ask, length) = self.decoder.read_answer_over(&self.input[self.start..self.end], payload)?;
        self.start += length;
        Some(ask)
    }

    pub(super) fn put_answer(&mut self, ask: Ask, payload: &Payload) {
        self.encoder.put_answer(&mut self.output, ask, payload);
    }

    pub(super) fn put(&mut self, frame: &Frame) {
        self.encoder.put(&mut self.output, frame);
    }

    pub(super) fn put_message(&mut self, packet: &Packet) {
        self.encoder.put_message(&mut self.output, packet);
    }

    /// Writes all that has been put.
    pub(super) fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.output.is_empty() {
            return Poll::Ready(Ok(()));
        }
        while self.written < self.output.len() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.output[self.written..]))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                count => self.written += count,
            }
        }
        ready!(Pin::new(&mut self.stream).poll_flush(cx))?;
        self.output.clear();
        self.output.shrink_to(BUFFER_BYTES_KEPT);
        self.written = 0;
        Poll::Ready(Ok(()))
    }
}
