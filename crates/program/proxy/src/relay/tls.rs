//! Relays between an application in plain text and a peer in TLS.

use std::io::{self, BufRead as _, ErrorKind, IoSlice, Write};
use std::task::{Context, Poll, ready};

use rustls::Connection;

use super::{Buffers, Flow, Relay, Side, Step, drive};
use crate::meter::Meter;
use crate::socket::Stream;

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
    let mut relay = TlsRelay::new(application, peer, session, meter);
    // The handshake's last read may have brought data with it.
    let mut early = Vec::new();
    relay.take_plaintext(&mut early)?;
    meter.decrypted_bytes.add(early.len() as f64);
    relay.application.queue(&early);
    drop(early);
    drive(&mut relay).await
}

struct TlsRelay<'a> {
    application: Side,
    peer: Side,
    /// It holds the records that the peer has not taken yet.
    session: Connection,
    meter: &'a Meter,
}

impl Relay for TlsRelay<'_> {
    fn sides(&self) -> [&Side; 2] {
        [&self.application, &self.peer]
    }

    fn poll_steps(&mut self, context: &mut Context<'_>, buffers: &mut Buffers) -> [Step; 2] {
        match self.poll_decrypt(context, buffers) {
            failed @ Poll::Ready(Err(_)) => [failed, Poll::Pending],
            decrypted => [decrypted, self.poll_encrypt(context, &mut buffers.read)],
        }
    }
}

impl<'a> TlsRelay<'a> {
    fn new(application: Stream, peer: Stream, mut session: Connection, meter: &'a Meter) -> Self {
        // It never gets more than one read.
        session.set_buffer_limit(None);
        meter.add_connections(1.0);
        Self { application: Side::new(application), peer: Side::new(peer), session, meter }
    }

    fn poll_encrypt(&mut self, context: &mut Context<'_>, buffer: &mut [u8]) -> Step {
        ready!(self.poll_flush(context));
        if self.peer.flow != Flow::Open {
            self.peer.flow = Flow::Ended;
            return Poll::Pending;
        }
        let count = ready!(self.application.poll_read(context, buffer))?;
        if count == 0 {
            self.session.send_close_notify();
            self.peer.flow = Flow::Ending;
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

    fn poll_decrypt(&mut self, context: &mut Context<'_>, buffers: &mut Buffers) -> Step {
        ready!(self.application.poll_drain(context));
        let count = ready!(self.peer.poll_read(context, &mut buffers.read))?;
        buffers.decrypted.clear();
        self.decrypt(&buffers.read[..count], &mut buffers.decrypted)?;
        self.meter.decrypted_bytes.add(buffers.decrypted.len() as f64);
        self.application.send(context, &buffers.decrypted);
        Poll::Ready(Ok(count))
    }

    fn decrypt(&mut self, mut records: &[u8], plaintext: &mut Vec<u8>) -> io::Result<()> {
        // The peer has closed between two records: `records::whole` reports any other end as an error.
        if records.is_empty() {
            self.application.flow = Flow::Ending;
        }
        while !records.is_empty() && self.application.flow == Flow::Open {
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
            self.application.flow = Flow::Ending;
        }
        Ok(())
    }
}

impl Drop for TlsRelay<'_> {
    fn drop(&mut self) {
        self.meter.add_connections(-1.0);
    }
}
