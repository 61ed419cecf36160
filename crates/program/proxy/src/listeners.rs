//! The listening sockets, and the connections that they have accepted.
//!
//! A socket stays open for as long as its address is configured, even if it comes to lead somewhere else. Connections
//! outlive every change.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use quorate_api::client::Client;
use quorate_base::metrics::Registry;
use quorate_base::throttle::LogThrottle;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::config::{Config, Endpoint, Inbound, Upstream};
use crate::error::Error;
use crate::identity::Identity;
use crate::inbound::Acceptor;
use crate::meter::Meter;
use crate::socket::{self, Listener, Stream};
use crate::upstream::Dialer;

/// The most inbound connections, and the most to all upstreams. Neither kind can crowd out the other.
const CONNECTIONS_MAX: usize = 16_384;
/// Open files for everything else: listeners, and connections to the agent.
const FILES_RESERVED: usize = 128;
/// A listener logs the same error at most this often.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The configuration of one listener.
#[derive(PartialEq)]
enum Role {
    Inbound(Inbound),
    Upstream(Upstream),
}

impl Role {
    fn endpoint(&self) -> &Endpoint {
        let (Self::Inbound(Inbound { listen, .. }) | Self::Upstream(Upstream { listen, .. })) = self;
        listen
    }

    fn name(&self) -> &str {
        match self {
            Self::Inbound(_) => "public listener",
            Self::Upstream(upstream) => upstream.destination.name(),
        }
    }
}

enum Handler {
    Inbound(Box<Acceptor>),
    Upstream(Box<Dialer>),
}

/// What the connections of one listener share.
struct Route {
    role: Role,
    handler: Handler,
    permits: Arc<Semaphore>,
    log: LogThrottle<String>,
    since: Instant,
}

impl Route {
    fn report(&self, from: Option<SocketAddr>, error: &Error) {
        let from = from.map(|from| SocketAddr::new(from.ip().to_canonical(), from.port()));
        let listener = self.role.name();
        let from = from.map(tracing::field::display);
        // Applications reset their connections all the time.
        if matches!(error, Error::Io(error) if error.kind() == ErrorKind::ConnectionReset) {
            tracing::debug!(listener, from, "Connection reset");
            return;
        }
        self.log.write(self.since.elapsed(), error.to_string(), |more| {
            tracing::warn!(listener, from, %error, "Connection failed{more}");
        });
    }
}

pub(crate) struct Listeners {
    client: Client,
    metrics: Registry,
    open: Vec<(Listener, Arc<Route>)>,
    connections: JoinSet<()>,
    connections_max: usize,
    inbound_permits: Arc<Semaphore>,
    upstream_permits: Arc<Semaphore>,
}

impl Listeners {
    pub(crate) fn new(client: Client, metrics: Registry) -> Self {
        // Two kinds of connections, with two sockets each.
        let connections_max = (raise_file_limit().saturating_sub(FILES_RESERVED) / 4).clamp(1, CONNECTIONS_MAX);
        let permits = || Arc::new(Semaphore::new(connections_max));
        Self {
            client,
            metrics,
            open: Vec::new(),
            connections: JoinSet::new(),
            connections_max,
            inbound_permits: permits(),
            upstream_permits: permits(),
        }
    }

    /// Opens and closes listeners to match the configuration. Returns an error for each that could not be opened.
    pub(crate) async fn configure(&mut self, config: &Config) -> Vec<String> {
        let upstreams = config.upstreams.iter().cloned().map(Role::Upstream);
        let roles: Vec<_> = config.inbound.iter().cloned().map(Role::Inbound).chain(upstreams).collect();
        self.close_all_but(&roles);
        let mut kept = std::mem::take(&mut self.open);
        let mut errors = Vec::new();
        for role in roles {
            let position = kept.iter().position(|(_, route)| route.role.endpoint() == role.endpoint());
            let listener = match position.map(|position| kept.swap_remove(position)) {
                Some(unchanged) if unchanged.1.role == role => {
                    self.open.push(unchanged);
                    continue;
                }
                Some((listener, _)) => Ok(listener),
                None => Listener::bind(role.endpoint()).await,
            };
            match listener {
                Ok(listener) => {
                    tracing::info!(listener = role.name(), bind_addr = %role.endpoint(), "Starting listener");
                    self.open.push((listener, Arc::new(self.route(&config.service, role))));
                }
                Err(error) => errors.push(format!("Can't listen on {} ({}): {error}", role.endpoint(), role.name())),
            }
        }
        errors
    }

