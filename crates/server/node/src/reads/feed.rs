//! The change feed on a server. docs/internals/change-feed.md has the design.
//!
//! A subscriber that waits is a watch and a cursor. Nothing is queued for it.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_protocol::feed::Batch;
use quorate_protocol::{Answer, Answered, Ask, Consistency, Indexed, Query, Refusal, Reply, Request, Served};
use quorate_state::Index;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::asked::{Asked, Evaluated};
use super::blocking::{Ended, while_fresh};
use super::{Reads, evaluation};
use crate::routing::LeaderWait;
use crate::store::watch::{Watch, Woken};

/// Answers a [`Query::Changes`].
pub(super) async fn ask(
    reads: &Arc<Reads>,
    request: &Request,
    ask: &Ask,
    leader_wait: LeaderWait,
) -> Result<Served, Refusal> {
    let consistency = ask.consistency;
    // A subscriber never goes back in time. If it is ahead of the leader, too, it comes from a different cluster.
    let is_ahead = ask.query.cursor().is_some_and(|cursor| cursor.is_ahead_of(&reads.store.published()));
    let needed = if is_ahead && consistency != Consistency::Consistent { Consistency::Default } else { consistency };
    let freshness = reads.role.ready(needed, leader_wait).await?;
    let asked = reads.asked(&request.caller, ask.query.clone()).await?;
    let Some(wait) = ask.wait.filter(|_| asked.query.cursor().is_some()) else {
        return Ok(Served::Now(counted(reads, reads.answer(asked, freshness).await?.into_answered()?)));
    };
    let deadline = Instant::now() + while_fresh(wait, consistency, freshness).at_most;
    let permit = reads.parked.take_permit_for(request.client, &asked)?;
    let evaluated = evaluation::ready(reads, asked).await?;
    let charge = reads.parked.charge(request.client, &evaluated)?;
    let mut subscriber = Box::new(Subscriber {
        reads: reads.clone(),
        // The watch comes first. Any later change is then either seen by an evaluation or wakes the watch.
        watch: reads.store.watch(&evaluated.asked.topics(&reads.store.published()))?,
        nudges: reads.parked.nudges(),
        evaluated,
        lists_index: None,
        filtered: BTreeMap::new(),
    });
    Ok(Served::Later(Box::pin(async move {
        let _held = (permit, charge);
        let ended = subscriber.wait(deadline).await?;
        // Boxed, so that this future takes no memory during the long wait.
        Box::pin(subscriber.reply(ended, consistency, leader_wait)).await
    })))
}

/// A cached snapshot with a new cursor, because its own may be too old to continue at.
pub(super) fn cached_snapshot(reads: &Reads, asked: &Asked) -> Option<Arc<Indexed>> {
    let state = reads.store.snapshot();
    let cached = reads.cache.batches.get(asked, None, asked.query.index(&state))?;
    let renew = |batch: &mut Batch| {
        if !batch.cursor.is_ahead_of(&state) {
            batch.cursor = batch.cursor.moved_to(&state);
        }
    };
    edited(&cached, renew).ok()
}

/// Keeps a batch for other subscribers. It is copied, because the original counts as memory held for clients.
pub(super) fn share(reads: &Reads, asked: &Asked, from: Option<Index>, answer: &Indexed) -> Result<(), Refusal> {
    reads.cache.batches.insert(asked, from, edited(answer, |_| {})?);
    Ok(())
}

struct Subscriber {
    reads: Arc<Reads>,
    /// Its cursor moves past the changes that the subscriber doesn't get, so each is looked at once.
    evaluated: Evaluated,
    /// The index that the lists had at the cursor. `None` if they had already changed when the subscriber came.
    lists_index: Option<Index>,
    watch: Watch,
    nudges: watch::Receiver<()>,
    /// What the skipped batches said about hidden rows, by the position of the list.
    filtered: BTreeMap<usize, bool>,
}

