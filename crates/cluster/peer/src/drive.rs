//! Moves bytes between a socket and one end of a connection.
//!
//! One task does both directions, so nothing has to be locked for long and one wake-up handles all pending work.
//! Between messages it holds no buffers: a server has many connections, and most are quiet.

use std::future::{Future as _, poll_fn};
use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::{Buf as _, BytesMut};
use futures_util::task::AtomicWaker;
use quorate_base::network::Stream;
use tokio::io::{AsyncReadExt as _, AsyncWrite as _, AsyncWriteExt as _};
use tokio::time::{Instant, Sleep, sleep_until, timeout};

use crate::machine::Ended;
use crate::metrics::Metrics;

/// How much is read at a time.
const READ_BYTES: usize = 64 << 10;
/// After this many reads and writes, other tasks get their turn.
const ROUNDS_MAX: usize = 16;
/// How long the other side may take to accept an orderly shutdown.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// One end of a connection.
pub(crate) trait End: Send + Sync {
    /// Processes received bytes and returns how many were consumed.
    fn receive(&self, bytes: &[u8]) -> Result<usize, Ended>;
    /// Writes the next bytes to send, if any.
    fn transmit(&self, out: &mut Vec<u8>) -> Result<(), Ended>;
    /// When [`Self::check`] has something to do.
    fn next_check(&self) -> Instant;
    /// Runs the checks that are due. All pending input must be processed first.
    fn check(&self) -> Result<(), Ended>;
    /// Woken when there is something to send.
    fn waker(&self) -> &AtomicWaker;
}

/// Runs a connection until it ends.
pub(crate) async fn drive(stream: Box<dyn Stream>, end: &dyn End, metrics: &Metrics) -> Ended {
    let timer = Box::pin(sleep_until(end.next_check()));
    let input = BytesMut::new();
    let output = Vec::new();
    let mut driver = Driver { stream, end, metrics, input, output, written: 0, must_flush: false, timer };
    let ended = poll_fn(|context| driver.poll(context)).await;
    if matches!(ended, Ended::Idle | Ended::Finished) {
        // If it fails, the other side sees a broken connection instead, which is no worse: there are no calls.
        let _ = timeout(SHUTDOWN_TIMEOUT, driver.stream.shutdown()).await;
    }
    ended
}

struct Driver<'a> {
    stream: Box<dyn Stream>,
    end: &'a dyn End,
    metrics: &'a Metrics,
    /// What has arrived and is not a whole frame yet.
    input: BytesMut,
    output: Vec<u8>,
    /// How much of `output` was written.
    written: usize,
    /// Whether the stream may hold back some of what was written, as TLS does.
    must_flush: bool,
    timer: Pin<Box<Sleep>>,
}

impl Driver<'_> {
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Ended> {
        match self.advance(context) {
            Ok(()) => Poll::Pending,
            Err(ended) => Poll::Ready(ended),
        }
    }

    /// Does everything that is possible now.
    fn advance(&mut self, context: &mut Context<'_>) -> Result<(), Ended> {
        self.end.waker().register(context.waker());
        for _ in 0..ROUNDS_MAX {
            let has_written = self.write(context)?;
            let has_read = self.read(context)?;
            // The timer is looked at last: only then is silence known to be the other side's.
            if !has_written && !has_read && !self.check(context)? {
                self.release();
                return Ok(());
            }
        }
        context.waker().wake_by_ref();
        Ok(())
    }

    /// Writes once. Returns whether that is worth another round.
    fn write(&mut self, context: &mut Context<'_>) -> Result<bool, Ended> {
        if self.written == self.output.len() {
            self.output.clear();
            self.written = 0;
            self.end.transmit(&mut self.output)?;
        }
        let has_output = !self.output.is_empty();
        if has_output {
            let Poll::Ready(written) = Pin::new(&mut self.stream).poll_write(context, &self.output[self.written..])
            else {
                return Ok(false);
            };
            match written.map_err(broken)? {
                0 => return Err(Ended::Closed),
                written => {
                    self.written += written;
                    self.metrics.sent.add(written as f64);
                }
            }
            self.must_flush = true;
        } else if self.must_flush {
            let flushed = Pin::new(&mut self.stream).poll_flush(context);
            self.must_flush = flushed.is_pending();
            if let Poll::Ready(flushed) = flushed {
                flushed.map_err(broken)?;
            }
        }
        Ok(has_output)
    }

    /// Reads once. Returns whether anything arrived.
    fn read(&mut self, context: &mut Context<'_>) -> Result<bool, Ended> {
        self.input.reserve(READ_BYTES);
        let read = pin!(self.stream.read_buf(&mut self.input)).poll(context);
        match read {
            Poll::Pending => return Ok(false),
            Poll::Ready(Ok(0)) => return Err(Ended::Closed),
            Poll::Ready(Ok(received)) => self.metrics.received.add(received as f64),
            Poll::Ready(Err(error)) => return Err(broken(error)),
        }
        let received = self.end.receive(&self.input)?;
        self.input.advance(received);
        Ok(true)
    }

    /// Runs the checks that are due. Returns whether there were any.
    fn check(&mut self, context: &mut Context<'_>) -> Result<bool, Ended> {
        let next = self.end.next_check();
        // A later time is noticed when the timer fires, which is cheaper than resetting it for each message.
        if next < self.timer.deadline() {
            self.timer.as_mut().reset(next);
        }
        if self.timer.as_mut().poll(context).is_pending() {
            return Ok(false);
        }
        self.end.check()?;
        self.timer.as_mut().reset(self.end.next_check());
        Ok(true)
    }

    /// Gives back the memory of empty buffers.
    fn release(&mut self) {
        if self.input.is_empty() {
            self.input = BytesMut::new();
        }
        if self.written == self.output.len() {
            (self.output, self.written) = (Vec::new(), 0);
        }
    }
}

fn broken(error: io::Error) -> Ended {
    match error.kind() {
        // This is how TLS reports a close without `close_notify`.
        io::ErrorKind::UnexpectedEof => Ended::Closed,
        _ => Ended::Broken(error.to_string()),
    }
}
