//! The routes to other servers: consensus and forwarded requests, over one connection to each.
//!
//! A server is called at its address in the Raft configuration, unless it has proved to be elsewhere
//! ([`moves`](crate::start::moves)).

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_base::Host;
use quorate_consensus::{BoxFuture, Member, NodeId, Rpc, RpcError, RpcReply, Transport, TransportError, wire};
use quorate_peer::Refusal::{Refused, Unanswered};
use quorate_peer::{Call, CallError, Endpoint, Outcome, Target};
use quorate_protocol::{Refusal, Reply};
use quorate_state::{FORMAT_BASELINE, Format};
use tokio::time::Instant;

use super::addresses::Addresses;
use super::choice::Choice;
use crate::routing::calls::{CONSENSUS, EXTENSION, REQUEST};
use crate::routing::members::{Presence, Server, Servers, distinct};
use crate::routing::streams;
use crate::routing::{Fault, LATE, Peers, Upstream};

/// How long an overdue server may stay silent before its connection is dropped. Longer than a busy machine's stalls.
const SILENCE_IN_DOUBT: Duration = Duration::from_secs(1);
/// Messages up to this size take priority. Heartbeats, votes and small batches of entries must not wait for a snapshot.
const URGENT_BYTES_MAX: usize = 64 << 10;

/// This node's routes to the servers.
pub struct Connections {
    pub(crate) host: Host,
    pub(crate) endpoint: Endpoint,
    /// The members that claim to be servers.
    pub servers: Servers,
    pub(crate) addresses: Addresses,
    pub(crate) own: NodeId,
    /// How long a consensus message may take.
    pub(crate) rpc_timeout: Duration,
    pub(crate) choice: Choice,
    upstream: Option<Arc<dyn Upstream>>,
}

impl Connections {
    pub(crate) fn new(
        host: Host,
        endpoint: Endpoint,
        servers: Servers,
        own: NodeId,
        rpc_timeout: Duration,
        upstream: Option<Arc<dyn Upstream>>,
    ) -> Self {
        let (addresses, choice) = Default::default();
        Self { host, endpoint, servers, addresses, own, rpc_timeout, choice, upstream }
    }

    /// Where to find a server. `known` is its address in the membership.
    pub(crate) fn target(&self, id: NodeId, known: &str) -> Target {
        let address = self.addresses.get(id).map_or_else(|| known.to_owned(), |member| member.address);
        Target { id, name: None, address }
    }

    /// The one of Quorate's servers that a client agent should ask.
    pub fn own_server(&self) -> Option<(NodeId, Member)> {
        self.best_of(&self.servers.borrow())
    }

    fn best_of(&self, servers: &[Server]) -> Option<(NodeId, Member)> {
        let best = self.choice.best(self.own, servers)?;
        Some((best.id, self.addresses.get(best.id).unwrap_or_else(|| best.raft_member())))
    }

    /// Notes that one of Quorate's servers has not answered.
    pub fn avoid_own(&self, server: NodeId) {
        self.choice.avoid(server, Fault::Silent);
    }

    /// Calls the [extension](crate::extension::PortExtension) of one of Quorate's servers.
    pub async fn call_extension(
        &self,
        to: NodeId,
        member: &Member,
        request: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, CallError> {
        let call = Call { kind: EXTENSION, is_urgent: false, deadline: Instant::now() + timeout, request };
        self.endpoint.call(&self.target(to, &member.address), call).await
    }

    fn upstream_in_use(&self) -> Option<&dyn Upstream> {
        self.upstream().filter(|upstream| upstream.is_in_use())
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
        #[cfg(feature = "simulator")]
        if let Some(reply) = crate::hooks::hooks().before_send(&rpc) {
            return Box::pin(std::future::ready(Ok(reply)));
        }
        let endpoint = self.endpoint.clone();
        let target = self.target(to, &member.address);
        let request = wire::encode_request(&rpc);
        let is_urgent = request.len() <= URGENT_BYTES_MAX;
        let call = Call { kind: CONSENSUS, is_urgent, deadline: Instant::now() + self.rpc_timeout, request };
        Box::pin(async move {
            let reply = endpoint.call(&target, call).await.map_err(|error| match error {
                // This is how a server answers a kind of message that its release doesn't know.
                CallError::Refused(Refused(reason)) if reason == wire::Malformed::Damaged.to_string() => {
                    TransportError::Refused(RpcError::Malformed(reason))
                }
                error => failure(&error),
            })?;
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

    fn handshake(&self, to: NodeId, member: &Member) -> BoxFuture<'static, Result<(), CallError>> {
        let endpoint = self.endpoint.clone();
        let target = Target { id: to, name: None, address: member.address.clone() };
        Box::pin(async move { endpoint.handshake(&target).await })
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
        let deadline = Instant::now() + at_most;
        let call = Call { kind: REQUEST, is_urgent: false, deadline, request };
        Box::pin(async move {
            endpoint.call(&target, call).await.map_err(|error| match error {
                // Near the deadline, this is how the server reports a timeout.
                CallError::Refused(Unanswered(reason)) if Instant::now() + LATE < deadline => {
                    TransportError::Unanswered(reason)
                }
                error => failure(&error),
            })
        })
    }

    fn fetch(
        &self,
        to: NodeId,
        member: &Member,
        kind: u8,
        request: Bytes,
        silence_max: Duration,
    ) -> BoxFuture<'static, Result<Result<Reply, Refusal>, TransportError>> {
        let host = self.host.clone();
        let endpoint = self.endpoint.clone();
        let target = self.target(to, &member.address);
        Box::pin(async move {
            streams::fetch(&host, &endpoint, &target, kind, request, silence_max).await.map_err(|error| failure(&error))
        })
    }

    fn server(&self) -> Option<(NodeId, Member)> {
        self.upstream_in_use().map_or_else(|| self.own_server(), Upstream::server)
    }

    fn leaderless_server(&self) -> Option<(NodeId, Member)> {
        let is_up = |server: &&Server| server.cluster.is_some() && self.choice.has_refused(server.id);
        let up: Vec<Server> = self.servers.borrow().iter().filter(is_up).cloned().collect();
        self.best_of(&up).filter(|_| self.upstream_in_use().is_none())
    }

    fn upstream(&self) -> Option<&dyn Upstream> {
        self.upstream.as_deref()
    }

    fn moved(&self) -> Vec<(NodeId, Member)> {
        self.addresses.all()
    }

    fn format(&self) -> Format {
        let servers = self.servers.borrow();
        let present = distinct(&servers).filter(|server| server.presence != Presence::Left);
        present.map(|server| server.format_newest).min().unwrap_or(FORMAT_BASELINE)
    }

    fn format_finalized(&self) -> Option<Format> {
        distinct(&self.servers.borrow()).filter_map(|server| server.format_finalized).max()
    }

    fn avoid(&self, server: NodeId, fault: Fault) {
        match self.upstream_in_use() {
            Some(upstream) => upstream.avoid(server),
            None => self.choice.avoid(server, fault),
        }
    }

    fn doubt(&self, server: NodeId, member: &Member) -> Option<Box<dyn Send>> {
        Some(Box::new(self.endpoint.monitor(&self.target(server, &member.address), SILENCE_IN_DOUBT)))
    }
}
