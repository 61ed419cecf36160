//! The handle: everything above a node goes through it. It has no logic of its own, and only passes calls to the parts.
//!
//! Its large futures are boxed. The body of an `async fn` is compiled again in every crate that awaits it, and behind
//! [`Handle::serve`] is the whole node.

mod monitoring;
mod ownership;
mod secrets;
mod upgrade;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use quorate_base::account::{Charge, NoRoom};
use quorate_base::{Account, Host};
use quorate_consensus::{BootstrapError, BoxFuture, Member, NodeId};
use quorate_protocol::{
    Access, Ask, Body, Call, Caller, ClusterHealth, Consistency, Execute, Execution, Permissions, ProposeError,
    Refusal, Request, Resource, Served, Status, Waiting, calls,
};
use quorate_state::{FORMAT_OF_FEDERATION, Operation, Registration, Response, Token};

use crate::acl::limits::RequestLimits;
use crate::acl::{AclConfig, AgentToken, AgentTokens};
use crate::certificates::identities::Identities;
use crate::client::Subject;
use crate::federation::Gathered;
use crate::leader::{Controller, FailoverGateway, within_answer_time};
use crate::membership::pool::EventReceiver;
use crate::node::{Asker, Node, serve_bytes};
use crate::reads::{Templates, View, WaitPermit};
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
        Box::pin(serve_bytes(&self.0, request, from))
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

    /// Whether a request names a different datacenter. An empty name stands for this one.
    pub fn is_remote(&self, datacenter: &str) -> bool {
        self.0.local.is_remote(datacenter)
    }

    /// Whether it is known without asking that there is no other datacenter of this name.
    pub fn lacks_datacenter(&self, name: &str) -> bool {
        self.0.datacenters.lacks(name)
    }

    /// Whether this datacenter's servers are known to be of a release without federation.
    pub fn has_older_servers(&self) -> bool {
        let route = self.0.role.router().route();
        route.target().is_some() && route.format() < FORMAT_OF_FEDERATION
    }

    /// Reserves a blocking-query slot for a request that waits on something other than the node's state.
    pub fn wait_permit(&self, client: Option<IpAddr>) -> Result<WaitPermit, Refusal> {
        self.0.parked.take_permit(client)
    }

    /// The roots and certificates for the services on this host.
    pub fn identities(&self) -> &Arc<Identities> {
        &self.1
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
        }
    }
}

/// Views, for DNS.
impl Handle {
    /// The view for a caller, or `None` if confirming freshness would require waiting. If confirming the token would,
    /// the view knows no subject. Costs well under a microsecond.
    pub fn view_now(&self, caller: &Caller, consistency: Consistency) -> Option<View> {
        self.0.reads.view_now(caller, consistency)
    }

    /// Returns a view, after waiting until the state is fresh enough and the token has been looked up.
    pub fn view<'a>(&'a self, caller: &'a Caller, consistency: Consistency) -> BoxFuture<'a, Result<View, Refusal>> {
        Box::pin(self.0.reads.view(caller, consistency))
    }

    /// A view for a caller that only looks up subjects, and [completes](Self::complete) it. The rest of it may be
    /// outdated, whatever the consistency.
    pub fn subject_view<'a>(
        &'a self,
        caller: &'a Caller,
        consistency: Consistency,
    ) -> BoxFuture<'a, Result<View, Refusal>> {
        Box::pin(self.0.reads.subject_view(caller, consistency))
    }

    /// Adds the subjects that a view lacks, as a sound server knows them now.
    pub fn complete(
        &self,
        view: View,
        consistency: Consistency,
        subjects: Vec<Subject>,
    ) -> BoxFuture<'_, Result<View, Refusal>> {
        Box::pin(self.0.reads.complete(view, consistency, subjects))
    }

    /// Runs a prepared query on a view. `None` if that takes a request: on a client agent, if it would take long, or if
    /// it fails.
    pub fn execute_now(&self, view: &View, execute: &Execute) -> Option<Option<Arc<Execution>>> {
        self.0.reads.execute_now(view, execute)
    }

    /// Checks and fills in the templates of prepared queries.
    pub fn templates(&self) -> &Templates {
        &self.0.reads.templates
    }
}

/// Access control.
impl Handle {
    /// How ACLs are enforced; `None` if they are off.
    pub fn acl(&self) -> Option<&AclConfig> {
        self.0.acl.config()
    }

    /// The agent's own tokens.
    pub fn tokens(&self) -> &AgentTokens {
        &self.0.acl.tokens
    }

