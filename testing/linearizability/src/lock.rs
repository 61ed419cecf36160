//! A key with a lock, used by sessions that come and go. Values are unique, so each value identifies the write that
//! made it.

use super::{Effect, Model};

/// One key, which doesn't exist at first.
#[derive(Clone, Copy, Debug, Default)]
pub struct Lock;

/// A call on the key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockCall {
    /// Read.
    Get,
    /// Write this value, regardless of who holds the lock.
    Put(u64),
    /// Write this value and take the lock.
    Acquire {
        /// The value to write.
        value: u64,
        /// The session that takes the lock.
        session: u64,
    },
    /// Write this value and release the lock.
    Release {
        /// The value to write.
        value: u64,
        /// The session that should hold the lock.
        session: u64,
    },
    /// Delete, regardless of who holds the lock.
    Delete,
    /// The session ends and releases the lock. If a session ends by itself, that is a call without an answer, made at
    /// the earliest moment at which it could have ended.
    SessionEnds {
        session: u64,
        /// Whether the key is deleted with the session that holds its lock.
        deletes: bool,
    },
}

/// The answer to a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockAnswer {
    /// The key's entry, if it exists.
    Entry(Option<Entry>),
    /// Whether the write was carried out, or the end of the session acknowledged.
    Done(bool),
}

/// What a reader of the key sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Entry {
    pub value: u64,
    /// The session that holds the lock.
    pub holder: Option<u64>,
    /// How often the lock was taken since the key was created.
    pub lock_index: u64,
}

/// The state of a key between calls.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct LockState {
    entry: Option<Entry>,
    /// Whether a session ended while holding the lock. If so, its lock delay may refuse others.
    delayed: bool,
    /// The sessions that have ended, in order. They can't take the lock any more.
    ended: Vec<u64>,
}

impl Model for Lock {
    type State = LockState;
    type Call = LockCall;
    type Answer = LockAnswer;

    fn initial(&self) -> LockState {
        LockState::default()
    }

    fn step(&self, state: &LockState, call: &LockCall, answer: Option<&LockAnswer>) -> Option<LockState> {
        let mut after = state.clone();
        let right = match *call {
            LockCall::Get => LockAnswer::Entry(state.entry),
            LockCall::Put(value) => {
                after.entry = Some(state.entry.map_or(Entry::new(value), |entry| Entry { value, ..entry }));
                LockAnswer::Done(true)
            }
            LockCall::Delete => {
                after.entry = None;
                LockAnswer::Done(true)
            }
            // During a lock delay, and for an ended session, a refusal is also correct; then nothing changes.
            LockCall::Acquire { .. } if state.delayed && answer == Some(&LockAnswer::Done(false)) => {
                return Some(after);
            }
            LockCall::Acquire { value, session } => LockAnswer::Done(after.acquire(value, session)),
            LockCall::Release { value, session } => LockAnswer::Done(after.release(value, session)),
            LockCall::SessionEnds { session, deletes } => {
                after.end(session, deletes);
                LockAnswer::Done(true)
            }
        };
        answer.is_none_or(|answer| *answer == right).then_some(after)
    }

    fn effect(&self, call: &LockCall) -> Effect {
        match call {
            LockCall::Get => Effect::Reads,
            _ => Effect::Depends,
        }
    }
}

impl Entry {
    fn new(value: u64) -> Self {
        Self { value, holder: None, lock_index: 0 }
    }
}

impl LockState {
    /// What a reader sees.
    #[cfg(test)]
    pub(super) fn entry(&self) -> Option<Entry> {
        self.entry
    }

    fn acquire(&mut self, value: u64, session: u64) -> bool {
        let entry = self.entry.unwrap_or(Entry::new(value));
        if self.ended.contains(&session) || entry.holder.is_some_and(|holder| holder != session) {
            return false;
        }
        let taken = u64::from(entry.holder.is_none());
        self.entry = Some(Entry { value, holder: Some(session), lock_index: entry.lock_index + taken });
        true
    }

    fn release(&mut self, value: u64, session: u64) -> bool {
        let held = self.entry.filter(|entry| entry.holder == Some(session));
        if let Some(entry) = held {
            self.entry = Some(Entry { value, holder: None, ..entry });
        }
        held.is_some()
    }

    fn end(&mut self, session: u64, deletes: bool) {
        if let Err(place) = self.ended.binary_search(&session) {
            self.ended.insert(place, session);
        }
        if let Some(entry) = self.entry.filter(|entry| entry.holder == Some(session)) {
            self.entry = (!deletes).then_some(Entry { holder: None, ..entry });
            self.delayed = true;
        }
    }
}
