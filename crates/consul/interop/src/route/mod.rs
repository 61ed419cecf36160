//! A client agent's way to Consul's servers: which ones there are, and one attempt at one of them.

mod follow;
mod switch;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use quorate_base::metrics::Counter;
use quorate_base::panics::OrAbort as _;
use quorate_base::throttle::LogThrottle;
use quorate_node::Config;
use quorate_node::extension::{Delivery, LATE, RaftMember, SendError, Upstream, preference};
use quorate_protocol::tags::PoolKind;
use quorate_protocol::{
    Answered, Ask, Body, BoxFuture, Caller, Consistency, ConsulServer, NodeId, Presence, Query, RateLimited, Refusal,
    Reply, Request,
};
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, timeout};

pub(crate) use self::follow::follow;
pub(crate) use self::switch::Position;
use self::switch::Switch;
use crate::lan::Rules;
use crate::transport::ConsulTransport;

/// Consul extends a wait by a random part of it, up to one in this many.
const JITTER_FRACTION: u32 = 16;

/// The minimum interval between two warnings about one server.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);

/// How long a failed server is deprioritized. Trying one that has no leader costs a request seven seconds.
const AVOIDED_FOR: Duration = Duration::from_mins(5);

/// See the module's description.
pub(crate) struct ConsulRoute {
    own: NodeId,
    datacenter: String,
    rules: Arc<Rules>,
    pub(crate) transport: Arc<dyn ConsulTransport>,
    pub(crate) switch: Switch,
    servers: ArcSwap<Vec<(ConsulServer, Presence)>>,
    /// The servers that have failed, and when to forget that.
    avoided: Mutex<BTreeMap<NodeId, Instant>>,
    /// Notified when the servers have a new leader.
    elections: Notify,
    sent: Counter,
    failed: Counter,
    warnings: LogThrottle<NodeId>,
    started: Instant,
}

