//! Writing keys and taking their locks.

use std::sync::Arc;

use crate::effects::Effects;
use crate::history::{Event, LockLoss};
use crate::{
    FORMAT_OF_ROLLBACKS, Index, Key, KeyEntry, KeyOperation, KeyValue, KeyVerb, Refusal, Response, SessionId,
    SessionReference, Stamp, State,
};

/// The entry that a key has after a conditional write; `None` if the condition did not hold.
type Written = Option<Arc<KeyEntry>>;

impl State {
    /// Applies a single verb, outside a transaction.
    pub(super) fn apply_key(&mut self, operation: KeyOperation, effects: &mut Effects) -> Response {
        if let Err(refusal) = self.check_writable(&operation) {
            return Response::Refused(refusal);
        }
        let KeyOperation { key, verb } = operation;
        if key.as_bytes().is_empty() && verb != KeyVerb::DeleteTree {
            return refused(MISSING_KEY);
        }
        let written = match verb {
            KeyVerb::Set(value) => {
                self.set(key, value, effects);
                return Response::Flag(true);
            }
            KeyVerb::Cas(value, index) => self.cas(key, value, index, effects),
            KeyVerb::Lock(value, session) => {
                if self.is_delayed(&key) {
                    return Response::Flag(false);
                }
                match self.holder(&session) {
                    Ok(holder) => self.lock(key, value, holder, effects),
                    Err(refusal) => return Response::Refused(refusal),
                }
            }
            KeyVerb::Unlock(value, session) => match self.holder(&session) {
                Ok(holder) => self.unlock(key, value, holder, effects),
                // A session that has ended holds nothing: to its client, the lock is as lost as if somebody else had
                // taken it.
                Err(Refusal::InvalidSession(_)) => None,
                Err(refusal) => return Response::Refused(refusal),
            },
            KeyVerb::Delete => {
                self.delete(&key, effects);
                return Response::Flag(true);
            }
            KeyVerb::DeleteCas(index) => return Response::Flag(self.delete_cas(&key, index, effects)),
            KeyVerb::DeleteTree => {
                self.delete_tree(&key, effects);
                return Response::Flag(true);
            }
            KeyVerb::Get
            | KeyVerb::GetOrEmpty
            | KeyVerb::GetTree
            | KeyVerb::CheckIndex(_)
            | KeyVerb::CheckSession(_)
            | KeyVerb::CheckNotExists => return refused("verbs that only read are allowed only in a transaction"),
        };
        Response::Flag(written.is_some())
    }

    /// Writes a key unconditionally. The lock and its index stay as they are.
    pub(super) fn set(&mut self, key: Key, value: KeyValue, effects: &mut Effects) -> Arc<KeyEntry> {
        let old = self.keys.get(&key).cloned();
        let (session, lock_index) = lock_of(old.as_deref());
        self.write(key, value, old, session, lock_index, effects)
    }

    /// Writes a key if it was last changed at `index`, or if it doesn't exist and `index` is 0.
    pub(super) fn cas(&mut self, key: Key, value: KeyValue, index: Index, effects: &mut Effects) -> Written {
        let old = self.keys.get(&key).cloned();
        if old.as_ref().map_or(0, |old| old.stamp.modified) != index {
            return None;
        }
        let (session, lock_index) = lock_of(old.as_deref());
        Some(self.write(key, value, old, session, lock_index, effects))
    }

    /// Writes a key and takes its lock, unless a different session holds it. The lock index grows each time the lock
    /// changes hands.
    pub(super) fn lock(&mut self, key: Key, value: KeyValue, session: SessionId, effects: &mut Effects) -> Written {
        let old = self.keys.get(&key).cloned();
        let (holder, lock_index) = lock_of(old.as_deref());
        let lock_index = match holder {
            Some(holder) if holder == session => lock_index,
            Some(_) => return None,
            // A restore may bring any number. One that can't grow stays as it is: that is no reason to refuse a write.
            None => lock_index.saturating_add(1),
        };
        self.keys.end_delay(&key);
        Some(self.write(key, value, old, Some(session), lock_index, effects))
    }

