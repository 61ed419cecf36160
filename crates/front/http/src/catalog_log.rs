//! The log lines of `/v1/catalog/register` and `deregister`.
//!
//! Sync tools repeat their registrations every few seconds, and the state does not report whether one changed anything.
//! So a registration is logged unless this agent has already logged the same line for that entry.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::Mutex;

use quorate_base::panics::OrAbort as _;
use quorate_state::{Deregistration, Registration};
use tracing::Level;

use crate::stream::{ClientAddress, Peer};

/// The most entries that are remembered, about 3 MB. Beyond that, some repetitions are logged again.
const ENTRIES_MAX: usize = 65_536;

/// Hashes of a node's name, a service's id and the ids of checks.
type EntryKey = [u64; 3];

/// Logs what clients write to the catalog.
#[derive(Default)]
pub(crate) struct CatalogLog {
    hasher: RandomState,
    /// The hash of the last line of each entry.
    logged: Mutex<BTreeMap<EntryKey, u64>>,
}

/// What the log says about a registration.
#[derive(Hash)]
pub(crate) struct Line {
    node: String,
    service: Option<String>,
    address: String,
    port: Option<String>,
    /// The id and status of each.
    checks: Vec<(String, &'static str)>,
}

impl Line {
    /// `None` if the log level hides it.
    pub(crate) fn of(registration: &Registration) -> Option<Self> {
        let node = &registration.node;
        let service = registration.service.as_ref();
        let address = service.map(|service| &service.address).filter(|address| !address.is_empty());
        tracing::enabled!(Level::INFO).then(|| Self {
            node: node.name.clone(),
            service: service.map(|service| if service.id.is_empty() { &service.name } else { &service.id }).cloned(),
            address: address.unwrap_or(&node.address).clone(),
            port: service.map(|service| service.port.to_string()),
            checks: (registration.checks.iter())
                .map(|check| (if check.id.is_empty() { &check.name } else { &check.id }.clone(), check.status.as_str()))
                .collect(),
        })
    }
}

impl CatalogLog {
    /// Logs a registration that succeeded, unless it is a repetition.
    pub(crate) fn registered(&self, line: &Line, client: Peer) {
        if self.remember(line) {
            let Line { node, service, address, port, checks } = line;
            let checks: Vec<String> = checks.iter().map(|(id, status)| format!("{id}:{status}")).collect();
            let checks = (!checks.is_empty()).then(|| checks.join(","));
            let client = ClientAddress(client);
            tracing::info!(node, service, address, port, checks, %client, "catalog entry registered");
        }
    }

    /// Logs a deregistration that succeeded. The next registration of what it removed is logged again.
    pub(crate) fn deregistered(&self, what: &Deregistration, client: Peer) {
        let [service, check] = [&what.service_id, &what.check_id].map(|id| Some(id).filter(|id| !id.is_empty()));
        let node = self.hash_name(&what.node);
        let only = service.map(|id| self.hash_name(id));
        let removed = [node, only.unwrap_or(0), 0]..=[node, only.unwrap_or(u64::MAX), u64::MAX];
        self.logged.lock().or_abort().extract_if(removed, |_, _| true).for_each(drop);
        tracing::info!(node = what.node, service, check, client = %ClientAddress(client), "catalog entry deregistered");
    }

    /// Returns whether the line is new.
    fn remember(&self, line: &Line) -> bool {
        let checks: Vec<&String> = line.checks.iter().map(|(id, _)| id).collect();
        let service = line.service.as_deref().unwrap_or_default();
        let key = [self.hash_name(&line.node), self.hash_name(service), self.hasher.hash_one(checks)];
        let hash = self.hasher.hash_one(line);
        let mut logged = self.logged.lock().or_abort();
        if logged.len() >= ENTRIES_MAX && !logged.contains_key(&key) {
            // The next key is as good as a random one. Always taking the first would keep stale entries for ever.
            let evicted = logged.range(key..).chain(logged.iter()).next().map_or(key, |(next, _)| *next);
            logged.remove(&evicted);
        }
        logged.insert(key, hash) != Some(hash)
    }

    fn hash_name(&self, name: &str) -> u64 {
        self.hasher.hash_one(name.to_lowercase())
    }
}
