//! A member of a pool, with its sockets, files and tasks.
//!
//! [`Gossip`] puts a [`Pool`] on a [`Host`]. There is one socket for datagrams, and one for streams at the same
//! address. One task, the `driver`, feeds the pool and does what it asks for; each stream has a task of its own
//! (`streams`, `joining`), as do key changes (`keys`), the owner's answers, and the saved state file (`saving`).
//!
//! ```text
//! datagrams ─▶ driver ◀─▶ Pool ◀─ handles (Gossip)
//! streams ───▶ a task for each ─┘
//! ```

mod capacity;
mod driver;
mod duplicate;
mod events;
mod joining;
mod keys;
mod metrics;
mod owner;
mod pings;
mod queries;
mod saving;
mod settings;
mod shared;
mod start;
mod streams;
mod totals;
mod verdict;
mod watchers;

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use quorate_base::{Coordinate, Host};
use tokio::sync::{broadcast, mpsc, watch};
use tokio::time::timeout;

use crate::keyring::{Key, Keyring};
use crate::pool::{Ask, AskError, Member, UnknownMember};
use crate::swim::{Class, InvalidConfig, TooLong};
use crate::wire::message::Name;
use crate::wire::serf::{Event, LamportTime, Question, Status, Tags, encode_key};
use shared::Shared;
use watchers::Watcher;

pub use crate::pool::Response;
pub use capacity::HELD_BYTES_MAX;
pub use events::Events;
pub use joining::JoinError;
pub use keys::KeyReport;
pub use owner::{JoinProblem, Owner, Preview, Previewed};
pub use pings::{DatagramPings, PingError};
pub use queries::Responses;
pub use saving::FILE as MEMBERS_FILE;
pub use settings::{Settings, StartError};

/// After this long without a new answer, a key query is repeated. Five rounds of gossip have passed by then.
const REPEAT_AFTER: Duration = Duration::from_secs(1);

/// A member of a pool. Clones are handles on the same member, which stops when the last one is dropped.
#[derive(Clone)]
pub struct Gossip {
    shared: Arc<Shared>,
    _last: Arc<StopWithTheLast>,
}

/// Ends the tasks when nobody has a handle any more.
struct StopWithTheLast(Arc<Shared>);

impl Drop for StopWithTheLast {
    fn drop(&mut self) {
        self.0.is_stopped.send_replace(true);
    }
}

/// The others did not hear in time that this member is leaving. Some will consider it dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("timed out after {0:?} broadcasting the leave message")]
pub struct LeaveTimeout(Duration);

impl Gossip {
    /// Starts a member. It is alone until it [joins](Self::join) a pool or others join it, unless it rejoins its
    /// previous pool.
    pub fn start(host: &Host, settings: Settings, owner: Arc<dyn Owner>) -> Result<Self, StartError> {
        let shared = start::start(host, settings, owner)?;
        Ok(Self { _last: Arc::new(StopWithTheLast(shared.clone())), shared })
    }

    /// Joins the pool of the member at this address. Once this returns, both know all members. Joining twice is
    /// harmless.
    ///
    /// A member that was never in a pool does not receive earlier events.
    pub async fn join(&self, address: SocketAddr) -> Result<(), JoinError> {
        self.join_in_turn(address, std::future::ready(())).await
    }

    /// Joins through `address`, as one of several joins. After [`Owner::prepare_join`] it waits for `turn`, and holds
    /// the result until it is done.
    pub async fn join_in_turn(&self, address: SocketAddr, turn: impl Future) -> Result<(), JoinError> {
        self.shared.join(address, turn).await
    }

