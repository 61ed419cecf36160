//! Datagrams: one thread and one socket per processor.
//!
//! The kernel spreads clients over the sockets of one address (SO_REUSEPORT). A dedicated thread that blocks on its
//! socket needs two system calls per query and no reactor, and it is independent of consensus and HTTP, which a flood
//! of queries would otherwise delay. Receiving and sending many datagrams per call (recvmmsg) saves too little to
//! justify the extra delay and the `unsafe`: see docs/internals/choices.md.

use std::io;
use std::net::UdpSocket;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::datagrams::{Datagrams, Peer};
use crate::respond::Transport;
use crate::service::{Handled, Service, Wait};

/// The largest query that is read. Real ones are much smaller.
const QUERY_BYTES_MAX: usize = 4_096;
/// How often an idle thread checks whether to stop, and hands over its measurements.
const IDLE_WAKE: Duration = Duration::from_secs(1);
/// How long to pause after a socket error that does not go away by itself, such as a lack of memory.
const ERROR_PAUSE: Duration = Duration::from_millis(10);

/// A packet that has to wait, and where its answer goes.
pub(crate) struct Waiting {
    pub(crate) packet: Vec<u8>,
    pub(crate) wait: Wait,
    pub(crate) peer: Peer,
    pub(crate) socket: Arc<Datagrams>,
}

/// Serves one socket until the service stops. The number of places for waiting questions limits the channel.
pub(crate) fn serve(service: &Service, socket: UdpSocket, later: &mpsc::UnboundedSender<Waiting>) -> io::Result<()> {
    socket.set_read_timeout(Some(IDLE_WAKE))?;
    let socket = Arc::new(Datagrams::new(socket)?);
    let mut worker = service.worker();
    let mut times = service.metrics().batch();
    let mut packet = [0; QUERY_BYTES_MAX];
    let mut out = Vec::with_capacity(QUERY_BYTES_MAX);
    while !service.is_stopping() {
        let (length, peer) = match socket.receive(&mut packet) {
            Ok(received) => received,
            Err(error) => {
                times.flush();
                pause_after(&error);
                continue;
            }
        };
        let started = Instant::now();
        match worker.handle(&packet[..length], Transport::Udp, peer.ip(), &mut out) {
            Handled::Answered(asked) => {
                // If the client can't be reached, that is its problem.
                let _ = socket.send(&out, &peer);
                times.record(asked, started.elapsed());
            }
            Handled::Ignored => {}
            Handled::Later(wait) => {
                let packet = packet[..length].to_vec();
                // Without a receiver, the server is stopping; the client will ask again.
                let _ = later.send(Waiting { packet, wait, peer, socket: socket.clone() });
            }
        }
    }
    Ok(())
}

/// Pauses after an error that would repeat immediately. Time-outs, interrupts, and clients that left before their
/// answer don't count.
fn pause_after(error: &io::Error) {
    use io::ErrorKind::{ConnectionRefused, Interrupted, TimedOut, WouldBlock};
    if !matches!(error.kind(), WouldBlock | TimedOut | Interrupted | ConnectionRefused) {
        tracing::warn!(%error, "a DNS socket failed; trying again");
        std::thread::sleep(ERROR_PAUSE);
    }
}
