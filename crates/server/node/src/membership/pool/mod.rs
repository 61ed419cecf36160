//! What a node does through its gossip pool: `joining` it, operators' `requests`, user `events`, and network
//! `coordinates`. Each agent answers for itself.

mod coordinates;
mod events;
mod joining;
mod requests;

use std::sync::Arc;

use quorate_gossip::Gossip;
use quorate_protocol::{Body, PoolRequest};
use tokio::sync::watch;

pub use self::coordinates::CoordinateConfig;
use self::coordinates::Reports;
use self::events::Events;
pub use self::events::{EventReceiver, OwnService};
pub use self::joining::{Discovery, Joining, LookupError, NotJoined};
pub(crate) use self::joining::{join, join_once};
pub(crate) use self::requests::acl_filtered;
use crate::acl::Acl;
use crate::local::Local;
use crate::local::workers::Workers;
use crate::reads::Parked;
use crate::store::Store;

/// See the module's description.
pub(crate) struct Pool {
    local: Arc<Local>,
    store: Arc<Store>,
    workers: Arc<Workers>,
    acl: Arc<Acl>,
    parked: Arc<Parked>,
    /// `None` for a node that talks to no other.
    pub(crate) gossip: Option<Gossip>,
    events: Events,
    /// The network coordinates that nodes have reported to this server.
    pub(crate) reports: Reports,
    /// Whether this server has lost a leader that others still have.
    pub(crate) is_cut_off: watch::Sender<bool>,
}

impl Pool {
    pub(crate) fn new(
        (local, store, workers): (Arc<Local>, Arc<Store>, Arc<Workers>),
        acl: Arc<Acl>,
        parked: Arc<Parked>,
        gossip: Option<Gossip>,
    ) -> Self {
        let events = Events::new(gossip.as_ref().map(Gossip::events));
        Self {
            local,
            store,
            workers,
            acl,
            parked,
            gossip,
            events,
            reports: Reports::default(),
            is_cut_off: watch::Sender::new(false),
        }
    }
}

/// Whether a request fires an event or is about the gossip keys.
pub(crate) fn acts_on_all_members(body: &Body) -> bool {
    match body {
        Body::Pool(PoolRequest::Wan(request)) => matches!(**request, PoolRequest::Keys { .. }),
        body => matches!(body, Body::Fire(_) | Body::Pool(PoolRequest::Keys { .. })),
    }
}
