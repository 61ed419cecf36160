//! Parking queries: one task for each query that somebody waits for.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_base::panics::contain;
use quorate_protocol::{Answer, Indexed, Refusal, TooManyWatches, Wait};
use quorate_state::Index;
use tokio::time::Instant;

use super::table::{Entry, Joined, Newest, Waiter};
use crate::reads::asked::{Asked, Evaluated};
use crate::reads::{Reads, evaluation};
use crate::store::watch::{Watch, Woken};

/// How long a query is followed after its last waiter has left. That is longer than a client takes to ask again.
const LINGER: Duration = Duration::from_secs(2);
/// How long to batch changes, per entry of a long summary. Every change in the catalog touches it.
const COLLECT_PER_ENTRY: Duration = Duration::from_micros(2);

/// Parks a query, or finds that the caller's answer is out of date. The node's state must already be as fresh as was
/// asked for.
pub(crate) async fn join(
    node: &Arc<Reads>,
    client: Option<IpAddr>,
    asked: Asked,
    wait: Wait,
) -> Result<Joined, Refusal> {
    if let Some(entry) = node.parked.find(&asked) {
        if asked.query.has_moved_unwatched(&node.store.published(), wait.seen) {
            return Ok(Joined::OldAndUnknown);
        }
        return Ok(enter(node, client, entry, wait, None)?.unwrap_or(Joined::OldAndUnknown));
    }
    let evaluated = evaluation::ready(node, asked).await?;
    let charge = node.parked.charge(client, &evaluated)?;
    // The watch comes first. Any later change is then either seen by the evaluation or wakes the watch.
    let watch = watch(node, &evaluated)?;
    if !node.acl.has_same_permissions(&evaluated.asked.permissions).await {
        return Ok(Joined::OldAndUnknown);
    }
    let (until, answer) = evaluation::answer(node, &evaluated).await?;
    if answer.index > wait.seen {
        return Ok(Joined::Old(answer));
    }
    evaluation::prepare_to_compare(node, &answer).await;
    let mut entries = node.parked.lock();
    // Somebody else may have started following it during this evaluation.
    if let Some(entry) = entries.get(&evaluated.asked).cloned() {
        drop(entries);
        return Ok(enter(node, client, entry, wait, None)?.unwrap_or(Joined::Old(answer)));
    }
    let entry = Entry::new(evaluated, &answer, until, charge);
    let joined = enter(node, client, entry.clone(), wait, Some(&answer))?;
    if let Some(Joined::Waiting(_)) = &joined {
        entries.insert(entry.evaluated.asked.clone(), entry.clone());
        drop(entries);
        node.local.host.spawn(Driver { node: node.clone(), entry, watch }.run());
    }
    Ok(joined.unwrap_or(Joined::Old(answer)))
}

/// Watches what a query depends on.
fn watch(node: &Reads, evaluated: &Evaluated) -> Result<Watch, TooManyWatches> {
    let mut topics = evaluated.asked.topics(&node.store.published());
    loop {
        let watch = node.store.watch(&topics)?;
        // The topics may have changed before the watch was registered.
        let topics_now = evaluated.asked.topics(&node.store.published());
        if topics_now == topics {
            return Ok(watch);
        }
        topics = topics_now;
    }
}

/// Follows one query.
struct Driver {
    node: Arc<Reads>,
    entry: Arc<Entry>,
    watch: Watch,
}

impl Driver {
    async fn run(mut self) {
        let mut deserted_since = None;
        loop {
            if self.entry.waiters.load(Ordering::Acquire) > 0 {
                deserted_since = None;
                tokio::select! {
                    woken = self.watch.changed() => {
                        if !self.follow(woken).await {
                            return;
                        }
                    }
                    () = self.entry.deserted.notified() => {}
                }
                continue;
            }
            let end = *deserted_since.get_or_insert_with(Instant::now) + LINGER;
            match tokio::time::timeout_at(end, self.watch.changed()).await {
                Ok(woken) if self.follow(woken).await => {}
                Err(_) if !self.node.parked.forget(&self.entry) => {}
                _ => return,
            }
        }
    }

    /// Passes a change on to the waiters. Returns false if the query has no answer any more, for example because it has
    /// outgrown what a filter may cost. The waiters then ask again, and each gets its own error.
    async fn follow(&mut self, woken: Woken) -> bool {
        let Ok(Some((until, answer))) = contain(Box::pin(self.evaluate())).await else {
            // The entry doesn't know about this change, so nobody may join it any more.
            self.node.parked.abandon(&self.entry);
            return false;
        };
        let summed_up =
            (matches!(answer.answer, Answer::Summary(_)) && answer.answer.is_long()).then(|| answer.answer.entries());
        self.entry.update(answer, until, woken);
        if let Some(entries) = summed_up {
            tokio::time::sleep(COLLECT_PER_ENTRY * u32::try_from(entries).unwrap_or(u32::MAX)).await;
        }
        true
    }

    /// The current answer, with the index of the state that it comes from.
    async fn evaluate(&mut self) -> Option<(Index, Arc<Indexed>)> {
        if !self.node.acl.has_same_permissions(&self.entry.evaluated.asked.permissions).await {
            return None;
        }
        // If the watch limit is reached, the old topics suffice: nothing that the answer depends on can appear without
        // touching one of them.
        if self.entry.evaluated.asked.topics(&self.node.store.published()) != self.watch.topics()
            && let Ok(watch) = watch(&self.node, &self.entry.evaluated)
        {
            self.watch = watch;
        }
        self.node.store.metrics.parked_evaluated.increment();
        evaluation::next_answer(&self.node, &self.entry.evaluated).await.ok()
    }
}

fn enter(
    node: &Reads,
    client: Option<IpAddr>,
    entry: Arc<Entry>,
    wait: Wait,
    first: Option<&Arc<Indexed>>,
) -> Result<Option<Joined>, Refusal> {
    let permit = node.parked.take_permit_for(client, &entry.evaluated.asked)?;
    let newest = Newest { index: node.store.published().index(), is_leaders: node.role.leads() };
    Ok(Waiter::enter(permit, entry, wait, newest, first))
}
