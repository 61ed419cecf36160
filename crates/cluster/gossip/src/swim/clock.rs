//! The member's own time, which stands still while its host does.
//!
//! A process that was stopped, or starved of CPU, for some seconds finds all its deadlines passed. It would declare
//! members dead whose answers wait in its own socket. So a deadline that was missed by a wide margin means that *we*
//! were away: that time does not count, and there is a pause to read what has arrived before anything else is due.

use std::time::Duration;

/// A call this late indicates a process pause, not just a busy host.
const ABSENCE_MIN: Duration = Duration::from_millis(250);
/// After an absence, the time to read what arrived meanwhile.
const CATCH_UP: Duration = Duration::from_millis(250);

#[derive(Default)]
pub(super) struct Clock {
    now: Duration,
    absent: Duration,
}

impl Clock {
    pub(super) fn new(outside: Duration) -> Self {
        Self { now: outside, absent: Duration::ZERO }
    }

    /// The member's own time.
    pub(super) fn now(&self) -> Duration {
        self.now
    }

    /// The sum of all absences.
    pub(super) fn absent(&self) -> Duration {
        self.absent
    }

    /// The external time at which this clock will read `at`.
    pub(super) fn outside(&self, at: Duration) -> Duration {
        at.saturating_add(self.absent)
    }

    /// Advances to the external time. `due` is the next deadline, on this clock. Returns how long we were away: usually
    /// zero.
    pub(super) fn advance(&mut self, outside: Duration, due: Option<Duration>) -> Duration {
        let late = due.map_or(Duration::ZERO, |due| outside.saturating_sub(self.outside(due)));
        let mut away = Duration::ZERO;
        if late > ABSENCE_MIN {
            away = late;
            self.absent += late + CATCH_UP;
        }
        self.now = self.now.max(outside.saturating_sub(self.absent));
        away
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn time_stands_still_during_an_absence_and_while_catching_up() {
        let mut clock = Clock::new(ms(1_000));
        assert_eq!(clock.advance(ms(1_400), Some(ms(1_500))), ms(0));
        assert_eq!(clock.advance(ms(1_600), Some(ms(1_500))), ms(0), "a little late");
        assert_eq!(clock.now(), ms(1_600));

        assert_eq!(clock.advance(ms(7_000), Some(ms(2_000))), ms(5_000));
        assert_eq!(clock.now(), ms(1_750));
        assert_eq!(clock.outside(ms(2_000)), ms(7_250));
        assert_eq!(clock.advance(ms(7_250), Some(ms(2_000))), ms(0));
        assert_eq!(clock.now(), ms(2_000));
    }

    #[test]
    fn time_never_goes_back() {
        let mut clock = Clock::new(ms(1_000));
        clock.advance(ms(1_990), Some(ms(2_000)));
        clock.advance(ms(9_000), Some(ms(2_000)));
        assert_eq!(clock.now(), ms(1_990));
        clock.advance(ms(500), None);
        assert_eq!(clock.now(), ms(1_990));
    }
}
