//! The seam for sockets: what the connections between nodes, and their gossip, need of a network, and nothing more.
//!
//! The contract is that of TCP and UDP, spelt out so that the simulated network can break everything else:
//! - the bytes of a stream arrive in order, but at any time and in pieces of any size. A successful write does not mean
//!   that they arrived;
//! - a stream may never report that the other machine is gone. Only an answer proves that it is there;
//! - a datagram may be lost, repeated, delayed or overtaken. If it arrives, it is complete;
//! - every call can be cancelled. Only a cancelled write may have sent part of its bytes.
//!
//! `http`, `dns`, the agent's checks and the binary use tokio's sockets directly, because the simulator does not run
//! them.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use socket2::{Domain, SockRef, Socket, TcpKeepalive, Type};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket};

/// A machine's end of a network.
pub trait Network: Send + Sync + 'static {
    /// Opens a stream to the listener at `to`. The system may try for minutes, so callers set their own time-out.
    fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>>;
    /// Opens such a stream from one of this machine's addresses, unless `from` is a wildcard or can't reach `to`. The
    /// default is for machines with a single address.
    fn connect_from(&self, _from: IpAddr, to: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        self.connect(to)
    }
    /// Like [`Self::connect_from`], for a stream that may wait long for its first answer. It fails within seconds once the
    /// other machine has restarted.
    fn connect_with_keepalive(&self, from: IpAddr, to: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        self.connect_from(from, to)
    }
    /// Listens for streams at one of this machine's addresses. Port 0 means any free port.
    fn listen(&self, at: SocketAddr) -> io::Result<Box<dyn Listener>>;
    /// Opens a socket for datagrams at one of this machine's addresses. Port 0 means any free port.
    fn bind(&self, at: SocketAddr) -> io::Result<Box<dyn Datagrams>>;
}

/// An open stream. Shutting it down ends the writing side; what the other side writes can still be read.
pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send + 'static> Stream for T {}

/// An accepted stream and the address it comes from.
pub type Accepted = (Box<dyn Stream>, SocketAddr);

/// How long to wait after a connection could not be accepted. Usually file descriptors have run out, and others must
/// close first.
pub const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// Accepts streams until it is dropped.
pub trait Listener: Send + 'static {
    /// Accepts the next stream. An error concerns one stream, or a shortage of resources; the listener stays open.
    fn accept(&mut self) -> BoxFuture<'_, io::Result<Accepted>>;
    /// The address and port it listens at.
    fn local_address(&self) -> io::Result<SocketAddr>;
}

/// A socket for datagrams. Many tasks can send while one receives.
pub trait Datagrams: Send + Sync + 'static {
    /// Sends a datagram. An error means that it was not sent.
    fn send_to<'a>(&'a self, bytes: &'a [u8], to: SocketAddr) -> BoxFuture<'a, io::Result<()>>;
    /// Receives the next datagram: its length and the address it comes from. Bytes that don't fit into `buffer` are
    /// lost.
    fn receive_from<'a>(&'a self, buffer: &'a mut [u8]) -> BoxFuture<'a, io::Result<(usize, SocketAddr)>>;
    /// The address and port it is bound to.
    fn local_address(&self) -> io::Result<SocketAddr>;
}

/// The machine's own network.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealNetwork;

impl Network for RealNetwork {
    fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(async move { responsive(TcpStream::connect(to).await?) })
    }

    fn connect_from(&self, from: IpAddr, to: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(async move { responsive(tcp_stream(from, to).await?) })
    }

    fn connect_with_keepalive(&self, from: IpAddr, to: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let stream = tcp_stream(from, to).await?;
            SockRef::from(&stream)
                .set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE))?;
            responsive(stream)
        })
    }

    fn listen(&self, at: SocketAddr) -> io::Result<Box<dyn Listener>> {
        Ok(Box::new(TcpListener::from_std(tcp_listener(at, Wildcard::DualStack)?)?))
    }

    fn bind(&self, at: SocketAddr) -> io::Result<Box<dyn Datagrams>> {
        let socket = std::net::UdpSocket::bind(at)?;
        socket.set_nonblocking(true)?;
        Ok(Box::new(UdpSocket::from_std(socket)?))
    }
}

/// How long a stream with keepalive is idle before the system asks the other machine about it, and between such questions.
const KEEPALIVE: Duration = Duration::from_secs(2);

async fn tcp_stream(from: IpAddr, to: SocketAddr) -> io::Result<TcpStream> {
    if !can_be_source(from, to.ip()) {
        return TcpStream::connect(to).await;
    }
    let socket = if to.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    match socket.bind(SocketAddr::new(from, 0)) {
        // The machine doesn't have that address, so the system chooses one.
        Err(error) if error.kind() == io::ErrorKind::AddrNotAvailable => {}
        bound => bound?,
    }
    socket.connect(to).await
}

