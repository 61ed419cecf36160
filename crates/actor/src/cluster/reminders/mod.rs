//! Timers for virtual actors that outlast passivation, the death of members, and a restart of the whole cluster.
//!
//! A reminder is a request that is stored in a journal, and sent to a virtual actor when it is due. That activates the
//! actor. Its answer, whatever it is, says that the reminder is done.
//!
//! ```
//! use std::sync::Arc;
//! use std::time::Duration;
//!
//! use quorate_actor::System;
//! use quorate_actor::cluster::reminders::{Reminders, Schedule};
//! use quorate_actor::cluster::{Cluster, grain, providers::Test};
//! use quorate_actor::persistence::MemoryJournal;
//! use quorate_actor::remote::Remote;
//!
//! #[grain]
//! trait Plant {
//!     async fn water(&mut self, litres: u32);
//! }
//! # struct Pot;
//! # impl Plant for Pot { async fn water(&mut self, _: u32) {} }
//!
//! # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let remote = Remote::builder(&System::new()).listen("127.0.0.1:0").start().await?;
//! let cluster = Cluster::builder(&remote, Test::new())
//!     .kind(PlantActor::kind(|_| Pot))
//!     .reminders(Reminders::new(Arc::new(MemoryJournal::new())))
//!     .start()
//!     .await?;
//!
//! let fern = cluster.reminders_of(PlantClient::KIND, "fern");
//! let daily = Schedule::every(Duration::from_secs(24 * 60 * 60));
//! fern.set("thirst", daily, |reply| PlantMessage::Water { litres: 1, reply }).await?;
//! assert!(fern.cancel("thirst").await?);
//! # Ok(()) }
//! ```
//!
//! # The promise
//!
//! - **At least once.** Once [`set`](RemindersOf::set) has returned, the reminder is sent until the actor answers it.
//!   After an error, the pause between tries grows from half a second to a minute, and each is logged. An answer can be
//!   lost, or its member can die, so the actor must cope with getting a reminder twice.
//! - **A join, a leave or an outage of the provider does not repeat it.** The member that has sent it goes on waiting,
//!   and passes the answer on. A [leave](Cluster::leave) waits only for a limited time, and the last member has nobody
//!   to pass it to. A shard logs each repetition that it knows of.
//! - **A handler may take its time.** For 10 minutes, the reminder is not repeated while the actor or one of its children
//!   runs a handler or has a future. An idle actor that has not answered gets it again after 20 seconds, and then at
//!   doubling intervals. An answer to any of the tries counts.
//! - **Never early**, by the clock of the member that keeps it. It is late while members or the journal are away.
//! - **Missed periods are not made up for.** After an outage a periodic reminder comes once, and then in its old
//!   rhythm. If the clock goes back so far that its next turn is two or more periods away, it goes on by the new time,
//!   with a warning.
//! - A reminder that is already on its way may arrive after it was cancelled or replaced. Its answer does not affect
//!   the replacement, so an actor can set a reminder again while it handles it.
//!
//! Each firing is a write to the journal. For what is frequent and may be forgotten, use
//! [`Context::schedule_repeatedly`](crate::Context::schedule_repeatedly).
//!
//! # Changing a reminder's message
//!
//! A reminder is refused if its actor can't read it, or would skip a field that has a value, as after an argument was
//! renamed or removed. It stays stored and is tried again, and the log names the field. To get it through, give the
//! field its old name or a `#[serde(alias)]`, add an [upgrade](crate::remote::Registry::upgrade), or set the reminder
//! again. Before you deploy a build, [`Reminders::check_stored`] finds those that it would refuse.
//!
//! The header `$stored` marks a message for this check. Protocol Buffers go by numbers, and are not checked.
//!
//! # Shards
//!
//! Reminders are spread over [`SHARDS`] virtual actors that are always active, by the actor that they are for.

mod firing;
mod retry;
mod shard;
mod succession;
mod table;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, SystemTime};

use self::shard::{First, Full, Shard, ShardMessage, since_1970_ms, whole_ms};
use self::table::{Key, Table};
use super::singleton::outlast_journal;
use super::{Cluster, ClusterBuilder, Kind, name_of};
use crate::observer::is_observed;
use crate::persistence::{Journal, PersistenceError, Persistent, StoredCheck};
use crate::remote::{CodecError, Protocol, Remote};
use crate::system::NAME_BYTES_MAX;
use crate::{Address, AskError, Reply};

/// The kind of the shards.
const KIND: &str = "$reminders";

/// How many shards keep the reminders. Journals depend on it, so it never changes.
pub const SHARDS: u32 = 32;

/// The shortest period. A reminder is written to the journal each time.
pub const PERIOD_MIN: Duration = Duration::from_millis(100);

/// The year 9999. Not every system can express a later time.
const LISTED_MS_MAX: u64 = 253_370_764_800_000;

