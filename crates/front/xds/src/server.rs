//! Connections. Each carries one call, and ends with it.

use std::future::poll_fn;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use h2::server::{Builder, Connection};
use h2::{Ping, PingPong};
use quorate_agent::{Agent, EnvoyStatus};
use quorate_base::Host;
use quorate_base::metrics::Registry;
use quorate_base::network::Stream;
use quorate_base::panics::{OrAbort as _, contain};
use quorate_grpc::Code;
use quorate_node::Handle;
use quorate_protocol::BoxFuture;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, warn};

use crate::call::{ARRIVING_BYTES_MAX, Call, Status};
use crate::follow::Followed;
use crate::plan::Site;
use crate::resources::Encoder;
use crate::streams::{self, Shared};

/// How long a client may take from connecting to calling.
const OPENING_TIMEOUT: Duration = Duration::from_secs(10);
/// How long it may take to read the status that ends its call.
const CLOSING_TIMEOUT: Duration = Duration::from_secs(1);
/// How often it must show that it is still there, and how soon.
const PING_INTERVAL: Duration = Duration::from_secs(30);
/// The longest headers: a token, and what gRPC adds.
const HEADERS_BYTES_MAX: u32 = 8 << 10;
/// How much may wait for the socket before the next response is held back.
const SEND_BUFFER_BYTES: usize = 16 << 10;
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
    arriving: Arc<Semaphore>,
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
            },
            host,
            connections: Arc::new(Semaphore::new(connections_max)),
            connections_max,
            arriving: Arc::new(Semaphore::new(ARRIVING_BYTES_MAX)),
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
}

impl Inner {
    async fn serve(&self, opening: BoxFuture<'static, io::Result<Socket>>) -> io::Result<()> {
        let (mut connection, mut call) = timeout(OPENING_TIMEOUT, Box::pin(self.open(opening))).await??;
        let pings = connection.ping_pong().ok_or(io::ErrorKind::Unsupported)?;
        let number = self.calls.fetch_add(1, Ordering::Relaxed);
        let status = tokio::select! {
            status = streams::serve(&self.shared, &mut call, number) => status,
            // Only a client that has given up its call can begin another.
            _ = connection.accept() => return Ok(()),
            ended = keep_alive(pings) => return ended,
        };
        self.end(&mut call, &status);
        connection.graceful_shutdown();
        timeout(CLOSING_TIMEOUT, poll_fn(|context| connection.poll_closed(context))).await?.map_err(io::Error::other)
    }

    async fn open(
        &self,
        opening: BoxFuture<'static, io::Result<Socket>>,
    ) -> io::Result<(Connection<Socket, Bytes>, Call)> {
        let socket = opening.await?;
        let handshake = Builder::new()
            .max_concurrent_streams(1)
            .max_header_list_size(HEADERS_BYTES_MAX)
            .max_send_buffer_size(SEND_BUFFER_BYTES)
            .handshake(socket);
        let mut connection = handshake.await.map_err(io::Error::other)?;
        let accepted = connection.accept().await.ok_or(io::ErrorKind::UnexpectedEof)?;
        let call = accepted.and_then(|(request, respond)| Call::open(request, respond, self.arriving.clone()));
        Ok((connection, call.map_err(io::Error::other)?))
    }

    fn end(&self, call: &mut Call, status: &Status) {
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

async fn keep_alive(mut pings: PingPong) -> io::Result<()> {
    loop {
        sleep(PING_INTERVAL).await;
        timeout(PING_INTERVAL, pings.ping(Ping::opaque())).await?.map_err(io::Error::other)?;
    }
}
