//! Coalesces identical blocking queries into a single query to a server.
//!
//! The answer is shared, the deadlines are not. An answer is valid only for callers that arrived before the query was
//! sent: for later callers, it might miss a write that was acknowledged before they arrived. They share one more query
//! as soon as a change is reported.

mod subscribers;

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared, WeakShared};
use quorate_base::panics::OrAbort as _;
use quorate_protocol::{Answered, Ask, Caller, Consistency, Query, Refusal, Request, Wait, Waiting};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use self::subscribers::Groups;
use super::Router;
use super::deltas::Deltas;
use crate::local::workers::Workers;

/// How long a query waits at a server before it is asked again. Matches the longest wait allowed to clients.
const WAIT_THERE: Duration = Duration::from_mins(10);

/// By how much one of the waits here and at the server outlasts the other, so that no query is sent again for a moment.
const WAIT_MARGIN: Duration = Duration::from_secs(1);

/// The datacenter, the caller and its query. Waits are equal if they wait for the same change.
type Key = (Box<str>, Caller, Ask);

/// The answer to a query, shared by all its waiters.
type Answer = Shared<BoxFuture<'static, Result<Answered, Refusal>>>;

/// Sends queries, and each only once at a time.
pub(crate) struct SharedQueries {
    router: Arc<Router>,
    /// The queries in flight to a server. Each has at least one local waiter.
    sent: Arc<Mutex<HashMap<Key, Sent>>>,
    /// A sequence number shared by sent queries and arriving callers, which orders them.
    last: AtomicU64,
    /// Signals that all waits must end.
    ends: watch::Sender<()>,
    deltas: Arc<Deltas>,
    groups: Groups,
}

/// A query in flight to a server.
struct Sent {
    number: u64,
    answer: WeakShared<BoxFuture<'static, Result<Answered, Refusal>>>,
}

/// Removes a query from the table when it was answered, or when nobody waits for it any more.
struct Listed {
    table: Arc<Mutex<HashMap<Key, Sent>>>,
    key: Key,
    number: u64,
}

impl Drop for Listed {
    fn drop(&mut self) {
        let mut table = self.table.lock().or_abort();
        // By now the same query may have been sent again.
        if table.get(&self.key).is_some_and(|sent| sent.number == self.number) {
            table.remove(&self.key);
        }
    }
}

impl SharedQueries {
    pub(crate) fn new(
        router: Arc<Router>,
        workers: Arc<Workers>,
        send: impl Fn(Request) -> Waiting + Send + Sync + 'static,
    ) -> Self {
        Self {
            router: router.clone(),
            sent: Arc::default(),
            last: AtomicU64::new(0),
            ends: watch::Sender::new(()),
            deltas: Arc::new(Deltas::new(router, workers, send)),
            groups: Groups::default(),
        }
    }

    /// Ends all waits. Each is answered with the current state.
    pub(crate) fn end_waits(&self) {
        self.ends.send_replace(());
    }

    /// Forgets the copies of lists that are no longer asked for.
    pub(crate) fn sweep(&self) {
        self.deltas.sweep();
    }

    /// The sequence number for a caller that arrives now.
    fn next(&self) -> u64 {
        self.last.fetch_add(1, Ordering::Relaxed)
    }

    /// The number and the answer of a query, which is sent unless it is already in flight.
    /// `deadline` is when this caller's wait ends, if it has one.
    fn join(&self, key: &Key, deadline: Option<Instant>) -> (u64, Answer) {
        let mut table = self.sent.lock().or_abort();
        if let Some(sent) = table.get(key)
            && let Some(answer) = sent.answer.upgrade()
        {
            return (sent.number, answer);
        }
        let number = self.next();
        let listed = Listed { table: self.sent.clone(), key: key.clone(), number };
        let (datacenter, caller, ask) = self.request(key, deadline);
        let deltas = self.deltas.clone();
        let answer = async move {
            let _listed = listed;
            deltas.ask(datacenter, caller, ask).await
        };
        let answer = answer.boxed().shared();
        if let Some(weak) = answer.downgrade() {
            table.insert(key.clone(), Sent { number, answer: weak });
        }
        (number, answer)
    }