/// The settings of the members that keep reminders. Give all of them the same.
#[derive(Clone)]
#[must_use]
pub struct Reminders {
    journal: Arc<dyn Journal>,
    clock: Arc<dyn Fn() -> SystemTime + Send + Sync>,
    shard_bytes_max: usize,
}

impl Reminders {
    /// Keeps reminders in this journal, which those members must share. The streams are named `$reminders/NUMBER`.
    #[expect(clippy::disallowed_methods, reason = "this is the default of the seam")]
    pub fn new(journal: Arc<dyn Journal>) -> Self {
        Self { journal, clock: Arc::new(SystemTime::now), shard_bytes_max: 256 << 10 }
    }

    /// Replaces the wall clock, for tests. A jump is noticed within a second.
    pub fn clock(self, now: impl Fn() -> SystemTime + Send + Sync + 'static) -> Self {
        Self { clock: Arc::new(now), ..self }
    }

    /// Sets how much one shard holds. The journal must take a snapshot of this size. The default of 256 KiB suits
    /// every journal, and is enough for some 30,000 small reminders in the cluster. A shard goes through all of its
    /// reminders for each one that is set or sent, so a large one is slow.
    pub fn shard_bytes_max(self, bytes: usize) -> Self {
        Self { shard_bytes_max: bytes, ..self }
    }

    /// Reads the stored reminders of one kind as its actors would, whose message type is `M`. The report has the first
    /// reminder of each shard that they would [refuse](self#changing-a-reminders-message) or could not answer. It counts only the
    /// shards that have reminders of this kind, so it is not ok for a kind that was renamed.
    ///
    /// Run it from a new build before you deploy that. `remote` only supplies the aliases and upgrades, and need not be in
    /// a cluster. It changes no data, so the old build can go on running. It fails only if the journal does.
    pub async fn check_stored<M: Protocol>(
        &self,
        remote: &Remote,
        kind: &str,
    ) -> Result<StoredCheck, PersistenceError> {
        let shards = AtomicU64::new(0);
        let inspect = |table: &Table| {
            let mut reminders = table.0.iter().filter(|(key, _)| key.kind == kind).peekable();
            shards.fetch_add(reminders.peek().is_some().into(), Relaxed);
            reminders.try_for_each(|(Key { identity, name, .. }, entry)| {
                remote.check_stored::<M>(entry.message.clone()).map_err(|failure| PersistenceError::Decode {
                    number: entry.version,
                    problem: format!("the reminder {name:?} of {identity:?}: {failure}"),
                })
            })
        };
        let check = Persistent::new(self.journal.clone()).check_states(&format!("{KIND}/"), &inspect).await?;
        Ok(StoredCheck { streams: shards.into_inner().max(check.failed), ..check })
    }
}

impl fmt::Debug for Reminders {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reminders").field("shard_bytes_max", &self.shard_bytes_max).finish_non_exhaustive()
    }
}

/// When a reminder is due. Times count in whole milliseconds.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct Schedule {
    first: First,
    period: Option<Duration>,
}

impl Schedule {
    /// Once, after this delay.
    pub fn after(delay: Duration) -> Self {
        Self { first: First::AfterMs(whole_ms(delay)), period: None }
    }

    /// Once, at this time. If that has passed, it is due now.
    pub fn at(time: SystemTime) -> Self {
        Self { first: First::AtMs(since_1970_ms(time)), period: None }
    }

    /// Once in each period, first after one period. The shortest is [`PERIOD_MIN`].
    pub fn every(period: Duration) -> Self {
        Self::after(period).then_every(period)
    }

    /// After the first time, once in each period.
    pub fn then_every(self, period: Duration) -> Self {
        Self { period: Some(period), ..self }
    }
}

/// A reminder that is set.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reminder {
    /// Its name.
    pub name: String,
    /// When it is due next. That is in the past while it awaits its answer.
    pub due: SystemTime,
    /// Its period, if it has one.
    pub period: Option<Duration>,
}

