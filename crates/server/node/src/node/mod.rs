//! A node: its parts, the `pipeline` that every request passes, and which part answers it (`dispatch`).

mod central;
pub(crate) mod config;
mod dispatch;
mod encoded;
pub(crate) mod handle;
mod history;
mod pipeline;
mod replace;
pub(crate) mod restore;
mod standby;

use std::sync::Arc;

use quorate_protocol::Status;
use quorate_state::Author;

pub use self::encoded::Asker;
pub(crate) use self::encoded::{read_request, serve_archive, serve_bytes, serve_pull};
use crate::acl::limits::Limiter;
use crate::acl::{Acl, AclWriter};
use crate::certificates::agent_ca::Ca;
use crate::certificates::service_ca::ServiceIssuer;
use crate::doctor::Doctor;
use crate::federation::Datacenters;
use crate::leader::LeaderState;
use crate::local::Local;
use crate::local::fair_queue::FairQueue;
use crate::local::workers::Workers;
use crate::membership::pool::Pool;
use crate::reads::{Parked, Reads};
use crate::role::Role;
use crate::routing::LeaderWait;
use crate::store::Store;
use crate::writes::Writes;
use crate::writes::config_entries::ConfigWriter;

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
    pub(crate) ca: Arc<Ca>,
    pub(crate) leader: Arc<LeaderState>,
    pub(crate) pool: Arc<Pool>,
    pub(crate) datacenters: Arc<Datacenters>,
    pub(crate) service_ca: Arc<ServiceIssuer>,
    pub(crate) doctor: Arc<Doctor>,
    pub(crate) history_scans: FairQueue<(history::Lane, Author)>,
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
