//! Remembers which instances of a service are healthy.
//!
//! Finding that out for ten instances takes some fifty searches in the state, more than everything else in a question.
//! The state knows when the health of a service last changed, including its nodes and tags; until then, the result
//! stays valid. Asking for that takes one search per instance, so it is done only when the catalog has changed at all.
//! Entries keep their instances in memory, so the cache is bounded, and cleared when it is full: popular services are
//! back after their next question.

use std::collections::HashMap;

use quorate_state::{Index, Reach, State, Topic};

use crate::catalog::{self, Found};
use crate::ports;

/// The most questions that one thread remembers.
const ENTRIES_MAX: usize = 256;
/// The most instances that one thread remembers for all questions together: 6 MB. Checking that many takes a second.
const INSTANCES_MAX: usize = 262_144;

/// Instances, by the name in the question.
#[derive(Debug, Default)]
pub(crate) struct Cache {
    entries: HashMap<Box<[u8]>, Entry>,
    /// The number of instances in all entries.
    instances: usize,
}

#[derive(Debug)]
struct Entry {
    /// When the service's health had last changed.
    changed: Index,
    /// When the catalog had last changed at the latest check.
    catalog_changed: Index,
    /// On a client agent, what the servers send depends on the permissions of the agent's token, too.
    edition: u64,
    instances: Vec<Found>,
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

    /// Whether the entry for `asked`, about the service `name`, is still valid.
    fn has_current(&mut self, (state, edition): (&State, u64), asked: &[u8], reach: Reach, name: &str) -> bool {
        let Some(entry) = self.entries.get_mut(asked).filter(|entry| entry.edition == edition) else { return false };
        let catalog_changed = state.last_change_of_catalog();
        if entry.catalog_changed != catalog_changed {
            if entry.changed != state.last_change(&topic(reach, name)) {
                return false;
            }
            entry.catalog_changed = catalog_changed;
        }
        true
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
    ) -> Option<&[Found]> {
        if !self.has_current((state, edition), asked, reach, name) {
            self.forget(asked);
            let mut instances: Vec<Found> = catalog::in_service(state, reach, name, tag, only_passing)
                .map(|(node, service, status)| Found { node: node.clone(), service: service.clone(), status })
                .collect();
            instances.retain(|found| ports::has(&found.service, port));
            let is_made_up =
                instances.is_empty() && (tag.or(port).is_some() || state.instances_of(reach, name).next().is_none());
            if is_made_up {
                return Some(&[]);
            }
            if instances.len() > INSTANCES_MAX {
                return None;
            }
            if self.entries.len() == ENTRIES_MAX || self.instances + instances.len() > INSTANCES_MAX {
                self.clear();
            }
            self.instances += instances.len();
            let changed = state.last_change(&topic(reach, name));
            let catalog_changed = state.last_change_of_catalog();
            self.entries.insert(asked.into(), Entry { changed, catalog_changed, edition, instances });
        }
        self.entries.get(asked).map(|entry| entry.instances.as_slice())
    }
}

fn topic(reach: Reach, name: &str) -> Topic {
    match reach {
        Reach::Direct => Topic::health(name),
        Reach::Mesh => Topic::mesh_health(name),
    }
}
