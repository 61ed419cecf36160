//! A local port that leads to the MySQL servers which have a role at the moment.
//!
//! It forwards bytes, so logins and TLS are between the application and its server. It relies on one fact of the
//! protocol: the server speaks first. Until it has, nothing of the application has been sent, and a different server
//! can be tried.
//!
//! **Invariant:** no byte is forwarded to or from a server once the targets have ceased to name it.

mod dial;
mod refusal;
#[cfg(test)]
mod tests;

use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::metrics::{Counter, Gauge};
use quorate_base::throttle::LogThrottle;
use tokio::io::AsyncReadExt as _;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use self::dial::Dialer;
use self::refusal::Refusal;
use crate::config::Endpoint;
use crate::relay;
use crate::socket::{Listener, Stream};

/// The same refusal is logged at most this often.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// The pause after a failure to accept, which is usually a lack of open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Where a port leads.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Targets {
    /// New connections go to these in turn.
    pub servers: Vec<Endpoint>,
    /// Whether they are about to be replaced. New connections wait a moment for that.
    pub is_switching: bool,
    /// What applications are told if there is no server.
    pub why_empty: String,
}

/// What a port shares with the rest of the agent.
pub struct Shared {
    /// How logs and errors call the port, such as `primary of shop`.
    pub name: String,
    /// One for each connection.
    pub permits: Arc<Semaphore>,
    /// The connections that are open or waiting.
    pub connections: Gauge,
    /// Those that got no server.
    pub refused: Counter,
}

/// A port that listens. Connections wait until it is served.
pub struct Port(Listener);

impl Port {
    /// Listens within the current runtime.
    pub fn bind(address: SocketAddr) -> io::Result<Self> {
        Listener::bind_tcp(address).map(Self)
    }

    /// Serves on one thread until the future is dropped, which resets its connections.
    pub async fn serve(&self, targets: watch::Receiver<Targets>, shared: Shared) {
        let dialer = Dialer::new(targets.clone());
        let route =
            Arc::new(Route { shared, targets, dialer, log: LogThrottle::new(LOG_INTERVAL), since: Instant::now() });
        let mut connections = JoinSet::new();
        let accepting = async {
            loop {
                let accepted = poll_fn(|context| {
                    while let std::task::Poll::Ready(Some(_)) = connections.poll_join_next(context) {}
                    self.0.poll_accept(context)
                });
                match accepted.await {
                    Ok((client, _)) => route.admit(client, &mut connections),
                    Err(error) if error.kind() == ErrorKind::ConnectionAborted => {}
                    Err(error) => {
                        route.warn(&format!("can't accept connections: {error}"));
                        sleep(ACCEPT_PAUSE).await;
                    }
                }
            }
        };
        tokio::join!(accepting, route.dialer.time_switches());
    }
}

struct Route {
    shared: Shared,
    targets: watch::Receiver<Targets>,
    dialer: Dialer,
    log: LogThrottle<String>,
    since: Instant,
}

/// Counts a connection, also if its task is aborted.
struct Counted<'a>(&'a Gauge);

impl<'a> Counted<'a> {
    fn new(connections: &'a Gauge) -> Self {
        connections.set(connections.value() + 1.0);
        Self(connections)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.set(self.0.value() - 1.0);
    }
}

impl Route {
    fn admit(self: &Arc<Self>, client: Stream, connections: &mut JoinSet<()>) {
        let Ok(permit) = self.shared.permits.clone().try_acquire_owned() else {
            return self.refuse(&client, &Refusal::TooManyConnections);
        };
        connections.spawn(self.clone().serve(client, permit));
    }

    async fn serve(self: Arc<Self>, client: Stream, _permit: OwnedSemaphorePermit) {
        let _counted = Counted::new(&self.shared.connections);
        if let Err(error) = self.forward(client).await {
            tracing::debug!(route = self.shared.name, %error, "a connection ended");
        }
    }

    async fn forward(&self, mut client: Stream) -> io::Result<()> {
        let dialed = tokio::select! {
            // A client that has given up gets no connection: MySQL blocks hosts that abandon too many handshakes.
            biased;
            _ = client.read_u8() => return Err(io::Error::other("the client did not wait for a greeting")),
            dialed = self.dialer.dial() => dialed,
        };
        let dial::Greeted { endpoint, server, greeting } = match dialed {
            Ok(greeted) => greeted,
            Err(refusal) => {
                self.refuse(&client, &refusal);
                return Ok(());
            }
        };
        let mut targets = self.targets.clone();
        tokio::select! {
            biased;
            _ = targets.wait_for(|targets| !targets.servers.contains(&endpoint)) => {
                Err(io::Error::other(format!("{endpoint} has lost its role")))
            }
            relayed = relay::plain::run(client, server, greeting) => relayed,
        }
    }

    fn refuse(&self, client: &Stream, refusal: &Refusal) {
        self.shared.refused.increment();
        self.warn(&format!("refused a connection: {refusal}"));
        refusal.send(client, &self.shared.name);
    }

    fn warn(&self, text: &str) {
        let write = |more| tracing::warn!(route = self.shared.name, "{text}{more}");
        self.log.write(self.since.elapsed(), text.to_owned(), write);
    }
}
