//! The stream below hyper. It counts what passes, so that the connection knows when it can be taken away from hyper and
//! when the client has gone quiet. It also escapes request lines that Go accepts and hyper refuses ([`RequestLines`]).

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use quorate_base::panics::OrAbort as _;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::request_line::RequestLines;
use crate::reply::Reply;
use crate::stream::Stream;

pub(super) type Answer = Pin<Box<dyn Future<Output = Reply> + Send>>;

/// A stream, preceded by bytes that were already read.
pub(super) struct Wire {
    stream: Stream,
    /// Escaped bytes that did not fit into hyper's buffer.
    escaped: Bytes,
    before: Bytes,
    lines: RequestLines,
    traffic: Arc<Traffic>,
}

/// What passed over a connection, and what its request is doing. Only the connection's own task writes it.
#[derive(Default)]
pub(super) struct Traffic {
    /// How many reads there were.
    reads: AtomicU64,
    /// The read count when the last request was answered. More reads are the start of the next request.
    reads_accounted: AtomicU64,
    bytes_written: AtomicU64,
    /// Whether hyper has written something and not yet flushed it.
    unflushed: AtomicBool,
    handling: AtomicBool,
    /// Whether a request, with its body, has arrived only in part.
    is_arriving: AtomicBool,
    /// Whether the client has closed its sending side.
    ended: AtomicBool,
    /// Whether the request waits inside hyper for an answer that may take minutes.
    waits_long: AtomicBool,
    /// Whether the last request had no body and keeps the connection open, so that all of it has been read.
    whole: AtomicBool,
    parked: Mutex<Option<Answer>>,
}

impl Wire {
    pub(super) fn new(stream: Stream, before: Bytes) -> Self {
        Self { stream, escaped: Bytes::new(), before, lines: RequestLines::default(), traffic: Arc::default() }
    }

    /// Whether the stream is plain TCP, so that requests on it can be parked.
    pub(super) fn is_plain(&self) -> bool {
        self.stream.as_tcp().is_some()
    }

    pub(super) fn stream(&self) -> &Stream {
        &self.stream
    }

    pub(super) fn traffic(&self) -> Arc<Traffic> {
        self.traffic.clone()
    }

    /// The stream after hyper has finished with it, and the bytes that belong to no request yet, starting with those in
    /// hyper's buffer.
    pub(super) fn into_parts(self, of_hyper: &[u8]) -> (Stream, Bytes) {
        // Copied, since even an empty slice of hyper's buffer would keep all of it.
        let rest = [of_hyper, &self.escaped, &self.before].concat().into();
        (self.stream, rest)
    }
}

impl Traffic {
    /// A request has arrived; `whole` if it is complete and the connection stays open after it.
    pub(super) fn begin(&self, whole: bool) {
        self.whole.store(whole, Ordering::Relaxed);
        self.waits_long.store(false, Ordering::Relaxed);
        self.handling.store(true, Ordering::Relaxed);
    }

    /// The answer has been handed to hyper.
    pub(super) fn end(&self) {
        self.handling.store(false, Ordering::Relaxed);
        self.reads_accounted.store(self.reads.load(Ordering::Relaxed), Ordering::Relaxed);
    }

    /// Parks the request, which waits for this answer and can leave hyper.
    pub(super) fn park(&self, answer: Answer) {
        *self.parked.lock().or_abort() = Some(answer);
    }

    /// The request waits inside hyper for an answer that may take minutes.
    pub(super) fn wait_long(&self) {
        self.waits_long.store(true, Ordering::Relaxed);
    }

    /// Whether an answer is being produced or written for a client that may have closed its sending side, as `nc` does.
    fn is_answering(&self) -> bool {
        let is_handling = self.handling.load(Ordering::Relaxed) && !self.waits_long.load(Ordering::Relaxed);
        is_handling || self.unflushed.load(Ordering::Relaxed)
    }

    /// Whether the client may have gone while its request waits for a long time.
    pub(super) fn is_abandoned(&self) -> bool {
        self.ended.load(Ordering::Relaxed) && self.waits_long.load(Ordering::Relaxed)
    }

