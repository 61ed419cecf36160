//! A WAN pool that has Consul's servers: who is admitted, and how a link reaches them (`adapter`).
//!
//! The rest is for a datacenter that migrates: when its servers are in the pool (`migration`), and how Consul's come back
//! (`successors`, `stand_in`).

mod adapter;
mod migration;
pub(crate) mod replaced;
mod stand_in;
pub(crate) mod successors;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use quorate_base::Host;
use quorate_gossip::{Gossip, NotAdmitted, Owner, Settings, StartError};
use quorate_node::extension::{Adapter, Participant, WanExtension};
use quorate_protocol::BoxFuture;
use quorate_protocol::tags::{Tags, open_to_consul};
use quorate_state::Migration;

use self::adapter::ConsulDatacenter;
pub(crate) use self::stand_in::StandIn;
use crate::transport::ConsulDatacenters;

/// Marks a server whose datacenter may go back to Consul. Its empty servers call the primary from outside the pool.
pub(crate) const MAY_GO_BACK: &str = "may_go_back";

/// See the module's description.
pub(crate) struct MixedWan {
    host: Host,
    datacenter: String,
    transports: Arc<ConsulDatacenters>,
    /// Whether this server is in the pool only while Quorate's servers have the data.
    migrates: bool,
    is_finished: AtomicBool,
    stand_in: Arc<StandIn>,
}

impl MixedWan {
    pub(crate) fn new(
        host: Host,
        datacenter: String,
        transports: Arc<ConsulDatacenters>,
        migrates: bool,
        stand_in: Arc<StandIn>,
    ) -> Self {
        Self { host, datacenter, transports, migrates, is_finished: AtomicBool::new(false), stand_in }
    }

    fn may_go_back(&self) -> bool {
        self.migrates && !self.is_finished.load(Ordering::Relaxed)
    }
}

impl WanExtension for MixedWan {
    fn admit(&self, datacenter: &str) -> Result<(), NotAdmitted> {
        if datacenter != self.datacenter || self.may_go_back() {
            return Ok(());
        }
        Err(format!(
            "Consul's datacenter has the same name as this one, {datacenter:?}; to replace it, see quorate migrate"
        )
        .into())
    }

    fn adapter(&self, datacenter: &str) -> Arc<dyn Adapter> {
        Arc::new(ConsulDatacenter { name: datacenter.to_owned(), transport: (self.transports)(datacenter) })
    }

    fn tags(&self, mut usual: Tags, record: Option<&Migration>) -> Tags {
        if let Some(record) = record {
            self.is_finished.fetch_or(record.is_finished, Ordering::Relaxed);
            usual.extend(self.may_go_back().then(|| (MAY_GO_BACK.to_owned(), "1".to_owned())));
        }
        open_to_consul(usual)
    }

    fn open(&self, settings: Settings, rules: Arc<dyn Owner>) -> Result<Gossip, StartError> {
        if self.migrates {
            migration::hold_port(&self.host, settings)
        } else {
            Gossip::start(&self.host, settings, rules)
        }
    }

    fn run<'a>(&'a self, server: &'a Participant<'_>) -> BoxFuture<'a, ()> {
        if self.migrates { Box::pin(self.follow_migration(server)) } else { server.take_part() }
    }
}
