//! Tells whether a peer's stream has ended between two TLS records, or was cut within one.
//!
//! Many TLS libraries close without saying so first. Go accepts that between records, and so do we. rustls doesn't say
//! which of the two it was.

use std::io::{self, IoSlice};
use std::os::fd::{AsFd, BorrowedFd};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::socket::{Io, Stream};

/// A type, a version of two bytes, and a length of two.
const HEADER_BYTES: usize = 5;

/// Wraps a stream so that ending in the middle of a TLS record is an error.
pub(crate) fn whole(stream: Stream) -> Stream {
    Box::new(WholeRecords { stream, position: Position::default() })
}

/// The default is between two records.
#[derive(Default, PartialEq)]
struct Position {
    header_read: usize,
    /// Within a header, its last two bytes so far.
    body_left: u16,
}

impl Position {
    fn advance(&mut self, mut bytes: &[u8]) {
        while let [first, rest @ ..] = bytes {
            if self.header_read < HEADER_BYTES {
                self.header_read += 1;
                self.body_left = (self.body_left << 8) | u16::from(*first);
                bytes = rest;
            } else {
                let count = bytes.len().min(self.body_left.into());
                self.body_left -= count as u16;
                bytes = &bytes[count..];
            }
            if (self.header_read, self.body_left) == (HEADER_BYTES, 0) {
                self.header_read = 0;
            }
        }
    }
}

struct WholeRecords {
    stream: Stream,
    position: Position,
}

impl Io for WholeRecords {}

impl AsFd for WholeRecords {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.stream.as_fd()
    }
}

impl AsyncRead for WholeRecords {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        let read = &buffer.filled()[before..];
        if read.is_empty() && self.position != Position::default() {
            return Poll::Ready(Err(io::Error::new(
                io::ErrorKind::UnexpectedEof,
                "the stream ended within a TLS record",
            )));
        }
        self.position.advance(read);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for WholeRecords {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, parts)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn boundaries_are_found_however_the_bytes_arrive() {
        let stream = [&[23, 3, 3, 1, 2][..], &[0; 258], &[23, 3, 3, 0, 0], &[21, 3, 3, 0, 2, 1, 0]].concat();
        for size in [1, 2, 7, 1_000] {
            let is_boundary = |end: &usize| {
                let mut position = Position::default();
                stream[..*end].chunks(size).for_each(|chunk| position.advance(chunk));
                position == Position::default()
            };
            assert_eq!((0..=stream.len()).filter(is_boundary).collect::<Vec<_>>(), [0, 263, 268, 275]);
        }
    }
}
