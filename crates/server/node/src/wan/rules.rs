//! Who may be in the WAN pool: servers of Quorate, of this federation, whose datacenter was not removed.

use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_gossip::Owner;
use quorate_gossip::pool::Candidate;
use quorate_protocol::tags::{FEDERATION, wan_datacenter};
use uuid::Uuid;

pub(crate) struct Rules {
    is_allowed: Arc<dyn Fn(IpAddr) -> bool + Send + Sync>,
    known: Mutex<Known>,
}

struct Known {
    /// This server's federation, and the one that it merges into. Without any, the first that it meets.
    ids: Vec<Uuid>,
    removed: Vec<String>,
}

impl Rules {
    pub(crate) fn new(is_allowed: Arc<dyn Fn(IpAddr) -> bool + Send + Sync>, federation: Option<Uuid>) -> Self {
        Self { is_allowed, known: Mutex::new(Known { ids: Vec::from_iter(federation), removed: Vec::new() }) }
    }

    /// Sets the federations that are admitted, and the datacenters that are not.
    pub(crate) fn set(&self, ids: Vec<Uuid>, removed: Vec<String>) {
        *self.known() = Known { ids, removed };
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        // No invariant spans a panic here.
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Owner for Rules {
    fn admit(&self, Candidate { name, address, tags }: Candidate<'_>) -> Result<(), String> {
        if !(self.is_allowed)(address.ip()) {
            return Err(format!(
                "{} is in none of the networks that members may be in (serf_wan_allowed_cidrs)",
                address.ip()
            ));
        }
        let (datacenter, mut known) = (wan_datacenter(name, tags)?, self.known());
        if known.removed.iter().any(|removed| removed == datacenter) {
            return Err(format!("datacenter {datacenter:?} was removed; see quorate operator datacenters readmit"));
        }
        let Some(other) = tags.get(FEDERATION).and_then(|id| Uuid::try_parse(id).ok()) else { return Ok(()) };
        match known.ids.first() {
            Some(own) if !known.ids.contains(&other) => {
                return Err(format!(
                    "it belongs to a different federation ({other}, not {own}); see quorate operator datacenters merge"
                ));
            }
            Some(_) => {}
            None => known.ids.push(other),
        }
        Ok(())
    }

    fn name_lost(&self) {
        tracing::error!("another server has this server's name and datacenter, and the WAN pool accepted that server");
    }
}
