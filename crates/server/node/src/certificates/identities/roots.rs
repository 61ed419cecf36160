//! An agent's copy of the roots. From the first request on, one blocking query for each datacenter keeps it current.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use quorate_base::{Backoff, Follower};
use quorate_protocol::{Ask, Caller, Consistency, Freshness, Query, Refusal, ServiceRoots, Wait, calls};
use quorate_state::Index;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::certificates::requester::Requester;
use crate::certificates::service_ca::{CREATION_WAIT, refused};

/// How long to wait for a change before asking again.
const WAIT: Duration = Duration::from_mins(10);
const BACKOFF: Backoff = Backoff::from_millis(1_000, 1_000);

/// The roots of a datacenter, as a server reported them.
#[derive(Debug)]
pub struct KnownRoots {
    pub roots: ServiceRoots,
    pub index: Index,
    /// How fresh they were when they arrived.
    pub freshness: Freshness,
    /// Since when no server has confirmed them.
    lost_since: Mutex<Option<Instant>>,
}

impl KnownRoots {
    /// For how long changes may have been missed; zero while a server is followed.
    pub fn age(&self) -> Duration {
        self.lost_since.lock().or_abort().map_or(Duration::ZERO, |since| since.elapsed())
    }

    fn set_lost(&self, is_lost: bool) {
        let mut since = self.lost_since.lock().or_abort();
        *since = is_lost.then(|| since.unwrap_or_else(Instant::now));
    }
}

/// The roots of a datacenter, as they change.
pub(super) type Followed = watch::Receiver<Arc<KnownRoots>>;

/// See the module's description.
pub(super) struct Roots {
    node: Arc<Requester>,
    /// Only datacenters that have answered get in, which bounds it.
    followed: Mutex<BTreeMap<Box<str>, Followed>>,
}

impl Roots {
    pub(super) fn new(node: Arc<Requester>) -> Self {
        Self { node, followed: Mutex::default() }
    }

    /// The copy, if there is one.
    pub(super) fn known(&self, datacenter: &str) -> Option<Arc<KnownRoots>> {
        Some(self.followed().get(datacenter)?.borrow().clone())
    }

    /// Follows the roots of a datacenter. The channel closes if it is removed, or its servers switch the CA off.
    pub(super) async fn follow(self: &Arc<Self>, datacenter: &str) -> Result<Followed, Refusal> {
        if let Some(followed) = self.followed().get(datacenter) {
            return Ok(followed.clone());
        }
        let first = self.first(datacenter).await?;
        let start = || {
            let host = &self.node.local.host;
            let follower = Follower::new(Duration::ZERO, BACKOFF, host.random.clone()).starting_after(first.index);
            let (sender, followed) = watch::channel(Arc::new(first));
            host.spawn(keep_current(Arc::downgrade(self), datacenter.into(), follower, sender));
            followed
        };
        Ok(self.followed().entry(datacenter.into()).or_insert_with(start).clone())
    }

    async fn first(&self, datacenter: &str) -> Result<KnownRoots, Refusal> {
        let mut known = match self.ask(datacenter, Consistency::Default, None).await {
            Err(Refusal::NotRead(_)) => self.ask(datacenter, Consistency::STALE, None).await?,
            known => known?,
        };
        if known.roots.roots.is_empty() {
            let wait = Wait { seen: known.index, at_most: CREATION_WAIT };
            known = self.ask(datacenter, Consistency::Default, Some(wait)).await?;
        }
        if known.roots.roots.is_empty() { Err(refused(quorate_ca::Error::Uninitialized)) } else { Ok(known) }
    }

    async fn ask(&self, datacenter: &str, consistency: Consistency, wait: Option<Wait>) -> Result<KnownRoots, Refusal> {
        let caller = if datacenter.is_empty() { Caller::itself() } else { Caller::anonymous() };
        let ask = Ask { query: Query::ServiceRoots, consistency, wait, near: None };
        let answered = self.node.call(calls::ask(ask).by(caller).to(datacenter)).await?;
        Ok(KnownRoots {
            roots: answered.content().service_roots()?.clone(),
            index: answered.answer.index,
            freshness: answered.freshness,
            lost_since: Mutex::default(),
        })
    }

    fn followed(&self) -> MutexGuard<'_, BTreeMap<Box<str>, Followed>> {
        self.followed.lock().or_abort()
    }
}

async fn keep_current(
    roots: Weak<Roots>,
    datacenter: Box<str>,
    mut follower: Follower,
    copy: watch::Sender<Arc<KnownRoots>>,
) {
    while let Some(roots) = roots.upgrade() {
        let wait = follower.seen().map(|seen| Wait { seen, at_most: WAIT });
        let answer = roots.ask(&datacenter, Consistency::Default, wait).await;
        let index = answer.as_ref().ok().map(|known| known.index.max(1));
        let old = copy.borrow().clone();
        old.set_lost(answer.is_err());
        match answer {
            Ok(new) if !new.roots.roots.is_empty() && (new.index, &new.roots) != (old.index, &old.roots) => {
                copy.send_replace(Arc::new(new));
            }
            Err(Refusal::NoPath | Refusal::ConnectDisabled) => {
                roots.followed().remove(&datacenter);
                return;
            }
            _ => {}
        }
        follower.advance(index).await;
    }
}
