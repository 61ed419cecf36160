//! What the coordinator decides: which host starts which subsystem next, and which starts end. It is pure.
//!
//! The coordinator of a view is its first host. It decides only when it has the registration of every host from that
//! view. By then none obeys an earlier coordinator, so it knows all that was ordered before and needs no memory.

use std::collections::{BTreeMap, BTreeSet};

use super::messages::{Generation, Held, Order, Orders, Phase, Registration, Route};
use crate::Descriptor;
use crate::deployment::{BuildId, OnDeath, subsystem_of};

pub(super) struct Situation<'a> {
    pub(super) coordinator: &'a Registration,
    /// With the coordinator.
    pub(super) hosts: &'a [&'a Registration],
    pub(super) descriptor: &'a Descriptor,
    /// The build with which each instance was last seen to run.
    pub(super) last_builds: &'a BTreeMap<String, BuildId>,
    /// Whether a host that was never seen has had its time to come.
    pub(super) is_overdue: bool,
}

impl Situation<'_> {
    /// All orders of this view. The subsystems that are needed depend on the builds of their callers, so it goes from
    /// the outside in.
    pub(super) fn decide(&self) -> Orders {
        let mut orders = self.coordinator.orders.clone();
        let mut needed = BTreeSet::new();
        let mut paths = vec!["/"];
        while let Some(path) = paths.pop() {
            let Some(place) = self.descriptor.place_of(path).filter(|_| !needed.contains(path)) else { continue };
            for (name, host) in self.descriptor.instances_of(path) {
                orders.starts.extend(self.next_order(&name, host, place.on_death).map(|order| (name.clone(), order)));
                needed.insert(name);
            }
            paths.extend(self.callees(path, orders.starts.get(path)));
        }
        for held in self.hosts.iter().flat_map(|host| &host.held).filter(|held| !needed.contains(&held.path)) {
            let last = orders.ends.entry(held.path.clone()).or_default();
            *last = held.generation.max(*last);
        }
        orders
    }

    /// What a subsystem calls in the builds of the hosts that have it, or are about to. While there is none, any build
    /// may come next.
    fn callees(&self, path: &str, order: Option<&Order>) -> Vec<&str> {
        let has_it = |host: &Registration| {
            let is_ordered = |it: &Order| it.to.node == host.node && host.obeyed.get(path) < Some(&it.to.generation);
            host.held.iter().any(|held| held.path == path) || order.is_some_and(is_ordered)
        };
        let is_nowhere = !self.hosts.iter().any(|host| has_it(host));
        let hosts = self.hosts.iter().filter(|host| is_nowhere || has_it(host));
        hosts.filter_map(|host| host.callees.get(path)).flatten().map(String::as_str).collect()
    }

    /// The next order for an instance whose place is on the host of this name, if it needs one.
    fn next_order(&self, name: &str, place: &str, on_death: OnDeath) -> Option<Order> {
        let last = self.coordinator.orders.starts.get(name);
        if last.is_some_and(|last| self.hosts.iter().all(|host| host.obeyed.get(name) != Some(&last.to.generation))) {
            return None;
        }
        // Our view is outdated. The start would end at once, and be ordered again without a pause.
        if self.coordinator.routers.get(name).is_some_and(|it| it.generation.view > self.coordinator.view) {
            return None;
        }
        let holder = self.holder(name);
        let placed = self.able(name).filter(|host| host.name == place).max_by_key(|host| host.since);
        // A host that is there is not waited for, even if it is leaving, or its build lacks this subsystem.
        let is_there = self.hosts.iter().any(|host| host.name == place);
        let is_given_up = self.is_overdue || self.coordinator.routers.contains_key(name);
        // After a failed move, the host to wait for is the one that has the only copy of the states.
        let has_stayed = placed.is_some_and(|host| host.declined.contains(name));
        let to = match holder {
            None if has_stayed && on_death == OnDeath::Wait && self.descriptor.snapshot_every_ms.is_none() => {
                return None;
            }
            None if is_there || (on_death != OnDeath::Wait && is_given_up) => {
                placed.or_else(|| self.substitute(name))?
            }
            None => placed?,
            Some((_, Held { phase: Phase::Starting, .. })) => return None,
            Some((host, held)) => {
                let to = placed.or_else(|| self.substitute(name).filter(|_| host.is_leaving)).unwrap_or(host);
                let to = self.author_host(name, host, to).unwrap_or(to);
                // One that is leaving has lost its successor, and needs a new start even to stay.
                (to.node != host.node || held.phase == Phase::Leaving).then_some(to)?
            }
        };
        let serial = last.map_or(0, |last| last.to.generation.serial + 1);
        Some(Order {
            to: Route { generation: Generation { view: self.coordinator.view, serial }, node: to.node.clone() },
            from: holder.map(|(host, held)| Route { generation: held.generation, node: host.node.clone() }),
        })
    }

    /// Where an instance has to catch up after a death: on a host of the build that has stored its snapshot.
    fn author_host(&self, name: &str, holder: &Registration, wanted: &Registration) -> Option<&Registration> {
        let author = holder.authors.get(name).filter(|author| self.descriptor.builds.contains(author))?;
        let hosts = self.able(name).filter(|host| host.build == *author && self.descriptor.names(&host.name));
        hosts.min_by_key(|host| (host.node != wanted.node, host.node != holder.node, host.held.len()))
    }

    /// The newest start of an instance, unless it has to end, or a later one has run on a host that is gone.
    fn holder(&self, name: &str) -> Option<(&Registration, &Held)> {
        let newest = self.coordinator.routers.get(name).map(|route| route.generation);
        let counts = |it: &Held| it.path == name && Some(it.generation) >= newest && !self.coordinator.orders.ends(it);
        let all = self.hosts.iter().flat_map(|host| host.held.iter().map(move |held| (*host, held)));
        all.filter(|(_, it)| counts(it)).max_by_key(|(_, it)| it.generation)
    }

    /// The hosts that can take an instance. One that was frozen through a restart of all others may come back with a
    /// build that has passed no handshake, so a build must be listed, or be that of the youngest host.
    fn able(&self, name: &str) -> impl Iterator<Item = &Registration> {
        let youngest = self.hosts.iter().max_by_key(|host| host.since).map(|host| host.build);
        let is_allowed = move |build| Some(build) == youngest || self.descriptor.builds.contains(&build);
        let has_it = move |host: &Registration| host.callees.contains_key(subsystem_of(name));
        let declines = move |host: &Registration| host.declined.contains(name) && self.holder(name).is_some();
        let willing = self.hosts.iter().copied().filter(move |host| !host.is_leaving && !declines(host));
        willing.filter(move |host| is_allowed(host.build) && has_it(host))
    }

    /// A host of the same build if there is one. Never one of an earlier build, which would drop the new states.
    fn substitute(&self, name: &str) -> Option<&Registration> {
        let last = self.last_builds.get(name);
        let rank = |build: &BuildId| self.descriptor.builds.iter().position(|it| it == build);
        let may_stand_in =
            |host: &&Registration| self.descriptor.names(&host.name) && rank(&host.build) >= last.and_then(rank);
        self.able(name).filter(may_stand_in).min_by_key(|host| (Some(&host.build) != last, host.held.len()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_coordinator_with_an_outdated_view_orders_no_start_that_would_end_at_once() {
        let route = Route { generation: Generation { view: 5, serial: 0 }, node: "gone".into() };
        let callees = [("/".into(), Default::default())].into();
        let routers = [("/".into(), route)].into();
        let host = Registration { name: "a".into(), callees, routers, ..Registration::default() };
        let descriptor = &Descriptor::new(1, "a", OnDeath::Move);
        let last_builds = &BTreeMap::new();
        for (view, starts) in [(4, 0), (6, 1)] {
            let coordinator = &Registration { view, ..host.clone() };
            let situation = Situation { coordinator, hosts: &[coordinator], descriptor, last_builds, is_overdue: true };
            assert_eq!(situation.decide().starts.len(), starts);
        }
    }
}
