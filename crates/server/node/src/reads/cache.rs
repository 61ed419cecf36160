//! A cache of answers, each valid for as long as nothing that it depends on has changed.
//!
//! Each cached answer has a watch on its topics. As long as the watch is quiet the answer is current, and checking that
//! takes one look-up, however large the answer is. Answers that nobody asks for are forgotten.

use std::sync::{Arc, Mutex};

use quorate_base::panics::OrAbort as _;
use quorate_protocol::Indexed;

use super::asked::Asked;
use super::feed::batches::Batches;
use crate::local::generations::Generations;
use crate::store::watch::Watch;

/// An answer's overhead beyond its query and its entries: the watch and the table slot.
const ANSWER_BYTES: usize = 512;
/// Bases get this many times the memory of current answers, so that a summary of 200,000 instances fits.
const BASES_FACTOR: usize = 5;

/// The table of cached answers.
pub(crate) struct AnswerCache {
    current: Mutex<Generations<Asked, Entry>>,
    /// The last answers to expensive queries, current or not. The next answer is an update of the last.
    bases: Mutex<Generations<Asked, Arc<Indexed>>>,
    pub(super) batches: Batches,
}

struct Entry {
    answer: Arc<Indexed>,
    watch: Watch,
}

impl AnswerCache {
    /// Roughly this many bytes of current answers at most; with 0 it keeps nothing.
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self {
            current: Mutex::new(Generations::new(bytes_max)),
            bases: Mutex::new(Generations::new(BASES_FACTOR * bytes_max)),
            batches: Batches::new(bytes_max),
        }
    }

    /// An earlier answer to a query.
    pub(crate) fn base(&self, asked: &Asked) -> Option<Arc<Indexed>> {
        self.bases.lock().or_abort().get(asked).cloned()
    }

    pub(crate) fn set_base(&self, asked: Asked, answer: Arc<Indexed>) {
        let weight = ANSWER_BYTES + asked.weight_bytes() + answer.weight_bytes();
        self.bases.lock().or_abort().insert(asked, answer, weight);
    }

    /// Forgets the answers that nobody has asked for since the last call.
    pub(crate) fn age(&self) {
        self.current.lock().or_abort().age();
        self.bases.lock().or_abort().age();
        self.batches.age();
    }

    /// The cached answer to a query, if nothing has touched it.
    pub(crate) fn get(&self, asked: &Asked) -> Option<Arc<Indexed>> {
        let mut answers = self.current.lock().or_abort();
        let entry = answers.get(asked)?;
        if entry.watch.is_quiet() {
            return Some(entry.answer.clone());
        }
        // While a batch is being published, it is not known yet whether it touches the answer.
        if entry.watch.is_touched() {
            answers.remove(asked);
        }
        None
    }

    /// Caches an answer, unless it was touched since `watch` was registered, which must have been before the answer was
    /// found. Returns whether it was cached.
    pub(crate) fn insert(&self, asked: Asked, answer: Arc<Indexed>, watch: Watch) -> bool {
        let weight = ANSWER_BYTES + asked.weight_bytes() + answer.weight_bytes();
        let mut answers = self.current.lock().or_abort();
        let is_cached = answers.takes(weight) && watch.is_quiet();
        if is_cached {
            answers.insert(asked, Entry { answer, watch }, weight);
        }
        is_cached
    }
}

#[cfg(test)]
mod tests {
    use quorate_state::{Changes, Topic};

    use super::*;
    use crate::store::watch::WatchTable;
    use quorate_protocol::{Answer, Query};
    use quorate_protocol::{Caller, Permissions};

    fn asked(prefix: &str) -> Asked {
        Asked { permissions: Permissions::all(Caller::anonymous()), query: Query::Keys(prefix.into()) }
    }

    fn answer() -> Arc<Indexed> {
        Arc::new(Indexed::new(1, Answer::Keys(Vec::new())))
    }

    #[test]
    fn an_answer_is_cached_until_it_is_touched() {
        let table = WatchTable::new(10);
        let cache = AnswerCache::new(1 << 20);
        let insert = |prefix: &str| {
            let watch = table.register(&[Topic::KeysUnder(prefix.into())]).unwrap();
            cache.insert(asked(prefix), answer(), watch);
        };
        insert("a/");
        insert("b/");
        assert!(cache.get(&asked("a/")).is_some() && cache.get(&asked("b/")).is_some());
        let token = Asked { permissions: Permissions::all(Caller::with_token("secret")), ..asked("a/") };
        assert!(cache.get(&token).is_none(), "callers never share answers");
        table.publish(&Changes::of([Topic::Key("a/1".into())]), || {
            assert!(cache.get(&asked("b/")).is_none(), "it is not known yet what the change touches");
        });
        assert!(cache.get(&asked("a/")).is_none() && cache.get(&asked("b/")).is_some());
        assert_eq!(table.count(), 1, "the watch of a forgotten answer is gone");
    }

    #[test]
    fn the_limit_holds_and_used_answers_stay() {
        const ANSWERS: usize = 40;
        let answer_bytes = ANSWER_BYTES + asked("hot").weight_bytes();
        let table = WatchTable::new(10_000);
        let cache = AnswerCache::new(ANSWERS * answer_bytes);
        let insert = |prefix: &str| {
            cache.insert(asked(prefix), answer(), table.register(&[Topic::KeysUnder(prefix.into())]).unwrap());
        };
        insert("hot");
        for number in 0..1_000 {
            insert(&number.to_string());
            assert!(cache.get(&asked("hot")).is_some(), "{number}");
            assert!(table.count() <= ANSWERS + 2, "{number}: {}", table.count());
        }
        assert!(cache.get(&asked("0")).is_none());
    }

    #[test]
    fn nothing_is_cached_with_a_limit_of_zero() {
        let table = WatchTable::new(10);
        let cache = AnswerCache::new(0);
        cache.insert(asked("a"), answer(), table.register(&[Topic::Nodes]).unwrap());
        assert!(cache.get(&asked("a")).is_none() && table.count() == 0);
    }

    #[test]
    fn long_queries_count_with_their_size() {
        const BYTES_MAX: usize = 1 << 20;
        let table = WatchTable::new(10_000);
        let cache = AnswerCache::new(BYTES_MAX);
        let prefix = "x".repeat(64 << 10);
        for number in 0..100 {
            let prefix = format!("{prefix}{number}");
            cache.insert(asked(&prefix), answer(), table.register(&[Topic::KeysUnder((&*prefix).into())]).unwrap());
        }
        assert!(table.count() * prefix.len() <= BYTES_MAX, "{} are cached", table.count());
    }
}
