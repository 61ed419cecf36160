//! A node: its parts, the `pipeline` that every request passes, and which part answers it (`dispatch`).

mod dispatch;
mod encoded;
mod pipeline;

use std::sync::Arc;

use quorate_protocol::{ForeignServers, Status};

pub use self::encoded::Asker;
pub(crate) use self::encoded::{read_request, serve_archive, serve_bytes, serve_pull};
use crate::acl::{Acl, AclWriter};
use crate::ca::Ca;
use crate::config_entries::ConfigWriter;
use crate::datacenters::Datacenters;
use crate::leader::LeaderState;
use crate::limits::Limiter;
use crate::local::Local;
use crate::pool::Pool;
use crate::reads::{Parked, Reads};
use crate::role::Role;
use crate::route::LeaderWait;
use crate::service_ca::ServiceIssuer;
use crate::store::Store;
use crate::workers::Workers;
use crate::writes::Writes;

/// The parts of a running node. Each is built from those above it in this list, and knows nothing of the rest.
pub(crate) struct Node {
    pub(crate) local: Arc<Local>,
    pub(crate) store: Arc<Store>,
    pub(crate) workers: Arc<Workers>,
    pub(crate) role: Role,
    pub(crate) acl: Arc<Acl>,
    pub(crate) acl_writer: AclWriter,
    pub(crate) limiter: Limiter,
    pub(crate) parked: Arc<Parked>,
    pub(crate) reads: Arc<Reads>,
    pub(crate) writes: Writes,
    pub(crate) config_writer: ConfigWriter,
    pub(crate) ca: Ca,
    pub(crate) leader: Arc<LeaderState>,
    pub(crate) pool: Arc<Pool>,
    pub(crate) datacenters: Arc<Datacenters>,
    pub(crate) service_ca: Arc<ServiceIssuer>,
    /// The way to Consul's servers, if this server takes over from them.
    pub(crate) predecessors: Option<Arc<dyn ForeignServers>>,
    /// See [`Config::restore_step_bytes`](crate::Config::restore_step_bytes).
    pub(crate) restore_step_bytes: usize,
}

impl Node {
    /// This node's view of itself and the cluster.
    pub(crate) fn status(&self) -> Status {
        self.role.server().map_or_else(|| self.local.status(), |server| server.status())
    }

    /// How long this node's own requests wait for a leader.
    pub(crate) fn leader_wait(&self) -> LeaderWait {
        self.role.router().timeouts().leader_wait
    }
}
