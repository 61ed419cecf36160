//! Where the updates of a subscription come from: the change feed in this datacenter, and blocking queries in others.
//!
//! This server carries those over the other datacenter's feed if it has one, with one cursor for all streams that ask
//! the same. With a cursor of its own, each stream would take one of the link's limited waits.

use std::sync::Arc;
use std::time::Duration;

use quorate_protocol::feed::{Cursor, Subscription};
use quorate_protocol::{Ask, Consistency, Indexed, Query, Refusal, Wait, calls};
use tokio::time::{Instant, sleep};

use super::events::{Sent, Update};
use crate::serve::context::Context;
use crate::serve::refusal::is_not_taken;

/// The longest wait of one query. Consul's datacenters end no wait when a token changes, so it takes this long there.
const WAIT: Duration = Duration::from_secs(60);
/// By this time a query is parked, and watches its token.
const PARKED_AFTER: Duration = Duration::from_secs(1);
/// The pause after a query that has failed, or has brought no new index.
pub(super) const PAUSE: Duration = Duration::from_millis(250);
/// How long an election or an overload may last before the agent's clients get an error. It holds calls as long.
const RETRY_FOR: Duration = Duration::from_secs(7);
/// A wait that any answer ends. Only queries with a wait are shared, and cross a link as deltas.
const FOR_ANY_ANSWER: Wait = Wait { seen: 0, at_most: RETRY_FOR };

pub(super) struct Source {
    pub(super) context: Context,
    query: Query,
    /// `None` if the feed is not used.
    subscription: Option<Subscription>,
    /// That of the last update.
    cursor: Option<Cursor>,
}

impl Source {
    pub(super) fn new(context: Context, query: Query) -> Self {
        // A service of a peer has no feed. It never has instances either.
        let subscription = Subscription::new(vec![query.clone()]).ok().filter(|_| !context.is_remote());
        Self { context, query, subscription, cursor: None }
    }

    pub(super) async fn next(&mut self, sent: &Sent) -> Result<Update, Refusal> {
        let mut failing_since = None;
        loop {
            match self.try_next(sent).await {
                Ok((update, cursor)) => {
                    self.cursor = cursor;
                    return Ok(update);
                }
                Err(refusal)
                    if is_not_taken(&refusal)
                        && failing_since.get_or_insert_with(Instant::now).elapsed() < RETRY_FOR =>
                {
                    sleep(PAUSE).await;
                }
                Err(refusal) => return Err(refusal),
            }
        }
    }

    async fn try_next(&self, sent: &Sent) -> Result<(Update, Option<Cursor>), Refusal> {
        let (update, cursor) = self.read(match (&self.subscription, sent) {
            (Some(_), _) => self.ask(Consistency::STALE, self.cursor.map(|_| Wait::for_batch(WAIT))).await?,
            (None, Sent::Whole(old)) => tokio::select! {
                answer = self.ask(Consistency::STALE, Some(Wait { seen: old.index, at_most: WAIT })) => answer?,
                Some(answer) = self.with_new_permissions(old.clone()) => answer,
            },
            (None, _) => self.current().await?,
        })?;
        if update.index() < sent.index() {
            return self.read(self.ask(Consistency::Default, None).await?);
        }
        Ok((update, cursor))
    }

    fn read(&self, answer: Arc<Indexed>) -> Result<(Update, Option<Cursor>), Refusal> {
        if self.subscription.is_none() {
            return Ok((Update::Whole(answer), None));
        }
        let batch = answer.answer.batch()?;
        let patch = batch.patches.first().cloned().ok_or_else(Refusal::wrong_reply)?;
        let update = if batch.is_snapshot { Update::Whole(patch.written) } else { Update::Patch(patch) };
        Ok((update, Some(batch.cursor)))
    }

    /// A change of permissions between two blocking queries wakes neither and raises no index, so this looks once more.
    /// Errors are left to the query that waits.
    async fn with_new_permissions(&self, sent: Arc<Indexed>) -> Option<Arc<Indexed>> {
        self.context.node().acl().config()?;
        sleep(PARKED_AFTER).await;
        let answer = self.current().await.ok().filter(|answer| !Arc::ptr_eq(answer, &sent))?;
        self.context.node().workers().run_always(move || (answer.answer != sent.answer).then_some(answer)).await?
    }

    /// The whole list as it is now.
    async fn current(&self) -> Result<Arc<Indexed>, Refusal> {
        let wait = self.context.is_remote().then_some(FOR_ANY_ANSWER);
        match self.ask(Consistency::STALE, wait).await {
            // There may be no room for one more wait.
            Err(Refusal::Busy(_) | Refusal::NotRead(_)) if wait.is_some() => self.ask(Consistency::STALE, None).await,
            answer => answer,
        }
    }

    async fn ask(&self, consistency: Consistency, wait: Option<Wait>) -> Result<Arc<Indexed>, Refusal> {
        let query = self.subscription.as_ref().map_or_else(|| self.query.clone(), |it| it.after(self.cursor));
        Ok(self.context.send(calls::ask(Ask { query, consistency, wait, near: None })).await?.answer)
    }
}
