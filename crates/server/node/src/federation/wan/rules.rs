//! Who may be in the WAN pool: servers of this federation whose datacenter was not removed, and others if allowed.

use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use quorate_base::panics::OrAbort as _;
use quorate_consensus::BoxFuture;
use quorate_gossip::pool::Candidate;
use quorate_gossip::swim::Refused;
use quorate_gossip::{JoinProblem, NotAdmitted, Owner, Preview};
use quorate_protocol::tags::{FEDERATION, Tags, is_of_consul, wan_datacenter};
use uuid::Uuid;

/// Decides about a server of a different kind, by its datacenter.
pub(super) type AdmitOther = dyn Fn(&str) -> Result<(), NotAdmitted> + Send + Sync;

/// The rules of the WAN pool.
pub struct Rules {
    is_allowed: Arc<dyn Fn(IpAddr) -> bool + Send + Sync>,
    /// Without it, all servers of a different kind are refused.
    admit_other: Option<Box<AdmitOther>>,
    known: Mutex<Known>,
}

struct Known {
    /// This server's federation, and the one that it merges into. Without any, the first that it meets.
    ids: Vec<Uuid>,
    removed: Vec<String>,
}

impl Rules {
    pub(super) fn new(
        is_allowed: Arc<dyn Fn(IpAddr) -> bool + Send + Sync>,
        admit_other: Option<Box<AdmitOther>>,
        federation: Option<Uuid>,
    ) -> Self {
        let known = Mutex::new(Known { ids: Vec::from_iter(federation), removed: Vec::new() });
        Self { is_allowed, admit_other, known }
    }

    /// Sets the federations that are admitted, and the datacenters that are not.
    pub(crate) fn set(&self, ids: Vec<Uuid>, removed: Vec<String>) {
        *self.known.lock().or_abort() = Known { ids, removed };
    }

    /// Whether members may be at this address.
    pub fn check_address(&self, address: IpAddr) -> Result<(), NotAdmitted> {
        match (self.is_allowed)(address) {
            true => Ok(()),
            false => {
                Err(format!("{address} is in none of the networks that members may be in (serf_wan_allowed_cidrs)")
                    .into())
            }
        }
    }
}

impl Owner for Rules {
    fn admit(&self, Candidate { name, address, tags }: Candidate<'_>) -> Result<(), NotAdmitted> {
        self.check_address(address.ip())?;
        let datacenter = wan_datacenter(name, tags)?;
        if is_of_consul(tags) {
            let admit = self.admit_other.as_ref().ok_or_else(|| {
                format!(
                    "Member '{name}' is not a server of Quorate; set allow_consul_datacenters to federate with Consul"
                )
            })?;
            admit(datacenter)?;
        }
        let mut known = self.known.lock().or_abort();
        if known.removed.iter().any(|removed| removed == datacenter) {
            return Err(
                format!("datacenter {datacenter:?} was removed; see quorate operator datacenters readmit").into()
            );
        }
        let Some(other) = tags.get(FEDERATION).and_then(|id| Uuid::try_parse(id).ok()) else { return Ok(()) };
        match known.ids.first() {
            Some(own) if !known.ids.contains(&other) => {
                return Err(format!(
                    "it belongs to a different federation ({other}, not {own}); see quorate operator datacenters merge"
                )
                .into());
            }
            Some(_) => {}
            None => known.ids.push(other),
        }
        Ok(())
    }

    /// Servers of a different kind would keep this server and send it requests, even if it were refused here a moment later.
    fn prepare_join<'a>(&'a self, preview: Preview<'a>) -> BoxFuture<'a, Result<Option<Tags>, JoinProblem>> {
        Box::pin(async move {
            let members = if self.admit_other.is_none() { Vec::new() } else { preview.await? };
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