    /// Whether the client has closed its sending side. It may be gone, or wait for its answer as `nc` does.
    pub(super) fn has_ended(&self) -> bool {
        self.ended.load(Ordering::Relaxed)
    }

    /// Whether the client has sent a whole request, and only the server is at work.
    pub(super) fn is_servers_turn(&self) -> bool {
        self.waiting() == Waiting::Handler && !self.is_arriving.load(Ordering::Relaxed)
    }

    /// The parked answer, if the connection can leave hyper now.
    pub(super) fn take_parked(&self) -> Option<Answer> {
        if self.unflushed.load(Ordering::Relaxed) || !self.handling.load(Ordering::Relaxed) {
            return None;
        }
        self.parked.lock().or_abort().take()
    }

    /// Whether the last request is finished and nothing of the next one has arrived.
    pub(super) fn is_between_requests(&self) -> bool {
        self.waiting() == Waiting::Request && self.whole.load(Ordering::Relaxed)
    }

    /// A number that grows when a new request has been read and answered.
    pub(super) fn progress(&self) -> u64 {
        self.reads_accounted.load(Ordering::Relaxed)
    }

    /// What the connection is waiting for.
    pub(super) fn waiting(&self) -> Waiting {
        if self.unflushed.load(Ordering::Relaxed) {
            Waiting::Client { bytes_written: self.bytes_written.load(Ordering::Relaxed) }
        } else if self.handling.load(Ordering::Relaxed) {
            Waiting::Handler
        } else if self.reads.load(Ordering::Relaxed) > self.reads_accounted.load(Ordering::Relaxed) {
            Waiting::Head
        } else {
            Waiting::Request
        }
    }
}

/// What a connection is waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Waiting {
    /// The next request, of which nothing has arrived.
    Request,
    /// The rest of a request's head.
    Head,
    /// The server itself.
    Handler,
    /// The client to read what was written; how much it has read so far.
    Client { bytes_written: u64 },
}

impl AsyncRead for Wire {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_escaped(cx, buffer))?;
        self.traffic.reads.fetch_add(1, Ordering::Relaxed);
        self.traffic.is_arriving.store(!self.lines.is_between_requests(), Ordering::Relaxed);
        Poll::Ready(Ok(()))
    }
}

impl Wire {
    /// Reads the next bytes, with their request lines escaped.
    fn poll_escaped(&mut self, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if !self.escaped.is_empty() {
            move_into(buffer, &mut self.escaped);
            return Poll::Ready(Ok(()));
        }
        let filled = buffer.filled().len();
        if self.before.is_empty() {
            ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
        } else {
            move_into(buffer, &mut self.before);
        }
        if buffer.filled().len() == filled && buffer.remaining() > 0 {
            self.traffic.ended.store(true, Ordering::Relaxed);
            // Hyper would take this for the end of the connection. It reads again after the answer is written.
            if self.lines.is_between_requests() && self.traffic.is_answering() {
                return Poll::Pending;
            }
        }
        if let Some(escaped) = self.lines.pass(&buffer.filled()[filled..]) {
            buffer.set_filled(filled);
            self.escaped = escaped.into();
            move_into(buffer, &mut self.escaped);
        }
        Poll::Ready(Ok(()))
    }

    fn wrote(&self, result: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        self.traffic.unflushed.store(true, Ordering::Relaxed);
        if let Poll::Ready(Ok(count)) = &result {
            self.traffic.bytes_written.fetch_add(*count as u64, Ordering::Relaxed);
        }
        result
    }
}

/// Moves as much as fits.
fn move_into(buffer: &mut ReadBuf<'_>, bytes: &mut Bytes) {
    let count = buffer.remaining().min(bytes.len());
    buffer.put_slice(&bytes.split_to(count));
}

impl AsyncWrite for Wire {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.wrote(result)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.stream).poll_write_vectored(cx, slices);
        self.wrote(result)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // Hyper flushes the stream only after writing everything it has.
        ready!(Pin::new(&mut self.stream).poll_flush(cx))?;
        self.traffic.unflushed.store(false, Ordering::Relaxed);
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
