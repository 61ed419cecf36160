//! Connections. Envoy makes one call on each. A gRPC program makes one for each service that it calls, and some of gRPC's
//! libraries put them all on one connection.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_agent::{Agent, EnvoyStatus};
use quorate_base::Host;
use quorate_base::metrics::Registry;
use quorate_base::network::Stream;
use quorate_base::panics::{OrAbort as _, contain};
use quorate_grpc::{Arrivals, Call, Code, Connection, Limits, Status};
use quorate_node::Handle;
use quorate_protocol::BoxFuture;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep_until, timeout};
use tracing::{debug, warn};

use crate::follow::Followed;
use crate::plan::Site;
use crate::resources::Encoder;
use crate::streams::{self, ProgramStatus, Programs, Shared};

/// How many calls a connection may have.
const CONNECTION_CALLS_MAX: usize = 256;
/// How many calls all connections may have besides their first. So no program can take the place of an Envoy.
const FURTHER_CALLS_MAX: usize = 16_384;
const LIMITS: Limits = Limits {
    // Higher than our own limit, at which a client gets an error.
    streams_max: 2 * CONNECTION_CALLS_MAX as u32,
    // A token, and what gRPC adds.
    headers_bytes_max: 8 << 10,
    send_buffer_bytes: 16 << 10,
};
/// How long a client may take for its handshakes, and how long a connection may be without a call.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the client may then take to close it.
const CLOSING_TIMEOUT: Duration = Duration::from_secs(1);
/// Clients that are refused come back every few seconds, so the log has one line in this time.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

type Socket = Box<dyn Stream>;

/// Serves xDS for an agent. Clones are handles to the same one.
#[derive(Clone)]
pub struct Server(Arc<Inner>);

struct Inner {
    shared: Shared,
    host: Host,
    connections: Arc<Semaphore>,
    connections_max: usize,
    further_calls: Arc<Semaphore>,
    arrivals: Arrivals,
    calls: AtomicU64,
    quiet_until: Mutex<Instant>,
}

impl Server {
    /// A server whose tasks run on `host`. Building resources takes time, so that should not be the thread of consensus.
    pub fn new(node: Handle, agent: Agent, site: Site, host: Host, metrics: &Registry, connections_max: usize) -> Self {
        let followed = Followed::new(node.clone(), host.clone());
        let inner = Arc::new(Inner {
            shared: Shared {
                node,
                agent,
                site,
                followed,
                encoder: Encoder::default(),
                envoys: Mutex::default(),
                revoked: Mutex::default(),
                programs: Programs::new(),
            },
            host,
            connections: Arc::new(Semaphore::new(connections_max)),
            connections_max,
            further_calls: Arc::new(Semaphore::new(FURTHER_CALLS_MAX)),
            arrivals: Arrivals::default(),
            calls: AtomicU64::new(0),
            quiet_until: Mutex::new(Instant::now()),
        });
        let streams = metrics.gauge("consul.xds.server.streams");
        let troubled = metrics.gauge("quorate.xds.troubled");
        let counted = Arc::downgrade(&inner);
        metrics.before_reading(move || {
            let Some(inner) = counted.upgrade() else { return };
            streams.set(inner.shared.envoys.lock().or_abort().len() as f64);
            let statuses = inner.shared.statuses();
            troubled.set(statuses.iter().filter(|it| it.problems.len() + it.rejections.len() > 0).count() as f64);
        });
        Self(inner)
    }

    /// Serves a connection once `opening`, such as a TLS handshake, is done. Drops it if there are too many.
    pub fn accept(&self, opening: BoxFuture<'static, io::Result<Socket>>) {
        let Ok(permit) = self.0.connections.clone().try_acquire_owned() else {
            return self.0.warn(&format!("there are {} connections, which is the limit", self.0.connections_max));
        };
        let inner = self.0.clone();
        self.0.host.spawn(async move {
            match contain(Box::pin(inner.serve(opening))).await {
                Ok(Err(error)) if error.kind() == io::ErrorKind::InvalidData => inner.warn(&error.to_string()),
                Ok(Err(error)) => debug!(%error, "an xDS connection has failed"),
                Ok(Ok(())) | Err(_) => {}
            }
            drop(permit);
        });
    }

    /// The Envoys that are connected, and those whose token was revoked.
    pub fn envoys(&self) -> Vec<EnvoyStatus> {
        self.0.shared.statuses()
    }

    /// The gRPC programs that are connected.
    pub fn programs(&self) -> Vec<ProgramStatus> {
        self.0.shared.programs.statuses()
    }

    /// Whether a gRPC program of this service is connected.
    pub fn has_program(&self, service: &str) -> bool {
        self.0.shared.programs.has(service)
    }
}

impl Inner {
    async fn serve(&self, opening: BoxFuture<'static, io::Result<Socket>>) -> io::Result<()> {
        let mut idle_until = Instant::now() + IDLE_TIMEOUT;
        let handshake = async { Connection::handshake(opening.await?, &LIMITS, self.arrivals.clone()).await };
        let mut connection = timeout(IDLE_TIMEOUT, Box::pin(handshake)).await??;
        let mut calls = FuturesUnordered::new();
        loop {
            tokio::select! {
                // A call that has ended makes room before the next is counted.
                biased;
                Some(()) = calls.next() => idle_until = Instant::now() + IDLE_TIMEOUT,
                accepted = connection.accept() => {
                    let Some(call) = accepted? else { return Ok(()) };
                    match self.admit(calls.len()) {
                        Ok(permit) => calls.push(self.answer(call, permit)),
                        Err(status) => self.end(call, &status),
                    }
                }
                () = sleep_until(idle_until), if calls.is_empty() => break,
            }
        }
        timeout(CLOSING_TIMEOUT, Box::pin(connection.close())).await?
    }

    /// Makes room for a call on a connection that has `open` others. The first needs no permit.
    fn admit(&self, open: usize) -> Result<Option<OwnedSemaphorePermit>, Status> {
        let full = |reason: String| Status::new(Code::ResourceExhausted, format!("{reason}, which is the limit"));
        match open {
            0 => Ok(None),
            CONNECTION_CALLS_MAX.. => Err(full(format!("this connection has {CONNECTION_CALLS_MAX} streams"))),
            _ => match self.further_calls.clone().try_acquire_owned() {
                Ok(permit) => Ok(Some(permit)),
                Err(_) => Err(full(format!("connections have {FURTHER_CALLS_MAX} streams besides their first"))),
            },
        }
    }

    async fn answer(&self, mut call: Call, _permit: Option<OwnedSemaphorePermit>) {
        let number = self.calls.fetch_add(1, Ordering::Relaxed);
        let status = streams::serve(&self.shared, &mut call, number).await;
        self.end(call, &status);
    }

    fn end(&self, call: Call, status: &Status) {
        if status.code != Code::Cancelled {
            self.warn(&status.reason);
        }
        call.end(status);
    }

    fn warn(&self, reason: &str) {
        let now = Instant::now();
        let mut quiet_until = self.quiet_until.lock().or_abort();
        if now >= *quiet_until {
            *quiet_until = now + WARNING_INTERVAL;
            warn!(reason, "an xDS client was refused");
        }
    }
}
