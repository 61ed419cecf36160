//! A running machine as the network sees it: a set of open ports.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use tokio::sync::{mpsc, watch};

use super::life::Life;
use quorate_base::network::Accepted;

/// How many streams may wait to be accepted at one port. Further requests get no answer and are repeated.
const STREAMS_WAITING_MAX: usize = 128;
/// How many datagrams may wait to be received at one port. Any more are lost.
const DATAGRAMS_WAITING_MAX: usize = 128;
/// The ports to choose from when a caller asks for any free one.
const FREE_PORTS: RangeInclusive<u16> = 49_152..=65_535;

/// The bytes of a datagram and the address it comes from.
pub(super) type Datagram = (Arc<[u8]>, SocketAddr);

/// The open sockets of one kind, by port.
type Ports<T> = BTreeMap<u16, mpsc::Sender<T>>;

/// A running machine. Dropping it ends its life.
pub(super) struct Machine {
    life: Life,
    _end: watch::Sender<()>,
    listeners: Ports<Accepted>,
    datagrams: Ports<Datagram>,
    /// The port from which the next stream will be opened.
    next_source: u16,
}

impl Machine {
    pub(super) fn new(address: IpAddr, powered: Arc<AtomicBool>) -> (Self, Life) {
        let (life, end) = Life::new(address, powered);
        let listeners = Ports::new();
        let datagrams = Ports::new();
        let machine = Self { life: life.clone(), _end: end, listeners, datagrams, next_source: *FREE_PORTS.start() };
        (machine, life)
    }

    /// This life of the machine, if it still has power.
    pub(super) fn life(&self) -> Option<&Life> {
        Some(&self.life).filter(|life| life.is_on())
    }

    /// The address from which to open a new stream. Ports are reused only after all others were used.
    pub(super) fn next_source(&mut self) -> SocketAddr {
        let port = self.next_source;
        self.next_source = port.checked_add(1).unwrap_or(*FREE_PORTS.start());
        SocketAddr::new(self.life.address, port)
    }

    pub(super) fn listen(&mut self, port: u16) -> io::Result<(u16, mpsc::Receiver<Accepted>)> {
        open(&mut self.listeners, port, STREAMS_WAITING_MAX)
    }

    pub(super) fn bind(&mut self, port: u16) -> io::Result<(u16, mpsc::Receiver<Datagram>)> {
        open(&mut self.datagrams, port, DATAGRAMS_WAITING_MAX)
    }

    /// Hands streams to the listener at a port.
    pub(super) fn listener(&self, port: u16) -> Option<&mpsc::Sender<Accepted>> {
        self.listeners.get(&port)
    }

    /// Delivers a datagram, unless nobody is bound to the port or too many are waiting there.
    pub(super) fn deliver(&self, port: u16, datagram: Datagram) {
        if let Some(socket) = self.datagrams.get(&port) {
            // An error means that the datagram is lost.
            let _ = socket.try_send(datagram);
        }
    }
}

/// Opens a port, or the first free one for port 0.
fn open<T>(ports: &mut Ports<T>, port: u16, waiting_max: usize) -> io::Result<(u16, mpsc::Receiver<T>)> {
    ports.retain(|_, socket| !socket.is_closed());
    let mut wanted = if port == 0 { FREE_PORTS } else { port..=port };
    let port = wanted.find(|port| !ports.contains_key(port)).ok_or(io::ErrorKind::AddrInUse)?;
    let (sender, receiver) = mpsc::channel(waiting_max);
    ports.insert(port, sender);
    Ok((port, receiver))
}
