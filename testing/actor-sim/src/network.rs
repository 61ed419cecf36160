//! The network between the machines: that of `quorate-base`, with faults that can overlap and can be one-way.

use std::collections::BTreeMap;
use std::future::pending;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use quorate_actor::remote::{Listener, Network, Pending, Stream};
use quorate_base::network as base;
use quorate_fakes::{MemoryNetwork, Weather};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::sleep;

use crate::lock;

/// The port of every node. A node that restarts has the same address.
const PORT: u16 = 4000;

/// How long TCP waits before it sends again.
const RESEND_AFTER: Duration = Duration::from_millis(400);

/// What is wrong with the way from one machine to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// Nothing gets through, in either direction.
    Cut,
    /// Nothing gets through, but the other direction works.
    OneWay,
    /// Dials get no answer, as at a firewall. Connections that exist, or that the other end opens, work.
    NoDials,
    /// Connections fail when they are read, and lose what is under way.
    Resets,
}

/// A damage, the machine that sends, and the one that receives.
pub type Link = (Damage, usize, usize);

/// The whole network. The simulation of grids uses it too.
pub struct Wires {
    network: MemoryNetwork,
    /// The damaged links, by the number of the fault.
    damaged: Mutex<BTreeMap<u64, Vec<Link>>>,
    /// The tasks that read from a direction that carries nothing.
    readers: Mutex<Vec<Waker>>,
}

/// The `host:port` of the node on a machine.
pub fn node_of(machine: usize) -> String {
    SocketAddr::new(address_of(machine), PORT).to_string()
}

fn address_of(machine: usize) -> IpAddr {
    IpAddr::from([10, 0, 0, machine as u8])
}

fn machine_of(address: SocketAddr) -> usize {
    match address.ip() {
        IpAddr::V4(address) => address.octets()[3].into(),
        IpAddr::V6(_) => unreachable!("all machines have IPv4 addresses"),
    }
}

impl Wires {
    /// A network without faults.
    pub fn new(seed: u64) -> Arc<Self> {
        Arc::new(Self { network: MemoryNetwork::new(seed), damaged: Mutex::default(), readers: Mutex::default() })
    }

    /// Resets all connections of a machine. It refuses new ones until something listens on the returned interface.
    pub fn reset(self: &Arc<Self>, machine: usize) -> Interface {
        let sockets = self.network.switch_on(address_of(machine), Arc::new(AtomicBool::new(true)));
        Interface { wires: self.clone(), machine, sockets }
    }

    pub(crate) fn set_weather(&self, weather: Weather) {
        self.network.set_weather(weather);
    }

    /// Damages links, under a number for the fault.
    pub fn damage(&self, fault: u64, links: Vec<Link>) {
        self.cut(&links);
        lock(&self.damaged).insert(fault, links);
    }

    /// Ends a fault.
    pub fn mend(&self, fault: u64) {
        let mut damaged = lock(&self.damaged);
        damaged.remove(&fault);
        self.network.mend();
        damaged.values().for_each(|links| self.cut(links));
        lock(&self.readers).drain(..).for_each(Waker::wake);
    }

    fn cut(&self, links: &[Link]) {
        for (_, from, to) in links.iter().filter(|(damage, ..)| *damage == Damage::Cut) {
            self.network.cut(address_of(*from), address_of(*to));
        }
    }

    /// Whether what one machine sends gets to another.
    pub(crate) fn carries(&self, from: usize, to: usize) -> bool {
        !self.has((Damage::OneWay, from, to)) && !self.network.is_cut_either_way(address_of(from), address_of(to))
    }

    /// Waits until what one machine has sent, and sends again and again, gets to another.
    pub(crate) async fn until_carries(&self, from: usize, to: usize) {
        while !self.carries(from, to) {
            sleep(RESEND_AFTER).await;
        }
    }

    fn has(&self, link: Link) -> bool {
        lock(&self.damaged).values().any(|links| links.contains(&link))
    }
}

/// The network as one process sees it.
#[derive(Clone)]
pub struct Interface {
    wires: Arc<Wires>,
    machine: usize,
    sockets: Arc<dyn base::Network>,
}

impl Interface {
    fn wrap(&self, stream: Box<dyn base::Stream>, peer: SocketAddr) -> Box<dyn Stream> {
        let inbound = (Damage::OneWay, machine_of(peer), self.machine);
        Box::new(Connection { wires: self.wires.clone(), inbound, stream })
    }
}

impl Network for Interface {
    fn connect(&self, node: &str) -> Pending<'static, Box<dyn Stream>> {
        let (this, peer) = (self.clone(), node.parse());
        Box::pin(async move {
            let peer = peer.map_err(io::Error::other)?;
            let (here, there) = (this.machine, machine_of(peer));
            let obstacles =
                [(Damage::NoDials, here, there), (Damage::OneWay, here, there), (Damage::OneWay, there, here)];
            if obstacles.into_iter().any(|link| this.wires.has(link)) {
                return pending().await;
            }
            Ok(this.wrap(this.sockets.connect(peer).await?, peer))
        })
    }

    fn listen(&self, address: &str) -> Pending<'static, Box<dyn Listener>> {
        let (interface, address) = (self.clone(), address.parse());
        Box::pin(async move {
            let listener = interface.sockets.listen(address.map_err(io::Error::other)?)?;
            Ok(Box::new(Port { interface, listener }) as Box<dyn Listener>)
        })
    }
}

struct Port {
    interface: Interface,
    listener: Box<dyn base::Listener>,
}

impl Listener for Port {
    fn address(&self) -> String {
        node_of(self.interface.machine)
    }

    fn accept(&mut self) -> Pending<'_, Box<dyn Stream>> {
        Box::pin(async {
            let (stream, peer) = self.listener.accept().await?;
            Ok(self.interface.wrap(stream, peer))
        })
    }
}

/// A stream that reads nothing while the direction towards it is damaged.
struct Connection {
    wires: Arc<Wires>,
    inbound: Link,
    stream: Box<dyn base::Stream>,
}

impl AsyncRead for Connection {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.wires.has(self.inbound) {
            lock(&self.wires.readers).push(cx.waker().clone());
            return Poll::Pending;
        }
        if self.wires.has((Damage::Resets, self.inbound.1, self.inbound.2)) {
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
