//! The seam to Consul servers: those of Consul, which a client agent uses while it is in their pool.
//!
//! The node chooses the server and decides about retries. The far side of the seam translates one attempt.

use std::net::SocketAddr;

use bytes::Bytes;
use quorate_consensus::BoxFuture;
use tokio::sync::mpsc;

use crate::caller::Caller;
use crate::certificates::Grant;
use crate::error::Refusal;
use crate::migration::{Depth, Finding};
use crate::request::{CaRequest, Reply, Request};
use crate::tags::ConsulServer;

/// Why a Consul server gave no reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConsulError {
    /// The server certainly did not get the request, so even a write may go to the next one.
    #[error("{0}")]
    NotSent(String),
    /// The server may have carried out the request.
    #[error("{0}")]
    Lost(String),
    /// The server refused. [`Retry::after`](crate::Retry::after) says whether the request is sent again.
    #[error(transparent)]
    Refused(#[from] Refusal),
}

/// Carries requests to Consul servers. Dropping a future abandons its request.
pub trait ConsulTransport: Send + Sync + 'static {
    /// Sends a request once. If any part of it may have been applied, the error must not allow a retry.
    fn ask(&self, server: &ConsulServer, request: Request) -> BoxFuture<'static, Result<Reply, ConsulError>>;

    /// Replaces the state of a datacenter with an archive, which ends when the channel closes. An empty name stands
    /// for this agent's datacenter.
    fn restore(
        &self,
        server: &ConsulServer,
        datacenter: &str,
        caller: &Caller,
        archive: mpsc::Receiver<Bytes>,
    ) -> BoxFuture<'static, Result<(), ConsulError>>;

    /// Asks a server about itself, for a migration. It ends within seconds.
    fn examine(&self, server: &ConsulServer, caller: &Caller, depth: Depth) -> BoxFuture<'static, Finding>;

    /// Where a server's log ends, if it says so within seconds. This needs no token.
    fn last_index(&self, server: &ConsulServer) -> BoxFuture<'static, Option<u64>>;

    /// Checks that a server still responds. If it doesn't, the requests in flight to it fail.
    fn probe(&self, server: &ConsulServer);
}

/// Gets a certificate from Consul's servers, for an agent that has none to show.
pub trait ConsulRegistrar: Send + Sync + 'static {
    /// Sends [`CaRequest::Sign`] or [`CaRequest::Introduce`], after the server has proved that it is one.
    fn enrol<'a>(
        &'a self,
        server: SocketAddr,
        caller: &'a Caller,
        request: &'a CaRequest,
    ) -> BoxFuture<'a, Result<Grant, String>>;
}
