//! A lock is never held twice. From the moment a client is granted it until that client starts to release it, nobody
//! else is granted it, and no two commands under one lock ever run at once. And while a key exists, no two holders have the same lock index.

use std::collections::BTreeMap;

use quorate_state::{Key, SessionId};

use super::{Property, View};

#[derive(Default)]
pub(super) struct LockHolders {
    /// By key, its creation index and its lock index.
    by_lock_index: BTreeMap<(Key, u64, u64), SessionId>,
    holds_checked: usize,
}

impl Property for LockHolders {
    fn check(&mut self, view: &View<'_>) -> Result<(), String> {
        for server in view.servers {
            for (key, entry) in server.inside.state.keys_under(b"lock/") {
                let Some(session) = entry.session else { continue };
                let term = (key.clone(), entry.stamp.created, entry.lock_index);
                let holder = *self.by_lock_index.entry(term).or_insert(session);
                if holder != session {
                    return Err(format!("{key:?} was held by {holder} and by {session} at {}", entry.lock_index));
                }
            }
        }
        let holds = view.accounts.holds();
        for (position, hold) in holds.iter().enumerate().skip(self.holds_checked) {
            let overlaps = |other: &&crate::clients::Hold| {
                other.key == hold.key
                    && other.client != hold.client
                    && other.until.is_none_or(|until| until > hold.from)
            };
            if let Some(other) = holds[..position].iter().find(overlaps) {
                return Err(format!("{} is held by {} while {} holds it", hold.key, hold.client, other.client));
            }
        }
        self.holds_checked = holds.len();
        Ok(())
    }
}
