//! The seam to servers of a different kind, which a client agent may use in place of its own.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use quorate_consensus::{BoxFuture, Member, NodeId};
use quorate_protocol::{Body, Caller, Refusal, Reply, Request};
use tokio::sync::mpsc;

/// Why a server of a different kind gave no reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// The server certainly did not get the request, so even a write may go to the next one.
    #[error("{0}")]
    NotSent(String),
    /// The server may have carried out the request.
    #[error("{0}")]
    Lost(String),
    /// The server refused. [`Retry::after`](quorate_protocol::Retry::after) says whether the request is sent again.
    #[error(transparent)]
    Refused(#[from] Refusal),
}

/// Servers of a different kind. The node decides about retries, by the same rules as for its own.
pub trait Upstream: Send + Sync + 'static {
    /// Whether this agent may still change between the two kinds. Requests then pass [`carry`](Self::carry).
    fn is_attached(&self) -> bool;

    /// Whether requests go to these servers now. It is looked up for each attempt.
    fn is_in_use(&self) -> bool;

    /// Whether requests are held, because the servers are about to change.
    fn is_holding(&self) -> bool;

    /// Whether a read waits for a leader as long as a write.
    fn extends_read_wait(&self) -> bool;

    /// The server to ask. The choice is sticky as long as that server responds.
    fn server(&self) -> Option<(NodeId, Member)>;

    /// The addresses of the servers that are alive.
    fn live_servers(&self) -> Vec<SocketAddr>;

    /// A server has failed. A different one may do better.
    fn avoid(&self, server: NodeId);

    /// Sends a request once. The reply may take `limit`, in addition to the wait of a blocking query.
    fn send<'a>(&'a self, to: NodeId, request: &'a Request, limit: Duration)
    -> BoxFuture<'a, Result<Reply, SendError>>;

    /// Replaces the state of a datacenter with an archive, which ends when the channel closes. `None` if there is no
    /// server.
    fn restore(
        &self,
        datacenter: &str,
        caller: &Caller,
        archive: mpsc::Receiver<Bytes>,
    ) -> Option<BoxFuture<'static, Result<(), SendError>>>;

    /// Decides when a request is sent, and whether it is sent again after a change of servers.
    fn carry<'a>(&'a self, delivery: &'a mut dyn Delivery) -> BoxFuture<'a, Result<Option<Reply>, Refusal>>;
}

/// A request on its way to a server.
pub trait Delivery: Send {
    /// What it asks.
    fn body(&self) -> &Body;

    /// Tries the servers that are in use now, in turn, until its deadline. `None` if this node must answer.
    fn attempt(&mut self) -> BoxFuture<'_, Result<Option<Reply>, Refusal>>;
}
