//! A client agent's way to Consul's servers: which ones there are, and one attempt at one of them.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use quorate_base::metrics::{Counter, Registry};
use quorate_base::throttle::LogThrottle;
use quorate_consensus::NodeId;
use quorate_protocol::{
    Answered, Ask, Body, Consistency, ConsulError, ConsulServer, ConsulTransport, Presence, Reply, Request,
};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::LATE;
use super::switch::Switch;

/// Consul extends a wait by a random part of it, up to one in this many.
const JITTER_FRACTION: u32 = 16;

/// The minimum interval between two warnings about one server.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

/// See the module's description.
pub struct ConsulRoute {
    pub(crate) transport: Arc<dyn ConsulTransport>,
    pub(crate) switch: Switch,
    servers: ArcSwap<Vec<(ConsulServer, Presence)>>,
    elections: Notify,
    sent: Counter,
    failed: Counter,
    warnings: LogThrottle<NodeId>,
    started: Instant,
}

impl ConsulRoute {
    pub(crate) fn new(transport: Arc<dyn ConsulTransport>, metrics: &Registry) -> Self {
        let [sent, failed] = ["consul.client.rpc", "consul.client.rpc.failed"].map(|name| metrics.counter(name));
        let warnings = LogThrottle::new(WARNING_INTERVAL);
        Self {
            transport,
            switch: Switch::default(),
            servers: ArcSwap::default(),
            elections: Notify::new(),
            sent,
            failed,
            warnings,
            started: Instant::now(),
        }
    }

    pub(crate) fn servers(&self) -> Arc<Vec<(ConsulServer, Presence)>> {
        self.servers.load_full()
    }

    pub(crate) fn server(&self, id: NodeId) -> Option<ConsulServer> {
        self.servers.load().iter().find(|(server, _)| server.id == id).map(|(server, _)| server.clone())
    }

    /// Replaces the list. Servers that have changed are probed, so that no query stays parked on a dead one.
    pub(crate) fn set_servers(&self, servers: Vec<(ConsulServer, Presence)>) {
        let servers = Arc::new(servers);
        let before = self.servers.swap(servers.clone());
        for (server, _) in before.iter().filter(|entry| !servers.contains(entry)) {
            self.transport.probe(server);
        }
    }

    /// Notes that the servers have a new leader.
    pub(crate) fn leader_changed(&self) {
        self.elections.notify_waiters();
    }

    /// Sends a request to one server. The reply may take `limit`, in addition to the wait of a blocking query.
    pub(super) async fn send(&self, to: NodeId, request: &Request, limit: Duration) -> Result<Reply, ConsulError> {
        let server = self.server(to).ok_or_else(|| ConsulError::NotSent("it has left the pool".to_owned()))?;
        loop {
            tokio::select! {
                biased;
                reply = self.current_reply(&server, request, limit) => return reply,
                () = self.elections.notified(), if follows_leader(&request.body) => {}
            }
        }
    }

    /// Sends a request to a Consul server in this datacenter. After a restore, Consul gives many queries a lower index
    /// than Quorate did before it handed the data back, so those are raised. Every later change has a higher one.
    pub(super) async fn send_locally(
        &self,
        to: NodeId,
        request: &Request,
        limit: Duration,
    ) -> Result<Reply, ConsulError> {
        let (index_min @ 1.., Body::Ask(ask)) = (self.switch.position().index_min(), &request.body) else {
            return self.send(to, request, limit).await;
        };
        let body = Body::Ask(Ask { wait: ask.wait.filter(|wait| wait.seen >= index_min), ..ask.clone() });
        let mut reply = self.send(to, &Request::by(request.caller.clone(), body), limit).await?;
        if let Reply::Answered(answered) = &mut reply
            && let Some(answer) = Arc::get_mut(&mut answered.answer)
        {
            answer.index = answer.index.max(index_min);
        }
        Ok(reply)
    }

    /// A restore ends all waits with the answer from before it, and may lower the index. Waiting again would miss that
    /// change, so such a query is read anew.
    async fn current_reply(
        &self,
        server: &ConsulServer,
        request: &Request,
        limit: Duration,
    ) -> Result<Reply, ConsulError> {
        let started = Instant::now();
        let reply = self.call(server, request, limit).await?;
        let (Body::Ask(ask), Reply::Answered(answered)) = (&request.body, &reply) else { return Ok(reply) };
        if !ask.wait.is_some_and(|wait| answered.answer.index <= wait.seen && started.elapsed() < wait.at_most) {
            return Ok(reply);
        }
        let request = Request { body: Body::Ask(Ask { wait: None, ..ask.clone() }), ..request.clone() };
        Ok(match self.call(server, &request, limit).await? {
            // The ACLs were replaced too, and the answer may differ although its index doesn't.
            Reply::Answered(answered) => Reply::Answered(Answered { has_new_permissions: true, ..answered }),
            other => other,
        })
    }

    async fn call(&self, server: &ConsulServer, request: &Request, limit: Duration) -> Result<Reply, ConsulError> {
        self.sent.increment();
        let mut reply = self.transport.ask(server, request.clone());
        let reply = match &request.body {
            Body::Ask(Ask { wait: Some(wait), .. }) => {
                timeout(wait.at_most + wait.at_most / JITTER_FRACTION + limit, reply).await
            }
            // Consul writes the whole archive to its disk before it answers.
            Body::Save(_) => Ok(reply.await),
            _ => match timeout(LATE.min(limit), &mut reply).await {
                Ok(reply) => Ok(reply),
                Err(_) => {
                    self.transport.probe(server);
                    timeout(limit.saturating_sub(LATE), reply).await
                }
            },
        };
        let reply = reply.unwrap_or_else(|_| Err(ConsulError::Lost("it did not answer in time".to_owned())));
        if let Err(ConsulError::NotSent(reason) | ConsulError::Lost(reason)) = &reply {
            self.failed.increment();
            self.warn(server, reason);
        }
        reply
    }

    fn warn(&self, ConsulServer { id, name, address, .. }: &ConsulServer, reason: &str) {
        self.warnings.write(self.started.elapsed(), *id, |suppressed| {
            tracing::warn!(server = name, %address, reason, "a request to a server of Consul failed{suppressed}");
        });
    }
}

/// Whether a request is sent again after an election. A server that has forwarded it to a silent leader takes up to
/// 40 s to notice, which is longer than many sessions live.
fn follows_leader(body: &Body) -> bool {
    !body.is_write() && !matches!(body, Body::Save(_) | Body::Ask(Ask { consistency: Consistency::Stale(_), .. }))
}
