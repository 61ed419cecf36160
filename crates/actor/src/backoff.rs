//! Exponential backoff.

use std::time::Duration;

/// Pauses that double from a shortest to a longest one. A loop starts with a copy of a constant.
#[derive(Clone, Copy)]
pub(crate) struct Backoff {
    pub(crate) min: Duration,
    max: Duration,
    failures: u32,
}

impl Backoff {
    /// For most calls that are repeated.
    pub(crate) const USUAL: Self = Self::from_millis(10, 1_000);

    pub(crate) const fn new(min: Duration, max: Duration) -> Self {
        Self { min, max, failures: 0 }
    }

    pub(crate) const fn from_millis(min: u64, max: u64) -> Self {
        Self::new(Duration::from_millis(min), Duration::from_millis(max))
    }

    /// The pause that follows this many earlier ones.
    pub(crate) fn after(&self, failures: u32) -> Duration {
        self.min.saturating_mul(2u32.saturating_pow(failures)).min(self.max)
    }

    /// Counts a failure, and returns the pause before the next attempt.
    pub(crate) fn fail(&mut self) -> Duration {
        let pause = self.after(self.failures);
        self.failures = self.failures.saturating_add(1);
        pause
    }
}
