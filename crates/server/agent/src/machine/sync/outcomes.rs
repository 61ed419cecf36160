//! What follows when a write has been applied, refused or denied, or has failed.

use super::*;

impl Machine {
    /// A write has ended. If it failed, its entries are sent again, unless they have been removed or added again since.
    pub fn step_ended(&mut self, now: u64, step: Step, outcome: Outcome) {
        if let (Step::Deregister(what), false) = (&step, matches!(outcome, Outcome::Failed(_))) {
            self.sync.former_tokens.remove(&Entry::removed_by(what));
        }
        let entries = match &step {
            Step::Register(registration) => entries_of(registration),
            Step::Deregister(what) => vec![Entry::removed_by(what)],
        };
        if matches!(outcome, Outcome::Denied(_)) && self.is_first_denial_of_failure(&step) {
            // The comparison finds out whether the catalog has the instance without that check.
            self.compare_soon(Extent::Repair);
        }
        self.note_rejection(&step, &entries, &outcome);
        match outcome {
            Outcome::Denied(reason) => self.denied(&step, &reason),
            Outcome::Applied => self.applied(step),
            Outcome::Refused(reason) => self.refused(step, &reason),
            Outcome::Failed(reason) => {
                tracing::debug!(reason, "a write to the catalog failed and will be retried");
                self.put_back(step);
                self.pause(now, &reason);
            }
        }
        for entry in entries {
            self.sync.backlog.finish(&entry);
            if let Entry::Check(id) = entry {
                self.sync.statuses.finish(&id);
            }
        }
    }

    fn is_first_denial_of_failure(&self, step: &Step) -> bool {
        let is_news =
            |check: &Check| check.status == CheckStatus::Critical && !self.sync.is_denied(&check.id.as_str().into());
        matches!(step, Step::Register(it) if it.service.is_none() && it.checks.iter().any(is_news))
    }

    fn note_rejection(&mut self, step: &Step, entries: &[Entry], outcome: &Outcome) {
        let rejection = match outcome {
            Outcome::Applied => None,
            Outcome::Denied(_) => Some(Rejection::Denied),
            Outcome::Refused(_) => Some(Rejection::Refused),
            Outcome::Failed(_) => return,
        };
        if matches!(step, Step::Register(registration) if is_of_node(registration)) {
            self.sync.node_rejection = rejection;
        }
        for entry in entries {
            match rejection {
                Some(rejection) => self.sync.rejections.insert(entry.clone(), rejection),
                None => self.sync.rejections.remove(entry),
            };
        }
    }

    fn applied(&mut self, step: Step) {
        self.sync.failures = 0;
        self.log_applied(&step);
        if let Step::Register(registration) = &step
            && let Some(service) = &registration.service
        {
            self.sync.denied_services.remove(&*service.id);
            self.sync.outdated_services.remove(&*service.id);
        }
        match step {
            Step::Deregister(what) if what.service_id.is_empty() => {}
            Step::Deregister(what) => self.service_is_removed(&what.service_id.into()),
            Step::Register(_) if self.sync.isolated.is_empty() => {}
            Step::Register(registration) => {
                for entry in entries_of(&registration) {
                    self.sync.isolated.remove(&entry);
                }
                let Some(service) = registration.service else { return };
                // Checks that were refused because their service was missing are written now.
                let of_it = self.checks_of.get(&*service.id).into_iter().flatten();
                let refused: Vec<Id> =
                    of_it.filter(|id| self.sync.is_refused(Entry::Check((*id).clone()))).cloned().collect();
                refused.iter().for_each(|id| self.check_is_dirty(id));
            }
        }
    }

    /// The catalog has removed a service, with the checks that it had under that service.
    fn service_is_removed(&mut self, id: &Id) {
        self.sync.outdated_services.remove(id);
        for check in self.sync.removed_with.remove(id).unwrap_or_default() {
            if !self.checks.contains_key(&check) && self.sync.moved_checks.remove(&check) {
                self.sync.backlog.push(Entry::Check(check));
            }
        }
        // It has made room for a different service with its id.
        if self.services.contains_key(id) && self.sync.denied_services.contains(id) {
            self.compare_soon(Extent::Repair);
        }
    }

    /// Logs a write in Consul's words, since scripts wait for them. Checks that are written with their service have no
    /// line of their own, as in Consul.
    fn log_applied(&mut self, step: &Step) {
        match step {
            Step::Deregister(what) if what.service_id.is_empty() => {
                tracing::info!(check = what.check_id, "Deregistered check");
            }
            Step::Deregister(what) => tracing::info!(service = what.service_id, "Deregistered service"),
            Step::Register(registration) if is_of_node(registration) => {
                self.sync.is_node_known = false;
                self.sync.node_is_known();
            }
            Step::Register(registration) => {
                if let Some(service) = &registration.service {
                    tracing::info!(service = service.id, "Synced service");
                }
                for check in &registration.checks {
                    if self.sync.output_only.remove(&*check.id) || registration.service.is_some() {
                        tracing::debug!(check = check.id, "Synced check");
                    } else {
                        tracing::info!(check = check.id, "Synced check");
                    }
                }
            }
        }
    }

