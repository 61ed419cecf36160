//! Takes back what one command did to keys.

use super::Outcome;
use crate::effects::Effects;
use crate::history::{
    Action, Conflict, Event, Gap, History, KeyChange, Log, Undo, UndoError, UndoPlan, UndoStep, What, overlap,
};
use crate::{Index, Key, KeyEntry, KeyOperation, KeyValue, KeyVerb, State};

impl State {
    /// What taking back a change would do now.
    pub fn plan_undo(&self, history: &History, Undo { index, prefix }: &Undo) -> Result<UndoPlan, UndoError> {
        let horizon = history.horizon(Log::Keys);
        if *index <= horizon.index {
            return Err(UndoError::Forgotten(horizon));
        }
        if *index <= self.restored() {
            return Err(UndoError::Restored(self.restored()));
        }
        let recent = || history.newest_first(Log::Keys).take_while(|entry| entry.index >= *index);
        let mut changes = Vec::new();
        for entry in recent().filter(|entry| entry.index == *index) {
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
        let lacked =
            changes.first().map_or(0, |change| (change.keys_in_command as usize).saturating_sub(changes.len()));
        let missing = if lacked > 0 && may_lack_keys(history, *index, prefix) { lacked } else { 0 };
        let wanted = changes.into_iter().rev().filter(|change| change.key.as_bytes().starts_with(prefix.as_bytes()));
        let mut steps = Vec::from_iter(wanted.map(|change| UndoStep {
            key: change.key.clone(),
            action: change.action,
            old: change.old.clone(),
            conflict: self.conflict(change, *index),
        }));
        // A deleted key has no index that would show that it came back and went again.
        for key in recent().filter(|entry| entry.index > *index).filter_map(|entry| entry.what.key()) {
            if let Ok(position) = steps.binary_search_by(|step| step.key.cmp(key)) {
                steps[position].conflict = Some(Conflict::Changed);
            }
        }
        if steps.is_empty() { Err(UndoError::NotFound) } else { Ok(UndoPlan { steps, missing }) }
    }

    fn conflict(
        &self,
        KeyChange { key, action, old, was_ephemeral, .. }: &KeyChange,
        index: Index,
    ) -> Option<Conflict> {
        let current = self.keys.get(key);
        if current.map(|entry| entry.stamp.modified) != (*action != Action::Deleted).then_some(index) {
            Some(Conflict::Changed)
        } else if current.is_some_and(|entry| entry.session.is_some()) {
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

    pub(super) fn confirm_undo(&self, history: &History, undo: &Undo, keys: usize) -> Outcome<UndoPlan> {
        let plan = self.plan_undo(history, undo).ok().filter(|plan| plan.possible().count() == keys);
        plan.ok_or_else(|| "keys changed while the undo was planned, so nothing was changed; try again".into())
    }

    /// These are ordinary writes with a new index. No key gets a lock, and the count of its locks doesn't go back.
    pub(super) fn undo(&mut self, plan: &UndoPlan, effects: &mut Effects) {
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
    }
}

/// Whether changes to keys with a prefix may have been left out or dropped since an index.
fn may_lack_keys(history: &History, index: Index, prefix: &Key) -> bool {
    let mut later = history.newest_first(Log::Keys).take_while(|entry| entry.index > index);
    history.settings().excluded.iter().any(|excluded| overlap(excluded, prefix).is_some())
        || later.any(|entry| match (&entry.what, entry.what.event()) {
            (What::Key(change), _) => entry.follows_gap && change.key.as_bytes().starts_with(prefix.as_bytes()),
            (_, Some(Event::KeysUnknown(gap, _))) => overlap(gap, prefix).is_some(),
            _ => false,
        })
}

fn differs_only_in_lock(one: &KeyEntry, other: &KeyEntry) -> bool {
    one.session != other.session && one.flags == other.flags && one.value == other.value
}
