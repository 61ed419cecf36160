//! Makes every batch: once for all subscribers that have the same lists, rules and rows.
//!
//! **Invariant:** lists have the same rows for as long as they have the same index. So a batch suits every subscriber
//! whose lists go from the same index to the same index, whatever its cursor is.
//!
//! **Invariant:** batches wait in queues of their own. However many subscribers a change wakes, none is refused for
//! that, and other expensive requests wait only for the few batches that are running.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use arc_swap::ArcSwap;
use quorate_base::panics::OrAbort as _;
use quorate_protocol::feed::Cursor;
use quorate_protocol::{Evaluator, Indexed, Query, Refusal};
use quorate_state::{Index, State};
use tokio::sync::OnceCell;
use tokio::time::Instant;

use crate::local::generations::Generations;
use crate::local::workers::Permits;
use crate::reads::asked::{Asked, Evaluated};
use crate::reads::{Reads, evaluation};

/// What a batch takes besides its query and its rows.
const BATCH_BYTES: usize = 512;
/// Short batches get this many times the memory of long ones, so that a starting fleet finds the snapshots of all its
/// services. Long ones count as memory held for clients.
const SHORT_FACTOR: usize = 8;
/// How long a batch is given out. Servers must still be able to continue at its cursor after a long wait.
const SHARED_FOR: Duration = Duration::from_mins(1);
/// Enough for subscribers that have missed a few different changes.
const VARIANTS_MAX: usize = 8;

/// The last snapshot and the last delta of each subscription.
pub(crate) struct Batches {
    entries: Mutex<Generations<Key, Entry>>,
    /// Subscribers that start over must not delay those that are current.
    snapshots: Permits,
    deltas: Permits,
    patterns: Permits,
}

#[derive(PartialEq, Eq, Hash)]
struct Key {
    lists: Vec<Query>,
    /// The whole digest: the one in a cursor is short enough to be forged.
    rules: Option<[u8; 32]>,
    learns_of_hidden: bool,
    is_snapshot: bool,
}

#[derive(Clone)]
struct Entry {
    /// `None` for a snapshot.
    from: Option<Index>,
    to: Index,
    /// When the first batch up to `to` was asked for, and on which state.
    since: (Instant, Cursor),
    batch: Arc<OnceCell<Arc<Indexed>>>,
    variants: Arc<Variants>,
    /// For the next requests of these subscribers.
    evaluator: Arc<Evaluator>,
}

impl Entry {
    /// Whether its cursors are worth giving out. A server that installs a Raft snapshot forgets its history.
    fn is_recent(&self, state: &State) -> bool {
        let (time, position) = self.since;
        time.elapsed() < SHARED_FOR && position.is_known_to(state)
    }

    fn weight_bytes(&self, asked: &Asked) -> usize {
        let batches: usize = self.variants.0.load().iter().map(|(_, weight)| weight).sum();
        BATCH_BYTES + asked.weight_bytes() + self.evaluator.weight_bytes() + batches
    }
}

/// The latest different batches up to one index, with their weights. Subscribers that resume have different cursors
/// for the same rows.
#[derive(Default)]
struct Variants(ArcSwap<Vec<(Arc<Indexed>, usize)>>);

impl Variants {
    /// An earlier batch with the same content, so that it is rendered only once, or else this one.
    fn intern(&self, answer: Arc<Indexed>) -> Arc<Indexed> {
        let known = self.0.load_full();
        if let Some((same, _)) = known.iter().find(|(other, _)| have_same_content(other, &answer)) {
            return same.clone();
        }
        let factor = if answer.answer.is_long() { SHORT_FACTOR } else { 1 };
        // Its rows count, because it keeps them alive after they are deleted.
        let weight = (factor * answer.weight_bytes()).max(answer.answer.bytes());
        let all = std::iter::once((answer.clone(), weight)).chain(known.iter().cloned());
        self.0.store(Arc::new(all.take(VARIANTS_MAX).collect()));
        answer
    }
}

