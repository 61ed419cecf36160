//! The seam between servers: how a request reaches another server.

use std::future::Future;
use std::pin::Pin;

use crate::error::TransportError;
use crate::protocol::{Member, NodeId, Rpc, RpcReply};

pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Carries requests to other servers. Messages may be lost, delayed, duplicated or reordered, but an answer must belong
/// to its request. This crate limits each call to `Config::rpc_timeout_ms`, and then drops the future.
pub trait Transport: Send + Sync + 'static {
    /// Sends `rpc` to `to`, where `Consensus::handle` should process it, and returns the answer.
    fn call(&self, to: NodeId, member: &Member, rpc: Rpc) -> BoxFuture<'static, Result<RpcReply, TransportError>>;
}
