//! `require_auth`: the ways in which a server may ask us to log in.
//!
//! The driver answers whatever the server asks. So the server's first message is checked before the driver sees it, and
//! no password is sent to a server that asks in the wrong way. The driver itself insists on the end of a SCRAM exchange.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::tls::{ChannelBinding, TlsStream};

use super::channel_binding::server_end_point;
use super::conninfo::Conninfo;
use crate::driver::SqlError;

const METHODS: [&str; 7] = ["none", "password", "md5", "gss", "sspi", "scram-sha-256", "oauth"];

/// `R`, the length of the message, and the code of the method.
const REQUEST_BYTES: usize = 9;

/// The methods that are allowed.
#[derive(Clone)]
pub(super) struct Methods(Vec<&'static str>);

impl Methods {
    pub(super) fn new(conninfo: &Conninfo) -> Result<Self, SqlError> {
        let Some(list) = conninfo.get("require_auth") else { return Ok(Self(METHODS.into())) };
        let is_negated = list.starts_with('!');
        let mut named: Vec<&str> = Vec::new();
        for item in list.split(',') {
            let name = if is_negated { item.strip_prefix('!') } else { Some(item) };
            let method = METHODS.into_iter().find(|method| name == Some(*method) && !named.contains(method));
            named.push(method.ok_or_else(|| {
                let problem =
                    format!("must list some of these once, either all or none with `!`: {}", METHODS.join(", "));
                conninfo.refuse("require_auth", problem)
            })?);
        }
        Ok(Self(METHODS.into_iter().filter(|method| named.contains(method) != is_negated).collect()))
    }

    /// Wraps a socket on which the login is about to begin.
    pub(super) fn guard<S>(&self, socket: S) -> Guarded<S> {
        Guarded { socket, allowed: self.clone(), start: Vec::new() }
    }

    /// The driver fails on any other first message, and on any method that is not listed here.
    fn check(&self, start: &[u8]) -> io::Result<()> {
        let method = match start {
            [b'R', _, _, _, _, 0, 0, 0, 0] => "none",
            [b'R', _, _, _, _, 0, 0, 0, 3] => "password",
            [b'R', _, _, _, _, 0, 0, 0, 5] => "md5",
            [b'R', _, _, _, _, 0, 0, 0, 10] => "scram-sha-256",
            _ => return Ok(()),
        };
        if self.0.contains(&method) {
            return Ok(());
        }
        let problem = format!("the server's method of authentication is `{method}`, which require_auth does not allow");
        Err(io::Error::new(io::ErrorKind::PermissionDenied, problem))
    }
}

/// Whether a login has failed because of [`Methods`].
pub(super) fn is_refusal(error: &tokio_postgres::Error) -> bool {
    let cause = std::error::Error::source(error).and_then(|cause| cause.downcast_ref::<io::Error>());
    cause.is_some_and(|cause| cause.kind() == io::ErrorKind::PermissionDenied)
}

pub(super) struct Guarded<S> {
    socket: S,
    allowed: Methods,
    /// The first bytes from the server.
    start: Vec<u8>,
}

impl<S: AsyncRead + Unpin> AsyncRead for Guarded<S> {
    fn poll_read(mut self: Pin<&mut Self>, task: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.socket).poll_read(task, buffer))?;
        let missing = REQUEST_BYTES - self.start.len();
        self.start.extend(buffer.filled()[before..].iter().take(missing));
        Poll::Ready(self.allowed.check(&self.start).inspect_err(|_| buffer.set_filled(before)))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Guarded<S> {
    fn poll_write(mut self: Pin<&mut Self>, task: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(task, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(task)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, task: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(task)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> TlsStream for Guarded<tokio_rustls::client::TlsStream<S>> {
    fn channel_binding(&self) -> ChannelBinding {
        let (_, session) = self.socket.get_ref();
        let hash = session.peer_certificates().and_then(|chain| server_end_point(chain.first()?));
        hash.map_or_else(ChannelBinding::none, ChannelBinding::tls_server_end_point)
    }
}
