//! One counter, implemented with each library as its documentation suggests.

mod actix;
mod kameo;
mod quorate;
mod ractor;

use std::sync::atomic::{AtomicU64, Ordering};

pub use self::actix::Actix;
pub use self::kameo::Kameo;
pub use self::quorate::Quorate;
pub use self::ractor::Ractor;

/// The size of our default mailbox, which kameo's gets too.
const MAILBOX_CAPACITY: usize = 1_024;

static STARTED: AtomicU64 = AtomicU64::new(0);

/// A library of actors.
pub trait Library: Default {
    /// The address of an actor that adds up numbers.
    type Counter: Clone + Send + 'static;

    /// Runs a future, and the actors that it spawns, on this thread.
    fn run<T>(future: impl Future<Output = T>) -> T {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        let output = runtime.block_on(future);
        // Nobody wants to wait until a million actors are dropped.
        std::mem::forget(runtime);
        output
    }

    /// Spawns a counter, which calls [`note_start`] when it has started.
    async fn spawn(&self) -> Self::Counter;

    /// Adds 1, and does not wait for that.
    async fn tell(counter: &Self::Counter);

    /// Asks for the sum.
    async fn ask(counter: &Self::Counter) -> u64;
}

fn note_start() {
    STARTED.fetch_add(1, Ordering::Relaxed);
}

/// How many counters have started in this process.
pub fn started() -> u64 {
    STARTED.load(Ordering::Relaxed)
}
