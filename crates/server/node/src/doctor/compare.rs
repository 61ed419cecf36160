//! Compares what an agent has and answers with the leader's catalog.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use quorate_base::panics::OrAbort as _;
use quorate_doctor::Symptom;
use quorate_protocol::{Access, CachedService, CheckIn, EntryDigests, Permissions, Resource};
use quorate_state::{CheckStatus, SERVER_SERVICE, State, fold};

use super::digests;

/// The longest label in a DNS name (RFC 1035).
const LABEL_BYTES_MAX: usize = 63;

/// The catalog at the start of a survey. What follows from it is computed once for all agents.
pub(super) struct Baseline {
    state: Arc<State>,
    /// The digest of each service that exists and was asked about.
    digests: Mutex<BTreeMap<String, u64>>,
    /// Whether the rules with this digest hide a healthy instance.
    hiding: Mutex<BTreeMap<[u8; 32], bool>>,
}

/// What one check-in has shown.
pub(super) struct Comparison {
    pub(super) symptoms: Vec<Symptom>,
    /// What the catalog had for the agent's node.
    catalog: EntryDigests,
}

impl Comparison {
    /// Whether a difference may only be a change on its way.
    pub(super) fn may_settle(&self) -> bool {
        let passing = [Symptom::ServicesDiffer, Symptom::ChecksDiffer, Symptom::DnsOutdated];
        self.symptoms.iter().any(|symptom| passing.contains(symptom))
    }

    /// Keeps a difference only if it was there before, and the catalog has not moved since. So an agent whose checks
    /// keep changing is not taken for one that can't sync.
    pub(super) fn confirm(&mut self, earlier: &Self) {
        self.symptoms.retain(|symptom| match symptom {
            Symptom::ServicesDiffer => {
                earlier.symptoms.contains(symptom) && earlier.catalog.services == self.catalog.services
            }
            Symptom::ChecksDiffer => {
                earlier.symptoms.contains(symptom) && earlier.catalog.checks == self.catalog.checks
            }
            _ => true,
        });
    }
}

impl Baseline {
    pub(super) fn new(state: Arc<State>) -> Self {
        Self { state, digests: Mutex::default(), hiding: Mutex::default() }
    }

    /// `dns` has the permissions of the agent's token for DNS, unless that was refused. This may scan the catalog.
    pub(super) fn compare(&self, current: &State, check_in: &CheckIn, dns: Option<&Permissions>) -> Comparison {
        let catalog = digests::in_catalog(current, &check_in.node);
        let mut symptoms = Vec::new();
        // An agent that knows why it can't sync says so itself.
        if check_in.report.sync_problem.is_none() {
            symptoms.extend((catalog.services != check_in.entries.services).then_some(Symptom::ServicesDiffer));
            symptoms.extend((catalog.checks != check_in.entries.checks).then_some(Symptom::ChecksDiffer));
        }
        symptoms.extend(check_in.dns.as_ref().and_then(|copies| match dns {
            None => Some(Symptom::DnsTokenRefused),
            Some(permissions) if self.hides_instances(permissions) => Some(Symptom::DnsHidesInstances),
            Some(permissions) => {
                // The servers' own service is the only one that the token may still hide.
                let mut compared = copies.iter().filter(|copy| copy.name != SERVER_SERVICE || sees_all(permissions));
                compared.any(|copy| self.is_outdated(copy, current)).then_some(Symptom::DnsOutdated)
            }
        }));
        let is_label = |name: &str| name.len() <= LABEL_BYTES_MAX && !name.contains('.');
        if check_in.dns.is_some() && !current.services_on(&check_in.node).all(|service| is_label(&service.name)) {
            symptoms.push(Symptom::NameNotInDns);
        }
        Comparison { symptoms, catalog }
    }

    /// The servers' own service doesn't count, so a cluster that only stores keys needs no token for DNS.
    fn hides_instances(&self, permissions: &Permissions) -> bool {
        let Some(rules) = permissions.rules_digest().filter(|_| !sees_all(permissions)) else { return false };
        if let Some(hides) = self.hiding.lock().or_abort().get(rules) {
            return *hides;
        }
        let hides = self.state.services().any(|service| {
            let is_seen = permissions.sees_service(&service.name) && permissions.sees_node(&service.node);
            !is_seen && service.name != SERVER_SERVICE && digests::health(&self.state, service) != CheckStatus::Critical
        });
        self.hiding.lock().or_abort().insert(*rules, hides);
        hides
    }

    /// Whether a copy lacks a change from before the survey. One that has a later change is being kept current.
    fn is_outdated(&self, copy: &CachedService, current: &State) -> bool {
        copy.index <= self.state.index()
            && copy.digest != self.digest_of(&copy.name)
            && copy.digest != digests::of_instances(current, &copy.name)
    }

    fn digest_of(&self, service: &str) -> u64 {
        let name = fold(service);
        if let Some(digest) = self.digests.lock().or_abort().get(&*name) {
            return *digest;
        }
        let digest = digests::of_instances(&self.state, service);
        if self.state.instances(service).next().is_some() {
            self.digests.lock().or_abort().insert(name.into_owned(), digest);
        }
        digest
    }
}

fn sees_all(permissions: &Permissions) -> bool {
    [Resource::Service, Resource::Node].into_iter().all(|it| permissions.allows_all_under(it, Access::Read, ""))
}

#[cfg(test)]
mod tests {
    use quorate_protocol::Caller;
    use quorate_state::{Changes, Command, Node, Operation, Registration, Service};

    use super::*;

    /// The state after `web` has moved to this port.
    fn moved(before: &State, port: i64) -> State {
        let node = Node { name: "n1".into(), address: "10.0.0.1".into(), ..Node::default() };
        let service = Some(Service { id: "web".into(), name: "web".into(), port, ..Service::default() });
        let operation = Operation::Register(Registration { node, service, ..Registration::default() }.into());
        let mut state = before.clone();
        state.apply(before.index() + 1, Command::new(0, operation), &mut Changes::default());
        state
    }

    #[test]
    fn a_copy_is_outdated_only_if_it_lacks_a_change_from_before_the_survey() {
        let old = moved(&State::new(), 1);
        let at_start = moved(&old, 2);
        let later = moved(&at_start, 3);
        let current = moved(&later, 4);
        let baseline = Baseline::new(at_start.clone().into());
        let symptoms = |copied: &State| {
            let digest = digests::of_instances(copied, "web");
            let check_in = CheckIn {
                survey: 1,
                node: "n1".into(),
                report: Default::default(),
                entries: digests::in_catalog(&current, "n1"),
                dns: Some(vec![CachedService { name: "web".into(), index: copied.index(), digest }]),
            };
            baseline.compare(&current, &check_in, Some(&Permissions::all(Caller::anonymous()))).symptoms
        };
        assert_eq!([&old, &at_start, &later].map(symptoms), [vec![Symptom::DnsOutdated], vec![], vec![]]);
    }
}
