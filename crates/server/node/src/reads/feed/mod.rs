//! The change feed on a server. docs/internals/change-feed.md has the design.
//!
//! A subscriber that waits is a watch and a cursor. Nothing is queued for it.

pub(super) mod batches;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_protocol::feed::{Batch, Cursor};
use quorate_protocol::{Answer, Answered, Ask, Consistency, Indexed, Query, Refusal, Reply, Request, Served};
use quorate_state::Index;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::Reads;
use super::asked::Evaluated;
use super::blocking::{Ended, while_fresh};
use crate::routing::LeaderWait;
use crate::store::watch::{Watch, Woken};

/// The memory of each list but the first: its watch, its copies and its place in a batch.
const LIST_BYTES: usize = 1 << 10;
/// The most memory that a filter takes: its compiled patterns, their caches and its terms.
const FILTER_BYTES_MAX: usize = 3 * quorate_filter::COMPILED_BYTES_MAX;
/// No rate limit counts the changes that a subscriber doesn't get. So after one of those, it lets changes collect for
/// this long for each list but the first. That is a thousand times what looking at a list takes.
const COLLECT_PER_LIST: Duration = Duration::from_micros(500);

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
    let floor = Floor { index: ask.query.cursor().map_or(0, |it| it.index), now: Cursor::of(&reads.store.published()) };
    let asked = reads.asked(&request.caller, ask.query.clone()).await?;
    let Some(wait) = ask.wait.filter(|_| asked.query.cursor().is_some()) else {
        return Ok(Served::Now(finish(reads, floor, reads.answer(asked, freshness).await?.into_answered()?)));
    };
    let deadline = Instant::now() + while_fresh(wait, consistency, freshness).at_most;
    if asked.query.has_patterns() {
        // A stream that is refused asks again and again, so that must be decided before its patterns are compiled.
        let filters = asked.query.lists().iter().filter(|list| list.has_patterns()).count();
        drop(reads.parked.charge_bytes(request.client, &asked, filters * FILTER_BYTES_MAX)?);
    }
    let permit = reads.parked.take_permit_for(request.client, &asked)?;
    let evaluated = batches::compile(reads, asked).await?;
    let bytes = evaluated.weight_bytes() + LIST_BYTES * (ask.query.lists().len() - 1);
    let charge = reads.parked.charge_bytes(request.client, &evaluated.asked, bytes)?;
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
        Box::pin(subscriber.reply(ended, floor, consistency, leader_wait)).await
    })))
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
            if let Some(ended) = Box::pin(self.evaluate(deadline)).await? {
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
    async fn evaluate(&mut self, deadline: Instant) -> Result<Option<Ended>, Refusal> {
        if !self.reads.acl.has_same_permissions(&self.evaluated.asked.permissions).await {
            return Ok(Some(Ended::Nothing));
        }
        let query = &self.evaluated.asked.query;
        let index = query.index(&self.reads.store.published());
        if query.cursor().is_some_and(|cursor| index <= cursor.index) {
            self.lists_index = Some(index);
            return Ok(None);
        }
        let answer = batches::next(&self.reads, &self.evaluated, self.lists_index).await?;
        let batch = answer.answer.batch()?;
        if !batch.is_empty() {
            return Ok(Some(Ended::News(answer)));
        }
        self.skip(batch, answer.index);
        drop(answer);
        self.collect_changes(deadline).await;
        Ok(None)
    }

    async fn collect_changes(&self, deadline: Instant) {
        let pause = COLLECT_PER_LIST * (self.evaluated.asked.query.lists().len() as u32 - 1);
        if !pause.is_zero() {
            sleep_until(deadline.min(Instant::now() + pause)).await;
        }
    }

    fn skip(&mut self, batch: &Batch, lists_index: Index) {
        if let Query::Changes(subscription) = &mut self.evaluated.asked.query {
            subscription.cursor = Some(batch.cursor);
        }
        self.lists_index = Some(lists_index);
        let patches = batch.patches.iter().enumerate();
        self.filtered.extend(patches.filter_map(|(position, patch)| Some((position, patch.is_filtered?))));
    }

    async fn reply(
        self: Box<Self>,
        ended: Ended,
        floor: Floor,
        consistency: Consistency,
        wait: LeaderWait,
    ) -> Result<Reply, Refusal> {
        let Self { reads, evaluated: Evaluated { asked, .. }, filtered, .. } = *self;
        let reply = reads.answer_after_wait(asked.clone(), consistency, 0, ended, wait).await?;
        let mut answered = reply.into_answered()?;
        if !filtered.is_empty() && !answered.content().batch()?.is_snapshot {
            let answer = edited(&reads, &answered.answer, |batch| {
                for (position, patch) in batch.patches.iter_mut().enumerate() {
                    patch.is_filtered = patch.is_filtered.or(filtered.get(&position).copied());
                }
            })?;
            answered.answer = batches::intern(&reads, &asked, answer).await?;
        }
        finish(&reads, floor, answered)
    }
}

/// An answer with a changed copy of its batch. The written rows are shared.
fn edited(reads: &Reads, answer: &Indexed, edit: impl FnOnce(&mut Batch)) -> Result<Arc<Indexed>, Refusal> {
    let mut batch = Box::new(answer.answer.batch()?.clone());
    edit(&mut batch);
    Ok(Arc::new(Indexed::new(answer.index, Answer::Changes(batch)).counted(reads.workers.account())))
}

/// Keeps a subscriber's cursor from going back when it gets a snapshot that was made for an earlier one.
#[derive(Clone, Copy)]
struct Floor {
    /// The index that the subscriber has seen.
    index: Index,
    /// The state when it came. A snapshot from before that is shared only if its rows are still the same.
    now: Cursor,
}

fn finish(reads: &Reads, floor: Floor, mut answered: Answered) -> Result<Reply, Refusal> {
    if answered.content().batch()?.cursor.index < floor.index.min(floor.now.index) {
        answered.answer = edited(reads, &answered.answer, |batch| batch.cursor = batch.cursor.moved_to(floor.now))?;
    }
    match answered.content().batch()?.is_snapshot {
        true => reads.store.metrics.feed_snapshots.increment(),
        false => reads.store.metrics.feed_deltas.increment(),
    }
    Ok(Reply::Answered(answered))
}