    /// Writes a key and releases its lock, if the session holds it.
    pub(super) fn unlock(&mut self, key: Key, value: KeyValue, session: SessionId, effects: &mut Effects) -> Written {
        let old = self.keys.get(&key).cloned();
        match lock_of(old.as_deref()) {
            (Some(holder), lock_index) if holder == session => {
                if let Some(old) = old.as_deref().filter(|_| self.follows(FORMAT_OF_ROLLBACKS)) {
                    self.start_lock_delay(key.clone(), self.delay_after_releasing(old, &value));
                }
                Some(self.write(key, value, old, None, lock_index, effects))
            }
            _ => None,
        }
    }

    pub(super) fn delete(&mut self, key: &Key, effects: &mut Effects) {
        let Some(old) = self.keys.get(key).cloned() else { return };
        if let Some(session) = old.session.and_then(|id| self.sessions.get(id)) {
            effects.note(|| Event::of_lock(key, session, LockLoss::KeyDeleted));
        }
        if self.follows(FORMAT_OF_ROLLBACKS) {
            self.start_lock_delay(key.clone(), self.delay_after_deleting(key, &old));
        }
        self.keys.delete(key, effects.index);
        effects.key(key.clone(), Some(old));
    }

    /// Deletes a key if it was last changed at `index`. A key that doesn't exist counts as deleted.
    pub(super) fn delete_cas(&mut self, key: &Key, index: Index, effects: &mut Effects) -> bool {
        match self.keys.get(key) {
            Some(old) if old.stamp.modified != index => return false,
            Some(_) => self.delete(key, effects),
            None => {}
        }
        true
    }

    /// Deletes all keys with this prefix.
    pub(super) fn delete_tree(&mut self, prefix: &Key, effects: &mut Effects) {
        let keys: Vec<Key> = self.keys.under(prefix).map(|(key, _)| key.clone()).collect();
        for key in &keys {
            self.delete(key, effects);
        }
    }

    /// Takes a key's lock away from the session that holds it.
    pub(super) fn release(&mut self, key: &Key, effects: &mut Effects) {
        if let Some(old) = self.keys.get(key).cloned() {
            let mut entry = KeyEntry::clone(&old);
            entry.session = None;
            entry.stamp.modified = effects.index;
            self.keys.put(key.clone(), Arc::new(entry));
            effects.key(key.clone(), Some(old));
        }
    }

    /// Whether a key can't be locked yet because of a lock delay.
    pub(super) fn is_delayed(&self, key: &Key) -> bool {
        self.keys.delayed_until(key) > self.header.clock_ms
    }

    /// The session that a lock verb names.
    pub(super) fn holder(&self, session: &SessionReference) -> Result<SessionId, Refusal> {
        if session.0.is_empty() {
            return Err(Refusal::Invalid("missing session".to_owned()));
        }
        let known = session.id().filter(|id| self.sessions.get(*id).is_some());
        known.ok_or_else(|| Refusal::InvalidSession(session.0.clone()))
    }

    /// Replaces `old` with a new entry, unless the two are the same.
    pub(super) fn write(
        &mut self,
        key: Key,
        value: KeyValue,
        old: Option<Arc<KeyEntry>>,
        session: Option<SessionId>,
        lock_index: Index,
        effects: &mut Effects,
    ) -> Arc<KeyEntry> {
        let KeyValue { value, flags } = value;
        let mut stamp = Stamp { created: effects.index, modified: effects.index };
        if let Some(old) = &old {
            let unchanged = old.flags == flags && old.session == session && old.lock_index == lock_index;
            if unchanged && old.value == value {
                return old.clone();
            }
            stamp.created = old.stamp.created;
        }
        let entry = Arc::new(KeyEntry { value, flags, session, lock_index, stamp });
        self.keys.put(key.clone(), entry.clone());
        effects.key(key, old);
        entry
    }
}

/// Who holds the lock of a key, and how often it was taken.
fn lock_of(entry: Option<&KeyEntry>) -> (Option<SessionId>, Index) {
    entry.map_or((None, 0), |entry| (entry.session, entry.lock_index))
}

/// The error for a verb without a key.
pub(super) const MISSING_KEY: &str = "Must provide key";

fn refused(reason: &str) -> Response {
    Response::Refused(Refusal::Invalid(reason.to_owned()))
}
