//! Takes back what one command did to keys, or all that has happened to them since.
//!
//! A key can go back if it has the value that the command left it with, whatever happened in between. So changes can be
//! taken back one after the other, newest first.

use std::collections::{BTreeMap, BTreeSet};

use super::Outcome;
use crate::effects::Effects;
use crate::history::{
    Action, Conflict, Event, Gap, History, KeyChange, Log, Moment, PastError, Undo, UndoError, UndoPlan, UndoStep,
    What, overlap,
};
use crate::{Index, Key, KeyEntry, KeyOperation, KeyValue, KeyVerb, State};

impl State {
    /// What taking back a change would do now.
    pub fn plan_undo(&self, history: &History, Undo { index, prefix }: &Undo) -> Result<UndoPlan, UndoError> {
        let changes = self.changes_at(history, *index, prefix)?;
        let left = values_left(history, *index, &changes);
        let mut steps = Vec::new();
        // The keys outside the prefix that stay deleted.
        let mut stranded = Vec::new();
        for (change, left) in changes.iter().zip(left) {
            let current = self.keys.get(&change.key).map(|entry| &**entry);
            let is_untouched = current.is_some_and(|entry| entry.stamp.modified == *index);
            let is_known = change.old.is_some() || change.action == Action::Created;
            if !is_untouched && is_known && content(current) == content(change.old.as_deref()) {
                continue;
            }
            if !has_prefix(&change.key, prefix) {
                stranded.extend((change.action == Action::Deleted).then_some(change.old.as_deref()));
                continue;
            }
            let is_as_left = match change.action {
                Action::Deleted => current.is_none(),
                _ => is_untouched || left.is_some() && content(current) == content(left),
            };
            let conflict = if is_as_left { self.obstacle(change) } else { Some(Conflict::Changed) };
            steps.push(UndoStep { key: change.key.clone(), action: change.action, old: change.old.clone(), conflict });
        }
        let lacked =
            changes.first().map_or(0, |change| (change.keys_in_command as usize).saturating_sub(changes.len()));
        stranded.extend((lacked > 0).then_some(None));
        self.spare_only_copies(&mut steps, stranded);
        let missing = if lacked > 0 && may_lack_keys(history, *index, prefix) { lacked } else { 0 };
        Ok(UndoPlan { steps, missing })
    }

