//! Lamport clocks. They order what happens in a pool without anybody's wall clock: each message has a time that is
//! later than all that its sender had seen.

use crate::wire::serf::LamportTime;

/// A time may be ahead of ours by this much, which is an event every second for more than a century. Otherwise a single
/// bogus message with the highest time would stop the clocks of the whole pool forever.
const AHEAD_MAX: LamportTime = 1 << 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Clock {
    next: LamportTime,
}

impl Clock {
    /// Continues from the next time of a previous run; 0 if there was none.
    pub(super) fn new(next: LamportTime) -> Self {
        // Members that have never been heard of count as seen at 0.
        Self { next: next.max(1) }
    }

    pub(super) fn next(self) -> LamportTime {
        self.next
    }

    /// Advances the clock past an observed time. Returns whether that time is plausible.
    pub(super) fn witness(&mut self, time: LamportTime) -> bool {
        let is_plausible = time <= self.next.saturating_add(AHEAD_MAX);
        if is_plausible {
            self.next = self.next.max(time.saturating_add(1));
        }
        is_plausible
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_is_ahead_of_all_that_it_has_seen_and_ignores_lies() {
        let mut clock = Clock::new(0);
        assert_eq!(clock.next(), 1);
        assert!(clock.witness(7) && clock.witness(3));
        assert_eq!(clock.next(), 8);
        assert!(!clock.witness(LamportTime::MAX));
        assert_eq!(clock.next(), 8);
    }
}
