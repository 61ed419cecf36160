//! The far side of the node's seam for servers of a different kind.

use std::sync::Arc;

use bytes::Bytes;
use quorate_base::{Account, Host};
use quorate_consul_interop::{ConsulTransport, SendError};
use quorate_peer::Tls;
use quorate_protocol::migration::{Depth, Finding};
use quorate_protocol::{BoxFuture, Caller, ConsulServer, Reply, Request};
use tokio::sync::mpsc;

use crate::call::Call;
use crate::endpoint::Endpoint;
use crate::{dispatch, examine, snapshot};

/// Consul's servers, as a client agent reaches them. It has no task and no connection until it is asked something.
pub struct ConsulServers(Arc<Endpoint>);

impl ConsulServers {
    /// For the agent with this datacenter and name. Answers are charged to the clients that asked for them.
    pub fn new(host: Host, tls: Arc<Tls>, account: Arc<Account>, datacenter: &str, node_name: &str) -> Self {
        Self(Arc::new(Endpoint::new(host, tls, account, datacenter, node_name)))
    }

    /// The servers of a different datacenter, as one of our servers reaches them.
    pub fn for_datacenter(&self, name: &str) -> Self {
        Self(Arc::new(self.0.for_datacenter(name)))
    }
}

impl ConsulTransport for ConsulServers {
    fn ask(&self, server: &ConsulServer, request: Request) -> BoxFuture<'static, Result<Reply, SendError>> {
        let call = Call::new(&self.0, server, &request.datacenter, request.caller).charged_to(request.client);
        Box::pin(async move { dispatch::serve(&call, &request.body).await.map_err(|error| call.conclude(error)) })
    }

    fn restore(
        &self,
        server: &ConsulServer,
        datacenter: &str,
        caller: &Caller,
        archive: mpsc::Receiver<Bytes>,
    ) -> BoxFuture<'static, Result<(), SendError>> {
        let call = Call::new(&self.0, server, datacenter, caller.clone());
        Box::pin(async move { snapshot::restore(&call, archive).await.map_err(|error| call.conclude(error)) })
    }

    fn examine(&self, server: &ConsulServer, caller: &Caller, depth: Depth) -> BoxFuture<'static, Finding> {
        Box::pin(examine::examine(Call::new(&self.0, server, "", caller.clone()), depth))
    }

    fn last_index(&self, server: &ConsulServer) -> BoxFuture<'static, Option<u64>> {
        Box::pin(examine::last_index(Call::new(&self.0, server, "", Caller::anonymous())))
    }

    fn probe(&self, server: &ConsulServer) {
        self.0.probe(server.address);
    }
}