impl Subscriber {
    async fn wait(&mut self, deadline: Instant) -> Result<Ended, Refusal> {
        loop {
            if let Some(ended) = Box::pin(self.evaluate()).await? {
                return Ok(ended);
            }
            let is_over = tokio::select! {
                biased;
                () = sleep_until(deadline) => true,
                _ = self.nudges.changed() => true,
                woken = self.watch.changed() => woken == Woken::Replaced,
            };
            // One change may wake ten thousand subscribers, who must not delay a heartbeat.
            self.reads.role.require_server()?.gate.pass().await?;
            if is_over {
                return Ok(Ended::Nothing);
            }
        }
    }

    /// `None` if the wait goes on.
    async fn evaluate(&mut self) -> Result<Option<Ended>, Refusal> {
        if !self.reads.acl.has_same_permissions(&self.evaluated.asked.permissions).await {
            return Ok(Some(Ended::Nothing));
        }
        let query = &self.evaluated.asked.query;
        let index = query.index(&self.reads.store.published());
        if query.cursor().is_some_and(|cursor| index <= cursor.index) {
            self.lists_index = Some(index);
            return Ok(None);
        }
        let answer = next_batch(&self.reads, &self.evaluated, self.lists_index, index).await?;
        let batch = answer.answer.batch()?;
        if !batch.is_empty() {
            return Ok(Some(Ended::News(answer)));
        }
        self.skip(batch, answer.index);
        Ok(None)
    }

    fn skip(&mut self, batch: &Batch, lists_index: Index) {
        // Only a running evaluation shares the evaluator.
        let Some(evaluator) = Arc::get_mut(&mut self.evaluated.evaluator) else { return };
        for query in [&mut evaluator.query, &mut self.evaluated.asked.query] {
            if let Query::Changes(subscription) = query {
                subscription.cursor = Some(batch.cursor);
            }
        }
        self.lists_index = Some(lists_index);
        let patches = batch.patches.iter().enumerate();
        self.filtered.extend(patches.filter_map(|(position, patch)| Some((position, patch.is_filtered?))));
    }

    async fn reply(
        self: Box<Self>,
        ended: Ended,
        consistency: Consistency,
        wait: LeaderWait,
    ) -> Result<Reply, Refusal> {
        let Self { reads, evaluated, filtered, .. } = *self;
        let reply = reads.answer_after_wait(evaluated.asked, consistency, 0, ended, wait).await?;
        let mut answered = reply.into_answered()?;
        if !filtered.is_empty() && !answered.content().batch()?.is_snapshot {
            answered.answer = edited(&answered.answer, |batch| {
                for (position, patch) in batch.patches.iter_mut().enumerate() {
                    patch.is_filtered = patch.is_filtered.or(filtered.get(&position).copied());
                }
            })?;
        }
        counted(&reads, answered)
    }
}

/// The batch after a subscriber's cursor. Of those whom a change wakes, the first evaluates it for the others.
async fn next_batch(
    reads: &Arc<Reads>,
    evaluated: &Evaluated,
    from: Option<Index>,
    to: Index,
) -> Result<Arc<Indexed>, Refusal> {
    if from.is_some()
        && let Some(answer) = reads.cache.batches.get(&evaluated.asked, from, to)
    {
        return Ok(answer);
    }
    let (_, answer) = evaluation::answer(reads, evaluated).await?;
    // One subscriber's old cursor must not make the others start over.
    if from.is_some() && !answer.answer.batch()?.is_snapshot {
        share(reads, &evaluated.asked, from, &answer)?;
    }
    Ok(answer)
}

/// An answer with a changed copy of its batch. The written rows are shared.
fn edited(answer: &Indexed, edit: impl FnOnce(&mut Batch)) -> Result<Arc<Indexed>, Refusal> {
    let mut batch = Box::new(answer.answer.batch()?.clone());
    edit(&mut batch);
    Ok(Arc::new(Indexed::new(answer.index, Answer::Changes(batch))))
}

fn counted(reads: &Reads, answered: Answered) -> Result<Reply, Refusal> {
    match answered.content().batch()?.is_snapshot {
        true => reads.store.metrics.feed_snapshots.increment(),
        false => reads.store.metrics.feed_deltas.increment(),
    }
    Ok(Reply::Answered(Answered { is_shared: false, ..answered }))
}
