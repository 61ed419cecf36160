//! A connection: the streams at its two ends, and the task that carries bytes between them.
//!
//! Written bytes wait in a send buffer, travel in pieces, and wait in a receive buffer until they are read. So a writer
//! has to wait for a slow reader, and neither end learns what the other did before a message could arrive.
//!
//! A connection is reset when a machine crashes, when bytes reach a closed end, and when an end is closed with unread
//! bytes. The reset takes as long as any message. Whatever the other end has not read by then is lost.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use futures_util::FutureExt;
use tokio::io::{
    AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream, ReadBuf, ReadHalf, WriteHalf, duplex, split,
};
use tokio::task::coop::unconstrained;

use super::MemoryNetwork;
use super::life::Life;

/// The size of each send and receive buffer. A writer waits when both buffers of its direction are full.
const BUFFER_BYTES: usize = 64 << 10;
/// How much of one direction is in flight at a time.
const PIECE_BYTES_MAX: usize = 16 << 10;
/// One in this many pieces is a short one.
const SHORT_PIECE_EVERY: usize = 8;
/// The longest short piece: it splits headers and lengths, so that readers must cope with parts of them.
const SHORT_PIECE_BYTES_MAX: usize = 16;

/// What both the stream and the network know about one end.
struct End {
    life: Life,
    /// Set when the connection was reset, or must be reset because of this end.
    is_reset: AtomicBool,
}

impl End {
    fn check(&self) -> io::Result<()> {
        let is_open = !self.is_reset.load(Ordering::Acquire) && self.life.is_on();
        if is_open { Ok(()) } else { Err(io::ErrorKind::ConnectionReset.into()) }
    }

    fn reset(&self) {
        self.is_reset.store(true, Ordering::Release);
    }
}

/// The network's side of an end. It reads what the stream writes, and writes what the stream will read.
struct Wire {
    end: Arc<End>,
    pipe: DuplexStream,
}

/// Connects two machines.
pub(super) fn open(network: &MemoryNetwork, one: &Life, other: &Life) -> (MemoryStream, MemoryStream) {
    let (one, one_wire) = end(one);
    let (other, other_wire) = end(other);
    #[allow(clippy::disallowed_methods, reason = "bytes in flight outlive the task that sent them")]
    tokio::spawn(carry(network.clone(), one_wire, other_wire));
    (one, other)
}

fn end(life: &Life) -> (MemoryStream, Wire) {
    let end = Arc::new(End { life: life.clone(), is_reset: AtomicBool::new(false) });
    let (near, far) = duplex(BUFFER_BYTES);
    (MemoryStream { end: end.clone(), pipe: near }, Wire { end, pipe: far })
}

/// Carries both directions until they end or the connection is reset.
async fn carry(network: MemoryNetwork, Wire { end: one, pipe }: Wire, Wire { end: other, pipe: other_pipe }: Wire) {
    let (mut from_one, mut to_one) = split(pipe);
    let (mut from_other, mut to_other) = split(other_pipe);
    let there = network.forward((&one, &mut from_one), (&other, &mut to_other));
    let back = network.forward((&other, &mut from_other), (&one, &mut to_one));
    let outcome = tokio::select! {
        // Crashes first: they close streams too, and that must not look like an orderly end.
        biased;
        () = one.life.clone().crashed() => Err(io::ErrorKind::ConnectionReset.into()),
        () = other.life.clone().crashed() => Err(io::ErrorKind::ConnectionReset.into()),
        outcome = async { tokio::try_join!(there, back) } => outcome,
    };
    if outcome.is_err() {
        network.transmit(one.life.address, other.life.address).await;
        one.reset();
        other.reset();
    }
    // Dropping the pipes here wakes everyone who waits on a stream.
}

impl MemoryNetwork {
    /// Carries one direction until its writer ends it. An error resets the connection.
    async fn forward(
        &self,
        (from, source): (&End, &mut ReadHalf<DuplexStream>),
        (to, sink): (&End, &mut WriteHalf<DuplexStream>),
    ) -> io::Result<()> {
        let mut piece = vec![0; PIECE_BYTES_MAX];
        loop {
            let length = source.read(&mut piece[..self.piece_bytes()]).await?;
            if length == 0 {
                from.check()?;
            }
            self.transmit(from.life.address, to.life.address).await;
            if length == 0 {
                return sink.shutdown().await;
            }
            sink.write_all(&piece[..length]).await?;
        }
    }

    /// How long the next piece may be.
    fn piece_bytes(&self) -> usize {
        let random = &mut self.lock().rules.random;
        let is_short = random.index(SHORT_PIECE_EVERY) == 0;
        if is_short { 1 + random.index(SHORT_PIECE_BYTES_MAX) } else { PIECE_BYTES_MAX }
    }
}

/// One end of a connection, for the program that uses it.
pub(super) struct MemoryStream {
    end: Arc<End>,
    pipe: DuplexStream,
}

impl AsyncRead for MemoryStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.end.check()?;
        Pin::new(&mut self.pipe).poll_read(context, buffer)
    }
}

impl AsyncWrite for MemoryStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.end.check()?;
        Pin::new(&mut self.pipe).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.pipe).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.pipe).poll_shutdown(context)
    }
}

impl Drop for MemoryStream {
    fn drop(&mut self) {
        let unread = unconstrained(self.pipe.read(&mut [0])).now_or_never();
        if matches!(unread, Some(Ok(1..))) {
            self.end.reset();
        }
    }
}
