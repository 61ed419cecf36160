//! Reaches the other servers, each at the address that the newest membership has for it.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::error::TransportError;
use crate::protocol::{Member, NodeId, Rpc, RpcReply};
use crate::status::Status;
use crate::transport::{BoxFuture, Transport};

/// The other servers.
#[derive(Clone)]
pub(crate) struct Others {
    pub(crate) transport: Arc<dyn Transport>,
    /// Knows the newest membership.
    pub(crate) status: watch::Receiver<Status>,
    /// See `Config::rpc_timeout_ms`.
    pub(crate) rpc_timeout: Duration,
}

impl Others {
    /// Sends a request and returns the answer. `member` is used if the newest membership lacks the server.
    pub(crate) async fn call(&self, to: NodeId, member: &Member, rpc: Rpc) -> Result<RpcReply, TransportError> {
        match tokio::time::timeout(self.rpc_timeout, self.begin(to, member, rpc)).await {
            Ok(answer) => answer,
            Err(_) => Err(TransportError::Failed(format!("no answer within {} ms", self.rpc_timeout.as_millis()))),
        }
    }

    fn begin(&self, to: NodeId, member: &Member, rpc: Rpc) -> BoxFuture<'static, Result<RpcReply, TransportError>> {
        let newest = self.status.borrow().members.clone();
        self.transport.call(to, newest.members.get(&to).unwrap_or(member), rpc)
    }
}