    /// Logs in Consul's words, which operators search for.
    fn denied(&mut self, step: &Step, reason: &str) {
        match step {
            Step::Register(it) if is_of_node(it) => {
                tracing::warn!(node = it.node.name, reason, "Node info update blocked by ACLs")
            }
            Step::Register(it) => match &it.service {
                Some(service) => tracing::warn!(service = service.id, reason, "Service registration blocked by ACLs"),
                None => it
                    .checks
                    .iter()
                    .for_each(|it| tracing::warn!(check = it.id, reason, "Check registration blocked by ACLs")),
            },
            Step::Deregister(what) if what.service_id.is_empty() => {
                tracing::warn!(check = what.check_id, reason, "Check deregistration blocked by ACLs");
            }
            Step::Deregister(what) => {
                tracing::warn!(service = what.service_id, reason, "Service deregistration blocked by ACLs");
                self.sync.removed_with.remove(&*what.service_id);
            }
        }
        // The comparison finds out whether a different service has its id.
        if let Step::Register(it) = step
            && let Some(service) = it.service.as_ref().filter(|service| self.services.contains_key(&*service.id))
            && self.sync.denied_services.insert(service.id.as_str().into())
        {
            self.compare_soon(Extent::Repair);
        }
        // A token may cover only some of the checks in one write.
        if let Step::Register(it) = step
            && it.service.is_none()
            && it.checks.len() > 1
        {
            self.sync.isolated.extend(entries_of(it).into_iter().map(|entry| (entry, Isolation::Suspected)));
            self.put_back(step.clone());
        }
    }

    fn refused(&mut self, step: Step, reason: &str) {
        let mut entries = match &step {
            Step::Register(registration) if is_of_node(registration) => {
                let node = &registration.node.name;
                return tracing::warn!(
                    node,
                    reason,
                    "the catalog refused this node's own information; it will be retried"
                );
            }
            Step::Register(registration) => entries_of(registration),
            Step::Deregister(what) => {
                let service = &what.service_id;
                let check = &what.check_id;
                tracing::warn!(service, check, reason, "the catalog refused to remove an entry");
                self.sync.removed_with.remove(&*what.service_id);
                return;
            }
        };
        if entries.len() > 1 {
            tracing::debug!(reason, "the catalog refused several entries together; retrying one by one");
            self.sync.isolated.extend(entries.into_iter().map(|entry| (entry, Isolation::Suspected)));
            return self.put_back(step);
        }
        let Some(entry) = entries.pop() else { return };
        match &entry {
            Entry::Service(id) => tracing::warn!(service = &**id, reason, "the catalog refused a service"),
            Entry::Check(id) => tracing::warn!(check = &**id, reason, "the catalog refused a check"),
        }
        self.sync.isolated.insert(entry, Isolation::Refused);
    }

    fn put_back(&mut self, step: Step) {
        match step {
            Step::Register(registration) => {
                self.sync.is_node_dirty |= is_of_node(&registration);
                for entry in entries_of(&registration) {
                    match entry {
                        Entry::Service(_) => self.sync.backlog.put_back(entry),
                        Entry::Check(id) if self.checks.contains_key(&id) => {
                            self.sync.dirty_checks.insert(id.clone());
                            self.sync.statuses.put_back(id);
                        }
                        Entry::Check(_) => {}
                    }
                }
            }
            Step::Deregister(what) => {
                let entry = Entry::removed_by(&what);
                self.sync.unsent.remove(&entry);
                match &entry {
                    Entry::Service(id) if self.services.contains_key(id) => {
                        self.release_checks(id);
                        if self.sync.denied_services.contains(id) {
                            self.compare_soon(Extent::Repair);
                        }
                    }
                    Entry::Check(id) if self.checks.contains_key(id) => drop(self.sync.moved_checks.insert(id.clone())),
                    Entry::Service(_) | Entry::Check(_) => self.sync.backlog.put_back(entry),
                }
            }
        }
    }
}

fn entries_of(registration: &Registration) -> Vec<Entry> {
    let service = registration.service.iter().map(|service| Entry::Service(service.id.as_str().into()));
    service.chain(registration.checks.iter().map(|check| Entry::Check(check.id.as_str().into()))).collect()
}
