//! Typed actors that supervise each other, talk across hosts and form a cluster.
//!
//! An [`Actor`] is state that handles one message at a time. You spawn it from [`Props`] in a [`System`], and get an
//! [`Address`] to send to.
//!
//! ```
#![doc = include_str!("../examples/hello.rs")]
//! ```
//!
//! # Where to look
//!
//! | to | see | feature |
//! |---|---|---|
//! | send and ask | [`Address`], [`Reply`] | |
//! | spawn children, watch, stash, set timers, wait without blocking | [`Context`] | |
//! | have errors name the actor, its kind, its node and the cause | [`Explained`] | |
//! | end the program without losing messages | [`System::try_shutdown`] | |
//! | decide what follows a failure | [`Strategy`] | |
//! | limit and order what waits | [`Mailbox`] | |
//! | repeat a request until it is answered, and handle it once | [`at_least_once`] | |
//! | spread work over several actors | [`router`] | |
//! | see what goes on | [`System::metrics`], [`DeadLetter`], [`Props::traced`], [`middleware`] | |
//! | follow a trace across actors and nodes | [`trace`] | `opentelemetry` |
//! | keep state through restarts | `persistence` | `persistence`, `redb`, `consul` |
//! | know which values can be sent and stored | `encoding` | `persistence`, `remote` |
//! | reach actors on other hosts | `remote` | `remote`, `tls`, `protoactor` |
//! | have an actor live once in a cluster | `cluster` | `cluster`, `consul` |
//! | look into a running node | `admin` | `admin` |
//! | test actors | `testkit` | `testkit` |
//!
//! No feature is on by default, and `full` turns on all but `opentelemetry`. The [`guide`] says
//! [what each path promises](guide::delivery), and has a page for those who
//! [know another actor system](guide::coming_from).
//!
//! The crates whose types appear in this one's functions are re-exported, so you need not match their versions. The
//! client for Quorate and Consul is `quorate_actor::Client`, and the rest of its crate is `quorate_actor::api`.
//!
//! # Runtime
//!
//! Each actor is a task on a tokio runtime, with one thread or many. A handler must not block its thread; use
//! `tokio::task::spawn_blocking` with [`Context::reenter`]. A panic fails one actor and nothing else, unless the
//! program is built with `panic = "abort"`.

#![warn(missing_docs)]

// So that the macros work inside this crate too.
#[cfg(feature = "remote")]
extern crate self as quorate_actor;

mod actor;
mod address;
#[cfg(feature = "admin")]
pub mod admin;
mod ask;
pub mod at_least_once;
mod backoff;
mod behavior;
mod causes;
mod cell;
#[cfg(feature = "cluster")]
pub mod cluster;
mod cycles;
mod deadlock;
mod delivery;
mod detail;
#[cfg(any(feature = "persistence", feature = "remote"))]
pub mod encoding;
mod envelope;
mod epoch;
mod events;
mod exempt;
mod explained;
mod failure;
mod gate;
pub mod guide;
mod mailbox;
mod observer;
#[cfg(feature = "persistence")]
pub mod persistence;
mod pid;
mod recipient;
#[cfg(feature = "remote")]
pub mod remote;
mod reply;
pub mod router;
mod schedule;
mod send_error;
mod stall;
mod supervision;
mod system;
#[cfg(feature = "testkit")]
pub mod testkit;
pub mod trace;

pub use actor::middleware;
pub use actor::{Actor, Context, Props, StashFull};
pub use address::{Address, Route};
pub use ask::Ask;
pub use behavior::Behavior;
pub use delivery::Delivery;
pub use detail::Detail;
pub use envelope::{Envelope, Headers};
pub use epoch::Epoch;
pub use events::{EventStream, Subscription};
pub use explained::Explained;
pub use failure::Failure;
pub use mailbox::{Mailbox, Overflow};
pub use pid::{ActorStatus, Key, Pid, Process, Reason, Terminated, Watch, Watcher};
pub use reply::{ASK_TIMEOUT, AskError, Reply};
pub use schedule::Timer;
pub use send_error::SendError;
pub use supervision::{Directive, Strategy, SupervisionEvent};
pub use system::{
    DeadLetter, Metrics, PrometheusText, ShutdownError, SpawnError, Spawning, System, SystemBuilder, Task, Throttle,
};

#[cfg(feature = "consul")]
#[doc(no_inline)]
pub use quorate_api::{self as api, client::Client};
#[cfg(feature = "tls")]
pub use rustls;
#[cfg(any(feature = "persistence", feature = "remote"))]
pub use serde;
#[cfg(feature = "remote")]
pub use {bytes, prost};
pub use {futures_util, tokio, tracing};

/// Locks a mutex even after a panic. No lock of this crate is held while its data is half changed and foreign code
/// runs.
#[expect(clippy::disallowed_methods, reason = "a library must not abort its program")]
pub(crate) fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
