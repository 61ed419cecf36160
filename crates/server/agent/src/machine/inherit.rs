//! Continues the checks of a different agent that ran on this node until a moment ago.
//!
//! A check is critical until its first result, and writing that would end the sessions that depend on it. So nothing is
//! written until each check has the status from the catalog. Checks that the agent's token may not see there run
//! immediately, and writes wait a while for their results.

use super::*;
use crate::definition::{Check, SIDECAR_SUFFIX};

/// How long writes wait for those results: the default time-out of a check that connects.
const RESULTS_WAIT_MS: u64 = 10_000;

/// What writes to the catalog wait for.
pub(super) enum Inheritance {
    /// The first view of the catalog. The status of these checks is already known, and newer.
    Catalog { known: BTreeSet<Id> },
    /// The first results of these checks.
    Results { unknown: BTreeSet<Id> },
}

impl Machine {
    pub(crate) fn awaits_catalog(&self) -> bool {
        matches!(self.inheritance, Some(Inheritance::Catalog { .. }))
    }

    /// Takes statuses from the first view of the catalog, with [`Settings::inherits_statuses`]. Call it before
    /// [`Self::compare`].
    pub fn inherit(&mut self, now: u64, view: &NodeView) {
        if !self.awaits_catalog() {
            return;
        }
        self.inherit_sidecars(now, view);
        let Some(Inheritance::Catalog { known }) = self.inheritance.take() else { return };
        let in_catalog: BTreeMap<&str, _> = view.checks.iter().map(|check| (&*check.id, check)).collect();
        let node = view.node.as_ref().map(|_| "");
        let visible: BTreeSet<&str> = view.services.iter().map(|service| &*service.id).chain(node).collect();
        let mut unknown = BTreeSet::new();
        for (id, entry) in self.checks.clone() {
            if known.contains(&id) || entry.definition.check == Check::Maintenance {
                continue;
            }
            if let Some(there) = in_catalog.get(&*id) {
                self.inherit_status(now, &id, &entry.definition.check, there);
            } else if entry.status == CheckStatus::Critical && !visible.contains(&*entry.definition.service_id) {
                self.hurry(now, &id);
                unknown.insert(id);
            }
        }
        if !unknown.is_empty() {
            self.inheritance = Some(Inheritance::Results { unknown });
            self.timers.set(Timer::Inheritance, now + RESULTS_WAIT_MS);
        }
    }

    fn inherit_status(&mut self, now: u64, id: &Id, check: &Check, there: &quorate_state::Check) {
        self.restore_status(now, id, there.status, there.output.clone());
        if let Check::Ttl(ttl) = check {
            let state = TtlState { status: there.status, output: there.output.clone(), left_ms: ms(*ttl) };
            self.emit(Effect::KeepState(id.clone(), state));
        }
    }

    /// Registers the sidecars of configuration files with the ports that their proxies listen on. Otherwise the
    /// comparison would remove them from the catalog until the servers have confirmed that there is a mesh.
    fn inherit_sidecars(&mut self, now: u64, view: &NodeView) {
        let is_sidecar = |it: &&Arc<Service>| it.id.ends_with(SIDECAR_SUFFIX) && !self.services.contains_key(&*it.id);
        let sidecars: Vec<_> = view.services.iter().filter(is_sidecar).collect();
        if sidecars.is_empty() || !self.awaits_mesh() {
            return;
        }
        for sidecar in sidecars {
            let state = ProxyState { sidecar_port: Some(sidecar.port), merge: None };
            self.restore_proxy(&sidecar.id, state.clone());
            self.emit(Effect::KeepProxy(sidecar.id.as_str().into(), state));
        }
        for (name, error) in self.enable_mesh(now) {
            tracing::error!(name, %error, "a definition in the configuration was refused");
        }
        self.forget_unused_proxies();
    }

    /// Runs a check now, and lets one success be enough.
    fn hurry(&mut self, now: u64, id: &Id) {
        if let Some(entry) = self.checks.get_mut(id) {
            entry.successes = entry.definition.thresholds.success_before_passing;
        }
        self.timers.reschedule(Timer::Run(id.clone()), now);
    }

    /// A check has a status of its own.
    pub(super) fn status_is_known(&mut self, id: &Id) {
        match &mut self.inheritance {
            None => {}
            Some(Inheritance::Catalog { known }) => drop(known.insert(id.clone())),
            Some(Inheritance::Results { .. }) => self.stop_inheriting(id),
        }
    }

    /// Nothing more is needed of a check.
    pub(super) fn stop_inheriting(&mut self, id: &Id) {
        match &mut self.inheritance {
            None => {}
            Some(Inheritance::Catalog { known }) => drop(known.remove(id)),
            Some(Inheritance::Results { unknown }) => {
                unknown.remove(id);
                if unknown.is_empty() {
                    self.end_inheritance();
                }
            }
        }
    }

    pub(super) fn end_inheritance(&mut self) {
        self.inheritance = None;
        self.timers.clear(&Timer::Inheritance);
        self.emit(Effect::Sync);
    }
}
