//! Reads: answers queries on the published state, or on a client agent's views.
//!
//! The checks, in order: whether the state is fresh enough, then the caller's permissions. An answer comes from the
//! `cache`, or from an `evaluation`. A query that waits is parked by [`blocking`]; the entire cost of the wait is in
//! its [`Waiting`] and in the parked query. Subscribers get only what has changed, from the `feed`.

mod asked;
mod blocking;
mod cache;
mod evaluation;
mod feed;
mod inspect;
mod near;
mod on_client;
mod prepared;
mod view;

use std::sync::Arc;

use quorate_protocol::{
    Answered, Ask, Body, Caller, Consistency, Counts, Freshness, Indexed, Query, ReadError, Refusal, Reply, Request,
    Served, Waiting,
};
use quorate_state::{Autopilot, Index};

use self::asked::Asked;
pub use self::blocking::WaitPermit;
use self::blocking::{Ended, Joined, while_fresh};
pub(crate) use self::blocking::{Parked, end_waits_when_lost};
pub(crate) use self::cache::AnswerCache;
use self::near::nearest_first;
pub use self::prepared::Templates;
pub(crate) use self::prepared::runner;
pub use self::view::View;
use crate::acl::Acl;
use crate::local::Local;
use crate::local::workers::Workers;
use crate::role::Role;
use crate::routing::LeaderWait;
use crate::store::Store;

/// Answers queries, and gives DNS its views of the state.
pub struct Reads {
    local: Arc<Local>,
    store: Arc<Store>,
    workers: Arc<Workers>,
    role: Role,
    acl: Arc<Acl>,
    parked: Arc<Parked>,
    pub(crate) cache: AnswerCache,
    pub(crate) templates: Templates,
    /// The autopilot configuration to show while the state has none.
    autopilot: Autopilot,
}

impl Reads {
    pub(crate) fn new(
        (local, store, workers): (Arc<Local>, Arc<Store>, Arc<Workers>),
        role: Role,
        acl: Arc<Acl>,
        parked: Arc<Parked>,
        cache: AnswerCache,
        autopilot: Autopilot,
    ) -> Self {
        Self { local, store, workers, role, acl, parked, cache, templates: Templates::default(), autopilot }
    }

    /// Answers a query here, or refuses and names the node to ask.
    pub(crate) async fn ask(self: &Arc<Self>, request: &Request, ask: &Ask, wait: LeaderWait) -> Served {
        match (&self.role, &ask.near) {
            (Role::Server(_), _) if matches!(ask.query, Query::Changes(_)) => {
                Box::pin(feed::ask(self, request, ask, wait)).await.unwrap_or_else(|refusal| Served::Now(Err(refusal)))
            }
            (Role::Server(_), None) => self.ask_unsorted(request, ask, wait).await,
            // Boxed, so that the usual case doesn't pay for the size of these.
            (Role::Server(_), Some(near)) => Box::pin(self.ask_near(request, ask, near, wait)).await,
            (Role::Client(client), _) => Box::pin(on_client::ask(self, client, request, ask)).await,
        }
    }

    /// Answers a query that came back because this server has become the leader.
    fn ask_again(self: Arc<Self>, request: Request, wait: LeaderWait) -> Waiting {
        Box::pin(async move {
            let Body::Ask(ask) = &request.body else { return Err(Refusal::stopping()) };
            self.ask(&request, ask, wait).await.reply().await
        })
    }

    async fn ask_unsorted(self: &Arc<Self>, request: &Request, ask: &Ask, leader_wait: LeaderWait) -> Served {
        let Ask { query, consistency, wait, near: _ } = ask;
        let freshness = match self.role.ready(*consistency, leader_wait).await {
            Ok(freshness) => freshness,
            Err(error) => return Served::Now(Err(error.into())),
        };
        let asked = match self.asked(&request.caller, query.clone()).await {
            Ok(asked) => asked,
            Err(refusal) => return Served::Now(Err(refusal)),
        };
        let Some(wait) = wait.map(|wait| while_fresh(wait, *consistency, freshness)) else {
            return Served::Now(self.answer(asked, freshness).await);
        };
        match blocking::join(self, request.client, asked.clone(), wait).await {
            Ok(Joined::Waiting(waiter)) => {
                let node = self.clone();
                let consistency = *consistency;
                Served::Later(Box::pin(async move {
                    let ended = waiter.wait().await;
                    let asked = waiter.asked().clone();
                    drop(waiter);
                    // Boxed, so that this future takes no memory during the long wait.
                    Box::pin(node.answer_after_wait(asked, consistency, wait.seen, ended, leader_wait)).await
                }))
            }
            Ok(Joined::Old(answer)) => Served::Now(Ok(shared(answer, freshness))),
            Ok(Joined::OldAndUnknown) => Served::Now(Box::pin(self.answer_anew(asked, None, freshness)).await),
            Err(refusal) => Served::Now(Err(refusal)),
        }
    }

    /// A query with the permissions of its caller, unless it is refused. The state must be fresh enough already.
    async fn asked(&self, caller: &Caller, mut query: Query) -> Result<Asked, Refusal> {
        let permissions = self.acl.permissions_in_state(caller).await?;
        self.acl.check_query(&permissions, &query)?;
        if let Query::Changes(subscription) = &mut query {
            // Those who must start over share a cached snapshot.
            subscription.cursor = subscription.usable_cursor(&self.store.published(), self.local.site(), &permissions);
        }
        Ok(Asked { permissions, query })
    }

