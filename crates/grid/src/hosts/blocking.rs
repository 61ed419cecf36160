//! Long computations, which must not hold up the subsystems and connections that share a thread with them.

use std::panic::{AssertUnwindSafe, catch_unwind};

use tokio::runtime::{Handle, RuntimeFlavor};

use crate::flow::panic_text;

/// Runs `work` on a thread of its own. A runtime with a single thread may be a simulation, so there it runs in place.
pub(super) async fn unblock<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, String> + Send + 'static,
) -> Result<T, String> {
    match Handle::current() {
        runtime if runtime.runtime_flavor() == RuntimeFlavor::CurrentThread => guarded(work),
        runtime => {
            let settings = quorate_actor::encoding::Settings::current();
            let work = move || settings.in_scope(|| guarded(work));
            runtime.spawn_blocking(work).await.map_err(|error| error.to_string())?
        }
    }
}

/// Turns a panic into an error.
pub(super) fn guarded<T>(work: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(work))
        .unwrap_or_else(|panic| Err(format!("encoding or decoding a state has panicked: {}", panic_text(&*panic))))
}
