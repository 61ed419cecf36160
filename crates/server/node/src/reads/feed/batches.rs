//! Makes every batch: once for all subscribers that have the same lists, rules and rows.
//!
//! **Invariant:** lists have the same rows for as long as they have the same index. So a batch suits every subscriber
//! whose lists go from the same index to the same index, whatever its cursor is.
//!
//! **Invariant:** batches wait in queues of their own. However many subscribers a change wakes, none is refused for
//! that, and other expensive requests wait only for the few batches that are running.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use arc_swap::ArcSwapOption;
use quorate_base::panics::OrAbort as _;
use quorate_protocol::{Evaluator, Indexed, Query, Refusal};
use quorate_state::Index;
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
    /// When the first batch up to `to` was asked for.
    since: Instant,
    batch: Arc<OnceCell<Arc<Indexed>>>,
    /// The last batch up to `to`, from any index. Subscribers that resume have different cursors for the same rows.
    last: Arc<ArcSwapOption<Indexed>>,
    evaluator: Arc<OnceCell<Arc<Evaluator>>>,
}

impl Entry {
    fn new(from: Option<Index>, to: Index, evaluator: Arc<OnceCell<Arc<Evaluator>>>) -> Self {
        Self { from, to, since: Instant::now(), batch: Arc::default(), last: Arc::default(), evaluator }
    }

    /// The memory of what it has taken over from the entry before it. The rows are estimated.
    fn inherited_bytes(&self) -> usize {
        self.evaluator.get().map_or(0, |it| it.weight_bytes())
            + self.last.load().as_ref().map_or(0, |it| it.weight_bytes())
    }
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
    fn entry(&self, asked: &Asked, from: Option<Index>, to: Index) -> Entry {
        let key = Key::of(asked);
        let mut entries = self.entries.lock().or_abort();
        let entry = match entries.get(&key) {
            Some(known) if known.to != to || known.since.elapsed() >= SHARED_FOR => {
                Entry::new(from, to, known.evaluator.clone())
            }
            Some(known) if known.from != from => Entry { from, batch: Arc::default(), ..known.clone() },
            Some(known) => return known.clone(),
            None => Entry::new(from, to, Arc::default()),
        };
        entries.insert(key, entry.clone(), BATCH_BYTES + asked.weight_bytes() + entry.inherited_bytes());
        entry
    }

    /// Counts a finished batch, which keeps `row_bytes` of rows alive after they are deleted.
    fn weigh(&self, evaluated: &Evaluated, entry: &Entry, answer: &Indexed, row_bytes: usize) {
        let factor = if answer.answer.is_long() { SHORT_FACTOR } else { 1 };
        let weight = BATCH_BYTES + evaluated.weight_bytes() + factor * answer.weight_bytes().max(row_bytes);
        let key = Key::of(&evaluated.asked);
        let mut entries = self.entries.lock().or_abort();
        if entries.get(&key).is_some_and(|current| Arc::ptr_eq(&current.batch, &entry.batch)) {
            entries.insert(key, entry.clone(), weight);
        }
    }
}

/// The batch after a subscriber's cursor, or its snapshot.
pub(crate) async fn next(reads: &Arc<Reads>, asked: &Asked) -> Result<Arc<Indexed>, Refusal> {
    shared(reads, asked, asked.query.cursor().map(|cursor| cursor.index)).await
}

/// The batch for a subscriber whose lists had this index at its cursor. All whom a change wakes agree on it.
pub(super) async fn next_from(reads: &Arc<Reads>, asked: &Asked, lists_index: Index) -> Result<Arc<Indexed>, Refusal> {
    let answer = shared(reads, asked, Some(lists_index)).await?;
    // One subscriber's old cursor must not make the others start over.
    if answer.answer.batch()?.is_snapshot { next(reads, asked).await } else { Ok(answer) }
}

async fn shared(reads: &Arc<Reads>, asked: &Asked, from: Option<Index>) -> Result<Arc<Indexed>, Refusal> {
    let batches = &reads.cache.batches;
    let queue = if from.is_none() { &batches.snapshots } else { &batches.deltas };
    let to = asked.query.index(&reads.store.published());
    if from >= Some(to) {
        // Nothing has changed, so all that matters is a new cursor.
        let evaluated = compiled(reads, asked, &OnceCell::new()).await?;
        return evaluation::batch(reads, &evaluated, queue, |answer| answer).await;
    }
    let entry = batches.entry(asked, from, to);
    let evaluate = || async {
        reads.store.metrics.feed_evaluated.increment();
        let evaluated = compiled(reads, asked, &entry.evaluator).await?;
        let last = entry.last.clone();
        let finish = move |answer: Arc<Indexed>| (answer.answer.bytes(), deduplicated(&last, answer));
        let (row_bytes, answer) = evaluation::batch(reads, &evaluated, queue, finish).await?;
        batches.weigh(&evaluated, &entry, &answer, row_bytes);
        Ok::<_, Refusal>(answer)
    };
    entry.batch.get_or_try_init(evaluate).await.cloned()
}

/// Compiles a subscription's filters, unless that was done for an earlier batch.
async fn compiled(reads: &Reads, asked: &Asked, known: &OnceCell<Arc<Evaluator>>) -> Result<Evaluated, Refusal> {
    let compile = || async {
        let own = asked.clone();
        let compile = move || Evaluated::new(own).map(|evaluated| evaluated.evaluator);
        reads.workers.queue_if_long(asked.query.has_patterns(), &reads.cache.batches.patterns, compile).await?
    };
    let evaluator = known.get_or_try_init(compile).await?.after(asked.query.cursor());
    Ok(Evaluated { asked: asked.clone(), evaluator: Arc::new(evaluator.ok_or_else(Refusal::wrong_reply)?) })
}

/// The last batch if it has the same rows, so that they are rendered only once. Otherwise this one becomes the last.
fn deduplicated(last: &ArcSwapOption<Indexed>, answer: Arc<Indexed>) -> Arc<Indexed> {
    if let Some(last) = last.load_full()
        && let (Ok(old), Ok(new)) = (last.answer.batch(), answer.answer.batch())
        && (last.index, old.is_snapshot, &old.patches) == (answer.index, new.is_snapshot, &new.patches)
    {
        return last;
    }
    last.store(Some(answer.clone()));
    answer
}

#[cfg(test)]
mod tests {
    use quorate_acl::{Authorizer, DefaultPolicy};
    use quorate_protocol::{Bearer, Caller, Held, Permissions};

    use super::*;

    fn asked(caller: Caller, prefix: &str, cursor: &str) -> Asked {
        let query = Query::Keys(prefix.into()).changes_after(cursor.parse().ok()).unwrap();
        Asked { permissions: Permissions::all(caller), query }
    }

    #[test]
    fn a_delta_is_shared_across_tokens_and_cursors_but_not_across_lists_indices_or_rules() {
        let is_shared = |other: &Asked, from, to| {
            let batches = Batches::new(1 << 20);
            let first = batches.entry(&asked(Caller::with_token("a"), "web", "6"), Some(5), 9);
            Arc::ptr_eq(&first.batch, &batches.entry(other, from, to).batch)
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
        assert!(!is_shared(&Asked { permissions, ..other }, Some(5), 9));
    }
}