    /// A token in this server's state, for the audit log. No permission is checked, so it must not reach a client.
    pub fn stored_token(&self, accessor: uuid::Uuid) -> Option<Arc<Token>> {
        self.0.store.published().token(accessor).cloned()
    }

    /// The caller for what the agent does on its own behalf.
    pub fn agent_caller(&self) -> Caller {
        self.tokens().for_use(AgentToken::Agent)
    }

    /// The permissions of a caller, for what this agent decides itself. They may be as old as the TTL allows.
    pub fn permissions<'a>(&'a self, caller: &'a Caller) -> BoxFuture<'a, Result<Permissions, Refusal>> {
        Box::pin(self.0.acl.permissions(caller))
    }

    /// The permissions of a caller for what concerns the whole cluster. On a client agent the servers decide.
    pub fn cluster_permissions<'a>(&'a self, caller: &'a Caller) -> BoxFuture<'a, Result<Permissions, Refusal>> {
        Box::pin(self.0.acl.cluster_permissions(caller))
    }

    /// The permissions that a different datacenter gives a caller.
    pub fn permissions_in<'a>(
        &'a self,
        datacenter: &'a str,
        caller: &'a Caller,
    ) -> BoxFuture<'a, Result<Permissions, Refusal>> {
        Box::pin(self.0.datacenters.permissions_in(datacenter, caller))
    }

    /// Requires `operator:read` as the servers decide it, on a state of this consistency.
    pub fn require_operator_read<'a>(
        &'a self,
        caller: &'a Caller,
        consistency: Consistency,
    ) -> BoxFuture<'a, Result<(), Refusal>> {
        Box::pin(self.0.acl.require_operator_read(caller, consistency))
    }

    /// Waits until a caller no longer has a permission, for requests that last. Returns the refusal.
    pub fn permission_lost<'a>(
        &'a self,
        caller: &'a Caller,
        resource: Resource,
        access: Access,
        name: &'a str,
    ) -> BoxFuture<'a, Refusal> {
        Box::pin(self.0.acl.permission_lost(caller, resource, access, name))
    }
}

/// Expensive work and memory.
impl Handle {
    /// Does expensive work for a request on another thread. Refused if too many requests are waiting for that, or if
    /// there is no memory left for the result.
    pub fn offload<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> BoxFuture<'_, Result<T, Refusal>> {
        self.0.workers.run(work)
    }

    /// Runs work on another thread if it takes a long time, and inline otherwise.
    pub fn offload_if_long<T: Send + 'static>(
        &self,
        is_long: bool,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = Result<T, Refusal>> {
        self.0.workers.run_if_long(is_long, work)
    }

    /// Runs work that can't be refused, and is bounded elsewhere, on another thread. `None` if the process is ending.
    pub fn offload_always<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> BoxFuture<'_, Option<T>> {
        self.0.workers.run_always(work)
    }

    /// The memory that this node holds on behalf of clients.
    pub fn account(&self) -> &Arc<Account> {
        self.0.workers.account()
    }

    /// Charges a caller for a request that is still arriving. Those without a valid token have one share together.
    pub fn charge<'a>(
        &'a self,
        caller: &'a Caller,
        held: &'a mut Charge,
        bytes: usize,
    ) -> BoxFuture<'a, Result<(), NoRoom>> {
        Box::pin(self.0.acl.charge(caller, held, bytes))
    }

    /// Brings the gauges up to date before they are read.
    pub fn refresh_metrics(&self) {
        let store = &self.0.store;
        store.metrics.watches.set(store.watches.count() as f64);
        store.metrics.parked.set(self.0.parked.waiters() as f64);
        store.metrics.session_deadlines.set(store.sessions.count() as f64);
        self.account().refresh_metrics();
        self.0.datacenters.replication();
        self.0.service_ca.refresh_metrics();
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

    /// What the server registers about itself when it leads.
    pub fn registration(&self) -> Arc<Registration> {
        self.0.leader.registration()
    }

    /// Changes what the server registers about itself. The node's name and id can't change.
    pub fn set_registration(&self, registration: Registration) {
        self.0.leader.set_registration(registration);
    }

    /// Sets what answers [`ask_controller`](Self::ask_controller) while this server leads. The reference is weak,
    /// because a controller holds its node.
    pub fn set_controller(&self, controller: Weak<dyn Controller>) {
        self.0.leader.set_controller(controller);
    }

    /// Sets what answers [`Body::Failover`] on this server. Call this once. The reference is weak for the same reason.
    pub fn set_failover_gateway(&self, gateway: Weak<dyn FailoverGateway>) {
        self.0.leader.set_gateway(gateway);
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
#[cfg(feature = "sabotage")]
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