    /// What a command did to keys, in their order. At least one has the prefix.
    pub(super) fn changes_at<'a>(
        &self,
        history: &'a History,
        index: Index,
        prefix: &Key,
    ) -> Result<Vec<&'a KeyChange>, UndoError> {
        let mut entries = history.entries_at(Log::Keys, index).peekable();
        let horizon = history.horizon(Log::Keys);
        if index <= horizon.index && entries.peek().is_none() {
            return Err(UndoError::Forgotten(horizon));
        }
        if index <= self.restored() {
            return Err(UndoError::Restored(self.restored()));
        }
        let mut changes = Vec::new();
        for entry in entries {
            match (&entry.what, entry.what.event()) {
                (What::Key(change), _) => changes.push(change),
                (_, Some(Event::KeysUnknown(gap, Gap::TooLarge(keys)))) => {
                    return Err(
                        overlap(gap, prefix).map_or(UndoError::NotFound, |it| UndoError::TooLarge(it.clone(), *keys))
                    );
                }
                _ => {}
            }
        }
        changes.reverse();
        if changes.iter().any(|change| has_prefix(&change.key, prefix)) {
            Ok(changes)
        } else {
            Err(UndoError::NotFound)
        }
    }

    /// What is in the way of a key that is as the change left it.
    pub(super) fn obstacle(&self, KeyChange { key, action, old, was_ephemeral, .. }: &KeyChange) -> Option<Conflict> {
        let current = self.keys.get(key);
        if current.is_some_and(|entry| entry.session.is_some()) {
            Some(Conflict::Locked)
        } else if *was_ephemeral {
            Some(Conflict::Ephemeral)
        } else if old.is_none() && *action != Action::Created {
            Some(Conflict::NoOldValue)
        } else if current.zip(old.as_ref()).is_some_and(|(now, old)| differs_only_in_lock(now, old)) {
            Some(Conflict::OnlyLock)
        } else {
            let write = KeyOperation { key: key.clone(), verb: KeyVerb::Delete };
            self.check_writable(&write).err().map(|_| Conflict::ReadOnly)
        }
    }

    /// A change that deleted some keys and wrote others may have been a move. If a deleted key doesn't come back, the
    /// key that may have its value now must stay. `stranded` has the old values of such keys besides those of the steps,
    /// with `None` for unknown ones.
    fn spare_only_copies(&self, steps: &mut [UndoStep], stranded: Vec<Option<&KeyEntry>>) {
        let deletions = |is_blocked: bool| {
            let steps =
                steps.iter().filter(move |it| it.action == Action::Deleted && it.conflict.is_some() == is_blocked);
            steps.map(|step| step.old.as_deref())
        };
        let stranded = BTreeSet::from_iter(stranded.into_iter().chain(deletions(true)).map(content));
        if stranded.is_empty() {
            return;
        }
        let returning = BTreeSet::from_iter(deletions(false).map(content));
        let is_only_copy = |step: &UndoStep| {
            let value = content(self.keys.get(&step.key).map(|entry| &**entry));
            // A new key may have got the value in a different form.
            let may_be_rewritten = step.action == Action::Created && !returning.contains(&value);
            step.conflict.is_none() && value.is_some() && (stranded.contains(&value) || may_be_rewritten)
        };
        let spared = Vec::from_iter(steps.iter().map(is_only_copy));
        for (step, _) in steps.iter_mut().zip(spared).filter(|(_, is_spared)| *is_spared) {
            step.conflict = Some(Conflict::OnlyCopy);
        }
    }

    /// What putting the keys with a prefix back to an index would do now.
    pub fn plan_revert(&self, history: &History, Undo { index, prefix }: &Undo) -> Result<UndoPlan, PastError> {
        let past = self.keys_at(history, prefix, Moment::Index(*index))?;
        let ephemeral =
            BTreeSet::from_iter(history.entries_after(Log::Keys, *index).filter_map(|entry| match &entry.what {
                What::Key(change) if change.was_ephemeral => Some(&change.key),
                _ => None,
            }));
        let mut then = BTreeMap::from_iter(self.keys.under(prefix).map(|(key, _)| (key, None)));
        then.extend(past.unknown_keys.iter().map(|key| (key, None)));
        then.extend(past.entries.iter().map(|(key, entry)| (key, Some(entry))));
        let steps = then.into_iter().filter_map(|(key, old)| {
            let current = self.keys.get(key).map(|entry| &**entry);
            let is_in_gap = || past.unknown_prefixes.iter().any(|gap| has_prefix(key, gap));
            let is_known = old.is_some() || !past.unknown_keys.contains(key) && !is_in_gap();
            if is_known && content(current) == content(old.map(|entry| &**entry)) {
                return None;
            }
            let action = match (old, current) {
                (None, Some(_)) if is_known => Action::Created,
                (_, Some(_)) => Action::Changed,
                (_, None) => Action::Deleted,
            };
            let was_ephemeral = old.is_some_and(|old| old.session.is_some()) && ephemeral.contains(key);
            let change = KeyChange { key: key.clone(), action, old: old.cloned(), was_ephemeral, keys_in_command: 0 };
            let conflict = self.obstacle(&change);
            Some(UndoStep { key: change.key, action, old: change.old, conflict })
        });
        let mut steps = Vec::from_iter(steps);
        let gap = |key: &Key| UndoStep {
            key: key.clone(),
            action: Action::Deleted,
            old: None,
            conflict: Some(Conflict::Gap),
        };
        steps.extend(past.unknown_prefixes.iter().map(gap));
        self.spare_only_copies(&mut steps, Vec::new());
        Ok(UndoPlan { steps, missing: 0 })
    }

    /// Carries out a plan, if this many of its steps are possible. These are ordinary writes with a new index. No key
    /// gets a lock, and the count of its locks doesn't go back.
    pub(super) fn undo(&mut self, plan: Option<UndoPlan>, keys: usize, effects: &mut Effects) -> Outcome {
        let plan = plan.filter(|plan| plan.possible().count() == keys);
        let plan = plan.ok_or("keys changed while the undo was planned, so nothing was changed; try again")?;
        for step in plan.possible() {
            let Some(old) = &step.old else {
                self.delete(&step.key, effects);
                continue;
            };
            let current = self.keys.get(&step.key).cloned();
            let lock_index = old.lock_index.max(current.as_ref().map_or(0, |it| it.lock_index));
            let value = KeyValue { value: old.value.clone(), flags: old.flags };
            self.write(step.key.clone(), value, current, None, lock_index, effects);
        }
        Ok(())
    }
}

/// For each change of a command, the entry that it wrote, if a later change has replaced that and kept it.
fn values_left<'a>(history: &'a History, index: Index, changes: &[&KeyChange]) -> Vec<Option<&'a KeyEntry>> {
    let mut left = vec![None; changes.len()];
    for entry in history.entries_after(Log::Keys, index) {
        if let What::Key(KeyChange { key, old: Some(old), .. }) = &entry.what
            && old.stamp.modified == index
            && let Ok(position) = changes.binary_search_by(|change| change.key.cmp(key))
        {
            left[position] = Some(&**old);
        }
    }
    left
}

/// Whether changes to keys with a prefix may have been left out or dropped since an index.
fn may_lack_keys(history: &History, index: Index, prefix: &Key) -> bool {
    index <= history.horizon(Log::Keys).index
        || history.settings().excluded.iter().any(|excluded| overlap(excluded, prefix).is_some())
        || history.entries_after(Log::Keys, index).any(|entry| match (&entry.what, entry.what.event()) {
            (What::Key(change), _) => entry.follows_gap && has_prefix(&change.key, prefix),
            (_, Some(Event::KeysUnknown(gap, _))) => overlap(gap, prefix).is_some(),
            _ => false,
        })
}

pub(super) fn has_prefix(key: &Key, prefix: &Key) -> bool {
    key.as_bytes().starts_with(prefix.as_bytes())
}

/// What an undo puts back of an entry.
fn content(entry: Option<&KeyEntry>) -> Option<(&[u8], u64)> {
    entry.map(|entry| (&*entry.value, entry.flags))
}

fn differs_only_in_lock(one: &KeyEntry, other: &KeyEntry) -> bool {
    one.session != other.session && content(Some(one)) == content(Some(other))
}
