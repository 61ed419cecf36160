//! The seams to Consul's RPC protocol. This side chooses the server, and the far side translates one attempt.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use quorate_node::Handle;
use quorate_node::extension::SendError;
use quorate_peer::ConsulHandler;
use quorate_protocol::migration::{Depth, Finding};
use quorate_protocol::{BoxFuture, Caller, ConsulServer, Reply, Request};
use tokio::sync::mpsc;

/// Opens the way to the servers of the Consul datacenter with this name.
pub type ConsulDatacenters = dyn Fn(&str) -> Arc<dyn ConsulTransport> + Send + Sync;

/// Carries requests to Consul servers. Dropping a future abandons its request.
pub trait ConsulTransport: Send + Sync + 'static {
    /// Sends a request once. If any part of it may have been applied, the error must not allow a retry.
    fn ask(&self, server: &ConsulServer, request: Request) -> BoxFuture<'static, Result<Reply, SendError>>;

    /// Replaces the state of a datacenter with an archive, which ends when the channel closes. An empty name stands
    /// for this agent's datacenter.
    fn restore(
        &self,
        server: &ConsulServer,
        datacenter: &str,
        caller: &Caller,
        archive: mpsc::Receiver<Bytes>,
    ) -> BoxFuture<'static, Result<(), SendError>>;

    /// Asks a server about itself, for a migration. It ends within seconds.
    fn examine(&self, server: &ConsulServer, caller: &Caller, depth: Depth) -> BoxFuture<'static, Finding>;

    /// Where a server's log ends, if it says so within seconds. This needs no token.
    fn last_index(&self, server: &ConsulServer) -> BoxFuture<'static, Option<u64>>;

    /// Checks that a server still responds. If it doesn't, the requests in flight to it fail.
    fn probe(&self, server: &ConsulServer);
}

/// Serves Consul's protocol on the server port.
pub trait ConsulListener: Send + Sync + 'static {
    /// What answers such connections for a node that has just started.
    fn open(&self, node: Handle) -> Arc<dyn ConsulHandler>;

    /// The methods and fields that it has refused because it doesn't know them, each with the number of calls.
    fn unsupported(&self) -> BTreeMap<String, u64>;
}
