//! The handle: everything above a node goes through it. It has no logic of its own, and only leads to the parts.
//!
//! Its large futures are boxed. The body of an `async fn` is compiled again in every crate that awaits it, and behind
//! [`Handle::serve`] is the whole node.

mod monitoring;
pub(crate) mod ownership;
mod secrets;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_base::Host;
use quorate_consensus::{BootstrapError, BoxFuture, Member, NodeId};
use quorate_protocol::{
    Ask, Body, Call, Caller, ClusterHealth, Permissions, ProposeError, Refusal, Request, Served, Server, Status,
    Upgrade, Waiting, calls,
};
use quorate_state::{Operation, Response};

use crate::acl::Acl;
use crate::acl::limits::RequestLimits;
use crate::certificates::identities::Identities;
use crate::doctor::AgentSetup;
use crate::federation::Gathered;
use crate::leader::{LeaderState, within_answer_time};
use crate::local::workers::Workers;
use crate::membership::pool::EventReceiver;
use crate::membership::upgrade::upgrade_of;
use crate::node::{Asker, Node, serve_bytes};
use crate::reads::{Reads, WaitPermit};
use crate::server::{LeadershipWatch, Unready};

/// A running node: a server, or a client agent, which forwards requests to servers. Clones are cheap and share the
/// node.
#[derive(Clone)]
pub struct Handle(pub(crate) Arc<Node>, pub(crate) Arc<Identities>);

/// Requests.
impl Handle {
    /// Answers a request, locally or by forwarding it.
    pub fn serve(&self, request: Request) -> BoxFuture<'_, Served> {
        self.0.serve(request, self.0.leader_wait())
    }

    /// Serves a request, and waits for its reply.
    pub fn call<R>(&self, call: Call<R, impl Into<Request>>) -> impl Future<Output = Result<R, Refusal>> {
        self.0.call(call)
    }

    /// Answers another node's encoded request.
    pub fn serve_bytes<'a>(&'a self, request: &'a [u8], from: Asker) -> BoxFuture<'a, Bytes> {
        Box::pin(serve_bytes(&self.0, request, from, self.0.local.datacenter()))
    }

    /// Commits an operation and gives the state's answer. For callers inside the node and for tests of it.
    pub async fn propose(&self, operation: Operation) -> Result<Response, ProposeError> {
        match self.call(calls::commit(operation).by(Caller::itself())).await {
            Ok(response) => Ok(response),
            Err(Refusal::NotWritten(error)) => Err(error),
            other => Err(ProposeError::Stopped {
                reason: format!("an operation was answered {other:?}"),
                outcome: quorate_consensus::Outcome::Unknown,
            }),
        }
    }

    /// Sends a message to the leader's controller and returns its answer, within five seconds. Only a server may.
    pub async fn ask_controller(&self, message: Bytes) -> Result<Bytes, Refusal> {
        within_answer_time(self.call(calls::control(message).by(Caller::itself()))).await?
    }

    /// Asks all datacenters in parallel. A wait ends when [the sum of their indices](Gathered::index) changes.
    pub fn ask_everywhere(
        &self,
        caller: Caller,
        client: Option<IpAddr>,
        ask: Ask,
    ) -> BoxFuture<'static, Result<Gathered, Refusal>> {
        let node = self.clone();
        Box::pin(async move {
            let ask_in = |datacenter: &str, wait| -> Waiting {
                let body = Body::Ask(Ask { wait, ..ask.clone() });
                let node = node.clone();
                let request = Request { datacenter: datacenter.into(), caller: caller.clone(), client, body };
                Box::pin(async move { node.serve(request).await.reply().await })
            };
            node.0.datacenters.gather(ask.wait, &ask_in).await
        })
    }

    /// The permissions that a different datacenter gives a caller.
    pub fn permissions_in<'a>(
        &'a self,
        datacenter: &'a str,
        caller: &'a Caller,
    ) -> BoxFuture<'a, Result<Permissions, Refusal>> {
        Box::pin(self.0.datacenters.permissions_in(datacenter, caller))
    }

    /// Whether a request names a different datacenter. An empty name stands for this one.
    pub fn is_remote(&self, datacenter: &str) -> bool {
        self.0.local.is_remote(datacenter)
    }

    /// Whether it is known without asking that there is no other datacenter of this name.
    pub fn lacks_datacenter(&self, name: &str) -> bool {
        self.0.datacenters.lacks(name)
    }

    /// Reserves a blocking-query slot for a request that waits on something other than the node's state.
    pub fn wait_permit(&self, client: Option<IpAddr>) -> Result<WaitPermit, Refusal> {
        self.0.parked.take_permit(client)
    }

    /// Limits the rates of requests from now on.
    pub fn set_request_limits(&self, limits: RequestLimits) {
        self.0.limiter.set(limits);
    }

    /// Ends all waits for changes, before the server stops. Each is answered with the current state.
    pub fn end_waits(&self) {
        self.0.parked.nudge_all();
        self.0.pool.end_waits();
        self.1.end_waits();
        self.0.datacenters.queries.end_waits();
        if let Some(client) = self.0.role.client() {
            client.queries.end_waits();
            client.watches.end_waits();
        }
    }
}