    /// Asks, and sorts the answer once it is ready.
    async fn ask_near(self: &Arc<Self>, request: &Request, ask: &Ask, near: &str, leader_wait: LeaderWait) -> Served {
        match self.ask_unsorted(request, ask, leader_wait).await {
            Served::Now(reply) => Served::Now(nearest_first(self, near, reply).await),
            Served::Later(waiting) => {
                let node = self.clone();
                let near: Box<str> = near.into();
                Served::Later(Box::pin(async move {
                    let reply = waiting.await;
                    // Boxed, so that this future takes no memory during the long wait.
                    Box::pin(nearest_first(&node, &near, reply)).await
                }))
            }
        }
    }

    /// The answer to a query as it is now.
    async fn answer(self: &Arc<Self>, asked: Asked, freshness: Freshness) -> Result<Reply, Refusal> {
        let changed = asked.permissions.last_change(&self.store.published());
        let permissions_index = match changed {
            // A key is shown or refused, whatever the permissions are, and programs take its index for a `cas`.
            Some(_) if matches!(asked.query, Query::Key(_)) => 0,
            // The change may have come after the permissions were looked up.
            Some(index) if self.acl.has_same_permissions(&asked.permissions).await => index,
            _ => 0,
        };
        Ok(Reply::Answered(Answered { permissions_index, ..self.find_answer(asked, freshness).await? }))
    }

    /// Takes the answer from a cache, or evaluates the query.
    async fn find_answer(self: &Arc<Self>, asked: Asked, freshness: Freshness) -> Result<Answered, Refusal> {
        if matches!(asked.query, Query::Changes(_)) {
            let batch = Box::pin(feed::batches::current(self, asked)).await?;
            return Ok(Answered { is_shared: true, ..Answered::new(batch, freshness) });
        }
        if !asked.query.is_cached() {
            let (_, answer) = evaluation::answer(self, &evaluation::ready(self, asked).await?).await?;
            return Ok(Answered::new(answer, freshness));
        }
        if let Some(answer) = self.cache.get(&asked) {
            self.store.metrics.answers_hit.increment();
            return Ok(Answered { is_shared: true, is_cached: true, ..Answered::new(answer, freshness) });
        }
        self.store.metrics.answers_missed.increment();
        // Register the watch first, so that a change during evaluation invalidates the answer. Without a watch, the
        // answer is not cached.
        let topics = asked.query.topics(&self.store.published());
        let watch = self.store.watch(&topics).ok();
        let evaluated = evaluation::ready(self, asked).await?;
        let (_, answer) = evaluation::answer(self, &evaluated).await?;
        let is_shared = match watch {
            Some(watch) => self.cache.insert(evaluated.asked, answer.clone(), watch),
            None => false,
        };
        Ok(Answered { is_shared, ..Answered::new(answer, freshness) })
    }

    async fn answer_after_wait(
        self: &Arc<Self>,
        asked: Asked,
        consistency: Consistency,
        seen: Index,
        ended: Ended,
        leader_wait: LeaderWait,
    ) -> Result<Reply, Refusal> {
        // The client may have an answer from a server that is ahead of this one. A stale read must not return anything
        // older.
        let is_behind = matches!(ended, Ended::Nothing) && self.store.published().index() < seen;
        let consistency = match consistency {
            Consistency::Stale(_) if is_behind => Consistency::Default,
            given => given,
        };
        let freshness = match self.role.ready(consistency, leader_wait).await {
            Ok(freshness) => freshness,
            Err(ReadError::NotLeader { leader }) => {
                let ask = Ask { query: asked.query, consistency, wait: None, near: None };
                let request = Request::by(asked.permissions.caller().clone(), Body::Ask(ask));
                let forwarded = self.role.router().forward(request, Some(leader), leader_wait);
                let reads = self.clone();
                return forwarded.or_here(move |request| reads.ask_again(request, leader_wait)).await;
            }
            Err(error) => return Err(error.into()),
        };
        let news = match ended {
            // A consistent answer must be computed after the quorum check.
            Ended::News(answer) if consistency != Consistency::Consistent => Some(answer),
            Ended::News(_) | Ended::Nothing => None,
        };
        self.answer_anew(asked, news, freshness).await
    }

    /// Answers a query that was admitted a while ago. `news` is used only if the caller's permissions are still the
    /// same.
    async fn answer_anew(
        self: &Arc<Self>,
        before: Asked,
        news: Option<Arc<Indexed>>,
        freshness: Freshness,
    ) -> Result<Reply, Refusal> {
        let asked = self.asked(before.permissions.caller(), before.query).await?;
        let has_new_permissions = asked.permissions != before.permissions;
        if let Some(answer) = news.filter(|_| !has_new_permissions) {
            self.store.metrics.parked_woken.increment();
            return Ok(shared(answer, freshness));
        }
        Ok(match self.answer(asked, freshness).await? {
            Reply::Answered(answered) => Reply::Answered(Answered { has_new_permissions, ..answered }),
            other => other,
        })
    }

    /// Names of services are counted one by one, with their tags: on another thread if there are many.
    pub(crate) async fn counts(&self) -> Result<Counts, Refusal> {
        const MANY: usize = 4_096;
        let state = self.store.snapshot();
        let has_many = state.service_tags().nth(MANY).is_some();
        let count = move || Counts::of(&state);
        if has_many { self.local.host.offload(count).await.ok_or_else(Refusal::stopping) } else { Ok(count()) }
    }
}

/// A reply with an answer that others may get, too.
fn shared(answer: Arc<Indexed>, freshness: Freshness) -> Reply {
    Reply::Answered(Answered { is_shared: true, ..Answered::new(answer, freshness) })
}
