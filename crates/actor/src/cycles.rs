//! Finds the cycle that an ask is stuck in.
//!
//! A slow ask is listed under the task that awaits it. An actor is one task, so the list is a wait-for graph of actors.
//! What an actor awaits through `reenter` has a task of its own, and is rightly no part of it. Shortly before an ask
//! times out, it searches the graph from its target. An actor's [wait for room](crate::deadlock) is listed like an ask.
//!
//! Invariants:
//! - The search of an ask changes only the error of an ask that times out anyway.
//! - All asks of a reported cycle were waiting at one moment. Edges are read one by one, so each is read twice.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::{BoxFuture, join};
use tokio::task;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::detail::Detail;
use crate::lock;
use crate::pid::{Pid, SearchFor, SlowAsk};
use crate::recipient::Recipient;
use crate::reply::{ASK_TIMEOUT, AskError};
use crate::stall::Credit;
use crate::system::{NEVER, System};

/// How many actors an ordinary search visits, how many asks of each it follows, and how many actors an error names.
pub(crate) const ACTORS_MAX: usize = 64;

/// A search may take this long, or half of the time-out. It makes two round trips for each remote actor.
const SEARCH_TIME: Duration = Duration::from_millis(500);

/// The target of each slow ask, by its task and its id. Task ids are unique in a process, and a cycle may span systems.
static SLOW_ASKS: Mutex<BTreeMap<(task::Id, u64), Pid>> = Mutex::new(BTreeMap::new());

/// A slow ask or a slow wait for room. It is listed for as long as this lives.
pub(crate) struct Listing {
    wait: SlowAsk,
    listed_under: Option<task::Id>,
}

impl Listing {
    pub(crate) fn new(system: &System, target: Pid) -> Self {
        Self { wait: SlowAsk { id: system.random(), target }, listed_under: None }
    }

    pub(crate) fn list_under(&mut self, task: Option<task::Id>) {
        if task == self.listed_under {
            return;
        }
        let mut asks = lock(&SLOW_ASKS);
        if let Some(old) = std::mem::replace(&mut self.listed_under, task) {
            asks.remove(&(old, self.wait.id));
        }
        asks.extend(task.map(|task| ((task, self.wait.id), self.wait.target.clone())));
    }

    /// How many actors this wait's search with the given number may visit. Every second search goes twice as far,
    /// every fourth four times, and so on, from a random start. So some member of a long cycle soon finds it, but the
    /// members of a long chain don't all follow it to its end.
    pub(crate) fn reach(&self, search: u64) -> usize {
        ACTORS_MAX.saturating_mul(2usize.saturating_pow(self.wait.id.wrapping_add(search).trailing_zeros()))
    }

    /// Finds a cycle that this wait is part of.
    pub(crate) async fn own_cycle(&self, actors_max: usize) -> Option<Cycle> {
        search(&self.wait.target, Some(self.wait.id), actors_max).await
    }
}

impl Drop for Listing {
    fn drop(&mut self) {
        self.list_under(None);
    }
}

/// The rest of a slow ask's time.
pub(crate) struct Overdue {
    pub(crate) began: Instant,
    listing: Listing,
    expiry: BoxFuture<'static, Result<Credit, AskError>>,
}

impl Overdue {
    /// `excuse` is awaited shortly before the time ends. It is `Some` if the target deserves more time.
    pub(crate) fn new(
        target: Arc<dyn Recipient>,
        began: Instant,
        timeout: Duration,
        excuse: BoxFuture<'static, Option<Credit>>,
    ) -> Self {
        let system = target.system().clone();
        let target = target.into_pid();
        let listing = Listing::new(&system, target.clone());
        Self { began, listing, expiry: Box::pin(expire(system, target, began, timeout.min(NEVER), excuse)) }
    }

    /// `Ok` if the ask gets another round.
    pub(crate) fn poll(&mut self, task: &mut Context<'_>) -> Poll<Result<Credit, AskError>> {
        self.listing.list_under(task::try_id());
        self.expiry.as_mut().poll(task)
    }
}