fn can_be_source(from: IpAddr, to: IpAddr) -> bool {
    !from.is_unspecified() && from.is_ipv4() == to.is_ipv4() && (!from.is_loopback() || to.is_loopback())
}

/// A network whose streams leave from one address, unless the caller names a different one.
pub struct WithSource {
    /// The network itself.
    pub network: Arc<dyn Network>,
    pub source: IpAddr,
}

impl Network for WithSource {
    fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        self.network.connect_from(self.source, to)
    }

    fn connect_from(&self, from: IpAddr, to: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        self.network.connect_from(from, to)
    }

    fn connect_with_keepalive(&self, from: IpAddr, to: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        self.network.connect_with_keepalive(if from.is_unspecified() { self.source } else { from }, to)
    }

    fn listen(&self, at: SocketAddr) -> io::Result<Box<dyn Listener>> {
        self.network.listen(at)
    }

    fn bind(&self, at: SocketAddr) -> io::Result<Box<dyn Datagrams>> {
        self.network.bind(at)
    }
}

/// A join address without the `node/` before it. As in Consul, the agent at that address is joined, whatever its name.
pub fn without_node_name(address: &str) -> &str {
    address.split_once('/').filter(|(node, _)| !node.is_empty()).map_or(address, |(_, rest)| rest)
}

/// Whom a socket at `[::]` serves. It makes no difference at any other address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wildcard {
    /// Clients of both families.
    DualStack,
    /// Only those of IPv6, since IPv4 has its own socket.
    V6Only,
}

/// A listening socket of the system that does not block.
pub fn tcp_listener(at: SocketAddr, wildcard: Wildcard) -> io::Result<std::net::TcpListener> {
    let socket = Socket::new(Domain::for_address(at), Type::STREAM, None)?;
    if at.is_ipv6() && at.ip().is_unspecified() {
        socket.set_only_v6(wildcard == Wildcard::V6Only)?;
    }
    // The connections of an earlier process may linger.
    socket.set_reuse_address(true)?;
    socket.bind(&at.into())?;
    socket.listen(WAITING_MAX)?;
    socket.set_nonblocking(true)?;
    Ok(socket.into())
}

/// How many connections may wait to be accepted. When a server dies, thousands of client agents turn to the others at
/// once, and a connection that finds no place here needs a second for its next attempt.
const WAITING_MAX: i32 = 4_096;

/// How many bytes may wait in the system to be sent. A heartbeat can overtake only what the program still has, and by
/// default the system takes megabytes. This is enough for 1 Gbit/s if the program runs every millisecond.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 128 << 10;

/// Makes the system send short messages immediately, and take little in advance. Otherwise it holds each message back
/// until the previous one is acknowledged, which can take 40 ms.
fn responsive(stream: TcpStream) -> io::Result<Box<dyn Stream>> {
    stream.set_nodelay(true)?;
    #[cfg(target_os = "linux")]
    SockRef::from(&stream).set_tcp_notsent_lowat(UNSENT_BYTES_MAX)?;
    Ok(Box::new(stream))
}

impl Listener for TcpListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<Accepted>> {
        Box::pin(async {
            let (stream, from) = TcpListener::accept(self).await?;
            Ok((responsive(stream)?, from))
        })
    }

    fn local_address(&self) -> io::Result<SocketAddr> {
        self.local_addr()
    }
}

impl Datagrams for UdpSocket {
    fn send_to<'a>(&'a self, bytes: &'a [u8], to: SocketAddr) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move { UdpSocket::send_to(self, bytes, to).await.map(drop) })
    }

    fn receive_from<'a>(&'a self, buffer: &'a mut [u8]) -> BoxFuture<'a, io::Result<(usize, SocketAddr)>> {
        Box::pin(self.recv_from(buffer))
    }

    fn local_address(&self) -> io::Result<SocketAddr> {
        self.local_addr()
    }
}

/// Whether `ip` is of the same family as `network`, and shares its first `length` bits. False if it has fewer bits.
pub fn is_in_network(ip: IpAddr, network: IpAddr, length: u32) -> bool {
    match (ip, network) {
        (IpAddr::V4(ip), IpAddr::V4(network)) => (ip.to_bits() ^ network.to_bits()).leading_zeros() >= length,
        (IpAddr::V6(ip), IpAddr::V6(network)) => (ip.to_bits() ^ network.to_bits()).leading_zeros() >= length,
        _ => false,
    }
}