impl Handle {
    /// Who may do what.
    pub fn acl(&self) -> &Arc<Acl> {
        &self.0.acl
    }

    /// Views of the state for DNS, and the check of query templates.
    pub fn reads(&self) -> &Arc<Reads> {
        &self.0.reads
    }

    /// Threads for expensive work, and the memory that clients hold.
    pub fn workers(&self) -> &Workers {
        &self.0.workers
    }

    /// The roots and certificates for the services on this host.
    pub fn identities(&self) -> &Arc<Identities> {
        &self.1
    }

    /// What this server needs when it leads.
    pub fn leader(&self) -> &LeaderState {
        &self.0.leader
    }
}

/// This node and its cluster.
impl Handle {
    /// The machine that the node runs on.
    pub fn host(&self) -> &Host {
        &self.0.local.host
    }

    /// The node's id.
    pub fn id(&self) -> NodeId {
        self.0.local.id
    }

    /// The node's name.
    pub fn name(&self) -> &str {
        self.0.local.name()
    }

    /// The node's datacenter.
    pub fn datacenter(&self) -> &str {
        self.0.local.datacenter()
    }

    /// The datacenter whose ACLs hold here. A client agent knows only what its configuration says.
    pub fn primary_datacenter(&self) -> String {
        self.0.local.remote_primary(&self.0.store.published()).unwrap_or(self.datacenter()).to_owned()
    }

    /// Whether this node is a server, and not a client agent.
    pub fn is_server(&self) -> bool {
        self.0.role.is_server()
    }

    /// Whether this is a server that waits while other servers have the data.
    pub fn is_on_standby(&self) -> bool {
        self.0.store.check_has_data().is_err()
    }

    /// Whether this is a client agent that uses Consul's servers.
    pub fn uses_consul_servers(&self) -> bool {
        self.0.role.router().uses_upstream()
    }

    /// Whether this node knows that Consul's servers answer for a datacenter. An empty name stands for this one.
    pub fn is_served_by_consul(&self, datacenter: &str) -> bool {
        let link = self.0.datacenters.wan.as_ref().and_then(|wan| wan.link(datacenter).ok());
        self.uses_consul_servers() || link.is_some_and(|link| link.is_adapted())
    }

    /// Whether this server leads and holds its lease. If so, its state includes everything that was ever acknowledged.
    /// Never waits.
    pub fn leads(&self) -> bool {
        self.0.role.leads()
    }

    /// This node's view of itself and the cluster.
    pub fn status(&self) -> Status {
        self.0.status()
    }

