//! Identical queries share a single request to a server: see [`Waits`].

use std::sync::Arc;
use std::time::Duration;

use quorate_protocol::{Answered, Ask, Body, Caller, Consistency, Refusal, Request, Wait, Waiting};
use tokio::time::{Instant, sleep_until};

use super::Router;
use super::waits::{Answer, Key, Waits};

/// How long a query waits at a server before it is asked again. Matches the longest wait allowed to clients.
const WAIT_THERE: Duration = Duration::from_mins(10);

/// How long a query at a Consul server outlasts the caller that sent it, so that it is not sent again for a moment.
const UPSTREAM_WAIT_MARGIN: Duration = Duration::from_secs(1);

/// Sends queries, and each only once at a time.
pub(crate) struct SharedQueries {
    router: Arc<Router>,
    waits: Waits,
    send: Box<dyn Fn(Request) -> Waiting + Send + Sync>,
}

impl SharedQueries {
    pub(crate) fn new(router: Arc<Router>, send: impl Fn(Request) -> Waiting + Send + Sync + 'static) -> Self {
        Self { router, waits: Waits::default(), send: Box::new(send) }
    }

    /// Ends all waits. Each is answered with the current state.
    pub(crate) fn end_waits(&self) {
        self.waits.end();
    }

    /// `deadline` is when this caller's wait ends, if it has one.
    fn join(&self, key: &Key, deadline: Option<Instant>) -> (u64, Answer) {
        self.waits.join(key, || {
            let (datacenter, caller, mut ask) = key.clone();
            // An upstream server can't be told that nobody waits any more, so long waits would pile up there.
            if let (Some(wait), Some(deadline)) = (&mut ask.wait, deadline)
                && self.router.uses_upstream()
            {
                wait.at_most =
                    WAIT_THERE.min(deadline.saturating_duration_since(Instant::now()) + UPSTREAM_WAIT_MARGIN);
            }
            let reply = (self.send)(Request { datacenter, ..Request::by(caller, Body::Ask(ask)) });
            Box::pin(async move { reply.await?.into_answered() })
        })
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
        let came = self.waits.next();
        let deadline = Instant::now() + wait.at_most;
        let mut ends = self.waits.ends();
        let key = (datacenter, caller, Ask { wait: Some(Wait { at_most: WAIT_THERE, ..wait }), ..ask });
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
            if answered.answer.index != wait.seen || has_new_permissions {
                break Some(answered).filter(|_| counts(&key, sent, came));
            }
        };
        let (datacenter, caller, ask) = key;
        let mut now = (datacenter, caller, Ask { wait: None, ..ask });
        let answered = match news {
            Some(news) => news,
            None => self.latest(now.clone(), came).await?,
        };
        if answered.answer.index >= wait.seen {
            return Ok(Answered { has_new_permissions, ..answered });
        }
        // That server lags behind the previous one, or the cluster is new. Only the leader can say which.
        now.2.consistency = Consistency::Default;
        self.latest(now, came).await
    }

    /// This datacenter's answer as it is now, for a query without a wait.
    pub(crate) async fn current(&self, caller: Caller, ask: Ask) -> Result<Answered, Refusal> {
        self.latest(("".into(), caller, ask), self.waits.next()).await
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