    fn request(&self, key: &Key, deadline: Option<Instant>) -> Key {
        let (datacenter, caller, mut ask) = key.clone();
        // An upstream server can't be told that nobody waits any more, so long waits would pile up there.
        if let (Some(wait), Some(deadline)) = (&mut ask.wait, deadline)
            && self.router.uses_upstream()
        {
            wait.at_most = WAIT_THERE.min(deadline.saturating_duration_since(Instant::now()) + WAIT_MARGIN);
        }
        (datacenter, caller, ask)
    }

    /// Waits for an answer that is newer than the one that the caller has seen, or until the wait times out. `ask` has
    /// no wait.
    pub(crate) async fn wait(
        &self,
        datacenter: Box<str>,
        caller: Caller,
        ask: Ask,
        wait: Wait,
    ) -> Result<Answered, Refusal> {
        let key = (datacenter, caller, ask);
        match key.2.query.cursor() {
            // Boxed, so that other waits don't pay for the size of this future.
            Some(cursor) => Box::pin(subscribers::wait(self, key, cursor, wait.at_most)).await,
            None => self.wait_for(key, wait).await,
        }
    }

    /// Shares a wait with all who have the same key.
    async fn wait_for(&self, (datacenter, caller, ask): Key, wait: Wait) -> Result<Answered, Refusal> {
        let came = self.next();
        // The server ends a subscriber's wait, because only its reply says how far the cursor has moved.
        let is_subscription = matches!(ask.query, Query::Changes(_));
        let (there, margin) = if is_subscription { (wait.at_most, WAIT_MARGIN) } else { (WAIT_THERE, Duration::ZERO) };
        let deadline = Instant::now() + wait.at_most + margin;
        let mut ends = self.ends.subscribe();
        let key = (datacenter, caller, Ask { wait: Some(Wait { at_most: there, ..wait }), ..ask });
        let mut has_new_permissions = false;
        let news = loop {
            let (sent, answer) = self.join(&key, Some(deadline));
            let answered = tokio::select! {
                answered = answer => answered?,
                () = sleep_until(deadline) => break None,
                _ = ends.changed() => break None,
            };
            // If nothing changed, the server's wait timed out, not the caller's.
            has_new_permissions = answered.has_new_permissions;
            if answered.answer.index != wait.seen || has_new_permissions || is_subscription {
                break counts(&key, sent, came).then_some(answered);
            }
        };
        let (datacenter, caller, ask) = key;
        let mut now = (datacenter, caller, Ask { wait: None, ..ask });
        let answered = match news {
            Some(news) => news,
            None => self.latest(now.clone(), came).await?,
        };
        if answered.answer.index >= wait.seen {
            return Ok(Answered { has_new_permissions, is_shared: true, ..answered });
        }
        // That server lags behind the previous one, or the cluster is new, or new permissions have raised the caller's
        // index. Only the leader can say which.
        now.2.consistency = Consistency::Default;
        Ok(Answered { has_new_permissions, ..self.latest(now, came).await? })
    }

    /// This datacenter's answer as it is now, for a query without a wait.
    pub(crate) async fn current(&self, caller: Caller, ask: Ask) -> Result<Answered, Refusal> {
        self.latest(("".into(), caller, ask), self.next()).await
    }

    /// An answer that is valid for a caller that arrived at sequence number `came`.
    async fn latest(&self, key: Key, came: u64) -> Result<Answered, Refusal> {
        loop {
            let (sent, answer) = self.join(&key, None);
            let answered = answer.await?;
            if counts(&key, sent, came) {
                return Ok(answered);
            }
        }
    }
}

/// Whether the answer to a query sent at `sent` is valid for a caller that arrived at `came`.
fn counts((_, _, ask): &Key, sent: u64, came: u64) -> bool {
    sent > came || matches!(ask.consistency, Consistency::Stale(_))
}
