//! The last snapshot and the last delta of each subscription to services, for other subscribers with the same rules.
//!
//! **Invariant:** lists have the same rows for as long as they have the same index. So a batch suits every subscriber
//! whose lists go from the same index to the same index, whatever its cursor is.

use std::sync::{Arc, Mutex};

use quorate_base::panics::OrAbort as _;
use quorate_protocol::{Indexed, Query};
use quorate_state::Index;

use super::asked::Asked;
use crate::local::generations::Generations;

/// What a batch takes besides its query and its rows.
const BATCH_BYTES: usize = 512;

pub(super) struct Batches(Mutex<Generations<Key, Entry>>);

#[derive(PartialEq, Eq, Hash)]
struct Key {
    lists: Vec<Query>,
    /// The whole digest: the one in a cursor is short enough to be forged.
    rules: Option<[u8; 32]>,
    learns_of_hidden: bool,
    is_snapshot: bool,
}

struct Entry {
    from: Option<Index>,
    answer: Arc<Indexed>,
}

impl Key {
    /// `None` for keys, whose batches would keep large values alive.
    fn of(Asked { permissions, query }: &Asked, from: Option<Index>) -> Option<Self> {
        let has_keys = query.lists().iter().any(|list| matches!(list, Query::Keys(_)));
        (!has_keys).then(|| Self {
            lists: query.lists().to_vec(),
            rules: permissions.rules_digest().copied(),
            learns_of_hidden: permissions.learns_of_hidden(),
            is_snapshot: from.is_none(),
        })
    }
}

impl Batches {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self(Mutex::new(Generations::new(bytes_max)))
    }

    /// The batch between two indices of the lists. A snapshot has no `from`.
    pub(super) fn get(&self, asked: &Asked, from: Option<Index>, to: Index) -> Option<Arc<Indexed>> {
        let key = Key::of(asked, from)?;
        let mut batches = self.0.lock().or_abort();
        batches.get(&key).filter(|it| it.from == from && it.answer.index == to).map(|it| it.answer.clone())
    }

    pub(super) fn insert(&self, asked: &Asked, from: Option<Index>, answer: Arc<Indexed>) {
        let Some(key) = Key::of(asked, from) else { return };
        let weight = BATCH_BYTES + asked.weight_bytes() + answer.weight_bytes();
        self.0.lock().or_abort().insert(key, Entry { from, answer }, weight);
    }

    /// Forgets the batches that nobody has asked for since the last call.
    pub(super) fn age(&self) {
        self.0.lock().or_abort().age();
    }
}

#[cfg(test)]
mod tests {
    use quorate_acl::{Authorizer, DefaultPolicy};
    use quorate_protocol::{Answer, Bearer, Caller, HealthQuery, Held, Permissions};

    use super::*;

    fn asked(caller: Caller, service: &str, cursor: &str) -> Asked {
        let list = Query::Health(HealthQuery { service: service.into(), ..HealthQuery::default() }.into());
        Asked { permissions: Permissions::all(caller), query: list.changes_after(cursor.parse().ok()).unwrap() }
    }

    #[test]
    fn a_delta_is_shared_across_tokens_and_cursors_but_not_across_lists_indices_or_rules() {
        let batches = Batches::new(1 << 20);
        let delta = Arc::new(Indexed::new(9, Answer::Health(Vec::new())));
        batches.insert(&asked(Caller::with_token("a"), "web", "6"), Some(5), delta.clone());
        let other = asked(Caller::with_token("b"), "web", "7");
        assert!(Arc::ptr_eq(&batches.get(&other, Some(5), 9).unwrap(), &delta));
        for (from, to) in [(None, 9), (Some(4), 9), (Some(5), 10)] {
            assert!(batches.get(&other, from, to).is_none(), "{from:?} to {to}");
        }
        assert!(batches.get(&asked(Caller::with_token("a"), "db", "6"), Some(5), 9).is_none());
        assert!(batches.get(&asked(Caller::anonymous(), "web", "6"), Some(5), 9).is_none());
        let authorizer = Arc::new(Authorizer::new(std::iter::empty(), DefaultPolicy::Deny));
        let held = Held { bearer: Bearer::Unknown, expires_ms: None, digest: [1; 32], authorizer };
        let permissions = Permissions::new(Caller::with_token("a"), Arc::new(held));
        assert!(batches.get(&Asked { permissions, ..other }, Some(5), 9).is_none());
    }
}
