//! What the program's metrics need from this server's state. A client agent has none of it.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_ca::active_root;
use quorate_state::{AuthMethod, CheckStatus};

use super::Handle;

impl Handle {
    /// Brings the gauges up to date before they are read.
    pub fn refresh_metrics(&self) {
        let store = &self.0.store;
        store.metrics.watches.set(store.watches.count() as f64);
        store.metrics.parked.set(self.0.parked.waiters() as f64);
        store.metrics.session_deadlines.set(store.sessions.count() as f64);
        self.workers().account().refresh_metrics();
        self.0.datacenters.replication();
        self.0.service_ca.refresh_metrics();
    }

    /// The root that signs for client agents, in PEM.
    pub fn agent_ca_root(&self) -> Option<String> {
        self.0.ca.issuing.as_ref()?;
        Some(self.0.store.published().ca()?.roots.first()?.certificate.clone())
    }

    /// The active root of the services' CA, in PEM.
    pub fn service_ca_root(&self) -> Option<String> {
        let state = self.0.store.published();
        let ca = state.service_ca().filter(|_| self.0.local.connect)?;
        Some(active_root(&ca.roots)?.certificate.clone())
    }

    /// The certificate that signs for services in a secondary datacenter, in PEM.
    pub fn service_ca_intermediate(&self) -> Option<String> {
        let state = self.0.store.published();
        let ca = state.service_ca().filter(|ca| self.0.local.connect && !ca.intermediate.is_empty())?;
        Some(ca.intermediate.clone())
    }

    /// The auth methods. No permission is checked, so they must not reach a client.
    pub fn stored_auth_methods(&self) -> Vec<Arc<AuthMethod>> {
        self.0.store.published().auth_methods().cloned().collect()
    }

    /// Counts the services in which no check with this name is passing or warning. It looks at the `usual` service if
    /// that is registered, and at those in which such a check is critical.
    pub fn services_failing(&self, check_name: &str, usual: &str) -> usize {
        let state = self.0.store.published();
        let critical = state.checks_in(CheckStatus::Critical).filter(|check| check.name == check_name);
        let mut services: BTreeSet<&str> = critical.map(|check| &*check.service_name).collect();
        services.extend(state.instances(usual).next().map(|_| usual));
        let succeeds = |service: &str| {
            state.checks_of_service(service).any(|it| it.name == check_name && it.status != CheckStatus::Critical)
        };
        services.into_iter().filter(|service| !succeeds(service)).count()
    }
}
