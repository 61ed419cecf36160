//! This member's local health, as in Lifeguard.
//!
//! A member whose probes fail, or that has to refute claims about itself, may be the one with the problem. The more of
//! that happens, the more slowly it probes, and the more time it gives the others to answer.

use std::time::Duration;

/// An unhealthy member slows its probes by a factor of at most eight, as in memberlist.
const SCORE_MAX: u32 = 7;

/// 0 is healthy.
#[derive(Default)]
pub(super) struct Health {
    score: u32,
}

impl Health {
    pub(super) fn score(&self) -> u32 {
        self.score
    }

    pub(super) fn improve(&mut self) {
        self.score = self.score.saturating_sub(1);
    }

    pub(super) fn worsen(&mut self, by: u32) {
        self.score = self.score.saturating_add(by).min(SCORE_MAX);
    }

    /// Scales a time-out by this member's health score.
    pub(super) fn stretch(&self, timeout: Duration) -> Duration {
        timeout * (self.score + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_grow_up_to_the_limit_and_recover() {
        let second = Duration::from_secs(1);
        let mut health = Health::default();
        assert_eq!(health.stretch(second), second);
        health.worsen(3);
        assert_eq!(health.stretch(second), 4 * second);
        health.worsen(100);
        assert_eq!(health.stretch(second), 8 * second);
        health.improve();
        assert_eq!(health.score(), 6);
    }
}
