//! TCP and Unix sockets behind one type.

use std::fs;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::task::{Context, Poll};
use std::time::Duration;

use socket2::{Domain, SockAddr, SockRef, Socket, TcpKeepalive, Type};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream, lookup_host};

use crate::config::Endpoint;

/// How many connections may wait to be accepted: the most that Linux allows by default.
const BACKLOG: i32 = 4_096;
/// The silence before a keepalive probe, and the time between probes; as in Go.
const KEEPALIVE: Duration = Duration::from_secs(15);

pub(crate) trait Io: AsyncRead + AsyncWrite + AsFd + Unpin + Send {}
impl Io for TcpStream {}
impl Io for UnixStream {}

/// A connected socket.
pub(crate) type Stream = Box<dyn Io>;

pub(crate) async fn connect(endpoint: &Endpoint) -> io::Result<Stream> {
    match endpoint {
        Endpoint::Unix(path, _) => Ok(Box::new(UnixStream::connect(path).await?)),
        Endpoint::Tcp(host, port) => {
            let stream = TcpStream::connect((if host.is_empty() { "127.0.0.1" } else { host }, *port)).await?;
            tune(&SockRef::from(&stream))?;
            Ok(Box::new(stream))
        }
    }
}

/// Makes closing the stream a reset, so that the other end can't mistake a failure for the end of the data.
pub(crate) fn reset_on_close(stream: &Stream) {
    // If this fails, the connection is already gone.
    let _ = SockRef::from(stream).set_linger(Some(Duration::ZERO));
}

fn tune(socket: &Socket) -> io::Result<()> {
    socket.set_tcp_nodelay(true)?;
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE))
}

/// A listening socket. A Unix socket's file is removed with it.
pub(crate) enum Listener {
    Tcp(TcpListener),
    Unix(UnixListener, PathBuf),
}

impl Listener {
    pub(crate) async fn bind(endpoint: &Endpoint) -> io::Result<Self> {
        match endpoint {
            Endpoint::Unix(path, mode) => Self::bind_unix(path, *mode).await,
            Endpoint::Tcp(host, port) if host.is_empty() => Self::bind_tcp((Ipv6Addr::UNSPECIFIED, *port).into())
                .or_else(|_| Self::bind_tcp((Ipv4Addr::UNSPECIFIED, *port).into())),
            Endpoint::Tcp(host, port) => {
                let address = lookup_host((host.as_str(), *port)).await?.min_by_key(SocketAddr::is_ipv6);
                Self::bind_tcp(address.ok_or(io::ErrorKind::AddrNotAvailable)?)
            }
        }
    }

    pub(crate) fn bind_tcp(address: SocketAddr) -> io::Result<Self> {
        let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
        if address.is_ipv6() {
            socket.set_only_v6(false)?;
        }
        socket.set_reuse_address(true)?;
        socket.set_nonblocking(true)?;
        // Accepted sockets inherit these options.
        tune(&socket)?;
        socket.bind(&address.into())?;
        socket.listen(BACKLOG)?;
        TcpListener::from_std(socket.into()).map(Self::Tcp)
    }

    async fn bind_unix(path: &Path, mode: Option<u32>) -> io::Result<Self> {
        // A proxy that was killed has left its socket. Anything else at the path stays.
        let is_socket = fs::symlink_metadata(path).is_ok_and(|file| file.file_type().is_socket());
        if is_socket
            && UnixStream::connect(path).await.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
        {
            fs::remove_file(path)?;
        }
        let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
        socket.set_nonblocking(true)?;
        socket.bind(&SockAddr::unix(path)?)?;
        // Nobody can connect before `listen`, so the mode holds from the start.
        if let Some(mode) = mode {
            fs::set_permissions(path, fs::Permissions::from_mode(mode))?;
        }
        socket.listen(BACKLOG)?;
        Ok(Self::Unix(UnixListener::from_std(socket.into())?, path.to_owned()))
    }

    pub(crate) fn poll_accept(&self, context: &mut Context<'_>) -> Poll<io::Result<(Stream, Option<SocketAddr>)>> {
        match self {
            Self::Tcp(listener) => {
                listener.poll_accept(context).map_ok(|(stream, from)| (Box::new(stream) as Stream, Some(from)))
            }
            Self::Unix(listener, _) => {
                listener.poll_accept(context).map_ok(|(stream, _)| (Box::new(stream) as Stream, None))
            }
        }
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        if let Self::Unix(_, path) = self {
            // If it stays, the next start removes it.
            let _ = fs::remove_file(path);
        }
    }
}
