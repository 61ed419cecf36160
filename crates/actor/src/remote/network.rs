//! The seam between a node and its sockets. A simulator puts its own network here.

use std::future::Future;
use std::io;
use std::pin::Pin;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};

/// An operation on the network that has not ended yet.
pub type Pending<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

/// A reliable, ordered stream of bytes in both directions.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Stream for T {}

/// Makes and takes connections. [`Tcp`] is the default.
pub trait Network: Send + Sync + 'static {
    /// Connects to the node that advertises this `host:port`.
    fn connect(&self, node: &str) -> Pending<'static, Box<dyn Stream>>;

    /// Listens at a `host:port`. Port 0 means any free port.
    fn listen(&self, address: &str) -> Pending<'static, Box<dyn Listener>>;
}

/// Takes connections until it is dropped.
pub trait Listener: Send + 'static {
    /// The `host:port` at which it listens, with the real port.
    fn address(&self) -> String;

    /// The next connection. Dropping the future must not lose one.
    fn accept(&mut self) -> Pending<'_, Box<dyn Stream>>;
}

/// Says which nodes the caller of an accepted connection may claim to be.
pub(crate) struct Credentials(pub(super) Box<dyn Fn(&str) -> bool + Send + Sync>);

impl Credentials {
    pub(super) fn unchecked() -> Self {
        Self(Box::new(|_| true))
    }

    pub(super) fn check(&self, node: &str) -> Result<(), String> {
        self.0(node).then_some(()).ok_or_else(|| {
            format!(
                "the caller's certificate is not for the host of {}; see Tls::allow_any_caller_name",
                node.escape_debug()
            )
        })
    }
}

/// The real network.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tcp;

impl Network for Tcp {
    fn connect(&self, node: &str) -> Pending<'static, Box<dyn Stream>> {
        let node = node.to_owned();
        Box::pin(async move { without_delay(TcpStream::connect(node).await?) })
    }

    fn listen(&self, address: &str) -> Pending<'static, Box<dyn Listener>> {
        let address = address.to_owned();
        Box::pin(async move {
            let socket = TcpListener::bind(address).await?;
            Ok(Box::new(TcpPort { address: socket.local_addr()?.to_string(), socket }) as Box<dyn Listener>)
        })
    }
}

struct TcpPort {
    socket: TcpListener,
    address: String,
}

impl Listener for TcpPort {
    fn address(&self) -> String {
        self.address.clone()
    }

    fn accept(&mut self) -> Pending<'_, Box<dyn Stream>> {
        Box::pin(async { without_delay(self.socket.accept().await?.0) })
    }
}

/// The endpoint makes its own batches, so Nagle's algorithm would only add latency.
fn without_delay(stream: TcpStream) -> io::Result<Box<dyn Stream>> {
    stream.set_nodelay(true)?;
    Ok(Box::new(stream))
}
