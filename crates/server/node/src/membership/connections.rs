//! The routes to other servers: consensus and forwarded requests, over one connection to each.
//!
//! A server is called at its address in the Raft configuration, unless it has proved to be elsewhere
//! ([`moves`](crate::start::moves)).

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_base::Host;
use quorate_consensus::{BoxFuture, Member, NodeId, Rpc, RpcReply, Transport, TransportError, wire};
use quorate_peer::{Call, CallError, Endpoint, Outcome, Target};
use quorate_protocol::migration::{MigrationReply, MigrationRequest};
use quorate_protocol::tags::PoolKind;
use quorate_protocol::{Refusal, Reply};
use quorate_state::{FORMAT_FIRST, FORMAT_NEWEST, Format};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::addresses::Addresses;
use super::admission::Admission;
use super::choice::Choice;
use crate::routing::calls::{CONSENSUS, MIGRATION, REQUEST, fetch_archive};
use crate::routing::members::{Presence, Servers, distinct};
use crate::routing::pages;
use crate::routing::{ConsulRoute, Fault, Peers, Switch};

/// How long an overdue server may stay silent before its connection is dropped. Longer than a busy machine's stalls.
const SILENCE_IN_DOUBT: Duration = Duration::from_secs(1);
/// Messages up to this size take priority. Heartbeats, votes and small batches of entries must not wait for a snapshot.
const URGENT_BYTES_MAX: usize = 64 << 10;

/// This node's routes to the servers.
pub(crate) struct Connections {
    pub(crate) host: Host,
    pub(crate) endpoint: Endpoint,
    pub(crate) servers: Servers,
    pub(crate) addresses: Addresses,
    pub(crate) own: NodeId,
    /// How long a consensus message may take.
    pub(crate) rpc_timeout: Duration,
    pub(crate) choice: Choice,
    admission: Arc<Admission>,
    /// `None` if this node can't use Consul's servers.
    pub(crate) consul: Option<Arc<ConsulRoute>>,
}

impl Connections {
    pub(crate) fn new(
        host: Host,
        endpoint: Endpoint,
        servers: Servers,
        own: NodeId,
        rpc_timeout: Duration,
        admission: Arc<Admission>,
        consul: Option<Arc<ConsulRoute>>,
    ) -> Self {
        let (addresses, choice) = Default::default();
        Self { host, endpoint, servers, addresses, own, rpc_timeout, choice, admission, consul }
    }

    /// Where to find a server. `known` is its address in the membership.
    pub(crate) fn target(&self, id: NodeId, known: &str) -> Target {
        let address = self.addresses.get(id).map_or_else(|| known.to_owned(), |member| member.address);
        Target { id, name: None, address }
    }

    /// The one of Quorate's servers that a client agent should ask.
    pub(crate) fn own_server(&self) -> Option<(NodeId, Member)> {
        let servers = self.servers.borrow();
        let best = self.choice.best(self.own, &servers)?;
        Some((best.id, self.addresses.get(best.id).unwrap_or_else(|| best.raft_member())))
    }

    /// Sends a small request to a server.
    pub(crate) async fn call(
        &self,
        to: Target,
        kind: u8,
        request: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, CallError> {
        let call = Call { kind, is_urgent: true, deadline: Instant::now() + timeout, request };
        self.endpoint.call(&to, call).await
    }
}

fn failure(error: &CallError) -> TransportError {
    match error.outcome() {
        Outcome::NotTaken => TransportError::Unreachable(error.to_string()),
        Outcome::Unknown => TransportError::Failed(error.to_string()),
    }
}

impl Transport for Connections {
    fn call(&self, to: NodeId, member: &Member, rpc: Rpc) -> BoxFuture<'static, Result<RpcReply, TransportError>> {
        #[cfg(feature = "sabotage")]
        if let Some(reply) = crate::sabotage::made_up_reply(&rpc) {
            return Box::pin(std::future::ready(Ok(reply)));
        }
        let endpoint = self.endpoint.clone();
        let target = self.target(to, &member.address);
        let request = wire::encode_request(&rpc);
        let is_urgent = request.len() <= URGENT_BYTES_MAX;
        let call = Call { kind: CONSENSUS, is_urgent, deadline: Instant::now() + self.rpc_timeout, request };
        Box::pin(async move {
            let reply = endpoint.call(&target, call).await.map_err(|error| failure(&error))?;
            let reply = wire::decode_reply(&reply).map_err(|error| TransportError::Failed(error.to_string()))?;
            reply.map_err(TransportError::Refused)
        })
    }
}

