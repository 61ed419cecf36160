//! Consul's agents and servers as callers of this server: who is admitted, and with which standing.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_consensus::BoxFuture;
use quorate_peer::ConsulHandler;
use quorate_protocol::{Body, Caller, ReadError, Refusal, Reply, Request};

use crate::node::Asker;
use crate::node::handle::Handle;

/// Serves Consul's protocol on the server port.
pub trait ConsulListener: Send + Sync + 'static {
    /// What answers such connections for a node that has just started.
    fn open(&self, node: Handle) -> Arc<dyn ConsulHandler>;
}

impl Handle {
    /// The standing of a caller that speaks Consul's protocol, or why it has none.
    pub fn admit_consul_caller(&self, address: IpAddr) -> Result<Asker, Refusal> {
        self.identify_consul_caller(address).map(|(asker, _)| asker).map_err(Refusal::Other)
    }

    /// The release of such a caller; zeros if that is not known.
    pub fn consul_release(&self, address: IpAddr) -> [u32; 3] {
        self.identify_consul_caller(address).map_or([0; 3], |(_, release)| release)
    }

    /// A server that shares an agent's address has the agent's standing. Its own release counts, since it keeps copies.
    fn identify_consul_caller(&self, address: IpAddr) -> Result<(Asker, [u32; 3]), String> {
        let agent = self.0.pool.consul_agent_at(address)?;
        if let Some(release) = agent.filter(|_| !self.has_consul_server_at(address)) {
            return Ok((Asker::Client(address), release));
        }
        if let Some(wan) = self.0.datacenters.wan.as_ref().filter(|wan| wan.allows_consul())
            && let Some(release) = wan.consul_caller(address.to_canonical())?
        {
            return Ok((if agent.is_some() { Asker::Client(address) } else { Asker::Remote(address) }, release));
        }
        // This server may only not have joined yet. The first words send the agent to the next one.
        Err(format!(
            "{} for this caller: this server of Quorate knows no client agent of Consul at {address}; an agent must be \
             in the gossip pool, and call from the address that it advertises",
            ReadError::NoLeader
        ))
    }

    /// Whether this node knows that Consul's servers answer for a datacenter. An empty name stands for this one.
    pub fn is_served_by_consul(&self, datacenter: &str) -> bool {
        let link = self.0.datacenters.wan.as_ref().and_then(|wan| wan.link(datacenter).ok());
        self.uses_consul_servers() || link.is_some_and(|link| link.is_consul())
    }

    /// Waits until Consul's servers have the data, and returns what callers are told then.
    pub async fn until_standby(&self) -> Refusal {
        let mut changes = self.0.store.migration_changes();
        loop {
            if let Err(error) = self.0.store.check_has_data() {
                return error.into();
            }
            // The sender is part of `self`, so this can't fail.
            let _ = changes.changed().await;
        }
    }

    /// Waits until this server has lost a leader that the others still have.
    pub async fn until_cut_off(&self) {
        // The sender is part of `self`, so this can't fail.
        let _ = self.0.pool.is_cut_off.subscribe().wait_for(|is_cut_off| *is_cut_off).await;
    }

    /// Answers such a caller. It never has the standing of a server of this datacenter.
    pub fn serve_consul_caller(&self, mut request: Request, from: Asker) -> BoxFuture<'_, Result<Reply, Refusal>> {
        if request.caller.is_itself() {
            request.caller = Caller::anonymous();
        }
        let node = &self.0;
        let wait = self.0.leader_wait();
        // Nothing else would end a wait here once the data has gone back to Consul.
        let may_move = node.store.is_migrating() && matches!(request.body, Body::Ask(_));
        // Without a leader, an agent tries the next server, except for a snapshot. A remote server never does.
        let served = match from {
            Asker::Client(_) if matches!(request.body, Body::Save(_)) => node.serve(request, wait),
            Asker::Client(_) => node.serve(request, wait.for_others()),
            Asker::Remote(_) => node.serve_for_remote(request, wait),
            Asker::Server | Asker::Removed => return Box::pin(async { Err(Refusal::NoPath) }),
        };
        Box::pin(async move {
            let served = served.await;
            tokio::select! {
                biased;
                reply = served.reply() => reply,
                refusal = self.until_standby(), if may_move => Err(refusal),
            }
        })
    }
}
