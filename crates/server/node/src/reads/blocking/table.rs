//! Parked queries: requests that wait for a newer answer than the one they have.
//!
//! There is one [`Entry`] for each distinct query that somebody waits for, and one driver for each entry. The driver
//! is a task that sleeps until a change touches the query, evaluates it once for all waiters, and wakes those for
//! whom there is news.
//!
//! **What is news.** An entry knows at which indices its content was certainly the same as now ([`Unchanged`]).
//! - A waiter with one of these indices has exactly this content, so only different content is news. A change that
//!   touches the query without changing its answer (a filter hides it) wakes nobody. The content includes the
//!   answer's signal, which stands for changes that programs wait for although the answer doesn't show them.
//! - A waiter with any other past index may have different content and is answered immediately.
//! - A waiter with a *newer* index has an answer from a server that is ahead of this one, and nobody here knows its
//!   content. It is answered as soon as the query's index is larger than its own, whatever the content is then.
//!
//! An entry outlives its last waiter by a moment, so that a client that asks again can continue with it.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use quorate_base::account::{Account, Charge, NoRoom};
use quorate_base::panics::OrAbort as _;
use quorate_protocol::{Indexed, Refusal, TooManyWatches, Wait};
use quorate_state::Index;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use super::unchanged::Unchanged;
use crate::reads::asked::{Asked, Evaluated};
use crate::store::watch::Woken;

/// The memory that a waiting request is charged for: its task, its connection and its data. Measured: 3.8 kB.
const WAIT_BYTES: usize = 4 << 10;

/// The table of parked queries.
pub(crate) struct Parked {
    account: Arc<Account>,
    waiters_max: usize,
    waiters: Arc<AtomicUsize>,
    entries: Mutex<HashMap<Asked, Arc<Entry>>>,
    /// Ends the waits of subscribers, which have no entries.
    nudges: watch::Sender<()>,
}

/// A query that somebody waits for, or did a moment ago.
pub(crate) struct Entry {
    pub(crate) evaluated: Evaluated,
    pub(crate) waiters: AtomicUsize,
    content: Mutex<Content>,
    /// Wakes all waiters when there is news, or when they should check whether the node still leads.
    news: Notify,
    /// Wakes the driver when the last waiter has left.
    pub(crate) deserted: Notify,
    /// What the client that first asked the query is charged.
    _charge: Charge,
}

/// The answer as last evaluated.
pub(crate) struct Content {
    /// Differs between different answers.
    fingerprint: u64,
    /// The indices at which the content was the same.
    unchanged: Unchanged,
    /// The index of the newest state on which it was evaluated.
    until: Index,
    /// How often the content has changed.
    generation: u64,
    /// The last answer, kept only while somebody waits.
    answer: Option<Arc<Indexed>>,
    /// How often the whole state was replaced.
    replacements: u64,
    /// How often waiters were woken without news.
    nudges: u64,
    /// Whether its driver is gone, so that nobody may join any more.
    is_abandoned: bool,
}

/// The result of joining the waiters of a query.
pub(crate) enum Joined {
    /// The asker waits.
    Waiting(Waiter),
    /// The asker's content is older than this answer.
    Old(Arc<Indexed>),
    /// The asker's content is out of date, but there is no answer at hand: evaluate the query.
    OldAndUnknown,
}

/// Why a wait ended.
pub(crate) enum Ended {
    /// There is news.
    News(Arc<Indexed>),
    /// The time is over, the node's role changed, or the news is outdated. Answer with the current state, if this node
    /// may.
    Nothing,
}

impl Parked {
    pub(crate) fn new(waiters_max: usize, account: Arc<Account>) -> Self {
        Self {
            account,
            waiters_max,
            waiters: Arc::default(),
            entries: Mutex::default(),
            nudges: watch::Sender::new(()),
        }
    }

    /// Charges a client for following a query on its behalf.
    pub(crate) fn charge(&self, client: Option<IpAddr>, evaluated: &Evaluated) -> Result<Charge, NoRoom> {
        self.charge_bytes(client, &evaluated.asked, evaluated.weight_bytes())
    }

    /// Charges a client for memory that is held while its query waits.
    pub(crate) fn charge_bytes(&self, client: Option<IpAddr>, asked: &Asked, bytes: usize) -> Result<Charge, NoRoom> {
        let mut charge = self.account.open(client);
        match asked.permissions.is_anonymous() {
            true => charge.add_anonymous(bytes)?,
            false => charge.add(bytes)?,
        }
        Ok(charge)
    }

