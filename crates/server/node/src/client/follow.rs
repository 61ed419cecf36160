//! Keeps views current: each waits on a server. Services follow the change feed. Nodes are small and are fetched
//! whole, like everything from servers that have no feed.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use quorate_protocol::feed::Cursor;
use quorate_protocol::{Answered, Ask, Consistency, Indexed, Query, Refusal, Wait};
use tokio::time::sleep;

use super::views::Use;
use super::{Client, Part, ViewKey};

/// A view is dropped after going unread for this long, or up to twice as long.
const IDLE: Duration = Duration::from_mins(3);
/// How long to wait for a change before asking again. Any server can continue at a cursor of this age.
const WAIT: Duration = Duration::from_mins(5);
/// A server that has heard from its leader this recently reports changes without asking it.
const IN_TOUCH: Consistency = Consistency::Stale(Some(Duration::from_millis(500)));
/// How long to wait for a change at upstream servers, which don't end a wait when the caller's permissions change.
const UPSTREAM_WAIT: Duration = Duration::from_mins(1);
/// A query that a server has neither refused nor answered after this long is waiting for a change.
const PARKED_AFTER: Duration = Duration::from_secs(2);
/// The pause after no server has answered.
const RETRY: Duration = Duration::from_secs(1);
/// How long to batch changes, per entry, after a view was sent whole. A large service changes constantly.
const COLLECT_PER_ENTRY: Duration = Duration::from_micros(20);

impl Client {
    /// Asks servers about a subject, and follows it from now on if there is room for it.
    pub(crate) async fn learn(
        self: &Arc<Self>,
        view_key: &ViewKey,
        consistency: Consistency,
    ) -> Result<Arc<Part>, Refusal> {
        let part = match self.subscribe(view_key, consistency).await? {
            Some(part) => part,
            None => self.fetch(view_key, consistency).await?,
        };
        if view_key.subject.is_followed()
            && let Some(used) = self.views.add(view_key, part.clone(), &self.store.watches)
        {
            self.spawn(self.clone().follow(view_key.clone(), part.clone(), used));
        }
        Ok(part)
    }

    /// Gets a snapshot from the change feed. `None` if there is no feed for this subject.
    async fn subscribe(&self, view_key: &ViewKey, consistency: Consistency) -> Result<Option<Arc<Part>>, Refusal> {
        let Some(query) = self.changes_after(view_key, None) else { return Ok(None) };
        let ask = Ask { query, consistency, wait: None, near: None };
        let reply = self.queries.current(view_key.permissions.caller().clone(), ask).await;
        self.apply(view_key, None, reply).await
    }

    fn changes_after(&self, view_key: &ViewKey, cursor: Option<Cursor>) -> Option<Query> {
        view_key.subject.queries().pop().filter(|_| !self.router.uses_upstream())?.changes_after(cursor)
    }

    /// What a reply from the feed makes of a view. `None` if the server is Consul's.
    async fn apply(
        &self,
        view_key: &ViewKey,
        before: Option<Arc<Part>>,
        reply: Result<Answered, Refusal>,
    ) -> Result<Option<Arc<Part>>, Refusal> {
        let changes = match reply {
            Err(Refusal::NeedsOwnServers(_)) => return Ok(None),
            reply => reply?.answer,
        };
        let is_long = changes.answer.is_long();
        let subject = view_key.subject.clone();
        let apply = move || {
            let batch = changes.answer.batch()?;
            let patch = batch.only_patch()?;
            let part = match before {
                Some(before) if !batch.is_snapshot => before.patched(&subject, patch)?,
                _ => Part::new(&subject, std::slice::from_ref(&patch.written)),
            };
            Ok(Some(Arc::new(Part { cursor: Some(batch.cursor), ..part })))
        };
        self.workers.run_if_long(is_long, apply).await?
    }

    /// Gets a subject by ordinary queries.
    async fn fetch(&self, view_key: &ViewKey, consistency: Consistency) -> Result<Arc<Part>, Refusal> {
        let answers = view_key.subject.queries().into_iter().map(async |query| {
            let ask = Ask { query, consistency, wait: None, near: None };
            self.queries.current(view_key.permissions.caller().clone(), ask).await.map(|answered| answered.answer)
        });
        self.build(view_key, futures_util::future::try_join_all(answers).await?).await
    }

    async fn build(&self, view_key: &ViewKey, answers: Vec<Arc<Indexed>>) -> Result<Arc<Part>, Refusal> {
        let is_long = answers.iter().any(|answer| answer.answer.is_long());
        let subject = view_key.subject.clone();
        self.workers.run_if_long(is_long, move || Arc::new(Part::new(&subject, &answers))).await
    }

