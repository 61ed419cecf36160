//! The seam through which requests reach other servers.

use std::time::Duration;

use bytes::Bytes;
use quorate_consensus::{BoxFuture, Member, NodeId, TransportError};
use quorate_peer::{CallError, Outcome};
use quorate_protocol::{Refusal, Reply};
use quorate_state::Format;

use super::upstream::Upstream;

/// How a request to a server failed. Servers with an earlier variant are retried first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// It refused, mostly because it knows no leader.
    Refused,
    /// It may have received the request, but has not answered.
    Silent,
    /// It definitely did not receive the request.
    Unreachable,
}

/// Carries requests to other servers.
pub trait Peers: Send + Sync + 'static {
    /// A server that has just shown that it is up, though without a leader.
    fn leaderless_server(&self) -> Option<(NodeId, Member)> {
        None
    }

    /// Waits until a server is connected. An error is always [`TransportError::Unreachable`].
    fn reach(&self, _to: NodeId, _member: &Member) -> BoxFuture<'static, Result<(), TransportError>> {
        Box::pin(async { Ok(()) })
    }

    /// Opens a new connection to a server at exactly this address, and closes it after the greetings.
    fn handshake(&self, _to: NodeId, _member: &Member) -> BoxFuture<'static, Result<(), CallError>> {
        Box::pin(async { Err(CallError::TimedOut { outcome: Outcome::NotTaken }) })
    }

    /// Sends an encoded request to `to` and returns the answer. The answer takes at most about `at_most`. Only
    /// [`TransportError::Unreachable`] says that the request was certainly not carried out.
    fn ask(
        &self,
        to: NodeId,
        member: &Member,
        request: Bytes,
        at_most: Duration,
    ) -> BoxFuture<'static, Result<Bytes, TransportError>>;

    /// Sends a request whose answer is a stream of this kind: an archive, or the pages of a pull. Before a page, the
    /// server may be silent for `silence_max`.
    fn fetch(
        &self,
        to: NodeId,
        member: &Member,
        kind: u8,
        request: Bytes,
        silence_max: Duration,
    ) -> BoxFuture<'static, Result<Result<Reply, Refusal>, TransportError>>;

    /// A server for a client agent to ask. The choice is sticky as long as that server responds.
    fn server(&self) -> Option<(NodeId, Member)>;

    /// Servers of a different kind. While they are in use, [`server`](Self::server) names one of them.
    fn upstream(&self) -> Option<&dyn Upstream> {
        None
    }

    /// The servers that have proved to have a different name or address than the Raft configuration says.
    fn moved(&self) -> Vec<(NodeId, Member)> {
        Vec::new()
    }

    /// The newest format that all known servers can read.
    fn format(&self) -> Format;

    /// The active format, if a server has announced it.
    fn format_finalized(&self) -> Option<Format> {
        None
    }

    /// A server has failed. A different one may do better.
    fn avoid(&self, server: NodeId, fault: Fault);

    /// A server's reply is overdue. While the returned guard lives, requests to that server fail as soon as it appears
    /// to be down.
    fn doubt(&self, _server: NodeId, _member: &Member) -> Option<Box<dyn Send>> {
        None
    }
}