    /// Lists some live members of the pool at this address, which learns nothing about this one.
    pub fn preview(&self, address: SocketAddr) -> Preview<'_> {
        Box::pin(self.shared.preview(address))
    }

    /// Leaves the pool, and waits until the others know. It takes about two seconds. The member still has to be
    /// [stopped](Self::stop).
    pub async fn leave(&self, limit: Duration) -> Result<(), LeaveTimeout> {
        let mut changes = self.changes();
        self.shared.with_pool(|pool, now| pool.leave(now));
        let has_left =
            || self.shared.pool.lock().or_abort().member(self.name()).is_none_or(|me| me.status == Status::Left);
        let left = timeout(limit, changes.wait_for(|_| has_left())).await;
        if let Ok(Ok(_)) = left { Ok(()) } else { Err(LeaveTimeout(limit)) }
    }

    /// Ends all tasks, closes the sockets, and saves what should outlive a restart. The others will notice that this
    /// member is gone, and consider it dead unless it has left.
    pub async fn stop(&self) {
        self.shared.is_stopped.send_replace(true);
        self.shared.is_stopped.closed().await;
    }

    /// This member's name.
    pub fn name(&self) -> &Name {
        &self.shared.name
    }

    /// Where the others reach this member.
    pub fn address(&self) -> SocketAddr {
        self.shared.address
    }

    /// Whether this member has lost the last vote on its name.
    pub fn has_lost_name(&self) -> bool {
        self.shared.pool.lock().or_abort().has_lost_name()
    }

    /// Asks the others who has this member's name.
    pub fn vote_on_name(&self) {
        self.shared.with_pool(|pool, now| pool.vote_on_name(now));
    }

    /// All members by name, including this one and those that are gone.
    pub fn members(&self) -> Vec<Member> {
        self.shared.pool.lock().or_abort().members().cloned().collect()
    }

    /// The members that match, by name. `matches` runs while the members are locked, so it must not use this handle.
    pub fn members_where(&self, matches: impl Fn(&Member) -> bool) -> Vec<Member> {
        self.shared.pool.lock().or_abort().members().filter(|member| matches(member)).cloned().collect()
    }

    /// The number of members, including this one and those that are gone.
    pub fn member_count(&self) -> usize {
        self.shared.pool.lock().or_abort().members().len()
    }

    /// The members that have this address.
    pub fn members_at(&self, address: IpAddr) -> Vec<Member> {
        self.members_where(|member| member.address().ip() == address)
    }

    pub fn member(&self, name: &str) -> Option<Member> {
        self.shared.pool.lock().or_abort().member(name).cloned()
    }

    /// The current time on the clock that [`Member::since`] uses.
    pub fn now(&self) -> Duration {
        self.shared.now()
    }

    /// Signals when members, their tags or their status have changed. The first call of `changed` returns immediately,
    /// so a loop that begins with it misses nothing:
    ///
    /// ```
    /// # async fn watch(gossip: quorate_gossip::Gossip) {
    /// let mut changes = gossip.changes();
    /// while changes.changed().await.is_ok() {
    ///     println!("{} members", gossip.member_count());
    /// }
    /// # }
    /// ```
    pub fn changes(&self) -> watch::Receiver<u64> {
        let mut changes = self.shared.changes.clone();
        changes.mark_changed();
        changes
    }

    /// Like [`changes`](Self::changes), but only for members that match before or after the change.
    pub fn changes_of(&self, matches: fn(&Member) -> bool) -> watch::Receiver<()> {
        let (changes, mut receiver) = watch::channel(());
        receiver.mark_changed();
        let mut watchers = self.shared.watchers.lock().or_abort();
        if !*self.shared.is_stopped.borrow() {
            let matching = self.members_where(matches).iter().map(|member| member.name().clone()).collect();
            watchers.push(Watcher { matches, matching, changes });
        }
        receiver
    }

    /// Changes this member's tags and broadcasts them.
    pub fn set_tags(&self, tags: Tags) -> Result<(), InvalidConfig> {
        self.shared.with_pool(|pool, now| pool.set_tags(now, tags))
    }

    /// Changes this member's tags and broadcasts them, unless it has these tags already.
    pub fn ensure_tags(&self, tags: Tags) -> Result<(), InvalidConfig> {
        self.shared.ensure_tags(tags)
    }

    /// Broadcasts an event to all members, including this one. Returns its Lamport time, which is the same on all
    /// members.
    pub fn fire(&self, event: Event) -> Result<LamportTime, TooLong> {
        self.shared.with_pool(|pool, now| pool.fire(now, event))
    }

    /// The events from now on.
    pub fn events(&self) -> Events {
        let sender = self.shared.events.upgrade();
        // A stopped member has no events.
        let receiver = sender.map_or_else(|| broadcast::channel(1).1, |sender| sender.subscribe());
        Events { receiver, missed: self.shared.metrics.events_missed.clone() }
    }

    /// Asks the members. Their owners answer with [`Owner::answer`].
    pub fn ask(&self, ask: Ask) -> Result<Responses, AskError> {
        let (sender, receiver) = mpsc::channel(queries::ANSWERS_WAITING_MAX);
        self.shared.with_pool(|pool, now| {
            let id = pool.ask(now, ask)?;
            // Before anybody can answer, because the pool is still locked.
            self.shared.askers.lock().or_abort().insert(id, sender);
            Ok(Responses { query: id, receiver })
        })
    }

    /// Sends a query straight to some of the members that have not answered it. Those that have heard it ignore it.
    pub fn repeat(&self, responses: &Responses) {
        self.shared.with_pool(|pool, now| pool.repeat_query(now, responses.query));
    }

    /// Announces that a member won't come back. With `prune`, all forget it immediately. A live member refutes this;
    /// one that has died unnoticed will count as having left.
    pub fn force_leave(&self, name: &str, prune: bool) -> Result<(), UnknownMember> {
        self.shared.with_pool(|pool, now| pool.force_leave(now, name, prune))
    }

    /// Announces that a member has stopped, without waiting for probes to find that out. A live member refutes this.
    pub fn declare_failed(&self, name: &str) {
        self.shared.with_pool(|pool, now| pool.declare_failed(now, &name.into()));
    }

    /// Forgets a member that the owner no longer admits, even if it is alive. Each of the others has to do the same.
    pub fn expel(&self, name: &str) {
        self.shared.with_pool(|pool, now| pool.expel(now, &name.into()));
    }

    /// Asks all members to install, use or remove `key`, or to list their keys. Each answer comes directly and through
    /// `relay_factor` others.
    pub async fn ask_about_keys(
        &self,
        question: Question,
        key: Option<&Key>,
        relay_factor: u8,
    ) -> Result<KeyReport, AskError> {
        let members = self.members_where(|member| !member.is_gone());
        let mut silent: BTreeSet<Name> = members.iter().map(|member| member.name().clone()).collect();
        let mut report = KeyReport { members: silent.len(), ..KeyReport::default() };
        let name = question.name().to_owned();
        let payload = encode_key(key);
        let mut responses = self.ask(Ask { name, payload, relay_factor, ..Ask::default() })?;
        while !silent.is_empty() {
            match timeout(REPEAT_AFTER, responses.next()).await {
                Ok(Some(Response::Answered(from, payload))) => {
                    silent.remove(&from);
                    report.add(from, &payload);
                }
                Ok(Some(Response::Received(_))) => {}
                Ok(None) => break,
                Err(_) => self.repeat(&responses),
            }
        }
        report.add_silent(silent);
        Ok(report)
    }

    /// This member's network coordinate.
    pub fn coordinate(&self) -> Coordinate {
        self.coordinate_of(self.name()).unwrap_or_default()
    }

    /// Another member's coordinate, once it has answered a ping from this member.
    pub fn coordinate_of(&self, name: &str) -> Option<Coordinate> {
        self.shared.pool.lock().or_abort().coordinate(name)
    }

    /// Diagnostic statistics for this member.
    pub fn statistics(&self) -> Statistics {
        let pool = self.shared.pool.lock().or_abort();
        let count = |status| pool.members().filter(|member| member.status == status).count();
        Statistics {
            members: pool.members().len(),
            failed: count(Status::Failed),
            left: count(Status::Left),
            times: pool.times(),
            waiting: CLASSES.map(|class| pool.swim().waiting(class)),
            health: pool.swim().health(),
            is_encrypted: !self.shared.keys.current().is_empty(),
        }
    }

    /// The key that this member encrypts with, if any.
    pub fn primary_key(&self) -> Option<Key> {
        self.shared.keys.current().primary().cloned()
    }

    /// Whether this member hears only those that have one of its keys.
    pub fn requires_key(&self) -> bool {
        !self.shared.options.accepts_plain(&self.shared.keys.current())
    }

    /// All keys of this member.
    pub fn keys(&self) -> Vec<Key> {
        self.shared.keys.current().keys().to_vec()
    }

    /// Uses these keys from now on, without saving them. For an owner that [manages them](Settings::managed_keys).
    pub fn replace_keys(&self, keyring: Keyring) {
        self.shared.keys.replace(keyring);
    }
}

/// The classes of news in the order in which [`Statistics`] has them.
const CLASSES: [Class; 3] = [Class::Intent, Class::Event, Class::Query];

/// Diagnostic statistics for this member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Statistics {
    /// How many members it knows, including itself and those that are gone.
    pub members: usize,
    /// How many of them have failed.
    pub failed: usize,
    /// How many have left.
    pub left: usize,
    /// The next Lamport times for members, events and queries.
    pub times: [LamportTime; 3],
    /// How many broadcasts are queued: intents, events, queries.
    pub waiting: [usize; 3],
    /// Its health score: 0 is healthy. The higher it is, the more time this member gives the others.
    pub health: u32,
    /// Whether gossip is encrypted.
    pub is_encrypted: bool,
}
