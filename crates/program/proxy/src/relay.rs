//! Moves bytes between an application and a peer, in both directions, until both have ended.
//!
//! System calls cost more than encryption. So each step is one large read and one write, where a TLS stream would make
//! several calls for each record. The buffers for that belong to the thread: a connection keeps only what its receiver
//! did not take, and reads no more until that is gone.
//!
//! The end of one direction is passed on, and the other goes on. A failure is passed on as a reset.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io::{self, BufRead as _, ErrorKind, IoSlice, Write};
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::{Context, Poll, ready};

use rustls::Connection;
use tokio::io::{AsyncRead as _, AsyncWrite as _, ReadBuf};

use crate::meter::Meter;
use crate::socket::{Stream, reset_on_close};

/// The largest read. With its copies it still fits into a core's cache.
const READ_BYTES_MAX: usize = 256 << 10;
/// The largest TLS record. No read is limited to less.
const RECORD_BYTES: usize = 16 << 10;
/// Reads shrink as connections grow in number, so that slow receivers hold about this much in each direction.
const BACKLOG_BYTES: usize = 64 << 20;

static RELAYS: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static BUFFERS: RefCell<Buffers> = RefCell::new(Buffers { read: vec![0; READ_BYTES_MAX], decrypted: Vec::new() });
}

struct Buffers {
    read: Vec<u8>,
    decrypted: Vec<u8>,
}

/// How far one direction has come.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Flow {
    Open,
    /// The sender has finished, and the rest is being written.
    Ending,
    Ended,
}

/// One of the two sockets.
struct Side {
    stream: Stream,
    /// Why it can't be written to. What it has sent, such as the reason for a refusal, is still delivered.
    write_error: Option<ErrorKind>,
}

impl Side {
    fn poll_read(&mut self, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        let limit = (BACKLOG_BYTES / RELAYS.load(Relaxed)).clamp(RECORD_BYTES, READ_BYTES_MAX);
        let mut buffer = ReadBuf::new(&mut buffer[..limit]);
        ready!(Pin::new(&mut self.stream).poll_read(context, &mut buffer))?;
        Poll::Ready(match (buffer.filled().len(), self.write_error) {
            // A socket reports a failure only once, and a write got it. A broken pipe follows an orderly close.
            (0, Some(kind)) if kind != ErrorKind::BrokenPipe => Err(kind.into()),
            (count, _) => Ok(count),
        })
    }

