//! Writes and removes checks, and ends the sessions of those that turn critical.

use std::sync::Arc;

use crate::apply::Outcome;
use crate::effects::{Aspect, Effects};
use crate::history::{Event, LockLoss};
use crate::tables::fold;
use crate::{Check, CheckStatus, Stamp, State, Topic};

impl State {
    /// Writes a check of an existing node, or of an existing service on it. If the check is critical, the sessions that
    /// depend on it end.
    pub(super) fn put_check(&mut self, mut check: Check, effects: &mut Effects) -> Outcome {
        if check.node.is_empty() || check.id.is_empty() {
            return Err("failed health check lookup: index error: object is missing a value for this index".into());
        }
        if self.node(&check.node).is_none() {
            return Err("Missing node registration".into());
        }
        if !check.service_id.is_empty() {
            let service = self.service_on(&check.node, &check.service_id);
            let service = service.ok_or_else(|| "Missing service registration".to_owned())?;
            check.service_name.clone_from(&service.name);
            check.service_tags.clone_from(&service.tags);
        }
        if check.status == CheckStatus::Critical {
            self.end_sessions_depending_on(&check.node, &check.id, LockLoss::check_failed, effects);
        }
        check.stamp = Stamp { created: effects.index, modified: effects.index };
        let old = self.check(&check.node, &check.id);
        self.note_status(&check, old.map(|old| old.status), Some(check.status), effects);
        if let Some(old) = old {
            if same(&check, old) {
                return Ok(());
            }
            check.stamp.created = old.stamp.created;
            self.touch_check(old, effects);
        }
        self.touch_check(&check, effects);
        self.catalog.put_check(Arc::new(check));
        Ok(())
    }

    /// Changes only the status of a stored check. It ends no session.
    pub(super) fn set_check_status(&mut self, old: &Check, status: CheckStatus, effects: &mut Effects) {
        if old.status != status {
            let check = Check { status, stamp: Stamp { modified: effects.index, ..old.stamp }, ..old.clone() };
            self.note_status(&check, Some(old.status), Some(status), effects);
            self.touch_check(old, effects);
            self.touch_check(&check, effects);
            self.catalog.put_check(Arc::new(check));
        }
    }

    /// Removes a check if it exists. The sessions that depend on it end.
    pub(super) fn remove_check(&mut self, node: &str, id: &str, effects: &mut Effects) {
        let Some(check) = self.check(node, id).cloned() else { return };
        self.touch_check(&check, effects);
        self.note_status(&check, Some(check.status), None, effects);
        self.catalog.remove_check(node, id);
        self.end_sessions_depending_on(node, id, LockLoss::check_removed, effects);
    }

    /// Records that a check appears, changes or goes. A check of the node itself affects every service on it.
    fn touch_check(&self, check: &Check, effects: &mut Effects) {
        effects.touch(Topic::Checks);
        effects.touch(Topic::ChecksIn(check.status));
        effects.touch(Topic::node_checks(&check.node));
        if !check.service_name.is_empty() {
            effects.touch(Topic::health(&check.service_name));
        }
        if check.service_id.is_empty()
            && let Some(node) = self.node(&check.node)
        {
            effects.touch_services_on(node, Aspect::Checks);
        } else if let Some(service) = self.service_on(&check.node, &check.service_id) {
            // The service may have been renamed since the check was registered.
            self.touch_instance(service, Aspect::Checks, effects);
        }
    }

    /// Adds a new status to the history. A check that doesn't exist counts as passing.
    fn note_status(&self, check: &Check, from: Option<CheckStatus>, to: Option<CheckStatus>, effects: &mut Effects) {
        if from.unwrap_or(CheckStatus::Passing) != to.unwrap_or(CheckStatus::Passing) {
            effects.note(|| Event::of_check(check, from, to, self.acl.chosen_secrets().collect()));
        }
    }
}

/// Whether a registration would change nothing.
fn same(new: &Check, old: &Check) -> bool {
    if fold(&new.node) != fold(&old.node) {
        return false;
    }
    let as_old = Check { node: old.node.clone(), stamp: old.stamp, ..new.clone() };
    as_old == *old
}
