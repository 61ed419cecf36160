//! What an extension may do with a running node, besides requests.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_consensus::BoxFuture;
use quorate_gossip::Gossip;
use quorate_protocol::{Body, Caller, Consistency, Held, Holder, Pull, ReadError, Refusal, Reply, Request, calls};
use quorate_state::Feed;
use tokio::sync::mpsc;

use crate::federation::wan::Wan;
use crate::node::handle::Handle;
use crate::node::restore::{Import, Restore};
use crate::node::{Asker, Node};
use crate::routing::Upstream;
use crate::store::Store;

/// The parts of a node that an extension may use. Nothing here checks permissions, unless it takes a request.
#[derive(Clone, Copy)]
pub struct Internals<'a>(&'a Handle);

impl<'a> Internals<'a> {
    /// Those of this node. The layer test keeps this to the crates of extensions.
    pub fn of(node: &'a Handle) -> Self {
        Self(node)
    }

    fn node(self) -> &'a Arc<Node> {
        &self.0.0
    }

    pub fn store(self) -> &'a Store {
        &self.node().store
    }

    /// The node as a member of its pool, if it has one.
    pub fn gossip(self) -> Option<&'a Gossip> {
        self.node().pool.gossip.as_ref()
    }

    /// Its links, if it is a server with a WAN pool.
    pub fn wan(self) -> Option<&'a Wan> {
        self.node().datacenters.wan.as_deref()
    }

    /// The servers of a different kind that are alive, if this client agent uses them.
    pub fn upstream_servers(self) -> Vec<SocketAddr> {
        self.node().role.router().upstream().map(Upstream::live_servers).unwrap_or_default()
    }

    /// Answers a caller that has not come through Quorate's protocol. It never has the standing of a server of this
    /// datacenter.
    pub fn serve_for(self, mut request: Request, from: Asker) -> BoxFuture<'a, Result<Reply, Refusal>> {
        if request.caller.is_itself() {
            request.caller = Caller::anonymous();
        }
        let node = self.node();
        let wait = node.leader_wait();
        match from {
            // Without a leader, an agent tries the next server, except for a snapshot. A remote server never does.
            Asker::Client(_) => {
                let wait = if matches!(request.body, Body::Save(_)) { wait } else { wait.for_others() };
                node.serve_until_standby(request, |request| node.serve(request, wait))
            }
            Asker::Remote(_) => node.serve_until_standby(request, |request| node.serve_for_remote(request, wait)),
            Asker::Server | Asker::Removed => Box::pin(async { Err(Refusal::NoPath) }),
        }
    }

    /// Answers from the local state, even on standby.
    pub fn answer(self, request: Request) -> BoxFuture<'a, Result<Reply, Refusal>> {
        Box::pin(async move { self.node().answer(&request, self.node().leader_wait()).await.reply().await })
    }

    /// Waits until this server's own state has this consistency, through an election if need be.
    pub fn catch_up(self, consistency: Consistency) -> BoxFuture<'a, Result<(), ReadError>> {
        Box::pin(self.node().datacenters.catch_up(consistency, self.node().leader_wait()))
    }

    /// Has the leader confirm this server's state, on behalf of a node that can try other servers too.
    pub fn confirm_state(self) -> BoxFuture<'a, Result<(), ReadError>> {
        let wait = self.node().leader_wait().for_others();
        Box::pin(async move { self.node().role.ready(Consistency::Default, wait).await.map(drop) })
    }

    /// Waits until this server has lost a leader that the others still have.
    pub async fn until_cut_off(self) {
        // The sender is part of the node, so this can't fail.
        let _ = self.node().pool.is_cut_off.subscribe().wait_for(|is_cut_off| *is_cut_off).await;
    }

    /// Returns what makes a client agent forget that its servers don't answer. That doesn't keep the node alive.
    pub fn outage_reset(self) -> Box<dyn Fn() + Send + Sync> {
        let client = self.node().role.client().map(Arc::downgrade).unwrap_or_default();
        Box::new(move || client.upgrade().iter().for_each(|client| client.contact().regain()))
    }

    /// Starts taking over the state of other servers.
    pub fn import(self, import: Box<dyn Import>, client: Option<IpAddr>) -> Restore {
        Restore::import(self.0, import, client)
    }

    /// Streams an archive of a server's state, leaving out the membership checks of these nodes.
    pub fn save_without(self, unchecked: BTreeSet<String>) -> Result<mpsc::Receiver<Bytes>, ReadError> {
        Ok(self.node().role.require_server()?.save_archive(unchecked))
    }

    /// Compiles the rules of a token, unless the same ones were compiled before.
    pub fn compile_rules(self, holder: Holder) -> BoxFuture<'a, Result<Arc<Held>, Refusal>> {
        Box::pin(self.node().acl.compile(holder))
    }

    /// Refuses in a secondary datacenter that has no copy of the primary's intentions yet.
    pub fn require_intentions(self) -> Result<(), Refusal> {
        self.node().acl.require_intentions()
    }

    /// Fetches the ACLs of the primary as replication would, and drops them.
    pub async fn try_replication(self, primary: &str) -> Result<(), Refusal> {
        let acl = &self.node().acl;
        let caller = acl.for_remote(acl.tokens.replication());
        if caller.token().is_none() {
            return Err(Refusal::Failed("it has no global token in acl.tokens.replication".to_owned()));
        }
        let pull = Pull { feed: Feed::Acls, cursor: None, wants_tokens: acl.replicates_tokens(), wait: Duration::ZERO };
        let link = self.wan().ok_or(Refusal::NoPath)?.link(primary)?;
        link.call(calls::pull(pull).by(caller).to(primary)).await.map(drop)
    }

    /// Whether a token is enough for an agent's first certificate.
    pub fn accepts_tokens_for_certificates(self) -> bool {
        self.node().ca.issuing.as_ref().is_some_and(|issuing| issuing.accepts_tokens)
    }
}
