//! Starts a node: the handle, and the tasks that run with it.

use std::sync::Arc;

use quorate_base::Host;
use quorate_consensus::{
    BootstrapError, BoxFuture, Member, NodeId, Rpc, RpcReply, StartError, Transport, TransportError,
};

use quorate_state::Registration;

use crate::application::Replicated;
use crate::config::Config;
use crate::handle::Handle;
use crate::leader::{self, Duty};
use crate::lost_leader;

impl Handle {
    /// Starts a node: it reads its data directory, takes part in consensus and, while it leads, runs a leader's duties:
    /// its own and the ones given here.
    pub async fn start(
        config: Config,
        duties: Vec<Arc<dyn Duty>>,
        host: Host,
        transport: Arc<dyn Transport>,
    ) -> Result<Self, StartError> {
        let application = |shared| Replicated::new(host.clone(), shared);
        Ok(Self::launch(config, host.clone(), transport, application).await?.with_duties(duties))
    }

    /// Starts a server that is a cluster of its own and talks to no other node. For tests, and for programs that want a
    /// state of their own.
    pub async fn start_alone(config: Config, duties: Vec<Arc<dyn Duty>>, host: Host) -> Result<Self, StartError> {
        let Registration { node, service, .. } = &config.registration;
        let address = format!("{}:{}", node.address, service.as_ref().map_or(0, |service| service.port));
        let itself = (config.id, Member { name: config.name.clone(), address });
        let node = Self::start(config, duties, host, Arc::new(Alone)).await?;
        // A server that was started before has its cluster already.
        match node.form([itself].into()).await {
            Ok(()) | Err(BootstrapError::AlreadyMember) => Ok(node),
            Err(error) => Err(StartError::Raft(error.to_string())),
        }
    }

    /// The same node, which also runs a leader's duties while it leads.
    fn with_duties(self, duties: Vec<Arc<dyn Duty>>) -> Self {
        if let Some(consensus) = self.consensus() {
            self.host().spawn(leader::run(self.clone(), consensus.clone(), duties));
            self.host().spawn(lost_leader::watch(self.downgrade()));
            self.host().spawn(Self::catch_up(self.downgrade()));
        }
        self
    }
}

/// The transport for a server without peers.
struct Alone;

impl Transport for Alone {
    fn call(&self, _: NodeId, member: &Member, _: Rpc) -> BoxFuture<'static, Result<RpcReply, TransportError>> {
        let error = TransportError::Unreachable(format!("{}: this server is alone", member.name));
        Box::pin(std::future::ready(Err(error)))
    }
}
