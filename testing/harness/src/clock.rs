//! Simulated time: tokio's clock is paused, and jumps ahead whenever all tasks are idle.

use std::sync::OnceLock;

use tokio::runtime::{Builder, Runtime};
use tokio::time::Instant;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;

/// When the run began, on its own clock.
static STARTED: OnceLock<Instant> = OnceLock::new();

/// The runtime of a run: one thread, a paused clock, and no I/O.
pub fn paused_runtime() -> Runtime {
    let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
    let runtime = runtime.expect("a runtime without I/O needs nothing from the system");
    STARTED.get_or_init(|| {
        let _context = runtime.enter();
        Instant::now()
    });
    runtime
}

/// Stamps log lines with the simulated seconds since [`paused_runtime`] was called.
pub struct SimulatedTime;

impl FormatTime for SimulatedTime {
    fn format_time(&self, writer: &mut Writer<'_>) -> std::fmt::Result {
        write!(writer, "{:>7.3}", STARTED.get().map(Instant::elapsed).unwrap_or_default().as_secs_f64())
    }
}
