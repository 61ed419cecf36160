//! Consul's agents and servers as callers of this server: who is admitted, and with which standing.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_consensus::BoxFuture;
use quorate_peer::GuestHandler;
use quorate_protocol::{Body, Caller, Refusal, Reply, Request};

use crate::handle::Handle;
use crate::node::Asker;

/// Serves Consul's protocol on the server port.
pub trait ForeignPort: Send + Sync + 'static {
    /// What answers such connections for a node that has just started.
    fn open(&self, node: Handle) -> Arc<dyn GuestHandler>;
}

impl Handle {
    /// The standing of a caller that speaks Consul's protocol, or why it has none.
    pub fn admit_foreign(&self, address: IpAddr) -> Result<Asker, Refusal> {
        Ok(Asker::Client(address))
    }

    /// Answers such a caller. It never has the standing of a server of this datacenter.
    pub fn serve_foreign(&self, mut request: Request, from: Asker) -> BoxFuture<'_, Result<Reply, Refusal>> {
        if request.caller.is_itself() {
            request.caller = Caller::anonymous();
        }
        let (node, wait) = (&self.0, self.0.leader_wait());
        // Without a leader, an agent tries the next server, except for a snapshot. A remote server never does.
        let served = match from {
            Asker::Client(_) if matches!(request.body, Body::Save(_)) => node.serve(request, wait),
            Asker::Client(_) => node.serve(request, wait.for_others()),
            Asker::Remote(_) => node.serve_for_remote(request, wait),
            Asker::Server | Asker::Removed => return Box::pin(async { Err(Refusal::NoPath) }),
        };
        Box::pin(async move {
            let served = served.await;
            served.reply().await
        })
    }
}
