//! Aliases of this node: checks that mirror the health of a service of this node, or of the node itself.
//!
//! As in Consul, the node's own checks count for its services. If one of the checks that count is itself an alias, the
//! checks it stands for are evaluated instead of its last status. So an alias never counts for itself, and two that
//! stand for each other pass again once the check that made them critical does.

use std::collections::BTreeSet;

use super::*;
use crate::definition::Check;

/// How many aliases of aliases are followed. Beyond that, the last status of an alias counts.
const DEPTH_MAX: usize = 16;

impl Machine {
    /// Whether a name is that of this node.
    pub(super) fn is_own_node(&self, name: &str) -> bool {
        name.is_empty() || name.eq_ignore_ascii_case(&self.settings.node.name)
    }

    /// Evaluates the aliases that may depend on this service, or on the node for the empty id.
    pub(super) fn refresh_aliases(&mut self, now: u64, service_id: &str) {
        if self.aliases_of.is_empty() || self.sync.is_evaluating {
            return;
        }
        // Setting a status calls this function again; the loop below handles those aliases.
        self.sync.is_evaluating = true;
        let mut done = BTreeSet::new();
        let mut changed: Vec<Id> = vec![service_id.into()];
        while let Some(service_id) = changed.pop() {
            let dependent: Vec<Id> = match &*service_id {
                "" => self.aliases_of.values().flatten().cloned().collect(),
                id => self.aliases_of.get(id).into_iter().flatten().cloned().collect(),
            };
            for alias in dependent {
                if done.insert(alias.clone()) && self.evaluate_alias(now, &alias) {
                    let of = self.checks.get(&alias).map_or("", |entry| &entry.definition.service_id);
                    changed.push(of.into());
                }
            }
        }
        self.sync.is_evaluating = false;
    }

    /// Makes many changes without evaluating aliases. The caller calls [`Self::refresh_aliases`] afterwards.
    pub(super) fn without_aliases(&mut self, change: impl FnOnce(&mut Self)) {
        let before = std::mem::replace(&mut self.sync.is_evaluating, true);
        change(self);
        self.sync.is_evaluating = before;
    }

    /// Sets the status of an alias. Returns whether anything changed.
    pub(super) fn evaluate_alias(&mut self, now: u64, id: &Id) -> bool {
        let Some(entry) = self.checks.get(id) else { return false };
        let (status, output) = self.resolved_health(entry, &mut BTreeSet::new(), 0);
        let is_new = entry.status != status || entry.output != output;
        self.set_status(now, id, status, output);
        is_new
    }

    /// The health of a check; for an alias of this node, that of the checks it stands for. None is visited twice.
    fn resolved_health<'a>(
        &'a self,
        entry: &'a CheckEntry,
        seen: &mut BTreeSet<&'a str>,
        depth: usize,
    ) -> (CheckStatus, String) {
        let alias = match &entry.definition.check {
            Check::Alias(alias) if self.is_own_node(&alias.node) && depth < DEPTH_MAX => alias,
            _ => return (entry.status, entry.output.clone()),
        };
        seen.insert(&entry.definition.id);
        let of_service = (!alias.service_id.is_empty()).then(|| self.checks_of(&alias.service_id));
        let mut found = Vec::new();
        for other in self.checks_of("").chain(of_service.into_iter().flatten()) {
            if !seen.contains(&*other.definition.id) {
                let (status, output) = self.resolved_health(other, seen, depth + 1);
                found.push((&*other.definition.name, status, output));
            }
        }
        let exists = alias.service_id.is_empty() || self.services.contains_key(&*alias.service_id);
        let found = found.iter().map(|(name, status, output)| (*name, *status, &**output));
        health_of(&alias.node, &alias.service_id, exists, found)
    }
}

/// The health that an alias inherits from these checks: that of the first one with the worst status.
pub(crate) fn health_of<'a>(
    node: &str,
    service_id: &str,
    exists: bool,
    checks: impl Iterator<Item = (&'a str, CheckStatus, &'a str)>,
) -> (CheckStatus, String) {
    if !exists {
        return (CheckStatus::Critical, format!("Service {service_id} could not be found on node {node}"));
    }
    let mut found = (CheckStatus::Passing, "No checks found.".to_owned());
    for (name, status, output) in checks {
        if status > found.0 {
            found = (status, format!("Aliased check {name:?} failing: {output}"));
        } else if status == CheckStatus::Passing && found.0 == CheckStatus::Passing {
            found.1 = "All checks passing.".to_owned();
        }
    }
    found
}