    /// How many requests are waiting.
    pub(crate) fn waiters(&self) -> usize {
        self.waiters.load(Ordering::Relaxed)
    }

    /// Ends all waits. Each is answered with the current state.
    pub(crate) fn nudge_all(&self) {
        for entry in self.lock().values() {
            entry.nudge();
        }
        self.nudges.send_replace(());
    }

    /// Changes with the next call of [`nudge_all`](Self::nudge_all).
    pub(crate) fn nudges(&self) -> watch::Receiver<()> {
        self.nudges.subscribe()
    }

    /// Takes a place among all waiting requests for this client, if there is one left.
    pub(crate) fn take_permit(&self, client: Option<IpAddr>) -> Result<WaitPermit, Refusal> {
        let mut charge = self.account.open(client);
        charge.add(WAIT_BYTES)?;
        self.permit_with(charge)
    }

    /// Takes a place for a query that waits on this server. Agents can send more of those than there are HTTP
    /// connections, so callers without a token are held to their share of the memory.
    pub(crate) fn take_permit_for(&self, client: Option<IpAddr>, asked: &Asked) -> Result<WaitPermit, Refusal> {
        self.permit_with(self.charge_bytes(client, asked, WAIT_BYTES)?)
    }

    fn permit_with(&self, charge: Charge) -> Result<WaitPermit, Refusal> {
        let before = self.waiters.fetch_add(1, Ordering::AcqRel);
        let place = WaitPermit { waiters: self.waiters.clone(), _charge: charge };
        if before >= self.waiters_max { Err(TooManyWatches { limit: self.waiters_max }.into()) } else { Ok(place) }
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, HashMap<Asked, Arc<Entry>>> {
        self.entries.lock().or_abort()
    }

    pub(crate) fn find(&self, asked: &Asked) -> Option<Arc<Entry>> {
        self.lock().get(asked).cloned()
    }

    /// Removes an entry unless somebody waits for it. Returns whether it was removed.
    pub(crate) fn forget(&self, entry: &Entry) -> bool {
        let mut entries = self.lock();
        let is_deserted = entry.waiters.load(Ordering::Acquire) == 0;
        if is_deserted {
            entries.remove(&entry.evaluated.asked);
        }
        is_deserted
    }

    /// Removes an entry whose answer is no longer known, and makes its waiters ask again.
    pub(crate) fn abandon(&self, entry: &Entry) {
        self.lock().remove(&entry.evaluated.asked);
        entry.content().is_abandoned = true;
        entry.nudge();
    }
}

impl Entry {
    pub(crate) fn new(evaluated: Evaluated, answer: &Indexed, until: Index, charge: Charge) -> Arc<Self> {
        let content = Content {
            fingerprint: answer.fingerprint(),
            unchanged: Unchanged::new(answer.index..=until),
            until,
            generation: 0,
            answer: None,
            replacements: 0,
            nudges: 0,
            is_abandoned: false,
        };
        Arc::new(Self {
            evaluated,
            waiters: AtomicUsize::new(0),
            content: Mutex::new(content),
            news: Notify::new(),
            deserted: Notify::new(),
            _charge: charge,
        })
    }

    pub(crate) fn content(&self) -> MutexGuard<'_, Content> {
        self.content.lock().or_abort()
    }

    /// Wakes all waiters without news, so that they ask again.
    pub(crate) fn nudge(&self) {
        self.content().nudges += 1;
        self.news.notify_waiters();
    }

    /// Stores an answer that was evaluated on the state of index `until`, and wakes the waiters.
    pub(crate) fn update(&self, answer: Arc<Indexed>, until: Index, woken: Woken) {
        let fingerprint = answer.fingerprint();
        {
            let mut content = self.content();
            content.until = until;
            if woken == Woken::Replaced {
                content.replacements += 1;
            }
            if content.fingerprint != fingerprint || woken == Woken::Replaced {
                content.fingerprint = fingerprint;
                content.unchanged = Unchanged::new(answer.index..=until);
                content.generation += 1;
            } else {
                content.unchanged.add(answer.index..=until);
            }
            content.answer = (self.waiters.load(Ordering::Acquire) > 0).then_some(answer);
        }
        self.news.notify_waiters();
    }
}

