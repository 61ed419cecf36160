//! Takes back a change to a token, a policy, a role or a binding rule.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Outcome;
use super::acl::touch;
use crate::effects::Effects;
use crate::history::{AclBefore, AclUndoPlan, Action, Conflict, Entry, Event, History, Log, UndoError};
use crate::{AclEntry, AclId, Index, Link, Secret, State};

impl State {
    /// What taking back the change with this index would do now.
    pub fn plan_acl_undo(&self, history: &History, index: Index) -> Result<AclUndoPlan, UndoError> {
        let entries = Vec::from_iter(history.entries_at(Log::Acl, index));
        let Some((entry, Some(Event::Acl { id, name, action, before }))) =
            entries.last().map(|it| (it, it.what.event()))
        else {
            return Err(UndoError::NotFound);
        };
        if index <= self.restored() {
            return Err(UndoError::Restored(self.restored()));
        }
        let current = self.acl.get(id);
        let is_global = before.entry.as_ref().or(current.as_ref()).is_none_or(AclEntry::is_global);
        let lacks_secret = matches!(id, AclId::Token(_)) && self.acl.deleted.secrets.get(&index).is_none();
        let conflict = if is_global && self.has_read_only_acls() {
            Some(Conflict::ReadOnly)
        } else if !is_as_left(history, entry, current.as_ref()) {
            Some(Conflict::Changed)
        } else if entries.len() > 1 {
            // Only expiries, copies and the deletion of an auth method change several.
            Some(Conflict::NoOldValue)
        } else if *action == Action::Created {
            self.acl.dependents_of(id).next().map(|_| Conflict::InUse)
        } else {
            (before.entry.is_none() || *action == Action::Deleted && lacks_secret).then_some(Conflict::NoOldValue)
        };
        Ok(AclUndoPlan { id: id.clone(), name: name.clone(), action: *action, before: before.clone(), conflict })
    }

    /// Carries out a plan by the rules of any other write. A token gets its secret back.
    pub(super) fn undo_acl(&mut self, plan: Option<AclUndoPlan>, index: Index, effects: &mut Effects) -> Outcome {
        let plan = plan.filter(|plan| plan.conflict.is_none());
        let AclUndoPlan { id, action, before: AclBefore { entry, linked_from }, .. } =
            plan.ok_or("the entry changed while the undo was planned, so nothing was changed; try again")?;
        let Some(mut entry) = entry else { return self.delete_acl(&id, effects) };
        if action != Action::Deleted {
            return self.update_acl(entry, effects).map(drop);
        }
        if let (AclEntry::Token(token), Some(secret)) = (&mut entry, self.acl.deleted.secrets.get(&index)) {
            Arc::make_mut(token).secret = secret.clone();
        }
        let created = entry.stamp().created;
        let mut entry = self.create_acl(entry, effects)?;
        // It is the same entry as before, also to the undo of an earlier change.
        entry.stamp_mut().created = created;
        Arc::make_mut(&mut self.acl).put(entry);
        linked_from.iter().for_each(|holder| self.link_again(holder, &id, index, effects));
        for (target, lost_at) in
            self.history.iter().flat_map(|history| missed_links(history, &id, index)).collect::<Vec<_>>()
        {
            self.link_again(&id, &target, lost_at, effects);
        }
        Ok(())
    }

    /// Gives a token or a role the link back that it lost at an index, unless it is a different one by now.
    fn link_again(&mut self, holder: &AclId, target: &AclId, lost_at: Index, effects: &mut Effects) {
        if self.acl.get(target).is_none() || self.acl.is_linked(holder, target) {
            return;
        }
        let Some(mut entry) = self.acl.get(holder).filter(|entry| entry.stamp().created < lost_at) else { return };
        match (target, entry.grants_mut()) {
            (AclId::Policy(id), Some(grants)) => grants.policies.push(Link::to(*id)),
            (AclId::Role(id), Some(grants)) => grants.roles.push(Link::to(*id)),
            _ => return,
        }
        // Other datacenters copy what has a new stamp.
        entry.stamp_mut().modified = effects.index;
        Arc::make_mut(&mut self.acl).put(entry);
        touch(holder, effects);
    }
}

/// The policies and roles that an entry lost before it was deleted at an index, and that came back while it was gone.
/// Each has the index at which it was lost.
fn missed_links(history: &History, holder: &AclId, deleted_at: Index) -> Vec<(AclId, Index)> {
    let mut returned = BTreeSet::new();
    let mut missed = Vec::new();
    for entry in history.newest_first(Log::Acl) {
        let Some(Event::Acl { id, action, before, .. }) = entry.what.event() else { continue };
        if entry.index > deleted_at && *action == Action::Created {
            returned.insert(id);
        } else if entry.index < deleted_at && returned.remove(id) && before.linked_from.contains(holder) {
            missed.push((id.clone(), entry.index));
        }
    }
    missed
}

/// Whether an ACL entry is as a change left it, whatever happened in between.
fn is_as_left(history: &History, change: &Entry, current: Option<&AclEntry>) -> bool {
    let Some(current) = current else { return change.what.action() == Some(Action::Deleted) };
    let mut comparable = current.clone();
    if let AclEntry::Token(token) = &mut comparable {
        Arc::make_mut(token).secret = Secret::default();
    }
    let mut later = history.newest_first(Log::Acl).take_while(|later| later.index > change.index);
    current.stamp().modified == change.index
        || later.any(|later| match later.what.event() {
            Some(Event::Acl { before: AclBefore { entry: Some(left), .. }, .. }) => {
                left.stamp().modified == change.index && left.is_same_as(&comparable)
            }
            _ => false,
        })
}
