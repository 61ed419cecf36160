//! Turns the oldest entries of the queues into writes.

use super::*;

/// The most checks in one registration without their service.
const CHECKS_IN_STEP_MAX: usize = 64;

/// The most bytes of checks in one registration, counting their texts. This is a small part of what one command may
/// hold in the servers' log, so registrations sent at the same time fit as well. A larger check is sent alone.
const STEP_BYTES_MAX: usize = 512 << 10;

/// The approximate size of a check without its texts.
const CHECK_BYTES: usize = 64;

impl Machine {
    /// The next writes, at most `steps_max`; their entries stop waiting. There are none during a pause.
    pub fn take_steps(&mut self, steps_max: usize) -> Vec<Step> {
        let mut steps = Vec::new();
        if self.sync.is_pausing || self.inheritance.is_some() {
            return steps;
        }
        while steps.len() < steps_max
            && let Some(step) = self.take_step()
        {
            // The token of a service can't create the node, so nothing goes together with the node's first write.
            let comes_first = !self.sync.is_node_known && matches!(&step, Step::Register(it) if is_of_node(it));
            steps.push(step);
            if comes_first {
                break;
            }
        }
        steps
    }

    fn take_step(&mut self) -> Option<Step> {
        if std::mem::take(&mut self.sync.is_node_dirty) {
            let node = self.settings.node.clone();
            return Some(Step::Register(Box::new(Registration { node, ..Registration::default() })));
        }
        let step = if self.sync.is_turn_of_statuses {
            self.take_statuses().or_else(|| self.take_backlog())
        } else {
            self.take_backlog().or_else(|| self.take_statuses())
        }?;
        self.sync.is_turn_of_statuses = !matches!(&step, Step::Register(it) if it.service.is_none());
        Some(step)
    }

    /// The write for the oldest entry of the backlog.
    fn take_backlog(&mut self) -> Option<Step> {
        let entry = self.sync.backlog.iter().next()?.clone();
        self.sync.backlog.take(&entry);
        let node = self.settings.node.name.clone();
        let (service_id, check_id) = match entry {
            Entry::Check(id) => (String::new(), id.to_string()),
            Entry::Service(id) => match self.services.get(&id).filter(|_| !self.sync.displacing.remove(&id)) {
                None => (id.to_string(), String::new()),
                Some(entry) => return Some(self.write_service(id, Service { node, ..entry.service.clone() })),
            },
        };
        Some(Step::Deregister(Deregistration { node, service_id, check_id }))
    }

    fn write_service(&mut self, id: Id, service: Service) -> Step {
        let checks = self.checks_with(&id, &service);
        let step = self.registration(Some(service), checks);
        for check in self.checks_of.get(&id).into_iter().flatten() {
            if self.sync.dirty_checks.contains(check) {
                self.sync.statuses.push(check.clone());
            }
        }
        self.sync.unsent.remove(&Entry::Service(id));
        step
    }

    /// The write for the oldest dirty check, with as many of the next ones as can go along.
    fn take_statuses(&mut self) -> Option<Step> {
        let first = loop {
            let first = self.sync.statuses.iter().next()?.clone();
            if !self.waits_for_service(&first) {
                break first;
            }
            self.sync.statuses.remove(&first);
        };
        let mut checks = Vec::new();
        if !self.sync.is_sent_alone(Entry::Check(first.clone())) {
            let next = self.sync.statuses.iter().take(CHECKS_IN_STEP_MAX).filter(|id| !self.waits_for_service(id));
            checks = self.fitting(next, &self.writer_of_check(&first), 0);
        }
        if checks.is_empty() {
            checks.push(first);
        }
        Some(self.registration(None, checks))
    }

    fn waits_for_service(&self, check: &Id) -> bool {
        let service = self.checks.get(check).map(|entry| Entry::Service(entry.definition.service_id.as_str().into()));
        service.is_some_and(|service| self.sync.backlog.contains(&service))
    }

    /// The checks that are registered together with a service, so that it never appears without them: as many as fit.
    fn checks_with(&self, id: &Id, service: &Service) -> Vec<Id> {
        if self.sync.is_sent_alone(Entry::Service(id.clone())) || self.sync.outdated_services.contains(id) {
            return Vec::new();
        }
        let of_it = self.checks_of.get(id).into_iter().flatten();
        self.fitting(
            of_it.filter(|check| self.sync.dirty_checks.contains(*check)),
            &self.writer_of_service(id),
            service_bytes(service),
        )
    }

    /// The checks that fit into one registration by this writer that already has this many bytes.
    fn fitting<'a>(&self, checks: impl Iterator<Item = &'a Id>, writer: &Writer, mut bytes: usize) -> Vec<Id> {
        let mut fitting = Vec::new();
        let checks = checks.filter(|id| self.writer_of_check(id) == *writer);
        for id in checks.filter(|id| !self.sync.is_sent_alone(Entry::Check((*id).clone()))) {
            bytes += self.checks.get(id).map_or(0, check_bytes);
            if bytes > STEP_BYTES_MAX {
                break;
            }
            fitting.push(id.clone());
        }
        fitting
    }

    fn registration(&mut self, service: Option<Service>, checks: Vec<Id>) -> Step {
        let mut registration = Registration {
            node: self.settings.node.clone(),
            skip_node_update: true,
            service,
            checks: Vec::with_capacity(checks.len()),
        };
        for id in checks {
            self.sync.dirty_checks.remove(&id);
            self.sync.statuses.take(&id);
            self.sync.unsent.remove(&Entry::Check(id.clone()));
            self.timers.clear(&Timer::Output(id.clone()));
            registration.checks.extend(self.checks.get(&id).map(|entry| self.catalog_check(&id, entry)));
        }
        Step::Register(Box::new(registration))
    }

    fn catalog_check(&self, id: &Id, entry: &CheckEntry) -> Check {
        let definition = &entry.definition;
        Check {
            node: self.settings.node.name.clone(),
            id: id.to_string(),
            name: definition.name.clone(),
            status: entry.status,
            notes: definition.notes.clone(),
            output: entry.output.clone(),
            service_id: definition.service_id.clone(),
            kind: definition.check.kind().to_owned(),
            interval: definition.interval_text.clone(),
            timeout: definition.timeout_text.clone(),
            exposed_port: entry.exposed_port.map_or(0, i64::from),
            ..Check::default()
        }
    }
}

/// The approximate size of a check in a registration.
fn check_bytes(entry: &CheckEntry) -> usize {
    let CheckDefinition { id, name, notes, service_id, .. } = &*entry.definition;
    CHECK_BYTES + entry.output.len() + [id, name, notes, service_id].map(String::len).iter().sum::<usize>()
}

/// The approximate size of a service, counting the fields that may be long.
fn service_bytes(service: &Service) -> usize {
    let tags: usize = service.tags.iter().map(String::len).sum();
    let meta: usize = service.meta.iter().map(|(key, value)| key.len() + value.len()).sum();
    let texts = [service.proxy.json(), service.connect.json(), service.ports.json(), service.ai.json()].map(str::len);
    tags + meta + texts.iter().sum::<usize>()
}
