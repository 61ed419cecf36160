//! What the coordinator decides: which host starts which subsystem next. It is pure.
//!
//! The coordinator of a view is its first host. It decides only when it has the registration of every host from that
//! view. By then none obeys an earlier coordinator, so it knows all that was ordered before and needs no memory.

use super::descriptor::{Descriptor, OnDeath};
use super::messages::{Generation, Held, Order, Phase, Registration, Route};

pub(super) struct Situation<'a> {
    pub(super) coordinator: &'a Registration,
    /// With the coordinator.
    pub(super) hosts: &'a [&'a Registration],
    pub(super) descriptor: &'a Descriptor,
    /// Whether a host that was never seen has had its time to come.
    pub(super) is_overdue: bool,
}

impl Situation<'_> {
    /// The next order for a subsystem, if it needs one.
    pub(super) fn next_order(&self, path: &str) -> Option<Order> {
        let last = self.coordinator.orders.get(path);
        if last.is_some_and(|last| self.hosts.iter().all(|host| host.obeyed.get(path) != Some(&last.to.generation))) {
            return None;
        }
        let (place, holder) = (self.descriptor.place_of(path)?, self.holder(path));
        let placed = self.staying().filter(|host| host.name == place.host).max_by_key(|host| host.since);
        let to = match holder {
            None if place.on_death == OnDeath::Wait => placed?,
            None if self.is_overdue || self.coordinator.routers.contains_key(path) => {
                placed.or_else(|| self.substitute())?
            }
            None => placed?,
            Some((_, Held { phase: Phase::Starting, .. })) => return None,
            Some((host, held)) => {
                let to = placed.or_else(|| self.substitute().filter(|_| host.is_leaving)).unwrap_or(host);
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

    /// The newest start of a subsystem, unless a later one has run on a host that is gone.
    fn holder(&self, path: &str) -> Option<(&Registration, &Held)> {
        let newest = self.coordinator.routers.get(path).map(|route| route.generation);
        let all = self.hosts.iter().flat_map(|host| host.held.iter().map(move |held| (*host, held)));
        all.filter(|(_, it)| it.path == path && Some(it.generation) >= newest).max_by_key(|(_, it)| it.generation)
    }

    fn staying(&self) -> impl Iterator<Item = &Registration> {
        self.hosts.iter().copied().filter(|host| !host.is_leaving)
    }

    fn substitute(&self) -> Option<&Registration> {
        self.staying().filter(|host| self.descriptor.names(&host.name)).min_by_key(|host| host.held.len())
    }
}