    /// Keeps a view current until nobody needs it any more.
    async fn follow(self: Arc<Self>, view_key: ViewKey, part: Arc<Part>, used: Arc<Use>) {
        let unused = async {
            while used.take() {
                sleep(IDLE).await;
            }
        };
        tokio::select! {
            () = unused => self.views.forget(&view_key, &self.store.watches),
            // The view was evicted.
            () = used.over.notified() => {}
            () = self.keep_current(&view_key, part) => {}
        }
    }

    async fn keep_current(&self, view_key: &ViewKey, mut part: Arc<Part>) {
        let mut was_lost = false;
        let mut lag = None;
        loop {
            let mut next = pin!(self.next(view_key, part.clone(), was_lost));
            let news = tokio::select! {
                biased;
                news = &mut next => news,
                () = self.until_parked(), if lag.is_some() => {
                    lag = None;
                    next.await
                }
            };
            let pause = match news {
                Ok(news) => {
                    // Even with the same index: the caller's permissions may have changed.
                    if !self.views.replace(view_key, news.clone(), &self.store.watches) {
                        return;
                    }
                    was_lost = false;
                    lag = None;
                    if std::mem::replace(&mut part, news).edition == part.edition {
                        continue;
                    }
                    COLLECT_PER_ENTRY * u32::try_from(part.entries).unwrap_or(u32::MAX)
                }
                // The view must not outlive its caller's token.
                Err(Refusal::Denied(_)) => break,
                // The view stays old after the outage, until it has caught up.
                Err(_) if self.contact().lost_since().is_some() => {
                    was_lost = true;
                    lag.get_or_insert_with(|| self.contact().lag());
                    self.router.jittered(RETRY)
                }
                // Starting over would cost that server more, and readers that accept a stale answer would get none.
                Err(Refusal::Busy(_) | Refusal::RateLimited(_)) => {
                    lag.get_or_insert_with(|| self.contact().lag());
                    self.router.jittered(RETRY)
                }
                // Only this view's query was refused. The view would go stale unnoticed.
                Err(_) => break,
            };
            sleep(pause).await;
        }
        self.views.forget(view_key, &self.store.watches);
    }

    /// Resolves when a query that has not ended by then must be waiting on a server.
    async fn until_parked(&self) {
        loop {
            self.contact().regained().await;
            sleep(PARKED_AFTER).await;
            if self.contact().lost_since().is_none() {
                return;
            }
        }
    }

    /// Waits for the next version of a view. That is one request, so a low rate limit delays it but can't prevent it.
    async fn next(&self, view_key: &ViewKey, part: Arc<Part>, was_lost: bool) -> Result<Arc<Part>, Refusal> {
        match self.next_from_feed(view_key, &part).await? {
            Some(news) => Ok(news),
            // After an outage the cluster may be a rebuilt one, with smaller indices.
            None if was_lost => Box::pin(self.fetch(view_key, Consistency::Default)).await,
            None => Box::pin(self.next_whole(view_key, &part)).await,
        }
    }

    /// Waits for the next batch. `None` if there is no feed for this subject.
    async fn next_from_feed(&self, view_key: &ViewKey, part: &Arc<Part>) -> Result<Option<Arc<Part>>, Refusal> {
        let Some(query) = self.changes_after(view_key, part.cursor) else { return Ok(None) };
        // Without a cursor, only the leader's state is certain to be no older than the view.
        let consistency = if part.cursor.is_some() { IN_TOUCH } else { Consistency::Default };
        let ask = Ask { query, consistency, wait: None, near: None };
        let wait = Wait::for_batch(self.router.jittered(WAIT));
        let reply = self.queries.wait("".into(), view_key.permissions.caller().clone(), ask, wait).await;
        self.apply(view_key, Some(part.clone()), reply).await
    }

    /// Waits for a change by an ordinary blocking query.
    async fn next_whole(&self, view_key: &ViewKey, part: &Part) -> Result<Arc<Part>, Refusal> {
        let query = view_key.subject.queries().swap_remove(0);
        // The leader has the latest answer, so a view never goes back in time.
        let ask = Ask { query, consistency: Consistency::Default, wait: None, near: None };
        let wait = Wait { seen: part.index, at_most: if self.router.uses_upstream() { UPSTREAM_WAIT } else { WAIT } };
        let answered = self.queries.wait("".into(), view_key.permissions.caller().clone(), ask, wait).await?;
        self.build(view_key, vec![answered.answer]).await
    }
}
