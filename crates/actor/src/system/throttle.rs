//! Keeps a flood of one kind of line out of the log.

use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use crate::lock;

/// Lets a few events through in each period, and counts the rest. The default lets 3 through each second.
///
/// ```
/// let throttle = quorate_actor::Throttle::default();
/// for _ in 0..1_000 {
///     if let Some(suppressed) = throttle.admit() {
///         tracing::warn!(suppressed, "the printer is on fire");
///     }
/// }
/// ```
#[derive(Debug)]
pub struct Throttle {
    events_max: u32,
    period: Duration,
    window: Mutex<Window>,
}

#[derive(Debug, Default)]
struct Window {
    opened: Option<Instant>,
    admitted: u32,
    suppressed: u64,
}

impl Throttle {
    /// Lets `events_max` events through in each `period`.
    pub fn new(events_max: u32, period: Duration) -> Self {
        Self { events_max, period, window: Mutex::default() }
    }

    /// `None` if this event is one too many. Otherwise, how many were held back since the last one that got through.
    pub fn admit(&self) -> Option<u64> {
        let mut window = lock(&self.window);
        let now = Instant::now();
        if window.opened.is_none_or(|opened| now - opened >= self.period) {
            (window.opened, window.admitted) = (Some(now), 0);
        }
        if window.admitted == self.events_max {
            window.suppressed += 1;
            return None;
        }
        window.admitted += 1;
        Some(std::mem::take(&mut window.suppressed))
    }
}

impl Default for Throttle {
    fn default() -> Self {
        Self::new(3, Duration::from_secs(1))
    }
}
