//! Remembers which instances of a service are healthy.
//!
//! Finding that out for ten instances takes some fifty searches in the state, more than everything else in a question.
//! The state knows when the health of a service last changed, including its nodes and tags; until then, the result
//! stays valid. After that, only the instances that have changed are looked at again.
//! Entries keep their instances in memory, so the cache is bounded, and cleared when it is full: popular services are
//! back after their next question.

use std::collections::HashMap;

use quorate_state::{ChangedInstance, Index, OnNode, Reach, State, Topic, instance_order};

use crate::catalog::{self, Family, Found, Instance, Location};
use crate::ports;

/// The most questions that one thread remembers.
const ENTRIES_MAX: usize = 256;
/// The most instances that one thread remembers for all questions together: 6 MB. Checking that many takes a second.
const INSTANCES_MAX: usize = 262_144;
/// After more changes than this, an entry is built anew. Each of them may move all its instances.
const CHANGES_MAX: usize = 1_024;

/// Instances, by the name in the question.
#[derive(Debug, Default)]
pub(crate) struct Cache {
    entries: HashMap<Box<[u8]>, Entry>,
    /// The number of instances in all entries.
    instances: usize,
}

#[derive(Debug)]
struct Entry {
    /// The service's health.
    topic: Topic,
    /// When that had last changed.
    changed: Index,
    /// On a client agent, what the servers send depends on the permissions of the agent's token, too.
    edition: u64,
    instances: Vec<Found>,
    /// How many of them have only an IPv4 address.
    ipv4_only: usize,
}

/// The healthy instances for a name.
#[derive(Clone, Copy, Default)]
pub(crate) struct Healthy<'s> {
    pub(crate) instances: &'s [Found],
    /// Resolvers ask for AAAA along with A. This saves searching all instances for an address that none has.
    pub(crate) is_ipv4_only: bool,
}

fn count_ipv4_only(instances: &[Found]) -> usize {
    let locations = instances.iter().map(|found| Instance::from(found).location(Family::V6));
    locations.filter(|location| matches!(location, Some(Location::Address(address)) if address.is_ipv4())).count()
}

impl Cache {
    /// Forgets everything.
    pub(crate) fn clear(&mut self) {
        self.entries.clear();
        self.instances = 0;
    }

    fn forget(&mut self, asked: &[u8]) {
        if let Some(entry) = self.entries.remove(asked) {
            self.instances -= entry.instances.len();
        }
    }

    /// Brings the entry for `asked`, about the service `name`, up to date. `None` if it must be built anew.
    fn update(
        &mut self,
        (state, edition): (&State, u64),
        asked: &[u8],
        (reach, name): (Reach, &str),
        select: impl Fn(OnNode<'_>) -> Option<Found>,
    ) -> Option<()> {
        let entry = self.entries.get_mut(asked).filter(|entry| entry.edition == edition)?;
        let changed = state.last_change(&entry.topic).max(state.gateways_changed(reach, name));
        if changed <= entry.changed {
            // A question that has waited may come with an older state.
            return (changed == entry.changed).then_some(());
        }
        let changes = state.instances_changed_after(reach, name, entry.changed, CHANGES_MAX)?;
        self.instances -= entry.instances.len();
        for ChangedInstance { before, now } in changes {
            let Some((node, service)) = now.or(before) else { continue };
            let id = instance_order(&node.name, &service.id);
            let found = entry.instances.binary_search_by(|it| instance_order(&it.node.name, &it.service.id).cmp(&id));
            let old = found.map_or_else(|at| at..at, |at| at..at + 1);
            let new = now.and_then(&select);
            entry.ipv4_only -= count_ipv4_only(&entry.instances[old.clone()]);
            entry.ipv4_only += count_ipv4_only(new.as_slice());
            entry.instances.splice(old, new);
        }
        self.instances += entry.instances.len();
        entry.changed = changed;
        entry.instances.shrink_to(2 * entry.instances.len());
        (self.instances <= INSTANCES_MAX).then_some(())
    }

    /// The healthy instances with this name, tag and port, which is what `asked` means. `None` if there are too many to
    /// remember. An empty result is remembered only if the service exists, so that invented names push nothing out.
    pub(crate) fn in_service(
        &mut self,
        (state, edition): (&State, u64),
        asked: &[u8],
        (reach, name): (Reach, &str),
        tag: Option<&str>,
        port: Option<&str>,
        only_passing: bool,
    ) -> Option<Healthy<'_>> {
        let select = |(node, service): OnNode<'_>| {
            let status = catalog::served_status(state, service, tag, only_passing)?;
            ports::has(service, port).then(|| Found { node: node.clone(), service: service.clone(), status })
        };
        if self.update((state, edition), asked, (reach, name), select).is_none() {
            self.forget(asked);
            let instances: Vec<Found> = state.instances_of(reach, name).filter_map(select).collect();
            let is_made_up =
                instances.is_empty() && (tag.or(port).is_some() || state.instances_of(reach, name).next().is_none());
            if is_made_up {
                return Some(Healthy::default());
            }
            if instances.len() > INSTANCES_MAX {
                return None;
            }
            if self.entries.len() == ENTRIES_MAX || self.instances + instances.len() > INSTANCES_MAX {
                self.clear();
            }
            self.instances += instances.len();
            let topic = Topic::health_of(reach, name);
            let changed = state.last_change(&topic).max(state.gateways_changed(reach, name));
            let ipv4_only = count_ipv4_only(&instances);
            self.entries.insert(asked.into(), Entry { changed, topic, edition, instances, ipv4_only });
        }
        let entry = self.entries.get(asked)?;
        Some(Healthy { instances: &entry.instances, is_ipv4_only: entry.ipv4_only == entry.instances.len() })
    }
}
