//! The shell: sockets, threads, and the runtime for questions that wait.
//!
//! Each UDP socket has a thread ([`crate::udp`]). One more thread has a runtime for connections and for questions that
//! wait for recursors, so that they don't delay the node's own runtime.

use std::io;
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::sync::{Arc, Mutex};

use quorate_base::Host;
use quorate_base::metrics::Registry;
use quorate_base::network::{Wildcard, tcp_listener};
use quorate_node::Handle;
use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, ipproto, socket_with, sockopt};
use tokio::sync::mpsc;

use crate::datagrams::note_destinations;
use crate::limits::Limit;
use crate::respond::Transport;
use crate::service::Service;
use crate::tcp;
use crate::udp::{self, Waiting};
use crate::zone::Zone;

/// How much of a burst a UDP socket can hold until its thread gets to it. The kernel may grant less.
const RECEIVE_BUFFER_BYTES: usize = 4 << 20;
/// How many tasks run before the sockets are polled again, so that busy clients don't delay what arrives.
const TASKS_BETWEEN_EVENTS: u32 = 8;
/// The most sockets for one address. More threads would only compete with each other.
const UDP_SOCKETS_MAX: usize = 64;

/// The bound sockets of one address, which are not served yet.
#[derive(Debug)]
pub struct Listeners {
    udp: Vec<UdpSocket>,
    tcp: TcpListener,
    address: SocketAddr,
}

impl Listeners {
    /// Binds an address for UDP and TCP; port 0 picks a free one. `udp_sockets` is how many sockets share it, 0 for one
    /// per processor.
    pub fn bind(address: SocketAddr, udp_sockets: usize) -> io::Result<Self> {
        Self::bind_as(address, Wildcard::DualStack, udp_sockets)
    }

    /// Binds an address, with a choice of what `[::]` covers.
    pub fn bind_as(address: SocketAddr, wildcard: Wildcard, udp_sockets: usize) -> io::Result<Self> {
        // TCP first: its port is not shared, so this detects a second server on the same address.
        let tcp = tcp_listener(address, wildcard)?;
        let address = tcp.local_addr()?;
        let processors = || std::thread::available_parallelism().map_or(1, usize::from);
        let count = if udp_sockets == 0 { processors() } else { udp_sockets };
        let udp = (0..count.min(UDP_SOCKETS_MAX)).map(|_| udp_socket(address, wildcard)).collect::<io::Result<_>>()?;
        Ok(Self { udp, tcp, address })
    }

    /// The address that was bound.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

/// A socket that shares its address with others in this process.
fn udp_socket(address: SocketAddr, wildcard: Wildcard) -> io::Result<UdpSocket> {
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let socket = socket_with(family, SocketType::DGRAM, SocketFlags::CLOEXEC, Some(ipproto::UDP))?;
    if address.is_ipv6() && address.ip().is_unspecified() {
        sockopt::set_ipv6_v6only(&socket, wildcard == Wildcard::V6Only)?;
    }
    sockopt::set_socket_reuseport(&socket, true)?;
    // A smaller buffer still works.
    let _ = sockopt::set_socket_recv_buffer_size(&socket, RECEIVE_BUFFER_BYTES);
    note_destinations(&socket, address)?;
    bind(&socket, &address)?;
    Ok(socket.into())
}

/// A running server. Dropping it stops it; its threads end within a second.
pub struct Server {
    service: Service,
    /// Closed to stop the runtime.
    _running: mpsc::Sender<()>,
}

impl Server {
    /// Serves these sockets from a node's published state. It takes up to `sockets_max` connections, and has as many
    /// queries to recursors pending.
    pub fn start(
        zone: Zone,
        node: Handle,
        host: Host,
        registry: &Registry,
        listeners: Vec<Listeners>,
        sockets_max: usize,
    ) -> io::Result<Self> {
        let service = Service::new(zone, node, host, registry, sockets_max);
        let (later, waiting) = mpsc::unbounded_channel();
        let mut tcp = Vec::new();
        for listener in listeners {
            tcp.push(listener.tcp);
            for socket in listener.udp {
                let service = service.clone();
                let later = later.clone();
                thread("dns-udp", move || {
                    if let Err(error) = udp::serve(&service, socket, &later) {
                        tracing::error!(%error, "a DNS socket failed and is no longer served");
                    }
                })?;
            }
        }
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_all().event_interval(TASKS_BETWEEN_EVENTS).build()?;
        let (running, ended) = mpsc::channel(1);
        let inner = service.clone();
        thread("dns", move || runtime.block_on(serve(inner, tcp, tcp::connection_limit(sockets_max), waiting, ended)))?;
        Ok(Self { service, _running: running })
    }

    /// Answers all further questions from a different zone. The sockets and the label of the metrics stay the same, and
    /// questions that are already waiting are answered from the old zone.
    pub fn set_zone(&self, zone: Zone) {
        self.service.set_zone(zone);
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.service.stop();
    }
}

fn thread(name: &str, work: impl FnOnce() + Send + 'static) -> io::Result<()> {
    std::thread::Builder::new().name(name.to_owned()).spawn(work).map(drop)
}

/// Serves connections and waiting questions until the server stops.
async fn serve(
    service: Service,
    listeners: Vec<TcpListener>,
    tcp_limits: Limit,
    mut waiting: mpsc::UnboundedReceiver<Waiting>,
    mut ended: mpsc::Receiver<()>,
) {
    let worker = Arc::new(Mutex::new(service.worker()));
    for listener in listeners {
        match tokio::net::TcpListener::from_std(listener) {
            Ok(listener) => {
                service.host().spawn(tcp::serve(service.clone(), listener, tcp_limits.clone(), worker.clone()))
            }
            Err(error) => tracing::error!(%error, "DNS over TCP is not served"),
        }
    }
    loop {
        tokio::select! {
            _ = ended.recv() => return,
            Some(question) = waiting.recv() => service.host().spawn(answer(service.clone(), question)),
        }
    }
}

/// Answers a datagram that has to wait.
async fn answer(service: Service, mut question: Waiting) {
    let answer = service.answer_later(&question.packet, Transport::Udp, &mut question.wait).await;
    if !answer.is_empty() {
        // If the answer can't be sent now, the client asks again.
        let _ = question.socket.send_now(&answer, &question.peer);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::datagrams::Datagrams;

    #[test]
    fn a_query_that_arrives_before_the_thread_starts_is_answered_from_its_address() {
        let socket = udp_socket(([0, 0, 0, 0], 0).into(), Wildcard::DualStack).unwrap();
        let asked = SocketAddr::from(([127, 0, 0, 2], socket.local_addr().unwrap().port()));
        let client = UdpSocket::bind("127.0.0.1:0").unwrap();
        client.send_to(b"query", asked).unwrap();
        socket.peek_from(&mut [0; 8]).unwrap();

        let datagrams = Datagrams::new(socket).unwrap();
        let (_, peer) = datagrams.receive(&mut [0; 8]).unwrap();
        datagrams.send(b"answer", &peer).unwrap();
        assert_eq!(client.recv_from(&mut [0; 8]).unwrap().1, asked);
    }
}