impl Peers for Connections {
    fn reach(&self, to: NodeId, member: &Member) -> BoxFuture<'static, Result<(), TransportError>> {
        let endpoint = self.endpoint.clone();
        let target = self.target(to, &member.address);
        Box::pin(async move { endpoint.reach(&target).await.map_err(|error| failure(&error)) })
    }

    fn ask(
        &self,
        to: NodeId,
        member: &Member,
        request: Bytes,
        at_most: Duration,
    ) -> BoxFuture<'static, Result<Bytes, TransportError>> {
        let endpoint = self.endpoint.clone();
        let target = self.target(to, &member.address);
        let call = Call { kind: REQUEST, is_urgent: false, deadline: Instant::now() + at_most, request };
        Box::pin(async move { endpoint.call(&target, call).await.map_err(|error| failure(&error)) })
    }

    fn fetch(
        &self,
        to: NodeId,
        member: &Member,
        request: Bytes,
    ) -> BoxFuture<'static, Result<(Bytes, mpsc::Receiver<Bytes>), TransportError>> {
        let host = self.host.clone();
        let endpoint = self.endpoint.clone();
        let target = self.target(to, &member.address);
        Box::pin(
            async move { fetch_archive(&host, &endpoint, &target, request).await.map_err(|error| failure(&error)) },
        )
    }

    fn pull(
        &self,
        to: NodeId,
        member: &Member,
        request: Bytes,
        silence_max: Duration,
    ) -> BoxFuture<'static, Result<Result<Reply, Refusal>, TransportError>> {
        let host = self.host.clone();
        let endpoint = self.endpoint.clone();
        let target = self.target(to, &member.address);
        Box::pin(async move {
            pages::fetch(&host, &endpoint, &target, request, silence_max).await.map_err(|error| failure(&error))
        })
    }

    fn server(&self) -> Option<(NodeId, Member)> {
        if let Some(consul) = self.consul() {
            let servers = consul.servers();
            let best = self.choice.best_consul_server(self.own, &servers)?;
            return Some((best.id, Member { name: best.name.clone(), address: best.address.to_string() }));
        }
        self.own_server()
    }

    fn consul(&self) -> Option<&ConsulRoute> {
        self.consul.as_deref().filter(|_| self.switch().is_some_and(|switch| switch.position().uses_consul()))
    }

    fn switch(&self) -> Option<&Switch> {
        self.consul.as_ref().filter(|_| self.admission.kind() == Some(PoolKind::Consul)).map(|consul| &consul.switch)
    }

    fn came_from_consul(&self) -> bool {
        let has_moved = |consul: &ConsulRoute| consul.switch.position().status.phase.is_at_quorate();
        self.switch().is_some() || self.consul.as_deref().is_some_and(has_moved)
    }

    fn ask_about_migration(
        &self,
        to: NodeId,
        member: &Member,
        request: MigrationRequest,
        at_most: Duration,
    ) -> BoxFuture<'static, Result<MigrationReply, String>> {
        let endpoint = self.endpoint.clone();
        let target = self.target(to, &member.address);
        let call =
            Call { kind: MIGRATION, is_urgent: false, deadline: Instant::now() + at_most, request: request.encode() };
        Box::pin(async move {
            let reply = endpoint.call(&target, call).await.map_err(|error| error.to_string())?;
            MigrationReply::decode(&reply).map_err(|error| error.to_string())
        })
    }

    fn moved(&self) -> Vec<(NodeId, Member)> {
        self.addresses.all()
    }

    fn format(&self) -> Format {
        if self.consul().is_some() {
            // Nothing is encoded for them.
            return FORMAT_NEWEST;
        }
        let servers = self.servers.borrow();
        let present = distinct(&servers).filter(|server| server.presence != Presence::Left);
        present.map(|server| server.format_newest).min().unwrap_or(FORMAT_FIRST)
    }

    fn format_finalized(&self) -> Option<Format> {
        distinct(&self.servers.borrow()).filter_map(|server| server.format_finalized).max()
    }

    fn avoid(&self, server: NodeId, fault: Fault) {
        match self.consul() {
            Some(_) => self.choice.avoid_consul(server, fault),
            None => self.choice.avoid(server, fault),
        }
    }

    fn doubt(&self, server: NodeId, member: &Member) -> Option<Box<dyn Send>> {
        Some(Box::new(self.endpoint.monitor(&self.target(server, &member.address), SILENCE_IN_DOUBT)))
    }
}