    /// Watches for leadership changes. `None` on a client agent, which does not know.
    pub fn leadership(&self) -> Option<LeadershipWatch> {
        Some(self.0.role.server()?.leadership())
    }

    /// The overall health of the servers. Only the leader knows it.
    pub fn cluster_health(&self) -> Option<ClusterHealth> {
        self.leads().then(|| ClusterHealth::of(&self.0.leader.servers_health()))
    }

    /// How long ago this server was last sure who leads; zero on a leader. `None` if it never was, and on client
    /// agents.
    pub fn last_contact(&self) -> Option<Duration> {
        self.0.role.server()?.consensus.since_contact()
    }

    /// Whether this server leads with a majority behind it, or has heard from such a leader within the election
    /// timeout. Never waits.
    pub fn is_in_touch(&self) -> bool {
        self.0.role.server().is_some_and(|server| server.is_in_touch())
    }

    /// Whether this is a server that makes progress, is current, and votes if it is meant to. Never waits.
    pub fn readiness(&self) -> Result<(), Unready> {
        self.0.role.server().ok_or(Unready::Client)?.readiness()
    }

    /// How many members the pool has now, this one included.
    pub fn members_alive(&self) -> usize {
        self.0.pool.members_alive()
    }

    /// Whether gossip has a key to encrypt with.
    pub fn has_gossip_key(&self) -> bool {
        self.0.pool.gossip.as_ref().is_some_and(|gossip| gossip.primary_key().is_some())
    }

    /// How far an upgrade has come in this datacenter, whose Raft configuration has these servers.
    pub fn upgrade(&self, members: &[Server]) -> Upgrade {
        let node = &self.0;
        upgrade_of(&node.local, &node.store, &node.role, node.pool.gossip.as_ref(), members)
    }

    /// Gives the doctor what only the program knows. Call this once. Until then, the node can't be examined.
    pub fn set_agent_setup(&self, setup: AgentSetup) {
        self.0.doctor.setup.get_or_init(|| setup);
    }

    /// Delivers the user events that target this agent to `receiver`. Call this once. Until then, events are buffered
    /// while there is room.
    pub fn receive_events(&self, receiver: Arc<dyn EventReceiver>) {
        self.0.pool.receive_events(receiver);
    }

    /// Writes the first membership of a new cluster. All of its first members may do so, as long as they list the same
    /// members.
    pub fn form(&self, members: BTreeMap<NodeId, Member>) -> BoxFuture<'_, Result<(), BootstrapError>> {
        Box::pin(
            async move { self.0.role.server().ok_or(BootstrapError::NotIncluded)?.consensus.bootstrap(members).await },
        )
    }

    /// If this server is the leader, transfers leadership before it stops, so that clients hardly notice.
    pub async fn hand_over(&self) {
        if let Some(server) = self.0.role.server() {
            server.hand_over().await;
        }
    }

    /// Stops participating in consensus and releases the data directory.
    pub async fn shutdown(&self) {
        if let Some(server) = self.0.role.server() {
            server.consensus.shutdown().await;
        }
    }

    /// Waits until the node has stopped for good, and returns the reason. A client agent never does.
    pub async fn stopped(&self) -> String {
        match self.0.role.server() {
            Some(server) => server.stopped().await,
            None => std::future::pending().await,
        }
    }
}

/// For the simulator.
#[cfg(feature = "simulator")]
impl Handle {
    /// The newest membership that this server has, and after it those that it is about to write. Empty for a client
    /// agent.
    pub fn memberships(&self) -> Vec<Arc<quorate_consensus::Membership>> {
        self.0.role.server().map(|server| server.consensus.memberships()).unwrap_or_default()
    }

    /// This server's internals, with its log from this index on. `None` for a client agent, and if the disk fails.
    pub fn inside(&self, from: u64) -> Option<crate::server::Inside> {
        self.0.role.server()?.inside(from)
    }
}