async fn expire(
    system: System,
    target: Pid,
    began: Instant,
    timeout: Duration,
    excuse: BoxFuture<'static, Option<Credit>>,
) -> Result<Credit, AskError> {
    if timeout >= 2 * ASK_TIMEOUT
        && let Some(cycle) = search_until(&target, began + ASK_TIMEOUT, SEARCH_TIME).await
        && let Some(suppressed) = system.0.failure_log.admit()
    {
        tracing::warn!(cycle, suppressed, "actors are waiting for each other's answers");
    }
    let end = began + timeout;
    let search_time = SEARCH_TIME.min(timeout / 2);
    sleep_until(end - search_time).await;
    // An outage makes many asks look at once, and their queries take turns.
    let excuse = timeout_at(end + ASK_TIMEOUT, excuse);
    let (cycle, excuse) = join(search_until(&target, end, search_time), excuse).await;
    if cycle.is_none()
        && let Ok(Some(credit)) = excuse
    {
        if let Some(suppressed) = system.0.failure_log.admit() {
            tracing::warn!(actor = %target.name(), suppressed, "a journal holds up an actor; an ask of it gets more time");
        }
        return Ok(credit);
    }
    system.0.counters.asks_timed_out.fetch_add(1, Relaxed);
    Err(cycle.map_or(AskError::TimedOut, |cycle| AskError::Cycle(Detail::new(cycle))))
}

/// Searches during the last `time` before `end`, and returns at `end`.
async fn search_until(target: &Pid, end: Instant, time: Duration) -> Option<String> {
    sleep_until(end - time).await;
    let cycle = timeout_at(end, Box::pin(search(target, None, ACTORS_MAX))).await;
    sleep_until(end).await;
    cycle.ok()?.map(|cycle| cycle.to_string())
}

/// Each of these actors waits for the next, and the last for the first.
pub(crate) struct Cycle(pub(crate) Vec<Pid>);

impl fmt::Display for Cycle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |actor: &Pid| actor.to_string().escape_debug().to_string();
        let more = (self.0.len() > ACTORS_MAX).then(|| format!("{} more", self.0.len() - ACTORS_MAX));
        let names = self.0.iter().take(ACTORS_MAX).map(name).chain(more).chain(self.0.first().map(name));
        f.write_str(&names.collect::<Vec<_>>().join(" -> "))
    }
}

/// An actor on the path of a search.
struct Step {
    actor: Pid,
    /// The id of the ask that leads to the next step.
    followed: u64,
    untried: Vec<SlowAsk>,
}

/// Goes depth first. With `through`, only a cycle counts that has the wait with this id.
async fn search(start: &Pid, through: Option<u64>, actors_max: usize) -> Option<Cycle> {
    let purpose = if through.is_some() { SearchFor::Deadlock } else { SearchFor::Diagnosis };
    let mut actor = locate(start)?;
    let mut path = Vec::<Step>::new();
    let mut visited = BTreeSet::new();
    loop {
        if visited.contains(&actor)
            && let Some(first) = path.iter().position(|step| step.actor == actor)
            && through.is_none_or(|id| path[first..].iter().any(|step| step.followed == id))
        {
            return confirm(&path[first..], purpose).await;
        }
        if visited.len() < actors_max && visited.insert(actor.clone()) {
            path.push(Step { untried: waits_of(&actor, purpose).await, followed: 0, actor });
        }
        while path.pop_if(|step| step.untried.is_empty()).is_some() {}
        let step = path.last_mut()?;
        SlowAsk { id: step.followed, target: actor } = step.untried.pop()?;
    }
}

/// Returns the cycle, if all of its asks are still waiting.
async fn confirm(cycle: &[Step], purpose: SearchFor) -> Option<Cycle> {
    for step in cycle {
        waits_of(&step.actor, purpose).await.iter().find(|ask| ask.id == step.followed)?;
    }
    Some(Cycle(cycle.iter().map(|step| step.actor.clone()).collect()))
}

pub(crate) fn locate(pid: &Pid) -> Option<Pid> {
    pid.0.as_distant().map_or_else(|| Some(pid.clone()), |distant| distant.locate())
}

async fn waits_of(actor: &Pid, purpose: SearchFor) -> Vec<SlowAsk> {
    match actor.0.as_distant() {
        Some(distant) => distant.waits(purpose).await,
        None => slow_asks_of(actor),
    }
}

/// What a local actor is waiting for.
pub(crate) fn slow_asks_of(actor: &Pid) -> Vec<SlowAsk> {
    let located = |ask: SlowAsk| Some(SlowAsk { target: locate(&ask.target)?, ..ask });
    listed_asks_of(actor).into_iter().filter_map(located).collect()
}

/// What a local actor is waiting for, with each target as the actor has addressed it.
pub(crate) fn listed_asks_of(actor: &Pid) -> Vec<SlowAsk> {
    let Some(task) = actor.0.as_local().and_then(|actor| actor.task()) else { return Vec::new() };
    let all = lock(&SLOW_ASKS);
    let own = all.range((task, 0)..=(task, u64::MAX)).take(ACTORS_MAX);
    own.map(|((_, id), target)| SlowAsk { id: *id, target: target.clone() }).collect()
}