    /// After an error it discards, so that a sender that reads only after writing is not stuck.
    fn poll_write(&mut self, context: &mut Context<'_>, parts: &[IoSlice<'_>]) -> Poll<usize> {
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

/// Lets rustls write to a side. Its only error is `WouldBlock`.
struct Writer<'a, 'b>(&'a mut Side, &'a mut Context<'b>);

impl Write for Writer<'_, '_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        match self.0.poll_write(self.1, parts) {
            Poll::Ready(count) => Ok(count),
            Poll::Pending => Err(ErrorKind::WouldBlock.into()),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Relays a connection whose handshake is complete, and whose peer is verified.
pub(crate) async fn run(application: Stream, peer: Stream, session: Connection, meter: &Meter) -> io::Result<()> {
    let mut relay = Relay::new(application, peer, session, meter);
    // The handshake's last read may have brought data with it.
    let mut early = Vec::new();
    relay.take_plaintext(&mut early)?;
    meter.decrypted_bytes.add(early.len() as f64);
    relay.backlog = early;
    while !relay.is_finished() {
        let moved = poll_fn(|context| BUFFERS.with_borrow_mut(|buffers| relay.poll_step(context, buffers))).await?;
        // A bulk transfer must not keep the other connections waiting.
        if moved >= READ_BYTES_MAX {
            tokio::task::yield_now().await;
        }
    }
    Ok(())
}

struct Relay<'a> {
    application: Side,
    peer: Side,
    /// It holds the records that the peer has not taken yet.
    session: Connection,
    /// What the application has not taken yet.
    backlog: Vec<u8>,
    to_peer: Flow,
    to_application: Flow,
    meter: &'a Meter,
}

impl<'a> Relay<'a> {
    fn new(application: Stream, peer: Stream, mut session: Connection, meter: &'a Meter) -> Self {
        // It never gets more than one read.
        session.set_buffer_limit(None);
        RELAYS.fetch_add(1, Relaxed);
        meter.add_connections(1.0);
        let [application, peer] = [application, peer].map(|stream| Side { stream, write_error: None });
        Self { application, peer, session, backlog: Vec::new(), to_peer: Flow::Open, to_application: Flow::Open, meter }
    }

    fn is_finished(&self) -> bool {
        match (self.to_peer, self.to_application) {
            (Flow::Ended, Flow::Ended) => true,
            (Flow::Ended, _) => self.application.write_error.is_some(),
            (_, Flow::Ended) => self.peer.write_error.is_some(),
            _ => false,
        }
    }

    /// Takes a step in each direction that can, and returns how many bytes were read.
    fn poll_step(&mut self, context: &mut Context<'_>, buffers: &mut Buffers) -> Poll<io::Result<usize>> {
        match (self.poll_decrypt(context, buffers)?, self.poll_encrypt(context, &mut buffers.read)?) {
            (Poll::Ready(one), Poll::Ready(other)) => Poll::Ready(Ok(one + other)),
            (Poll::Ready(count), _) | (_, Poll::Ready(count)) => Poll::Ready(Ok(count)),
            _ if self.is_finished() => Poll::Ready(Ok(0)),
            _ => Poll::Pending,
        }
    }

    fn poll_encrypt(&mut self, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_flush(context));
        if self.to_peer != Flow::Open {
            self.to_peer = Flow::Ended;
            return Poll::Pending;
        }
        let count = ready!(self.application.poll_read(context, buffer))?;
        if count == 0 {
            self.session.send_close_notify();
            self.to_peer = Flow::Ending;
        } else {
            self.session.writer().write_all(&buffer[..count])?;
            self.meter.encrypted_bytes.add(count as f64);
        }
        // The next step writes what is left.
        let _ = self.poll_flush(context);
        Poll::Ready(Ok(count))
    }

    fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<()> {
        while self.session.wants_write() {
            if self.session.write_tls(&mut Writer(&mut self.peer, context)).is_err() {
                return Poll::Pending;
            }
        }
        Poll::Ready(())
    }

    fn poll_decrypt(&mut self, context: &mut Context<'_>, buffers: &mut Buffers) -> Poll<io::Result<usize>> {
        let written = self.application.write_some(context, &self.backlog);
        if written < self.backlog.len() {
            self.backlog.drain(..written);
            return Poll::Pending;
        }
        self.backlog = Vec::new();
        if self.to_application == Flow::Ending {
            // If the application is gone, reading from it will say so.
            let _ = ready!(Pin::new(&mut self.application.stream).poll_shutdown(context));
            self.to_application = Flow::Ended;
        }
        if self.to_application == Flow::Ended {
            return Poll::Pending;
        }
        let count = ready!(self.peer.poll_read(context, &mut buffers.read))?;
        buffers.decrypted.clear();
        self.decrypt(&buffers.read[..count], &mut buffers.decrypted)?;
        self.meter.decrypted_bytes.add(buffers.decrypted.len() as f64);
        let written = self.application.write_some(context, &buffers.decrypted);
        self.backlog.extend_from_slice(&buffers.decrypted[written..]);
        Poll::Ready(Ok(count))
    }

    fn decrypt(&mut self, mut records: &[u8], plaintext: &mut Vec<u8>) -> io::Result<()> {
        // The peer has closed between two records: `records::whole` reports any other end as an error.
        if records.is_empty() {
            self.to_application = Flow::Ending;
        }
        while !records.is_empty() && self.to_application == Flow::Open {
            self.session.read_tls(&mut records)?;
            self.take_plaintext(plaintext)?;
        }
        Ok(())
    }

    fn take_plaintext(&mut self, plaintext: &mut Vec<u8>) -> io::Result<()> {
        let state =
            self.session.process_new_packets().map_err(|error| io::Error::new(ErrorKind::InvalidData, error))?;
        let mut reader = self.session.reader();
        while let Ok(chunk @ [_, ..]) = reader.fill_buf() {
            plaintext.extend_from_slice(chunk);
            let count = chunk.len();
            reader.consume(count);
        }
        if state.peer_has_closed() {
            self.to_application = Flow::Ending;
        }
        Ok(())
    }
}

impl Drop for Relay<'_> {
    fn drop(&mut self) {
        RELAYS.fetch_sub(1, Relaxed);
        self.meter.add_connections(-1.0);
        for (side, flow) in [(&self.application, self.to_application), (&self.peer, self.to_peer)] {
            if flow != Flow::Ended {
                reset_on_close(&side.stream);
            }
        }
    }
}
