//! The links to all nodes that this one calls.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use quorate_base::Account;
use quorate_base::metrics::Registry;
use quorate_base::panics::OrAbort as _;
use uuid::Uuid;

use crate::dial::{Dialler, Target};
use crate::link::{Link, Spawner};
use crate::local::Local;

/// How much memory incoming answers may take, in total. A single node may take a quarter.
const HELD_BYTES_MAX: usize = 256 << 20;
/// From this many nodes on, those without a connection are forgotten. Far more than a cluster has servers, and nobody
/// calls client agents.
const LINKS_MAX: usize = 64;

/// At most one connection to each node.
pub(crate) struct Links {
    dialler: Arc<Dialler>,
    spawner: Spawner,
    by_id: Mutex<BTreeMap<Uuid, Arc<Link>>>,
}

impl Links {
    pub(crate) fn new(local: Arc<Local>, remote: Option<String>) -> Self {
        let spawner = Spawner::new(&local.host);
        let account = Account::new(HELD_BYTES_MAX, &Registry::default());
        Self { dialler: Arc::new(Dialler { local, account, remote }), spawner, by_id: Mutex::default() }
    }

    pub(crate) fn to(&self, node: &Target) -> Arc<Link> {
        let mut links = self.by_id.lock().or_abort();
        if let Some(link) = links.get(&node.id) {
            return link.clone();
        }
        if links.len() >= LINKS_MAX {
            links.retain(|_, link| link.is_in_use());
        }
        let link = Link::new(self.dialler.clone(), self.spawner.clone(), node.clone());
        links.insert(node.id, link.clone());
        link
    }

    /// Opens connections that belong to no link.
    pub(crate) fn dialler(&self) -> &Dialler {
        &self.dialler
    }

    /// Closes the current connections to new calls. Each link reconnects with this node's current identity.
    pub(crate) fn replace_connections(&self) {
        let links: Vec<_> = self.by_id.lock().or_abort().values().cloned().collect();
        links.iter().for_each(|link| link.close_connection());
    }

    /// A node has connected to this one, so it is probably reachable again.
    pub(crate) fn returned(&self, node: Uuid) {
        let link = self.by_id.lock().or_abort().get(&node).cloned();
        if let Some(link) = link {
            link.returned();
        }
    }
}
