//! However a lock is taken from its holder, nobody else gets it until the holder has had time to stop.
//!
//! A semaphore is a convention among clients: each contender holds a key of its own, and one more key lists the sessions
//! that have a slot. `quorate lock` waits for the delays of both before it takes a slot.

use std::sync::Arc;

use memchr::memmem;

use crate::{Key, KeyEntry, KeyValue, LOCK_FLAGS, LOCK_RUNNING, LOCK_STOPPED, SEMAPHORE_FLAGS, SEMAPHORE_KEY, State};

impl State {
    pub(super) fn start_lock_delay(&mut self, key: Key, delay_ms: u64) {
        if delay_ms > 0 {
            self.keys.delay(key, self.header.clock_ms.saturating_add(delay_ms));
        }
    }

    /// The clients that use the flags of locks and semaphores never delete what they hold. Others do, to release it, and
    /// so get no delay.
    pub(super) fn delay_after_deleting(&self, key: &Key, entry: &KeyEntry) -> u64 {
        let of_slot = |(key, entry): (&Key, &KeyEntry)| self.has_slot(key, entry).then(|| self.delay_of(entry));
        match (entry.flags, key.as_bytes().strip_suffix(SEMAPHORE_KEY.as_bytes())) {
            (LOCK_FLAGS, _) => self.delay_of(entry),
            (SEMAPHORE_FLAGS, None) => of_slot((key, entry)).unwrap_or(0),
            (SEMAPHORE_FLAGS, Some(folder)) => {
                self.keys_under(folder).filter_map(|(key, entry)| of_slot((key, entry))).max().unwrap_or(0)
            }
            _ => 0,
        }
    }

    /// Anybody who can read a lock can release it with its holder's session. Only the value shows that it was somebody else.
    pub(super) fn delay_after_releasing(&self, entry: &KeyEntry, written: &KeyValue) -> u64 {
        let is_taken_away = *entry.value == *LOCK_RUNNING && *written.value != *LOCK_STOPPED;
        if is_taken_away { self.delay_of(entry) } else { 0 }
    }

    /// Delays the locks and slots that were held in the state that this one replaces, and are not any more.
    pub(super) fn delay_locks_of(&mut self, old: &Self) {
        let clock_ms = self.header.clock_ms;
        let running = old.keys.delays().map(|(key, until_ms)| (key.clone(), until_ms.saturating_sub(clock_ms)));
        let mut delays = Vec::from_iter(running);
        for (key, held) in old.held_keys() {
            let now = self.keys.get(key).cloned();
            let is_lost = now.as_ref().is_none_or(|now| now.session != held.session);
            if old.has_slot(key, held) && (is_lost || !self.has_slot(key, held)) {
                delays.push((list_beside(key), old.delay_of(held)));
            }
            if is_lost {
                delays.push((key.clone(), old.delay_of(held)));
            }
            // An earlier holder doesn't get it back either.
            if let Some(now) = now.filter(|_| is_lost) {
                self.keys.put(key.clone(), Arc::new(KeyEntry { session: None, ..KeyEntry::clone(&now) }));
            }
        }
        for (key, delay_ms) in delays {
            let is_free = self.keys.get(&key).is_none_or(|entry| entry.session.is_none());
            if is_free && self.keys.delayed_until(&key) < clock_ms.saturating_add(delay_ms) {
                self.start_lock_delay(key, delay_ms);
            }
        }
    }

    /// Between two terms, the clock jumps by as much as the leaders' wall clocks differ. That is no time in which a
    /// former holder could have stopped, so it doesn't count.
    pub(super) fn postpone_lock_delays(&mut self, term_start_ms: u64) {
        let clock_ms = self.header.clock_ms;
        if term_start_ms <= clock_ms {
            return;
        }
        let running = self.keys.delays().filter(|(_, until_ms)| **until_ms > clock_ms);
        for (key, left_ms) in Vec::from_iter(running.map(|(key, until_ms)| (key.clone(), until_ms - clock_ms))) {
            self.keys.delay(key, term_start_ms.saturating_add(left_ms));
        }
    }

    /// The lock delay of an entry's holder; 0 without one.
    fn delay_of(&self, entry: &KeyEntry) -> u64 {
        entry.session.and_then(|id| self.sessions.get(id)).map_or(0, |session| session.lock_delay_ms())
    }

    /// Whether this is a contender's key, and its semaphore lists its holder.
    fn has_slot(&self, key: &Key, entry: &KeyEntry) -> bool {
        let Some(session) = entry.session.filter(|_| entry.flags == SEMAPHORE_FLAGS) else { return false };
        let list = self.keys.get(&list_beside(key));
        list.is_some_and(|list| memmem::find(&list.value, session.to_string().as_bytes()).is_some())
    }
}

/// The key that lists the holders of a contender's semaphore.
fn list_beside(contender: &Key) -> Key {
    let name = contender.as_bytes();
    let folder = &name[..memchr::memrchr(b'/', name).map_or(0, |slash| slash + 1)];
    Key::from(&*[folder, SEMAPHORE_KEY.as_bytes()].concat())
}
