//! What an agent needs from its node to get certificates.

use std::net::SocketAddr;
use std::sync::Arc;

use quorate_gossip::Gossip;
use quorate_protocol::{Call, Refusal, Request, Waiting};

use crate::acl::Acl;
use crate::local::Local;
use crate::reads::Parked;
use crate::role::Role;
use crate::routing::Upstream;
use crate::routing::members::{Presence, servers};
use crate::store::Store;

/// Some parts of a node, and a way to send requests through all of it.
pub(crate) struct Requester {
    pub(crate) local: Arc<Local>,
    pub(crate) role: Role,
    pub(crate) acl: Arc<Acl>,
    pub(crate) store: Arc<Store>,
    pub(crate) parked: Arc<Parked>,
    pub(crate) gossip: Option<Gossip>,
    pub(crate) send: Box<dyn Fn(Request) -> Waiting + Send + Sync>,
}

impl Requester {
    /// Sends a request, and reads the reply.
    pub(super) fn call<R>(&self, call: Call<R, impl Into<Request>>) -> impl Future<Output = Result<R, Refusal>> {
        call.via(&self.send)
    }

    /// The servers that gossip takes for alive: Quorate's, and then the upstream's if this agent uses them.
    pub(super) fn live_servers(&self) -> Vec<SocketAddr> {
        let known = self.gossip.as_ref().map(servers).unwrap_or_default();
        let own = known.iter().filter(|server| server.presence == Presence::Alive).map(|server| server.address);
        own.chain(self.role.router().upstream().into_iter().flat_map(Upstream::live_servers)).collect()
    }
}
