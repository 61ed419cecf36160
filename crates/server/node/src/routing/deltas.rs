//! Carries queries for long lists over the change feed, so that a changed row travels instead of the list.
//!
//! The caller can't tell: it sends a query and gets a whole answer. A list is fetched whole until it turns out to be
//! long, and whenever the servers are Consul's.

use std::sync::{Arc, Mutex};

use quorate_base::panics::OrAbort as _;
use quorate_protocol::feed::Cursor;
use quorate_protocol::{Answered, Ask, Body, Caller, Indexed, Query, Refusal, Request, Wait, Waiting, message};

use super::Router;
use crate::local::generations::Generations;
use crate::local::workers::Workers;

/// A shorter list is hardly larger than a delta. An empty prefix must not use the feed, because writes nearby wake it.
const ENTRIES_MIN: usize = 8;
/// The memory for all copies. One may take a quarter, which is enough for some 15,000 instances.
const BYTES_MAX: usize = 128 << 20;
/// What a decoded entry takes besides its texts.
const ENTRY_BYTES: usize = 384;

/// The datacenter, the caller and its query.
type Key = (Box<str>, Caller, Query);

/// See the module's description.
pub(super) struct Deltas {
    router: Arc<Router>,
    workers: Arc<Workers>,
    lists: Mutex<Generations<Key, LongList>>,
    send: Box<dyn Fn(Request) -> Waiting + Send + Sync>,
}

struct LongList {
    /// `None` before the first snapshot.
    base: Option<Arc<Base>>,
    /// Whether the last sweep found it unused.
    is_idle: bool,
}

/// A copy of a list, to which the next delta applies.
struct Base {
    answer: Arc<Indexed>,
    cursor: Cursor,
}

/// What a batch has made of a list.
struct Updated {
    base: Base,
    bytes: usize,
    has_same_rows: bool,
}

impl Deltas {
    pub(super) fn new(
        router: Arc<Router>,
        workers: Arc<Workers>,
        send: impl Fn(Request) -> Waiting + Send + Sync + 'static,
    ) -> Self {
        Self { router, workers, lists: Mutex::new(Generations::new(BYTES_MAX)), send: Box::new(send) }
    }

    /// Forgets the lists that nobody has asked or waited for since the last call.
    pub(super) fn sweep(&self) {
        self.lists.lock().or_abort().retain(|_, list| {
            let is_awaited = list.base.as_ref().is_some_and(|base| Arc::strong_count(base) > 1);
            is_awaited || !std::mem::replace(&mut list.is_idle, true)
        });
    }

    /// Has a server answer a query. A wait may end early, with the index that the caller has seen.
    pub(super) async fn ask(&self, datacenter: Box<str>, caller: Caller, ask: Ask) -> Result<Answered, Refusal> {
        // Only client agents have marks. They leave other datacenters to their server, which waits once for all of them.
        let is_relayed = !datacenter.is_empty() && self.router.route().marks().is_some();
        if !ask.query.is_list() || ask.near.is_some() || is_relayed || self.router.uses_upstream() {
            return self.send(datacenter, caller, ask).await?.into_answered();
        }
        // Boxed, so that other waits don't pay for the size of this future.
        Box::pin(self.ask_list((datacenter, caller, ask.query.clone()), ask)).await
    }

    async fn ask_list(&self, key: Key, ask: Ask) -> Result<Answered, Refusal> {
        let known = self.lists.lock().or_abort().get(&key).map(|list| list.base.clone());
        if let Some(base) = known {
            match self.follow(&key, &ask, base).await {
                Ok(Some(answered)) => return Ok(answered),
                // A server evaluates a whole list once for all who wait for it.
                Err(Refusal::Busy(_)) if ask.wait.is_some() => {}
                Ok(None) | Err(Refusal::NeedsOwnServers(_)) => {}
                Err(refusal) => return Err(refusal),
            }
        }
        let answered = self.send(key.0.clone(), key.1.clone(), ask).await?.into_answered()?;
        let answer = answered.answer.clone();
        let bytes = self.workers.run_if_long(answer.answer.is_long(), move || weight_bytes(&answer)).await;
        self.keep(&key, &answered.answer, bytes.unwrap_or(BYTES_MAX), None);
        Ok(answered)
    }