impl ConsulRoute {
    pub(crate) fn new(transport: Arc<dyn ConsulTransport>, rules: Arc<Rules>, config: &Config) -> Self {
        let [sent, failed] = ["consul.client.rpc", "consul.client.rpc.failed"].map(|name| config.metrics.counter(name));
        let warnings = LogThrottle::new(WARNING_INTERVAL);
        Self {
            own: config.id,
            datacenter: config.datacenter.clone(),
            rules,
            transport,
            switch: Switch::default(),
            servers: ArcSwap::default(),
            avoided: Mutex::default(),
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

    /// The server to ask next.
    fn best(&self) -> Option<ConsulServer> {
        self.best_except(&[])
    }

    fn best_except(&self, excluded: &[NodeId]) -> Option<ConsulServer> {
        let mut avoided = self.avoided.lock().or_abort();
        let now = Instant::now();
        avoided.retain(|_, until| *until > now);
        let servers = self.servers.load();
        let there = servers.iter().filter(|(it, presence)| *presence != Presence::Left && !excluded.contains(&it.id));
        // Those that have failed take strict turns: how they failed may be minutes out of date.
        let best = there.min_by_key(|(server, presence)| {
            (*presence != Presence::Alive, avoided.get(&server.id), preference(self.own, server.id))
        });
        best.map(|(server, _)| server.clone())
    }

    fn find(&self, id: NodeId) -> Option<ConsulServer> {
        self.servers.load().iter().find(|(server, _)| server.id == id).map(|(server, _)| server.clone())
    }

    /// Replaces the list. Servers that have changed are probed, so that no query stays parked on a dead one.
    fn set_servers(&self, servers: Vec<(ConsulServer, Presence)>) {
        let servers = Arc::new(servers);
        let before = self.servers.swap(servers.clone());
        for (server, _) in before.iter().filter(|entry| !servers.contains(entry)) {
            self.transport.probe(server);
        }
    }

    /// Sends a request to this server, and to each other one in turn while they are over their rate limits.
    async fn send_to(&self, mut to: NodeId, request: &Request, limit: Duration) -> Result<Reply, SendError> {
        let mut limited = Vec::new();
        loop {
            let reply = self.send_once(to, request, limit).await;
            if !matches!(reply, Err(SendError::Refused(Refusal::RateLimited(RateLimited::RetryElsewhere)))) {
                return reply;
            }
            limited.push(to);
            self.avoid(to);
            match self.best_except(&limited) {
                Some(next) => to = next.id,
                None => return reply,
            }
        }
    }

    /// Sends a request to one server. The reply may take `limit`, in addition to the wait of a blocking query.
    async fn send_once(&self, to: NodeId, request: &Request, limit: Duration) -> Result<Reply, SendError> {
        let server = self.find(to).ok_or_else(|| SendError::NotSent("it has left the pool".to_owned()))?;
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
    async fn send_locally(&self, to: NodeId, request: &Request, limit: Duration) -> Result<Reply, SendError> {
        let (index_min @ 1.., Body::Ask(ask)) = (self.switch.position().index_min(), &request.body) else {
            return self.send_to(to, request, limit).await;
        };
        let body = Body::Ask(Ask { wait: ask.wait.filter(|wait| wait.seen >= index_min), ..ask.clone() });
        let mut reply = self.send_to(to, &Request::by(request.caller.clone(), body), limit).await?;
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
    ) -> Result<Reply, SendError> {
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

    async fn call(&self, server: &ConsulServer, request: &Request, limit: Duration) -> Result<Reply, SendError> {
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
        let reply = reply.unwrap_or_else(|_| Err(SendError::Lost("it did not answer in time".to_owned())));
        if let Err(SendError::NotSent(reason) | SendError::Lost(reason)) = &reply {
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

impl Upstream for ConsulRoute {
    fn is_attached(&self) -> bool {
        self.rules.kind() == Some(PoolKind::Consul)
    }

    fn is_in_use(&self) -> bool {
        self.is_attached() && self.switch.position().uses_consul()
    }

    fn is_holding(&self) -> bool {
        self.is_attached() && self.switch.position().is_holding()
    }

    /// Consul does, and programs rely on that after a move.
    fn extends_read_wait(&self) -> bool {
        self.is_attached() || self.switch.position().status.phase.is_at_quorate()
    }

    fn server(&self) -> Option<(NodeId, RaftMember)> {
        let ConsulServer { id, name, address, .. } = self.best()?;
        Some((id, RaftMember { name, address: address.to_string() }))
    }

    fn live_servers(&self) -> Vec<SocketAddr> {
        let servers = self.servers.load();
        servers.iter().filter(|(_, presence)| *presence == Presence::Alive).map(|(server, _)| server.address).collect()
    }

    fn avoid(&self, server: NodeId) {
        self.avoided.lock().or_abort().insert(server, Instant::now() + AVOIDED_FOR);
    }

    fn send<'a>(
        &'a self,
        to: NodeId,
        request: &'a Request,
        limit: Duration,
    ) -> BoxFuture<'a, Result<Reply, SendError>> {
        if matches!(request.body, Body::Ask(Ask { query: Query::Changes(_), .. })) {
            // The transport would refuse it too, but the metrics would count a call.
            Box::pin(std::future::ready(Err(SendError::Refused(Refusal::no_change_feed()))))
        } else if request.datacenter.is_empty() || *request.datacenter == *self.datacenter {
            Box::pin(self.send_locally(to, request, limit))
        } else {
            Box::pin(self.send_to(to, request, limit))
        }
    }

    fn restore(
        &self,
        datacenter: &str,
        caller: &Caller,
        archive: mpsc::Receiver<Bytes>,
    ) -> Option<BoxFuture<'static, Result<(), SendError>>> {
        Some(self.transport.restore(&self.best()?, datacenter, caller, archive))
    }

    fn carry<'a>(&'a self, delivery: &'a mut dyn Delivery) -> BoxFuture<'a, Result<Option<Reply>, Refusal>> {
        Box::pin(self.switch.carry(delivery))
    }
}

/// Whether a request is sent again after an election. A server that has forwarded it to a silent leader takes up to
/// 40 s to notice, which is longer than many sessions live.
fn follows_leader(body: &Body) -> bool {
    !body.is_write() && !matches!(body, Body::Save(_) | Body::Ask(Ask { consistency: Consistency::Stale(_), .. }))
}
