//! Comparing all entries with the catalog's.
//!
//! While checks keep changing this happens every second, since the agent's own writes change its node too. So both
//! sides are walked once, in the order of their ids, and nothing is copied for entries that are equal.

use quorate_state::{Check, Node};

use super::sync::Entry;
use super::*;

impl Machine {
    /// Compares all entries with the catalog's. Only the full comparison retries entries that the catalog refused.
    pub fn compare(&mut self, view: &NodeView, extent: Extent) {
        if view.is_too_large {
            // Changes are written as they happen, and a full comparison writes everything again.
            if extent == Extent::Repair {
                return;
            }
            tracing::warn!("this node's entries are too large to be compared with the catalog; writing all of them");
        }
        self.has_compared = true;
        self.sync.failures = 0;
        self.sync.members = view.members;
        let is_known = view.node.as_ref().is_some_and(|there| is_same_node(&self.settings.node, there));
        self.sync.is_node_dirty |= !is_known;
        if is_known {
            self.sync.node_is_known();
            self.sync.node_rejection = None;
        }
        let has_repaired = self.compare_services(view, extent) | self.compare_checks(view, extent);
        self.sync.repairs = if has_repaired { self.sync.repairs.saturating_add(1) } else { 0 };
        if extent == Extent::All {
            self.sync.forget_settled_rejections();
        }
    }

    /// How many comparisons in a row have found something to repair.
    pub fn repairs(&self) -> u32 {
        self.sync.repairs
    }

    /// Returns whether it has found a difference that was not known.
    fn compare_services(&mut self, view: &NodeView, extent: Extent) -> bool {
        let mut there: Vec<_> = view.services.iter().collect();
        there.sort_by(|one, other| one.id.cmp(&other.id));
        let mut there = there.into_iter().peekable();
        let mut different = Vec::new();
        let mut unknown = Vec::new();
        let mut overridden = Vec::new();
        self.sync.outdated_services.clear();
        for (id, here) in &self.services {
            while let Some(there) = there.next_if(|there| *there.id < **id) {
                unknown.push(there);
            }
            let there = there.next_if(|there| *there.id == **id);
            if let Some(there) =
                there.filter(|there| here.service.enable_tag_override && here.service.tags != there.tags)
            {
                overridden.push((id.clone(), there.tags.clone()));
            }
            let is_denied = self.sync.denied_services.contains(id);
            let misleads = there.is_some_and(|there| {
                is_denied && !is_same_instance(&here.service, there) || self.hides_failure(id, view)
            });
            if misleads || !there.is_some_and(|there| here.service.is_registered_as(there)) {
                different.push(id.clone());
            }
            if misleads {
                self.sync.displacing.insert(id.clone());
            }
            if is_denied && there.is_some() {
                self.sync.outdated_services.insert(id.clone());
            }
        }
        unknown.extend(there);
        for (id, tags) in overridden {
            if let Some(entry) = self.services.get_mut(&id) {
                entry.service.tags = tags;
            }
            self.emit(Effect::ServicesChanged);
        }
        different.retain(|id| extent == Extent::All || !self.sync.is_refused(Entry::Service(id.clone())));
        if extent == Extent::All {
            let gone = unknown.into_iter().filter(|there| !self.settings.protected.contains(&there.id));
            for there in gone {
                self.sync.backlog.push(Entry::Service(Id::from(&*there.id)));
            }
        }
        different.retain(|id| self.sync.backlog.push(Entry::Service(id.clone())));
        different.iter().any(|id| !self.sync.denied_services.contains(id))
    }

    /// Whether a failing check of this service is missing in the catalog, because their common token is denied.
    fn hides_failure(&self, service: &Id, view: &NodeView) -> bool {
        self.sync.has_rejections()
            && self.checks_of.get(service).into_iter().flatten().any(|id| {
                self.sync.is_denied(id)
                    && self.checks.get(id).is_some_and(|check| check.status == CheckStatus::Critical)
                    && self.writer_of_check(id) == self.writer_of_service(service)
                    && view.checks.iter().all(|there| *there.id != **id)
            })
    }

    /// Returns whether it has found a difference that was not known.
    fn compare_checks(&mut self, view: &NodeView, extent: Extent) -> bool {
        let mut sorted: Vec<_> = view.checks.iter().collect();
        sorted.sort_by(|one, other| one.id.cmp(&other.id));
        let mut there = sorted.iter().copied().peekable();
        let mut different = Vec::new();
        let mut unknown = Vec::new();
        for (id, here) in &self.checks {
            while let Some(there) = there.next_if(|there| *there.id < **id) {
                unknown.push(there);
            }
            let there = there.next_if(|there| *there.id == **id);
            let waits_with_output = || self.timers.at(&Timer::Output(id.clone())).is_some();
            let has_output = |there: &Check| here.output == there.output || waits_with_output();
            let has_method = |there: &Check| view.ignores_methods || is_same_method(&here.definition, there);
            if !there.is_some_and(|there| is_same_check(here, there) && has_method(there) && has_output(there)) {
                different.push(id.clone());
            }
        }
        unknown.extend(there);
        different.retain(|id| extent == Extent::All || !self.sync.is_refused(Entry::Check(id.clone())));
        different.retain(|id| self.sync.add_dirty_check(id.clone()));
        // The marks of checks that the catalog lacks, or has in the right place, have done their work.
        self.sync.moved_checks.retain(|id| {
            let there = sorted.binary_search_by(|there| (*there.id).cmp(id)).ok().map(|at| sorted[at]);
            there.is_some_and(|there| self.checks.get(id).is_none_or(|it| it.definition.service_id != there.service_id))
        });
        if extent == Extent::All {
            unknown.into_iter().for_each(|there| self.remove_unknown_check(there));
        }
        let is_denied = |entry: &CheckEntry| self.sync.denied_services.contains(&*entry.definition.service_id);
        different.iter().any(|id| !self.checks.get(id).is_some_and(is_denied))
    }

    fn remove_unknown_check(&mut self, there: &Check) {
        if self.settings.protected.contains(&there.id) {
            return;
        }
        let id = Id::from(&*there.id);
        let service = Id::from(&*there.service_id);
        if !self.services.contains_key(&service) && self.sync.backlog.contains(&Entry::Service(service.clone())) {
            self.check_goes_with(&service, id);
        } else if !there.is_operator_maintenance() {
            self.sync.backlog.push(Entry::Check(id));
        }
    }
}

/// Whether the catalog has what this node says about itself.
fn is_same_node(here: &Node, there: &Node) -> bool {
    // All fields are named, so that a new one can't be forgotten.
    let Node { name: _, stamp: _, locality: _, id, address, tagged_addresses, meta } = there;
    here.id.eq_ignore_ascii_case(id)
        && here.address == *address
        && here.tagged_addresses == *tagged_addresses
        && here.meta == *meta
}

/// Whether a client that finds the catalog's entry by its name or a tag gets the instance that it asked for.
fn is_same_instance(here: &Service, there: &Service) -> bool {
    let has_its_tags = here.enable_tag_override || there.tags.iter().all(|tag| here.tags.contains(tag));
    here.name == there.name && here.address == there.address && here.port == there.port && has_its_tags
}

fn is_same_check(here: &CheckEntry, there: &Check) -> bool {
    let definition = &here.definition;
    definition.name == there.name
        && here.status == there.status
        && definition.notes == there.notes
        && definition.service_id == there.service_id
}

fn is_same_method(definition: &CheckDefinition, there: &Check) -> bool {
    definition.check.kind() == there.kind
        && definition.interval_text == there.interval
        && definition.timeout_text == there.timeout
}