fn have_same_content(one: &Indexed, other: &Indexed) -> bool {
    let (Ok(first), Ok(second)) = (one.answer.batch(), other.answer.batch()) else { return false };
    one.index == other.index && first.is_snapshot == second.is_snapshot && first.patches == second.patches
}

impl Key {
    fn of(Asked { permissions, query }: &Asked) -> Self {
        Self {
            lists: query.lists().to_vec(),
            rules: permissions.rules_digest().copied(),
            learns_of_hidden: permissions.learns_of_hidden(),
            is_snapshot: query.cursor().is_none(),
        }
    }
}

impl Batches {
    pub(crate) fn new(bytes_max: usize) -> Self {
        let entries = Mutex::new(Generations::new(SHORT_FACTOR * bytes_max));
        Self { entries, snapshots: Permits::default(), deltas: Permits::default(), patterns: Permits::default() }
    }

    /// Forgets the batches that nobody has asked for since the last call.
    pub(crate) fn age(&self) {
        self.entries.lock().or_abort().age();
    }

    /// The place of the batch between two indices of the lists. It replaces that of any other indices.
    fn entry(&self, evaluated: &Evaluated, state: &State, from: Option<Index>, to: Index) -> Entry {
        let asked = &evaluated.asked;
        let key = Key::of(asked);
        let mut entries = self.entries.lock().or_abort();
        let entry = match entries.get(&key).filter(|known| known.to == to && known.is_recent(state)) {
            Some(known) if known.from != from => Entry { from, batch: Arc::default(), ..known.clone() },
            Some(known) => return known.clone(),
            None => Entry {
                from,
                to,
                since: (Instant::now(), Cursor::of(state)),
                batch: Arc::default(),
                variants: Arc::default(),
                evaluator: evaluated.evaluator.clone(),
            },
        };
        entries.insert(key, entry.clone(), entry.weight_bytes(asked));
        entry
    }

    /// Counts what a subscription's entry holds now.
    fn weigh(&self, asked: &Asked) {
        let key = Key::of(asked);
        let mut entries = self.entries.lock().or_abort();
        if let Some(entry) = entries.remove(&key) {
            let weight = entry.weight_bytes(asked);
            entries.insert(key, entry, weight);
        }
    }
}

/// Shares a delta that was edited for one subscriber with those that got the same edit.
pub(super) async fn intern(reads: &Reads, asked: &Asked, answer: Arc<Indexed>) -> Result<Arc<Indexed>, Refusal> {
    let batches = &reads.cache.batches;
    let entry = batches.entries.lock().or_abort().get(&Key::of(asked)).cloned();
    // An empty batch is sent for its cursor.
    let Some(entry) = entry.filter(|_| answer.answer.entries() > 0) else { return Ok(answer) };
    let is_long = answer.answer.is_long();
    let answer = reads.workers.queue_if_long(is_long, &batches.deltas, move || entry.variants.intern(answer)).await;
    batches.weigh(asked);
    answer
}

/// Compiles a subscription's filters, unless that was done for its last batch.
pub(super) async fn compile(reads: &Reads, asked: Asked) -> Result<Evaluated, Refusal> {
    let batches = &reads.cache.batches;
    if !asked.query.has_patterns() {
        return Evaluated::new(asked);
    }
    let known = batches.entries.lock().or_abort().get(&Key::of(&asked)).map(|entry| entry.evaluator.clone());
    match known {
        Some(evaluator) => Ok(Evaluated { asked, evaluator }),
        None => reads.workers.queue_if_long(true, &batches.patterns, move || Evaluated::new(asked)).await?,
    }
}

/// The batch after a subscriber's cursor, or its snapshot.
pub(crate) async fn current(reads: &Arc<Reads>, asked: Asked) -> Result<Arc<Indexed>, Refusal> {
    next(reads, &compile(reads, asked).await?, None).await
}

