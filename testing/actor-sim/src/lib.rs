//! A cluster of actors in one thread, driven by one seed.
//!
//! Remote, membership and virtual actors are the real ones. The network, the register and the journal are models. A
//! [`run`] writes down all that happens, and the properties then judge that history.
//!
//! `docs/internals/actor-simulation.md` says what is simulated, and what is not.

mod builds;
mod client;
mod counter;
mod history;
mod journal;
mod machines;
mod nemesis;
pub mod network;
mod plan;
mod process;
mod properties;
mod register;
mod rollout;
mod run;
pub mod scheduler;
mod world;

use std::sync::{Mutex, MutexGuard};

use quorate_base::panics::OrAbort as _;

pub use plan::{Plan, ProviderKind, Variant};
pub use properties::Violation;
pub use run::{Summary, run};

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().or_abort()
}

/// Runs a task that belongs to no process, so that no crash ends it.
#[expect(clippy::disallowed_methods, reason = "this is the simulator's side of the seam")]
fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> tokio::task::JoinHandle<T> {
    tokio::spawn(task)
}
