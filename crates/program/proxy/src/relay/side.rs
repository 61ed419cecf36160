//! One of the two sockets of a relay, with what is still to be written to it.

use std::io::{self, ErrorKind, IoSlice};
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead as _, AsyncWrite as _, ReadBuf};

use crate::socket::{Stream, reset_on_close};

/// The largest read. With its copies it still fits into a core's cache.
pub(super) const READ_BYTES_MAX: usize = 256 << 10;
/// The largest TLS record. No read is limited to less.
const RECORD_BYTES: usize = 16 << 10;
/// Reads shrink as connections grow in number, so that all slow receivers together hold about this much.
const BACKLOG_BYTES: usize = 128 << 20;

static SIDES: AtomicUsize = AtomicUsize::new(0);

/// How far the direction towards a side has come.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Flow {
    Open,
    /// The sender has finished, and the rest is being written.
    Ending,
    Ended,
}

/// Dropping it before its flow has ended resets the connection.
pub(super) struct Side {
    stream: Stream,
    /// Why it can't be written to. What it has sent, such as the reason for a refusal, is still delivered.
    write_error: Option<ErrorKind>,
    /// What it has not taken yet.
    backlog: Vec<u8>,
    pub(super) flow: Flow,
}

impl Side {
    pub(super) fn new(stream: Stream) -> Self {
        SIDES.fetch_add(1, Relaxed);
        Self { stream, write_error: None, backlog: Vec::new(), flow: Flow::Open }
    }

    pub(super) fn is_broken(&self) -> bool {
        self.write_error.is_some()
    }

    /// Adds bytes for [`poll_drain`](Self::poll_drain) to write.
    pub(super) fn queue(&mut self, bytes: &[u8]) {
        self.backlog.extend_from_slice(bytes);
    }

    /// Writes what the socket takes now, and queues the rest. Nothing may be queued yet.
    pub(super) fn send(&mut self, context: &mut Context<'_>, bytes: &[u8]) {
        let written = self.write_some(context, bytes);
        self.queue(&bytes[written..]);
    }

    /// Writes what is queued, and passes the end on. It is ready when more may be sent, so never after the end.
    pub(super) fn poll_drain(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let mut backlog = std::mem::take(&mut self.backlog);
        let written = self.write_some(context, &backlog);
        if written < backlog.len() {
            backlog.drain(..written);
            self.backlog = backlog;
            return Poll::Pending;
        }
        if self.flow == Flow::Ending {
            // If the other end is gone, reading from it will say so.
            let _ = ready!(Pin::new(&mut self.stream).poll_shutdown(context));
            self.flow = Flow::Ended;
        }
        if self.flow == Flow::Open { Poll::Ready(()) } else { Poll::Pending }
    }

    pub(super) fn poll_read(&mut self, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let limit = (BACKLOG_BYTES / SIDES.load(Relaxed)).clamp(RECORD_BYTES, READ_BYTES_MAX);
        let mut buffer = ReadBuf::new(&mut buffer[..limit]);
        ready!(Pin::new(&mut self.stream).poll_read(context, &mut buffer))?;
        Poll::Ready(match (buffer.filled().len(), self.write_error) {
            // A socket reports a failure only once, and a write got it. A broken pipe follows an orderly close.
            (0, Some(kind)) if kind != ErrorKind::BrokenPipe => Err(kind.into()),
            (count, _) => Ok(count),
        })
    }

    /// After an error it discards, so that a sender that reads only after writing is not stuck.
    pub(super) fn poll_write(&mut self, context: &mut Context<'_>, parts: &[IoSlice<'_>]) -> Poll<usize> {
        if self.write_error.is_none() {
            let stream = Pin::new(&mut self.stream);
            let written = match parts {
                [part] => stream.poll_write(context, part),
                _ => stream.poll_write_vectored(context, parts),
            };
            match ready!(written) {
                Ok(count) => return Poll::Ready(count),
                Err(error) => self.write_error = Some(error.kind()),
            }
        }
        Poll::Ready(parts.iter().map(|part| part.len()).sum())
    }

    /// Writes until the socket is full, and returns how much that was.
    fn write_some(&mut self, context: &mut Context<'_>, bytes: &[u8]) -> usize {
        let mut written = 0;
        while written < bytes.len()
            && let Poll::Ready(count) = self.poll_write(context, &[IoSlice::new(&bytes[written..])])
        {
            written += count;
        }
        written
    }
}

impl Drop for Side {
    fn drop(&mut self) {
        SIDES.fetch_sub(1, Relaxed);
        if self.flow != Flow::Ended {
            reset_on_close(&self.stream);
        }
    }
}
