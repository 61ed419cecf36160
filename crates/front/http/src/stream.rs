//! What a connection runs over: TCP, TLS on top of it, or a Unix socket.

use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::{fmt, io};

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
use tokio_rustls::server::TlsStream;

use crate::tls::Tls;

/// A source of connections.
#[derive(Debug)]
pub enum Listener {
    /// An address.
    Tcp(TcpListener),
    /// An address that speaks TLS.
    Tls(TcpListener, Arc<Tls>),
    /// A Unix socket.
    Unix(UnixListener),
}

impl From<TcpListener> for Listener {
    fn from(listener: TcpListener) -> Self {
        Self::Tcp(listener)
    }
}

/// The address of a client; `None` on a Unix socket.
pub(crate) type Peer = Option<IpAddr>;

/// Whose request it is. One without a client would count as the agent's own, so a Unix socket stands for this host.
pub(crate) fn client_of(peer: Peer) -> Option<IpAddr> {
    peer.or(Some(std::net::Ipv4Addr::LOCALHOST.into()))
}

/// A client as the log names it.
pub(crate) struct ClientAddress(pub(crate) Peer);

impl fmt::Display for ClientAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(address) => address.to_canonical().fmt(f),
            None => f.write_str("a Unix socket"),
        }
    }
}

/// A new connection, before the first byte.
pub(crate) enum Arrival {
    Tcp(TcpStream),
    Tls(TcpStream, Arc<Tls>),
    Unix(UnixStream),
}

impl Listener {
    /// Its URL, for the log.
    pub fn name(&self) -> String {
        let address = |listener: &TcpListener| listener.local_addr().map_or("?".to_owned(), |own| own.to_string());
        match self {
            Self::Tcp(listener) => format!("http://{}", address(listener)),
            Self::Tls(listener, _) => format!("https://{}", address(listener)),
            Self::Unix(listener) => {
                let own = listener.local_addr().ok();
                let path = own.and_then(|own| own.as_pathname().map(|path| path.display().to_string()));
                format!("unix://{}", path.unwrap_or_default())
            }
        }
    }

    pub(crate) async fn accept(&self) -> io::Result<(Arrival, Peer)> {
        match self {
            Self::Tcp(listener) => {
                listener.accept().await.map(|(stream, peer)| (Arrival::Tcp(stream), Some(peer.ip())))
            }
            Self::Tls(listener, tls) => {
                let (stream, peer) = listener.accept().await?;
                Ok((Arrival::Tls(stream, tls.clone()), Some(peer.ip())))
            }
            Self::Unix(listener) => listener.accept().await.map(|(stream, _)| (Arrival::Unix(stream), None)),
        }
    }
}

fn configure(stream: &TcpStream) -> io::Result<()> {
    // Otherwise the kernel takes megabytes at once, and a client that reads them slowly seems to have stalled. Not all
    // sandboxes have the option.
    #[cfg(target_os = "linux")]
    let _ = socket2::SockRef::from(stream).set_tcp_notsent_lowat(256 << 10);
    // Answers are written in one piece, so there is nothing to wait for.
    stream.set_nodelay(true)
}

impl Arrival {
    /// The stream, after the TLS handshake if there is one.
    pub(crate) async fn open(self) -> io::Result<Stream> {
        match self {
            Self::Tcp(stream) => {
                configure(&stream)?;
                Ok(Stream::Tcp(stream))
            }
            Self::Tls(stream, tls) => {
                configure(&stream)?;
                let mut first = [0];
                if stream.peek(&mut first).await? == 1 && first[0].is_ascii_uppercase() {
                    return Err(refuse_plain(stream).await);
                }
                Ok(Stream::Tls(Box::new(tls.accept(stream).await?)))
            }
            Self::Unix(stream) => Ok(Stream::Unix(stream)),
        }
    }
}

/// Tells a client that speaks plain HTTP what is wrong; its first byte is a letter. The text is Go's.
async fn refuse_plain(mut stream: TcpStream) -> io::Error {
    const REFUSAL: &[u8] = b"HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n";
    let refusal = async {
        stream.write_all(REFUSAL).await?;
        stream.shutdown().await?;
        // Unread bytes would reset the connection, and the client might not see the answer.
        stream.read(&mut [0; 4096]).await
    };
    match refusal.await {
        Ok(_) => io::Error::other("a client spoke plain HTTP to an HTTPS address"),
        Err(error) => error,
    }
}

/// A connection.
pub(crate) enum Stream {
    Tcp(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
    Unix(UnixStream),
}

impl Stream {
    /// Whether the client chose HTTP/2, which is possible only over TLS.
    pub(crate) fn is_http2(&self) -> bool {
        matches!(self, Self::Tls(stream) if stream.get_ref().1.alpn_protocol() == Some(b"h2"))
    }

    /// The plain stream, which allows peeking.
    pub(crate) fn as_tcp(&self) -> Option<&TcpStream> {
        match self {
            Self::Tcp(stream) => Some(stream),
            _ => None,
        }
    }

    fn inner(self: Pin<&mut Self>) -> Pin<&mut dyn Duplex> {
        match self.get_mut() {
            Self::Tcp(stream) => Pin::<&mut TcpStream>::new(stream),
            Self::Tls(stream) => Pin::<&mut TlsStream<TcpStream>>::new(stream),
            Self::Unix(stream) => Pin::<&mut UnixStream>::new(stream),
        }
    }
}

/// A stream in both directions.
trait Duplex: AsyncRead + AsyncWrite {}
impl<T: AsyncRead + AsyncWrite> Duplex for T {}

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.inner().poll_read(cx, buffer)
    }
}

/// More bytes than this are written in pieces. The runtime turns to other tasks only after 128 writes, and a fast
/// reader takes megabytes with each.
const WHOLE_BYTES_MAX: usize = 4 << 20;
/// 128 of these take less than 10 ms.
const PIECE_BYTES: usize = 128 << 10;

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.inner().poll_write(cx, if bytes.len() > WHOLE_BYTES_MAX { &bytes[..PIECE_BYTES] } else { bytes })
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if slices.iter().any(|slice| slice.len() > WHOLE_BYTES_MAX)
            && let Some(first) = slices.iter().find(|slice| !slice.is_empty())
        {
            return self.poll_write(cx, first);
        }
        self.inner().poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        match self {
            Self::Tcp(stream) => stream.is_write_vectored(),
            Self::Tls(stream) => stream.is_write_vectored(),
            Self::Unix(stream) => stream.is_write_vectored(),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner().poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner().poll_shutdown(cx)
    }
}
