//! State that outlives an actor: event sourcing, snapshots, and journals to keep them in.
//!
//! An actor keeps its state in one of two holders, and opens it in [`started`](crate::Actor::started). That hook runs
//! at the start and after each restart, before any message.
//!
//! | holder | stores | use it when |
//! |---|---|---|
//! | [`Persistent`] | each event, and a snapshot now and then | changes are small, or the history matters |
//! | [`Durable`] | the whole state at each change | the state is small |
//!
//! ```
//! use std::sync::Arc;
//!
//! use quorate_actor::persistence::{EventSourced, MemoryJournal, Persistent};
//! use quorate_actor::{Actor, Context, Failure, Props, Reply, System};
//! use serde::{Deserialize, Serialize};
//!
//! #[derive(Default, Serialize, Deserialize)]
//! struct Balance(u64);
//!
//! #[derive(Serialize, Deserialize)]
//! struct Deposited(u64);
//!
//! impl EventSourced for Balance {
//!     type Event = Deposited;
//!
//!     fn apply(&mut self, event: &Deposited) {
//!         self.0 += event.0;
//!     }
//! }
//!
//! struct Deposit(u64, Reply<u64>);
//!
//! struct Account(Persistent<Balance>);
//!
//! impl Actor for Account {
//!     type Message = Deposit;
//!
//!     async fn started(&mut self, cx: &mut Context<Self>) -> Result<(), Failure> {
//!         Ok(self.0.open("account/ada", cx.epoch()).await?)
//!     }
//!
//!     async fn receive(&mut self, _: &mut Context<Self>, Deposit(amount, reply): Deposit) -> Result<(), Failure> {
//!         let balance = self.0.persist(Deposited(amount)).await?;
//!         reply.send(balance.0);
//!         Ok(())
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let system = System::new();
//! let journal = Arc::new(MemoryJournal::new());
//! let props = Props::new(move || Account(Persistent::new(journal.clone()).snapshot_every(100)));
//!
//! let first = system.spawn(props.clone())?;
//! assert_eq!(first.ask(|reply| Deposit(5, reply)).await?, 5);
//! first.pid().stop();
//!
//! let second = system.spawn(props)?;
//! assert_eq!(second.ask(|reply| Deposit(2, reply)).await?, 7);
//! # Ok(()) }
//! ```
//!
//! # Journals
//!
//! | journal | feature | survives | shared by |
//! |---|---|---|---|
//! | [`MemoryJournal`] | `persistence` | restarts of actors | one process |
//! | `RedbJournal` | `redb` | restarts of the process, loss of power | one process |
//! | `KvJournal` | `consul` | the loss of a minority of the servers of Quorate or Consul | a cluster |
//! | `SqlJournal` | the crate `quorate-actor-sql` | whatever your PostgreSQL, MySQL or MariaDB survives | a cluster |
//!
//! For another store, implement [`Journal`]. [`Head`] has the rules, so that a journal only has to keep bytes.
//!
//! # Changing what is stored
//!
//! State is known by the name of its stream, so you can rename and move its types. For a change that serde's
//! `default` and `alias` can't cover, declare a new version, and a migration from each version that is still stored.
//! What was stored without a version has version 1.
//!
//! ```
//! # use std::sync::Arc;
//! # use quorate_actor::Epoch;
//! # use quorate_actor::persistence::{Durable, MemoryJournal, PersistenceError};
//! #[derive(Default, serde::Serialize, serde::Deserialize)]
//! struct Balance {
//!     cents: u64,
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), PersistenceError> {
//! # let journal = Arc::new(MemoryJournal::new());
//! # let mut old = Durable::<u64>::new(journal.clone());
//! # old.open("account/ada", Epoch::default()).await?;
//! # old.save(5).await?;
//! // Version 1 stored whole euros.
//! let mut balance = Durable::new(journal).version(2).migrate(1, |euros: u64| Balance { cents: 100 * euros });
//!
//! // Before the deployment, while the old build still runs:
//! let check = balance.check_stored("account/").await?;
//! assert!(check.is_ok(), "{check}");
//!
//! balance.open("account/ada", Epoch::default()).await?;
//! assert_eq!(balance.state()?.cents, 500);
//! # Ok(()) }
//! ```
//!
//! Events have a version of their own: see [`event_version`](Persistent::event_version) and
//! [`migrate_event`](Persistent::migrate_event).
//!
//! | what can't be read | `open` |
//! |---|---|
//! | a snapshot, and all events are kept | logs a warning, replays the events, and leaves the data alone |
//! | a snapshot whose events were deleted, or the state of a [`Durable`] | fails, and leaves the data alone |
//! | an event | fails, and leaves the data alone, unless you [skip it](Persistent::skip_event) |
//!
//! A snapshot that can't be read stays for the build that can, so a rollback finds all that it had. Its stream gets no new
//! snapshot and loses no events, which makes its replays longer and longer. To let the snapshot go, declare a higher
//! version, or call [`replace_unreadable_snapshots`](Persistent::replace_unreadable_snapshots).
//!
//! A newer version can't be read either. To be able to roll back, first deploy a build that has a migration *from* it.
//!
//! A state also counts as unreadable if it has a field that its type would drop, for example after you rename one that has
//! a default. So does an event in a replay that replaces a snapshot. Give the field a `#[serde(alias = "..")]`, read it in a
//! migration, or give it up with [`drop_fields`](Persistent::drop_fields). This holds for a rollback too: a field that a later build
//! has added stops the earlier one, unless it is `None`. The module
//! [`encoding`](crate::encoding#what-counts-as-lost) says what else counts as a loss, and what needs a migration of yours.
//!
//! Declare versions from the start, even if they are 1. Without them, other events may be read in part, with a warning; their
//! stream then gets no snapshot and keeps them. A snapshot is read
//! in part, and stays, if all its events are kept but can't be replayed, and its type has gained no field.
//!
//! # One writer
//!
//! The events of one actor form a *stream*, and are numbered from 1. Two checks keep two writers from mixing theirs:
//!
//! - Opening a stream raises its *fence* to the opener's [`Epoch`](crate::Epoch). Whatever comes with a lower epoch is
//!   [refused](PersistenceError::Fenced) from then on. So a virtual actor that was replaced can't write, even if it
//!   hasn't heard of that yet.
//! - Each write names the number that the stream must be at. So of two writers with the same epoch, the one that has
//!   missed an event is [refused](PersistenceError::Conflict).
//!
//! # When a write fails
//!
//! In a virtual actor, a write waits out an outage of the journal: it is repeated for up to an hour, and stored once.
//! The handler then goes on, so its message is not lost. Later messages wait, and the actor does not count as hung.
//!
//! [`retry_for`](Persistent::retry_for) changes that time, and turns this on for other actors. A write whose answer was
//! lost is recognized by its number and its bytes, so two writers must not share an epoch. To let such an actor also
//! *start* during an outage, give it a [`backoff`](crate::Strategy::backoff) and [no limit](crate::Strategy::unlimited).
//!
//! A write that is given up may have been stored. The holder then closes, and gives out no state until it is opened
//! again. Return the error from the handler: the actor restarts and reads what the journal really has. The message is not
//! handled again. A virtual actor reports it as a [dead letter](crate::DeadLetter), also if its member has to leave or
//! shut down before the journal is back.
//!
//! # When `apply` panics
//!
//! An event is applied before it is stored. If that panics, [`persist`](Persistent::persist) stores nothing, rebuilds
//! the state from the journal, and returns [an error](PersistenceError::Apply). If the journal fails meanwhile, the
//! holder closes.
//!
//! A stored event can still panic, for example after you change `apply`. Then `open` fails, and names the stream and
//! the event. Fix `apply`, or leave the event out with [`skip_event`](Persistent::skip_event).

mod check;
mod durable;
mod error;
mod exempted;
mod journal;
#[cfg(feature = "consul")]
mod kv;
mod memory;
mod persistent;
#[cfg(feature = "redb")]
mod redb;
mod replay;
mod retry;
mod stored;
mod versions;
mod writer;

pub use check::StoredCheck;
pub use durable::Durable;
pub use error::PersistenceError;
pub use journal::{
    APPEND_BYTES_MAX, APPEND_EVENTS_MAX, Change, Head, Journal, JournalFuture, Opened, PAGE_EVENTS_MAX,
    PAGE_STREAMS_MAX, SNAPSHOT_BYTES_MAX, STREAM_NAME_BYTES_MAX,
};
#[cfg(feature = "consul")]
pub use kv::KvJournal;
pub use memory::MemoryJournal;
pub use persistent::Persistent;
pub use replay::EventSourced;
pub use stored::Stored;

#[cfg(feature = "redb")]
pub use self::redb::RedbJournal;