/// Why a reminder was not set.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReminderError {
    /// The period is below [`PERIOD_MIN`].
    #[error("the period is {0:?}, but must be at least {PERIOD_MIN:?}")]
    PeriodTooShort(Duration),
    /// The actor could never get it. [`Cluster::address`] gives the limit.
    #[error("the kind and the identity are too long for a virtual actor")]
    IdentityTooLong,
    /// The message can't be stored.
    #[error(transparent)]
    Unencodable(#[from] CodecError),
    /// The actor's shard has no room. See [`Reminders::shard_bytes_max`].
    #[error("no room for the reminder: its shard would have {bytes} bytes, and the limit is {limit}")]
    Full {
        /// What the shard would hold with it.
        bytes: usize,
        /// What it may hold.
        limit: usize,
    },
    /// The shard did not answer, or no member keeps reminders. It may have been set; it is safe to try again.
    #[error(transparent)]
    NoAnswer(#[from] AskError),
    /// The actor could never say that it is done, so the reminder would come again for ever.
    #[error("the message has no Reply, so the reminder could never be answered")]
    NotARequest,
}

/// The reminders of one virtual actor. Any member can change them, and so can the actor itself.
///
/// In a virtual actor's handler or hook, each call waits out an outage of the journal, for up to an hour. The actor does
/// not count as hung meanwhile. Any other caller gets an error within [5 seconds](crate::ASK_TIMEOUT).
#[derive(Clone, Debug)]
pub struct RemindersOf {
    kind: String,
    identity: String,
    shard: Address<ShardMessage>,
    cluster: Cluster,
}

impl ClusterBuilder {
    /// Lets this member keep a share of the cluster's [reminders](self). A member that only sets them does not need it.
    pub fn reminders(self, settings: Reminders) -> Self {
        let kind = Kind::new(KIND, move |activation| Shard::new(activation, settings.clone()));
        self.always_active(kind.props(outlast_journal), (0..SHARDS).map(|shard| shard.to_string()).collect())
    }
}

impl Cluster {
    /// The [reminders](self) of a virtual actor. Some member must have been started with
    /// [`reminders`](ClusterBuilder::reminders).
    pub fn reminders_of(&self, kind: &str, identity: &str) -> RemindersOf {
        let shard = self.address(KIND, &shard_of(kind, identity).to_string());
        RemindersOf { kind: kind.to_owned(), identity: identity.to_owned(), shard, cluster: self.clone() }
    }
}

/// FNV-1a, which unlike the standard library's hash is the same in every release.
fn shard_of(kind: &str, identity: &str) -> u32 {
    let bytes = kind.bytes().chain(*b"/").chain(identity.bytes());
    let hash = bytes.fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    (hash ^ hash >> 16) % SHARDS
}

impl RemindersOf {
    /// Stores a reminder, in place of any with this name. `request` makes the message, as for [`Address::ask`].
    pub async fn set<M: Protocol, T: 'static>(
        &self,
        name: &str,
        Schedule { first, period }: Schedule,
        request: impl FnOnce(Reply<T>) -> M,
    ) -> Result<(), ReminderError> {
        if let Some(period) = period.filter(|period| *period < PERIOD_MIN) {
            return Err(ReminderError::PeriodTooShort(period));
        }
        if name_of(&self.kind, &self.identity).len() > NAME_BYTES_MAX {
            return Err(ReminderError::IdentityTooLong);
        }
        let encoded = self.shard.system().encoding().in_scope(|| request(Reply::from_fn(drop)).encode())?;
        let message = encoded.is_request().then(|| encoded.into_payload()).ok_or(ReminderError::NotARequest)?;
        let key = self.key(name);
        let period_ms = period.map(whole_ms);
        let set = |reply| ShardMessage::Set { key: key.clone(), message: message.clone(), first, period_ms, reply };
        let answer = retry::ask(&self.cluster, &self.shard, set).await?;
        answer.map_err(|Full { bytes, limit }| ReminderError::Full { bytes, limit })
    }

    /// Removes a reminder. Returns whether there was one.
    pub async fn cancel(&self, name: &str) -> Result<bool, AskError> {
        // A repeated request can't tell whether there was one, since the first may have removed it.
        if is_observed() && !self.list().await?.iter().any(|reminder| reminder.name == name) {
            return Ok(false);
        }
        let mut attempts = 0;
        let cancel = |reply| {
            attempts += 1;
            ShardMessage::Cancel { key: self.key(name), reply }
        };
        let was_set = retry::ask(&self.cluster, &self.shard, cancel).await?;
        Ok(was_set || attempts > 1)
    }

    /// The actor's reminders, sorted by name.
    pub async fn list(&self) -> Result<Vec<Reminder>, AskError> {
        let list = |reply| ShardMessage::List { kind: self.kind.clone(), identity: self.identity.clone(), reply };
        let all = retry::ask(&self.cluster, &self.shard, list).await?;
        let reminders = all.into_iter().map(|(key, entry)| Reminder {
            name: key.name,
            due: SystemTime::UNIX_EPOCH + Duration::from_millis(entry.due_ms.min(LISTED_MS_MAX)),
            period: entry.period_ms.map(Duration::from_millis),
        });
        Ok(reminders.collect())
    }

    fn key(&self, name: &str) -> Key {
        Key { kind: self.kind.clone(), identity: self.identity.clone(), name: name.to_owned() }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn reminders_stay_in_the_shards_in_which_they_were_stored() {
        assert_eq!(["ada", "bob", "cy"].map(|identity| super::shard_of("account", identity)), [20, 0, 19]);
    }
}
