//! Typed actors that supervise each other, talk across hosts and form a cluster.

// So that the macros work inside this crate too.
#[cfg(feature = "remote")]
extern crate self as quorate_actor;

mod actor;
mod address;
mod behavior;
mod cell;
#[cfg(feature = "cluster")]
pub mod cluster;
mod delivery;
mod envelope;
mod epoch;
mod events;
mod failure;
mod mailbox;
#[cfg(feature = "persistence")]
pub mod persistence;
mod pid;
#[cfg(feature = "remote")]
pub mod remote;
mod reply;
pub mod router;
mod schedule;
mod supervision;
mod system;
#[cfg(feature = "testkit")]
pub mod testkit;

pub use actor::middleware;
pub use actor::{Actor, Context, Props, StashFull};
pub use address::{ASK_TIMEOUT, Address, Ask, Route};
pub use behavior::Behavior;
pub use delivery::{Delivery, SendError};
pub use envelope::{Envelope, Headers};
pub use epoch::Epoch;
pub use events::{EventStream, Subscription};
pub use failure::Failure;
pub use mailbox::{Mailbox, Overflow};
pub use pid::{ActorStatus, Key, Pid, Process, Reason, Terminated, Watch, Watcher};
pub use reply::{AskError, Reply};
pub use schedule::Timer;
pub use supervision::{Directive, Strategy, SupervisionEvent};
pub use system::{DeadLetter, Metrics, SpawnError, Spawning, System, SystemBuilder, Task, Throttle};

/// Locks a mutex even after a panic. No lock of this crate is held while its data is half changed and foreign code runs.
pub(crate) fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
