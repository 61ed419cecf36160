//! The index of the last answer to each recent query. No stale answer may be older.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Mutex;

use quorate_base::panics::OrAbort as _;
use quorate_protocol::Query;
use quorate_state::Index;

/// A query is remembered until at least this many others were answered. All of them take about a megabyte.
const QUERIES_MAX: usize = 16_384;

/// Indices by the hash of their query, in two generations. The first is the newer one.
type Tables = [BTreeMap<u64, Index>; 2];

#[derive(Default)]
pub(crate) struct Marks(Mutex<Tables>);

/// What was known about a query before it was sent.
#[derive(Clone, Copy)]
pub(crate) struct Mark {
    hash: u64,
    /// The index of its last answer, or 0.
    pub(crate) index: Index,
}

impl Marks {
    pub(crate) fn of(&self, query: &Query) -> Mark {
        let hasher = BuildHasherDefault::<DefaultHasher>::new();
        // A subscription stays the same while its cursor moves.
        let hash = if let Query::Changes(it) = query { hasher.hash_one(it.lists()) } else { hasher.hash_one(query) };
        Mark { hash, index: self.0.lock().or_abort().iter().find_map(|table| table.get(&hash).copied()).unwrap_or(0) }
    }

    /// Records an answer. An index below the mark must come from the leader: the cluster is new and its indices have
    /// started over.
    pub(crate) fn note(&self, before: Mark, index: Index) {
        let [newer, older] = &mut *self.0.lock().or_abort();
        if newer.len() >= QUERIES_MAX {
            *older = std::mem::take(newer);
        }
        let known = newer.entry(before.hash).or_insert_with(|| older.remove(&before.hash).unwrap_or(0));
        *known = if index < before.index { index } else { index.max(*known) };
    }
}