/// The next batch of a subscriber. `lists_index` is the index that its lists had at its cursor, if that is known. All
/// whom a change wakes agree on it.
pub(super) async fn next(
    reads: &Arc<Reads>,
    evaluated: &Evaluated,
    lists_index: Option<Index>,
) -> Result<Arc<Indexed>, Refusal> {
    if lists_index.is_some() {
        let answer = shared(reads, evaluated, lists_index).await?;
        // One subscriber's old cursor must not make the others start over.
        if !answer.answer.batch()?.is_snapshot {
            return Ok(answer);
        }
    }
    shared(reads, evaluated, evaluated.asked.query.cursor().map(|cursor| cursor.index)).await
}

async fn shared(reads: &Arc<Reads>, evaluated: &Evaluated, from: Option<Index>) -> Result<Arc<Indexed>, Refusal> {
    let asked = &evaluated.asked;
    let batches = &reads.cache.batches;
    let queue = if from.is_none() { &batches.snapshots } else { &batches.deltas };
    let to = asked.query.index(&reads.store.published());
    if from >= Some(to) {
        // Nothing has changed, so all that matters is a new cursor.
        return evaluation::batch(reads, evaluated, queue, |answer| answer).await;
    }
    let entry = batches.entry(evaluated, &reads.store.published(), from, to);
    let evaluate = || async {
        reads.store.metrics.feed_evaluated.increment();
        let variants = entry.variants.clone();
        let answer = evaluation::batch(reads, evaluated, queue, move |answer| variants.intern(answer)).await;
        batches.weigh(asked);
        answer
    };
    entry.batch.get_or_try_init(evaluate).await.cloned()
}

#[cfg(test)]
mod tests {
    use quorate_acl::{Authorizer, DefaultPolicy};
    use quorate_protocol::{Bearer, Caller, Held, Permissions};
    use quorate_state::{Changes, Command, Operation};

    use super::*;

    fn asked(caller: Caller, prefix: &str, cursor: &str) -> Evaluated {
        let query = Query::Keys(prefix.into()).changes_after(cursor.parse().ok()).unwrap();
        Evaluated::new(Asked { permissions: Permissions::all(caller), query }).unwrap()
    }

    /// A state that knows no history before this hour.
    fn state_at(hour: u64) -> State {
        let mut state = State::new();
        let command = Command::new(hour * 3_600_000, Operation::Reap(0));
        state.apply(10 * hour, command, &mut Changes::default());
        state
    }

    #[test]
    fn a_snapshot_is_not_given_out_with_a_cursor_that_the_server_would_refuse() {
        let batches = Batches::new(1 << 20);
        let batch = |hour| batches.entry(&asked(Caller::anonymous(), "web", ""), &state_at(hour), None, 9).batch;
        assert!(Arc::ptr_eq(&batch(1), &batch(1)));
        assert!(!Arc::ptr_eq(&batch(1), &batch(2)));
    }

    #[test]
    fn a_delta_is_shared_across_tokens_and_cursors_but_not_across_lists_indices_or_rules() {
        let is_shared = |other: &Evaluated, from, to| {
            let batches = Batches::new(1 << 20);
            let first = batches.entry(&asked(Caller::with_token("a"), "web", "6"), &state_at(1), Some(5), 9);
            Arc::ptr_eq(&first.batch, &batches.entry(other, &state_at(1), from, to).batch)
        };
        let other = asked(Caller::with_token("b"), "web", "7");
        assert!(is_shared(&other, Some(5), 9));
        for (from, to) in [(None, 9), (Some(4), 9), (Some(5), 10)] {
            assert!(!is_shared(&other, from, to), "{from:?} to {to}");
        }
        assert!(!is_shared(&asked(Caller::with_token("a"), "db", "6"), Some(5), 9));
        assert!(!is_shared(&asked(Caller::anonymous(), "web", "6"), Some(5), 9));
        let authorizer = Arc::new(Authorizer::new(std::iter::empty(), DefaultPolicy::Deny));
        let held = Held { bearer: Bearer::Unknown, expires_ms: None, digest: [1; 32], authorizer };
        let permissions = Permissions::new(Caller::with_token("a"), Arc::new(held));
        assert!(!is_shared(&Evaluated::new(Asked { permissions, ..other.asked }).unwrap(), Some(5), 9));
    }
}