    /// Answers from the feed. `None` if that is behind what the caller may have seen.
    async fn follow(&self, key: &Key, ask: &Ask, mut base: Option<Arc<Base>>) -> Result<Option<Answered>, Refusal> {
        let marks = self.router.route().marks().map(|marks| (marks, marks.of(&ask.query)));
        let seen = ask.wait.map_or(0, |wait| wait.seen);
        // Unless the copy is what the caller has seen, there may be news already.
        let wait = ask.wait.filter(|_| base.as_ref().is_some_and(|base| base.answer.index == seen));
        loop {
            let cursor = base.as_ref().map(|base| base.cursor);
            let Some(query) = ask.query.changes_after(cursor) else { return Ok(None) };
            let for_batch = wait.map(|wait| Wait::for_batch(wait.at_most));
            let changes = Ask { query, consistency: ask.consistency, wait: for_batch, near: None };
            let answered = self.send(key.0.clone(), key.1.clone(), changes).await?.into_answered()?;
            let updated = self.update(base, &answered).await?;
            let answer = updated.base.answer.clone();
            base = Some(Arc::new(updated.base));
            self.keep(key, &answer, updated.bytes, base.clone());
            if answer.index < seen.max(marks.map_or(0, |(_, mark)| mark.index)) {
                return Ok(None);
            }
            // A server doesn't know which of the changed rows had passed a filter.
            let batch = answered.content().batch()?;
            if wait.is_some() && updated.has_same_rows && !batch.is_snapshot && !batch.is_empty() {
                continue;
            }
            if let Some((marks, mark)) = marks {
                marks.note(mark, answer.index);
            }
            // They may also have changed between two requests.
            let has_new_permissions =
                answered.has_new_permissions || wait.and(cursor).is_some_and(|it| !it.has_scope_of(batch.cursor));
            return Ok(Some(Answered { answer, is_shared: true, has_new_permissions, ..answered }));
        }
    }

    async fn update(&self, base: Option<Arc<Base>>, answered: &Answered) -> Result<Updated, Refusal> {
        let changes = answered.answer.clone();
        let is_long = changes.answer.is_long() || base.as_ref().is_some_and(|base| base.answer.answer.is_long());
        let update = move || {
            let batch = changes.answer.batch()?;
            let patch = batch.only_patch()?;
            let answer = match &base {
                Some(base) if !batch.is_snapshot => Arc::new(patch.apply(&base.answer)?),
                _ => patch.written.clone(),
            };
            let has_same_rows = base.is_some_and(|base| base.answer.answer == answer.answer);
            Ok(Updated { bytes: weight_bytes(&answer), base: Base { answer, cursor: batch.cursor }, has_same_rows })
        };
        if is_long { self.workers.run_always(update).await.ok_or_else(Refusal::stopping)? } else { update() }
    }

    /// Remembers a list if it is long, but not too large to keep.
    fn keep(&self, key: &Key, answer: &Indexed, bytes: usize, base: Option<Arc<Base>>) {
        let mut lists = self.lists.lock().or_abort();
        if answer.answer.entries() < ENTRIES_MIN {
            lists.remove(key);
            return;
        }
        let key_bytes = message::query_bytes(&key.2) + key.1.token().map_or(0, str::len);
        lists.insert(key.clone(), LongList { base, is_idle: false }, key_bytes + bytes);
    }

    fn send(&self, datacenter: Box<str>, caller: Caller, ask: Ask) -> Waiting {
        (self.send)(Request { datacenter, ..Request::by(caller, Body::Ask(ask)) })
    }
}

fn weight_bytes(answer: &Indexed) -> usize {
    answer.answer.entries() * ENTRY_BYTES + answer.answer.bytes()
}
