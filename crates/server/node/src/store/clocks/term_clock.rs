//! The timestamps that a leader gives its commands.
//!
//! Lock delays and all other deadlines in the state are measured by them, so they must advance evenly whatever happens
//! to the wall clock. At the start of a term the time is the later of the state's clock and the wall clock. From then
//! on it follows the leader's monotonic clock. If the wall clock is stepped during the term, that changes nothing and
//! is logged once.
//!
//! A new leader knows the state's clock only when it has applied the entries of earlier terms, and stamps nothing
//! before. The time that this takes counts: all those entries were stamped before the term began.

use std::sync::Mutex;
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use tokio::time::Instant;
use tracing::warn;

/// The smallest change of the wall clock that counts as a step, in milliseconds. It is more than a slewed clock gains
/// between two commands, and less than anyone would call a step.
const STEP_MS_MIN: u64 = 1_000;

/// What this server's clocks show at one moment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clocks {
    pub(crate) monotonic: Instant,
    /// The wall clock, in milliseconds since the Unix epoch.
    pub(crate) wall_ms: u64,
    /// The state's clock, in milliseconds since the Unix epoch. `None` while the state lacks entries of earlier terms.
    pub(crate) state_ms: Option<u64>,
}

/// The clock of the term in which this server leads, shared by all proposers.
#[derive(Default)]
pub(crate) struct LeaderClock(Mutex<Option<TermClock>>);

impl LeaderClock {
    /// The timestamp for a command proposed now, by the leader of this term. `None` without the state's clock. The term
    /// begins with the first call.
    pub(crate) fn now_ms(&self, term: u64, clocks: Clocks) -> Option<u64> {
        let mut clock = self.0.lock().or_abort();
        let clock = match &mut *clock {
            Some(clock) if clock.term == term => clock,
            // The caller is on a different thread, and has missed an election.
            Some(clock) if clock.term > term => return None,
            outdated => outdated.insert(TermClock::start(term, clocks)),
        };
        if let Some(step_ms) = clock.step_of_wall_ms(clocks) {
            warn!(step_ms, "the wall clock was stepped; lock delays and other deadlines are not affected");
        }
        clock.now_ms(clocks)
    }

    /// The first timestamp of this term, once it has had one.
    pub(crate) fn start_ms(&self, term: u64) -> Option<u64> {
        self.0.lock().or_abort().as_ref().filter(|clock| clock.term == term).map(|clock| clock.started_ms)
    }
}

struct TermClock {
    term: u64,
    /// What this clock showed at `started`.
    started_ms: u64,
    started: Instant,
    /// Whether `started_ms` takes the state's clock into account.
    has_seen_state: bool,
    /// The wall clock when it was last read, and when that was.
    wall_ms: u64,
    looked: Instant,
}

impl TermClock {
    fn start(term: u64, clocks: Clocks) -> Self {
        let Clocks { monotonic, wall_ms, .. } = clocks;
        #[cfg(feature = "simulator")]
        crate::hooks::hooks().leader_clock_started(monotonic);
        Self { term, started_ms: wall_ms, started: monotonic, has_seen_state: false, wall_ms, looked: monotonic }
    }

    fn now_ms(&mut self, clocks: Clocks) -> Option<u64> {
        let state_ms = clocks.state_ms?;
        if !self.has_seen_state {
            self.started_ms = self.started_ms.max(state_ms);
            self.has_seen_state = true;
        }
        Some(after(self.started_ms, clocks.monotonic.saturating_duration_since(self.started)))
    }

    /// How far the wall clock was stepped since it was last read, if it was.
    fn step_of_wall_ms(&mut self, clocks: Clocks) -> Option<i64> {
        let expected_ms = after(self.wall_ms, clocks.monotonic.saturating_duration_since(self.looked));
        (self.wall_ms, self.looked) = (clocks.wall_ms, clocks.monotonic);
        let step_ms = clocks.wall_ms.wrapping_sub(expected_ms).cast_signed();
        (step_ms.unsigned_abs() >= STEP_MS_MIN).then_some(step_ms)
    }
}

fn after(start_ms: u64, passed: Duration) -> u64 {
    start_ms.saturating_add(u64::try_from(passed.as_millis()).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;
    /// The wall clock when the tests start.
    const WALL_MS: u64 = 1_700_000_000_000;

    /// What the clocks show this long after the start of a test.
    fn clocks(start: Instant, passed_ms: u64, wall_ms: u64, state_ms: u64) -> Clocks {
        Clocks { monotonic: start + Duration::from_millis(passed_ms), wall_ms, state_ms: Some(state_ms) }
    }

    #[test]
    fn a_term_starts_at_the_later_clock_and_advances_evenly() {
        let start = Instant::now();
        let leader = LeaderClock::default();
        assert_eq!(leader.now_ms(1, clocks(start, 0, WALL_MS, 5)), Some(WALL_MS));
        assert_eq!(leader.now_ms(1, clocks(start, 40, WALL_MS + 40, WALL_MS)), Some(WALL_MS + 40));
        // The state's clock is an hour ahead. A new term continues from there instead of standing still.
        let ahead_ms = WALL_MS + HOUR_MS;
        assert_eq!(leader.now_ms(2, clocks(start, 50, WALL_MS + 50, ahead_ms)), Some(ahead_ms));
        assert_eq!(leader.now_ms(2, clocks(start, 5_050, WALL_MS + 5_050, ahead_ms)), Some(ahead_ms + 5_000));
    }

    #[test]
    fn a_step_of_the_wall_clock_changes_nothing_and_is_reported_once() {
        for step_ms in [HOUR_MS as i64, -(HOUR_MS as i64), 120_000] {
            let start = Instant::now();
            let wall = |passed_ms: u64| (WALL_MS + passed_ms).saturating_add_signed(step_ms);
            let mut clock = TermClock::start(1, clocks(start, 0, WALL_MS, 0));
            let stepped = clocks(start, 300, wall(300), WALL_MS);
            assert_eq!((clock.now_ms(stepped), clock.step_of_wall_ms(stepped)), (Some(WALL_MS + 300), Some(step_ms)));
            let later = clocks(start, 60_000, wall(60_000), WALL_MS + 300);
            assert_eq!((clock.now_ms(later), clock.step_of_wall_ms(later)), (Some(WALL_MS + 60_000), None));
        }
    }

    #[test]
    fn the_time_in_which_a_new_leader_catches_up_counts() {
        let start = Instant::now();
        let leader = LeaderClock::default();
        assert_eq!(leader.now_ms(2, Clocks { state_ms: None, ..clocks(start, 0, WALL_MS, 0) }), None);
        let ahead_ms = WALL_MS + HOUR_MS;
        assert_eq!(leader.now_ms(2, clocks(start, 900, WALL_MS + 900, ahead_ms)), Some(ahead_ms + 900));
    }

    #[test]
    fn a_slewed_clock_does_not_count_as_stepped() {
        let start = Instant::now();
        let mut clock = TermClock::start(1, clocks(start, 0, WALL_MS, 0));
        for seconds in 1..5_000 {
            let passed_ms = seconds * 1_000;
            let slewed_ms = WALL_MS + passed_ms + passed_ms / 2_000;
            assert_eq!(clock.step_of_wall_ms(clocks(start, passed_ms, slewed_ms, 0)), None);
        }
    }
}
