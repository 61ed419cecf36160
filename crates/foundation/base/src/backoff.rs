//! Exponential backoff.

use std::time::Duration;

/// After this many steps, even a millisecond has grown to years.
const STEPS_MAX: u32 = 64;

/// Pauses that double from a shortest to a longest one. A loop starts with a copy of a constant.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    min: Duration,
    max: Duration,
    /// Each pause is this many halves of the one before.
    growth_halves: u32,
    failures: u32,
}

impl Backoff {
    /// If `max` is the shorter one, as a setting may be, all pauses are that long.
    pub const fn new(min: Duration, max: Duration) -> Self {
        Self { min, max, growth_halves: 4, failures: 0 }
    }

    pub const fn from_millis(min: u64, max: u64) -> Self {
        Self::new(Duration::from_millis(min), Duration::from_millis(max))
    }

    /// Lets each pause grow by half, where a success must be noticed soon.
    pub const fn gentle(self) -> Self {
        Self { growth_halves: 3, ..self }
    }

    pub const fn min(&self) -> Duration {
        self.min
    }

    pub const fn max(&self) -> Duration {
        self.max
    }

    /// The pause after failing for this long, for a caller that doesn't count its attempts.
    pub fn after_time(&self, failing_for: Duration) -> Duration {
        failing_for.max(self.min).min(self.max)
    }

    /// The pause that follows this many earlier ones.
    pub fn after(&self, failures: u32) -> Duration {
        let grow = |pause: Duration, _| (pause.saturating_mul(self.growth_halves) / 2).min(self.max);
        (0..failures.min(STEPS_MAX)).fold(self.min.min(self.max), grow)
    }

    /// Counts a failure, and returns the pause before the next attempt.
    pub fn fail(&mut self) -> Duration {
        let pause = self.after(self.failures);
        self.failures = self.failures.saturating_add(1);
        pause
    }

    /// Counts a failure, and sleeps until the next attempt.
    pub fn wait(&mut self) -> tokio::time::Sleep {
        tokio::time::sleep(self.fail())
    }

    pub fn reset(&mut self) {
        self.failures = 0;
    }

    /// The failures since the last reset.
    pub fn failures(&self) -> u32 {
        self.failures
    }

    /// Whether the next pause is the longest. By then, the failure is usually worth a warning.
    pub fn is_at_max(&self) -> bool {
        self.after(self.failures) == self.max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_longest_and_start_again() {
        let mut backoff = Backoff::from_millis(100, 500);
        let pauses = [(); 5].map(|()| (backoff.is_at_max(), backoff.fail().as_millis()));
        assert_eq!(pauses, [(false, 100), (false, 200), (false, 400), (true, 500), (true, 500)]);
        assert_eq!(backoff.after(u32::MAX).as_millis(), 500);
        backoff.reset();
        assert_eq!(backoff.fail().as_millis(), 100);
        assert_eq!(Backoff::from_millis(100, 30).fail().as_millis(), 30);
    }

    #[test]
    fn gentle_pauses_grow_by_half() {
        let backoff = Backoff::from_millis(100, 300).gentle();
        assert_eq!(
            [0, 1, 2, 3, u32::MAX].map(|failures| backoff.after(failures).as_millis()),
            [100, 150, 225, 300, 300]
        );
    }
}
