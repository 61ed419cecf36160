//! Connections that speak Consul's protocol on the server port. They pass the same TLS checks as our own nodes, and
//! have a separate quota. Their bytes are interpreted by a [`ConsulHandler`].

use std::net::SocketAddr;

use futures_util::future::BoxFuture;
use quorate_base::network::Stream;
use tokio::sync::watch;

/// What follows the first byte of a Consul connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Opening {
    /// Its requests. If TLS is required, this is accepted only inside TLS.
    Requests,
    /// A TLS handshake, then another first byte.
    Tls,
    /// A TLS handshake in which the caller proves nothing, then a request for a certificate. All of it must fit into
    /// the time for a greeting.
    Enrolment,
}

/// A connection that speaks Consul's protocol, after its first bytes and TLS.
pub struct ConsulConnection {
    /// The rest of its bytes.
    pub stream: Box<dyn Stream>,
    /// Where it comes from.
    pub address: SocketAddr,
    /// The byte that announced its requests or its enrolment.
    pub protocol: u8,
    /// Becomes true when the server begins to stop.
    pub closing: watch::Receiver<bool>,
}

/// Serves connections that speak Consul's protocol.
pub trait ConsulHandler: Send + Sync + 'static {
    /// What follows this first byte; `None` if that is not served.
    fn opening(&self, first: u8) -> Option<Opening>;

    /// Serves a connection to its end. The future is dropped when the server has stopped.
    fn serve(&self, connection: ConsulConnection) -> BoxFuture<'static, ()>;
}