    pub(crate) fn close(&mut self) {
        self.close_all_but(&[]);
    }

    fn close_all_but(&mut self, roles: &[Role]) {
        let is_gone = |route: &Route| roles.iter().all(|role| role.endpoint() != route.role.endpoint());
        for (listener, route) in self.open.extract_if(.., |(_, route)| is_gone(route)) {
            drop(listener);
            tracing::info!(listener = route.role.name(), bind_addr = %route.role.endpoint(), "Stopped listener");
        }
    }

    fn route(&self, service: &str, role: Role) -> Route {
        let (handler, permits) = match &role {
            Role::Inbound(config) => {
                let meter = Meter::inbound(&self.metrics, service);
                let handshakes_max = self.connections_max.div_ceil(2);
                (
                    Handler::Inbound(Acceptor::new(config.clone(), self.client.clone(), meter, handshakes_max).into()),
                    &self.inbound_permits,
                )
            }
            Role::Upstream(config) => {
                let meter = Meter::upstream(&self.metrics, service, &config.destination);
                (Handler::Upstream(Dialer::new(config.clone(), &self.client, meter).into()), &self.upstream_permits)
            }
        };
        Route { role, handler, permits: permits.clone(), log: LogThrottle::new(LOG_INTERVAL), since: Instant::now() }
    }

    /// Accepts connections, from each listener in turn, until that fails.
    pub(crate) fn poll_serve(&mut self, context: &mut Context<'_>, identity: &Arc<Identity>) -> Poll<io::Error> {
        while let Poll::Ready(Some(_)) = self.connections.poll_join_next(context) {}
        let mut has_accepted = true;
        while std::mem::take(&mut has_accepted) {
            for position in 0..self.open.len() {
                let (listener, route) = &self.open[position];
                match listener.poll_accept(context) {
                    Poll::Ready(Ok((stream, from))) => self.spawn(route.clone(), stream, from, identity.clone()),
                    Poll::Ready(Err(error)) if error.kind() == ErrorKind::ConnectionAborted => {}
                    Poll::Ready(Err(error)) => return Poll::Ready(error),
                    Poll::Pending => continue,
                }
                has_accepted = true;
            }
        }
        Poll::Pending
    }

    fn spawn(&mut self, route: Arc<Route>, stream: Stream, from: Option<SocketAddr>, identity: Arc<Identity>) {
        let Ok(permit) = route.permits.clone().try_acquire_owned() else {
            socket::reset_on_close(&stream);
            route.report(from, &Error::Other(format!("the limit of {} connections is reached", self.connections_max)));
            return;
        };
        self.connections.spawn(async move {
            let outcome = match &route.handler {
                Handler::Inbound(acceptor) => acceptor.serve(stream, from.map(|from| from.ip()), identity).await,
                Handler::Upstream(dialer) => dialer.serve(stream, identity).await,
            };
            drop(permit);
            if let Err(error) = outcome {
                route.report(from, &error);
            }
        });
    }

    /// Stops listening, and resets the connections that are still open after `limit`.
    pub(crate) async fn drain(&mut self, limit: Duration) {
        self.close();
        let drained = async { while self.connections.join_next().await.is_some() {} };
        if tokio::time::timeout(limit, drained).await.is_err() {
            tracing::info!(count = self.connections.len(), "Closing the remaining connections");
            self.connections.shutdown().await;
        }
    }
}

/// Raises the limit on open files as far as allowed, and returns it.
fn raise_file_limit() -> usize {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let limit = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).map_or(current, |()| maximum);
    limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX)
}