/// A place among all waiting requests, taken for as long as this lives.
pub struct WaitPermit {
    waiters: Arc<AtomicUsize>,
    _charge: Charge,
}

impl Drop for WaitPermit {
    fn drop(&mut self) {
        self.waiters.fetch_sub(1, Ordering::AcqRel);
    }
}

/// Counts as a waiter of an entry for as long as this lives.
struct Membership(Arc<Entry>);

impl Membership {
    fn of(entry: Arc<Entry>) -> Self {
        entry.waiters.fetch_add(1, Ordering::AcqRel);
        Self(entry)
    }
}

impl Drop for Membership {
    fn drop(&mut self) {
        let Self(entry) = self;
        if entry.waiters.fetch_sub(1, Ordering::AcqRel) == 1 {
            let mut content = entry.content();
            // Since the count was read, a new waiter may have come, and even have got news.
            if entry.waiters.load(Ordering::Acquire) == 0 {
                content.answer = None;
            }
            drop(content);
            entry.deserted.notify_one();
        }
    }
}

/// The newest state that this server has.
#[derive(Clone, Copy)]
pub(crate) struct Newest {
    /// The index of that state.
    pub(crate) index: Index,
    /// Whether this server leads. If so, no server has given out a larger index.
    pub(crate) is_leaders: bool,
}

/// A request that waits.
pub(crate) struct Waiter {
    membership: Membership,
    _place: WaitPermit,
    deadline: Instant,
    /// The asker has seen this index, so nothing up to it is news.
    seen: Index,
    /// The generation of the content that the asker has; `None` if nobody here knows.
    has: Option<u64>,
    /// The index of the state when the asker came. An answer from an older one would be stale.
    came_at: Index,
    replacements: u64,
    nudges: u64,
}

impl Waiter {
    /// Joins the waiters of a query. `None` if the asker's index is old, and so its content, too. `first` is the
    /// answer with which the entry was created, and the newest there is.
    pub(crate) fn enter(
        place: WaitPermit,
        entry: Arc<Entry>,
        wait: Wait,
        newest: Newest,
        first: Option<&Arc<Indexed>>,
    ) -> Option<Joined> {
        let membership = Membership::of(entry);
        let content = membership.0.content();
        if content.is_abandoned {
            return Some(Joined::OldAndUnknown);
        }
        if content.unchanged.may_have_differed_at(wait.seen) {
            // An answer found on an older state may lack something that the asker has already seen.
            let last = content.answer.as_ref().filter(|_| content.until == newest.index);
            return first.or(last).filter(|answer| answer.index > wait.seen).cloned().map(Joined::Old);
        }
        // The asker may have seen a newer state on a different server. But an index that the leader hasn't given out
        // was never given out at all, and for a client that names one, any change is news.
        let seen = if newest.is_leaders { wait.seen.min(newest.index) } else { wait.seen };
        let has = (wait.seen <= content.until).then_some(content.generation);
        let replacements = content.replacements;
        let nudges = content.nudges;
        drop(content);
        let deadline = Instant::now() + wait.at_most;
        Some(Joined::Waiting(Self {
            membership,
            _place: place,
            deadline,
            seen,
            has,
            came_at: newest.index,
            replacements,
            nudges,
        }))
    }

    pub(crate) fn asked(&self) -> &Asked {
        &self.membership.0.evaluated.asked
    }

    /// Waits for news or until the time is over.
    pub(crate) async fn wait(&self) -> Ended {
        loop {
            let mut woken = std::pin::pin!(self.membership.0.news.notified());
            woken.as_mut().enable();
            if let Some(ended) = self.look() {
                return ended;
            }
            if tokio::time::timeout_at(self.deadline, woken).await.is_err() {
                return Ended::Nothing;
            }
        }
    }

    fn look(&self) -> Option<Ended> {
        let content = self.membership.0.content();
        if content.nudges != self.nudges {
            return Some(Ended::Nothing);
        }
        let answer = content.answer.as_ref()?;
        let is_replaced = content.replacements != self.replacements;
        let is_different = is_replaced || self.has != Some(content.generation);
        // With a snapshot from the leader, this server may still be behind the one that the asker has its answer from.
        let is_news = is_different && answer.index > self.seen;
        // A long evaluation may have begun before the asker came.
        is_news.then(|| if content.until >= self.came_at { Ended::News(answer.clone()) } else { Ended::Nothing })
    }
}
