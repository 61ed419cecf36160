//! A server's end of a connection: accepts calls, and notices a client that has gone.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use h2::{Ping, PingPong};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{sleep, timeout};

use crate::call::{Arrivals, Call};

/// How often a client must show that it is still there, and how soon.
const PING_INTERVAL: Duration = Duration::from_secs(30);

/// The limits of a connection in HTTP/2.
pub struct Limits {
    /// A client that has this many calls waits in silence.
    pub streams_max: u32,
    pub headers_bytes_max: u32,
    /// How much of a call may wait for the socket before its next response is held back.
    pub send_buffer_bytes: usize,
}

pub struct Connection<S> {
    http2: h2::server::Connection<S, Bytes>,
    silence: Pin<Box<dyn Future<Output = io::Error> + Send>>,
    arrivals: Arrivals,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Connection<S> {
    pub async fn handshake(socket: S, limits: &Limits, arrivals: Arrivals) -> io::Result<Self> {
        let handshake = h2::server::Builder::new()
            .max_concurrent_streams(limits.streams_max)
            .max_header_list_size(limits.headers_bytes_max)
            .max_send_buffer_size(limits.send_buffer_bytes)
            .handshake(socket);
        let mut http2 = handshake.await.map_err(io::Error::other)?;
        let silence = Box::pin(silence(http2.ping_pong().ok_or(io::ErrorKind::Unsupported)?));
        Ok(Self { http2, silence, arrivals })
    }

    /// The next call, or `None` once the client has closed the connection. The other calls make progress only while
    /// this is polled. Nothing is lost if it is cancelled. Don't call it again after an error.
    pub async fn accept(&mut self) -> io::Result<Option<Call>> {
        loop {
            let accepted = tokio::select! {
                biased;
                accepted = self.http2.accept() => accepted.transpose().map_err(io::Error::other)?,
                error = &mut self.silence => return Err(error),
            };
            let Some((request, respond)) = accepted else { return Ok(None) };
            // This fails if the client has cancelled the call already.
            if let Ok(call) = Call::open(request, respond, self.arrivals.clone()) {
                return Ok(Some(call));
            }
        }
    }

    /// Asks the client to close the connection, and waits until it has.
    pub async fn close(mut self) -> io::Result<()> {
        self.http2.graceful_shutdown();
        poll_fn(|context| self.http2.poll_closed(context)).await.map_err(io::Error::other)
    }
}

/// Ends when a ping is not answered.
async fn silence(mut pings: PingPong) -> io::Error {
    loop {
        sleep(PING_INTERVAL).await;
        match timeout(PING_INTERVAL, pings.ping(Ping::opaque())).await {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => return io::Error::other(error),
            Err(elapsed) => return elapsed.into(),
        }
    }
}
