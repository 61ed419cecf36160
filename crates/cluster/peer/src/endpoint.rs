//! This node's end of all connections to others: it makes calls and, if it listens, answers them.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use quorate_base::Host;
use quorate_base::metrics::Registry;
use tokio::time::Instant;
use uuid::Uuid;

use crate::dial::Target;
use crate::error::{CallError, DialError, DialProblem};
use crate::identity::Identity;
use crate::inbound::Handler;
use crate::links::Links;
use crate::local::Local;
use crate::metrics::Metrics;
use crate::monitor::Monitor;
use crate::outbound::{Call, NotStarted, Outbound};
use crate::quota::Limits;
use crate::secret::SharedSecret;
use crate::server::Server;
use crate::stream::CallStream;
use crate::tls::Tls;

/// How long a call waits for a connection that is being opened. A frozen machine accepts it and then says nothing,
/// while a different node could serve the request. The attempt goes on, for later calls.
const CONNECTION_WAIT: Duration = Duration::from_millis(500);

/// How long a call waits for a connection to a different datacenter. With TLS, opening one takes four round trips.
const REMOTE_CONNECTION_WAIT: Duration = Duration::from_millis(1_500);

/// Calls other nodes, each over the one connection to that node, and answers their calls. Clones share all of it.
///
/// A connection is opened for the first call and kept until it has been idle for five minutes.
#[derive(Clone)]
pub struct Endpoint {
    local: Arc<Local>,
    links: Arc<Links>,
    connection_wait: Duration,
}

impl Endpoint {
    /// An endpoint without connections. They will live on the runtime on which this is called, whatever thread makes
    /// the calls. `identity` is what this node says about itself.
    pub fn new(host: Host, identity: Identity, tls: Arc<Tls>, registry: &Registry) -> Self {
        let metrics = Metrics::new(registry, identity.role);
        let local = Arc::new(Local::new(host, identity, tls, metrics));
        Self { links: Arc::new(Links::new(local.clone(), None)), local, connection_wait: CONNECTION_WAIT }
    }

    /// An endpoint for calling the servers of a different datacenter, with connections and a memory budget of its own.
    pub fn for_datacenter(&self, datacenter: &str) -> Self {
        let links = Arc::new(Links::new(self.local.clone(), Some(datacenter.to_owned())));
        Self { links, local: self.local.clone(), connection_wait: REMOTE_CONNECTION_WAIT }
    }

    /// Has this node prove a secret to servers that ask, and ask for it if it listens. Only the first call counts.
    pub fn set_secret(&self, secret: Arc<dyn SharedSecret>) {
        self.local.secret.get_or_init(|| secret);
    }

    /// Listens at one of this machine's addresses, and answers calls.
    pub fn listen(&self, at: SocketAddr, limits: Limits, handler: Arc<dyn Handler>) -> io::Result<Server> {
        Server::start(self.local.clone(), self.links.clone(), at, limits, handler)
    }

    /// Advertises from now on that this node belongs to this cluster, or to none. All connections are replaced by new
    /// ones, and servers of other clusters refuse those. Calls in progress continue.
    pub fn set_cluster(&self, cluster: Option<Uuid>) {
        if self.local.set_cluster(cluster) {
            self.links.replace_connections();
        }
    }

    /// Says whether a different node has this node's id. While it does, all calls fail without being sent.
    pub fn set_duplicate(&self, is_duplicate: bool) {
        self.local.is_duplicate.store(is_duplicate, Ordering::Relaxed);
    }

    /// Waits until a node is connected. Calls do the same, so this is for callers that have something else to do if it
    /// takes long.
    pub async fn reach(&self, to: &Target) -> Result<(), CallError> {
        self.links.to(to).open(to, Instant::now() + self.connection_wait).await.map(drop)
    }

    /// Checks that a node is at this address, with a connection of its own that ends after the greetings. Calls to that
    /// node still go where they went before.
    pub async fn handshake(&self, with: &Target) -> Result<(), CallError> {
        Ok(self.links.dialler().dial(with).await.map(drop)?)
    }

    /// Sends a request and returns the answer. Dropping the future cancels the call.
    pub async fn call(&self, to: &Target, call: Call) -> Result<Bytes, CallError> {
        let timing = self.local.metrics.calls.begin(call.is_urgent);
        let answer = async { self.start(to, call, Outbound::call).await?.wait().await }.await;
        timing.end(&answer);
        answer
    }

    /// Opens a stream. [`Call::request`] is what the handler gets first, at most 16 KiB.
    pub async fn stream(&self, to: &Target, call: Call) -> Result<CallStream, CallError> {
        self.start(to, call, Outbound::stream).await
    }

    /// Keeps a node connected and reports whether it can be reached, until the returned value is dropped.
    ///
    /// If nothing arrives from the node for as long as `silence`, its connection is dropped and a new one is opened.
    /// That should be well above the longest round trip, and above the time for which a busy process may stall. It is
    /// clamped to between 100 ms and 10 s.
    pub fn monitor(&self, node: &Target, silence: Duration) -> Monitor {
        Monitor::new(self.links.to(node), node, silence)
    }

    async fn start<T>(
        &self,
        to: &Target,
        call: Call,
        start: impl Fn(&Arc<Outbound>, Call) -> Result<T, NotStarted>,
    ) -> Result<T, CallError> {
        if self.local.is_duplicate.load(Ordering::Relaxed) {
            return Err(DialError { address: to.address.clone(), problem: DialProblem::Duplicate }.into());
        }
        let link = self.links.to(to);
        loop {
            let connection = link.open(to, call.deadline.min(Instant::now() + self.connection_wait)).await?;
            match start(&connection, call.clone()) {
                Ok(started) => return Ok(started),
                Err(NotStarted::Refused(error)) => return Err(error),
                // The connection has just ended.
                Err(NotStarted::Over) => {}
            }
        }
    }
}
