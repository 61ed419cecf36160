//! Who may be in the WAN pool: servers of this federation whose datacenter was not removed, and Consul's if allowed.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use quorate_base::panics::OrAbort as _;
use quorate_consensus::BoxFuture;
use quorate_gossip::pool::Candidate;
use quorate_gossip::swim::Refused;
use quorate_gossip::{JoinProblem, Owner, Preview};
use quorate_protocol::tags::{FEDERATION, Tags, is_of_consul, wan_datacenter};
use uuid::Uuid;

pub(crate) struct Rules {
    is_allowed: Arc<dyn Fn(IpAddr) -> bool + Send + Sync>,
    consul: AdmittedConsul,
    is_migrating: AtomicBool,
    known: Mutex<Known>,
}

/// Which of Consul's servers are admitted.
pub(crate) enum AdmittedConsul {
    None,
    /// Those of other datacenters than this one.
    Outside(String),
    /// Also those of this one, until its migration is finished.
    Replacing(String),
}

struct Known {
    /// This server's federation, and the one that it merges into. Without any, the first that it meets.
    ids: Vec<Uuid>,
    removed: Vec<String>,
}

impl Rules {
    pub(crate) fn new(
        is_allowed: Arc<dyn Fn(IpAddr) -> bool + Send + Sync>,
        consul: AdmittedConsul,
        federation: Option<Uuid>,
    ) -> Self {
        let is_migrating = AtomicBool::new(matches!(consul, AdmittedConsul::Replacing(_)));
        let known = Mutex::new(Known { ids: Vec::from_iter(federation), removed: Vec::new() });
        Self { is_allowed, consul, is_migrating, known }
    }

    /// Whether this datacenter can still go back to Consul's servers.
    pub(crate) fn is_migrating(&self) -> bool {
        self.is_migrating.load(Ordering::Relaxed)
    }

    pub(crate) fn finish_migration(&self) {
        self.is_migrating.store(false, Ordering::Relaxed);
    }

    /// Sets the federations that are admitted, and the datacenters that are not.
    pub(crate) fn set(&self, ids: Vec<Uuid>, removed: Vec<String>) {
        *self.known() = Known { ids, removed };
    }

    pub(super) fn check_address(&self, address: IpAddr) -> Result<(), String> {
        match (self.is_allowed)(address) {
            true => Ok(()),
            false => {
                Err(format!("{address} is in none of the networks that members may be in (serf_wan_allowed_cidrs)"))
            }
        }
    }

    fn check_consul(&self, name: &str, datacenter: &str) -> Result<(), String> {
        match &self.consul {
            AdmittedConsul::None => Err(format!(
                "Member '{name}' is not a server of Quorate; set allow_consul_datacenters to federate with Consul"
            )),
            AdmittedConsul::Replacing(_) if self.is_migrating() => Ok(()),
            AdmittedConsul::Outside(own) | AdmittedConsul::Replacing(own) if own == datacenter => Err(format!(
                "Consul's datacenter has the same name as this one, {own:?}; to replace it, see quorate migrate"
            )),
            AdmittedConsul::Outside(_) | AdmittedConsul::Replacing(_) => Ok(()),
        }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().or_abort()
    }
}

impl Owner for Rules {
    fn admit(&self, Candidate { name, address, tags }: Candidate<'_>) -> Result<(), String> {
        self.check_address(address.ip())?;
        let datacenter = wan_datacenter(name, tags)?;
        if is_of_consul(tags) {
            self.check_consul(name, datacenter)?;
        }
        let mut known = self.known();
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

    /// Consul would keep this server and send it requests, even if it were refused here a moment later.
    fn prepare_join<'a>(&'a self, preview: Preview<'a>) -> BoxFuture<'a, Result<Option<Tags>, JoinProblem>> {
        Box::pin(async move {
            let members = if let AdmittedConsul::None = self.consul { Vec::new() } else { preview.await? };
            for member in members {
                let admitted = self.admit(member.candidate());
                admitted.map_err(|reason| Refused { node: member.name, address: member.address, reason })?;
            }
            Ok(None)
        })
    }

    fn name_lost(&self) {
        tracing::error!("another server has this server's name and datacenter, and the WAN pool accepted that server");
    }
}
