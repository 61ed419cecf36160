//! The server: accepts connections, limits them, and stops gracefully.
//!
//! It stops in three steps: no new connections are accepted, parked queries are answered with the current state, and
//! requests in flight get [`Terms::drain_timeout`] to finish.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate_base::metrics::{INTERVAL, Registry};
use quorate_base::network::ACCEPT_RETRY;
use quorate_node::Handle;
use tokio::io::{AsyncWrite, AsyncWriteExt as _};
use tokio::task::coop::unconstrained;

use crate::connection::{self, ConnectionGuard};
use crate::local::Local;
use crate::measure::RouteMetrics;
use crate::routes;
use crate::settings::{Settings, Terms};
use crate::shared::{Shared, stopping};
use crate::stream::{Arrival, Listener, Peer};

/// The HTTP server of one node. Clones are handles to the same server.
#[derive(Clone)]
pub struct Server {
    shared: Arc<Shared>,
}

/// How long a refused client may take to read why.
const REFUSAL_TIMEOUT: Duration = Duration::from_millis(100);
/// What a client reads when the server has too many connections.
const REFUSAL: &[u8] = b"HTTP/1.1 429 Too Many Requests\r\nContent-Type: text/plain; charset=utf-8\r\n\
Retry-After: 1\r\nContent-Length: 69\r\nConnection: close\r\n\r\n\
This server has too many connections at the moment; try again later.\n";

/// What a client reads when it has too many connections itself; the text is Consul's.
const CLIENT_REFUSAL: &[u8] = b"HTTP/1.1 429 Too Many Requests\r\nContent-Type: text/plain; charset=utf-8\r\n\
Retry-After: 1\r\nContent-Length: 81\r\nConnection: close\r\n\r\n\
Your IP is issuing too many concurrent connections, please rate limit your calls\n";

impl Server {
    /// A server for `node`. Measurements go to `metrics`, whose intervals the server ends.
    pub fn new(node: Handle, settings: Settings, terms: Terms, metrics: Registry) -> Self {
        Self::with_agent(node, settings, terms, metrics, None)
    }

    /// A server for `node` and its agent.
    pub fn with_agent(node: Handle, settings: Settings, terms: Terms, metrics: Registry, local: Option<Local>) -> Self {
        let route_metrics = RouteMetrics::new(&metrics, routes::all().iter().map(|route| route.verbs.len()));
        let shared = Shared::new(node, local, settings, terms, metrics, route_metrics);
        Self { shared: Arc::new(shared) }
    }

    /// Accepts connections until the server stops. May run for several listeners concurrently.
    pub async fn serve(&self, listener: impl Into<Listener>) {
        let _accepting = self.shared.accepting.read().await;
        let listener = listener.into();
        let mut draining = self.shared.draining.subscribe();
        loop {
            tokio::select! {
                biased;
                () = stopping(&mut draining) => {
                    // Those that have connected already still get an answer. Otherwise the kernel would reset them.
                    // The runtime notices the latest of them in its next turn.
                    tokio::task::yield_now().await;
                    while let Some(Ok((arrival, peer))) = unconstrained(listener.accept()).now_or_never() {
                        self.take(arrival, peer);
                    }
                    return;
                }
                accepted = listener.accept() => match accepted {
                    Ok((arrival, peer)) => self.take(arrival, peer),
                    Err(error) => {
                        tracing::warn!(%error, "a connection could not be accepted");
                        tokio::time::sleep(ACCEPT_RETRY).await;
                    }
                },
            }
        }
    }

    fn take(&self, arrival: Arrival, peer: Peer) {
        let shared = self.shared.clone();
        let host = self.shared.node.host();
        let Some(guard) = ConnectionGuard::enter(&shared) else {
            return host.spawn(refuse(arrival, REFUSAL));
        };
        let Some(place) = shared.places.enter(peer) else {
            return host.spawn(refuse(arrival, CLIENT_REFUSAL));
        };
        host.spawn(connection::run(shared, arrival, peer, guard, place));
    }

    /// Applies new terms to all further requests and connections, and to the headers of pending answers. No client is
    /// disconnected.
    pub fn set_terms(&self, terms: Terms) {
        self.shared.set_terms(terms);
    }

    /// Stops: accepts no more connections, answers parked queries, and waits up to [`Terms::drain_timeout`] until at
    /// most `remaining` connections are busy. Returns how many are still open.
    pub async fn drain(&self, remaining: usize) -> usize {
        self.shared.draining.send_replace(true);
        self.shared.node.end_waits();
        let deadline = tokio::time::Instant::now() + self.shared.in_force().terms.drain_timeout;
        drop(tokio::time::timeout_at(deadline, self.shared.accepting.write()).await);
        const LOOK_AGAIN: Duration = Duration::from_millis(10);
        loop {
            let open = self.shared.connections.load(Ordering::Relaxed);
            if open <= remaining || tokio::time::Instant::now() >= deadline {
                return open;
            }
            tokio::time::sleep(LOOK_AGAIN).await;
        }
    }

    /// Ends the intervals of the metrics, updates the gauges and frees outdated answers, for as long as the server runs.
    pub async fn keep_metrics(&self) {
        let mut draining = self.shared.draining.subscribe();
        loop {
            if tokio::time::timeout(INTERVAL, stopping(&mut draining)).await.is_ok() {
                return;
            }
            self.shared.answers.sweep();
            self.shared.refresh_gauges().await;
            self.shared.metrics.rotate(self.shared.node.host().wall.now_ms());
        }
    }
}

async fn refuse(arrival: Arrival, refusal: &'static [u8]) {
    // A client that expects TLS could not read it.
    let mut stream: Box<dyn AsyncWrite + Send + Unpin> = match arrival {
        Arrival::Tcp(stream) => Box::new(stream),
        Arrival::Unix(stream) => Box::new(stream),
        Arrival::Tls(..) => return,
    };
    let write = async {
        let _ = stream.write_all(refusal).await;
        let _ = stream.shutdown().await;
    };
    let _ = tokio::time::timeout(REFUSAL_TIMEOUT, write).await;
}

#[cfg(test)]
mod tests {
    #[test]
    fn refusals_announce_their_length() {
        for refusal in [super::REFUSAL, super::CLIENT_REFUSAL] {
            let text = std::str::from_utf8(refusal).unwrap();
            let (head, body) = text.split_once("\r\n\r\n").unwrap();
            assert!(head.contains(&format!("Content-Length: {}", body.len())), "{}", body.len());
        }
    }
}
