//! How old a follower's state may be. The last contact with a leader does not say that: a follower hears every
//! heartbeat while its disk is stuck, while it works through a backlog, and while it receives a snapshot.
//!
//! Each message of a leader names the last entry that it has committed and applied. A state that has this entry was
//! current when the message was sent. That is taken to be when it came, except after a silence: TCP delivers what a
//! partition has held up when the partition ends. Those messages come in a burst, so the ones that follow a silence
//! closely prove nothing.

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use tokio::time::Instant;

use crate::protocol::LogId;

/// See the module's description.
pub(crate) struct Lag(Mutex<Heard>);

struct Heard {
    /// A gap of more than this is a silence, and messages are doubted for as long after one.
    silence: Duration,
    last_message_at: Instant,
    doubted_until: Instant,
    /// When the state was last known to be current. Until it has been, when this server started.
    current_at: Instant,
    /// It stays the same one until it is applied. Under load a follower may never have applied the newest.
    awaited: Option<Commit>,
    newest: Option<Commit>,
}

#[derive(Clone, Copy)]
struct Commit {
    entry: LogId,
    /// When it was the last committed entry, if that is known.
    last_at: Option<Instant>,
}

impl Heard {
    fn current_at(&self, applied: Option<LogId>) -> Instant {
        let commits = [self.awaited, self.newest].into_iter().flatten();
        commits.filter(|it| Some(it.entry) <= applied).filter_map(|it| it.last_at).fold(self.current_at, Instant::max)
    }
}

impl Lag {
    /// `silence` must be well above the time between heartbeats.
    pub(crate) fn new(silence: Duration) -> Self {
        let now = Instant::now();
        let awaited = None;
        let newest = None;
        Self(Mutex::new(Heard { silence, last_message_at: now, doubted_until: now, current_at: now, awaited, newest }))
    }

    /// Notes what the leader of `term` reports as committed.
    pub(crate) fn hear(&self, term: u64, committed: Option<LogId>, applied: Option<LogId>) {
        let mut heard = self.lock();
        let now = Instant::now();
        if now - std::mem::replace(&mut heard.last_message_at, now) > heard.silence {
            heard.doubted_until = now + heard.silence;
        }
        // A heartbeat can overtake a large message.
        let Some(entry) = committed.filter(|entry| heard.newest.is_none_or(|it| it.entry <= *entry)) else { return };
        heard.current_at = heard.current_at(applied);
        // Until it has committed an entry of its own, a leader may not know all that its predecessor committed.
        let is_last = entry.term == term && now >= heard.doubted_until;
        heard.newest = Some(Commit { entry, last_at: is_last.then_some(now) });
        if heard.awaited.is_none_or(|it| Some(it.entry) <= applied) {
            heard.awaited = heard.newest;
        }
    }

    /// Notes a time at which the state is known to have been current.
    pub(crate) fn was_current(&self, at: Instant) {
        let mut heard = self.lock();
        heard.current_at = heard.current_at.max(at);
    }

    /// The committed entry that this server waits for, or last waited for.
    pub(crate) fn awaited(&self) -> Option<LogId> {
        self.lock().awaited.map(|it| it.entry)
    }

    /// The time since the state was last known to be current.
    pub(crate) fn age(&self, applied: Option<LogId>) -> Duration {
        self.lock().current_at(applied).elapsed()
    }

    /// How far the state lags: its age, or zero if it has all that this server has heard of.
    pub(crate) fn of(&self, applied: Option<LogId>) -> Duration {
        let is_behind = self.lock().newest.is_some_and(|it| Some(it.entry) > applied);
        if is_behind { self.age(applied) } else { Duration::ZERO }
    }

    fn lock(&self) -> MutexGuard<'_, Heard> {
        self.0.lock().or_abort()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const BEAT: Duration = Duration::from_secs(1);
    const SILENCE: Duration = Duration::from_secs(3);
    const HOUR: Duration = Duration::from_hours(1);

    fn at(index: u64) -> Option<LogId> {
        Some(LogId { term: 1, index })
    }

    /// The leader of a term sends the same heartbeat for some time.
    async fn beat(lag: &Lag, time: Duration, term: u64, committed: u64, applied: u64) {
        for _ in 0..time.as_secs() {
            advance(BEAT).await;
            lag.hear(term, at(committed), at(applied));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_partition_counts_until_the_state_has_caught_up() {
        let lag = Lag::new(SILENCE);
        advance(HOUR).await;
        beat(&lag, 2 * SILENCE, 1, 9, 1).await;
        assert_eq!((lag.of(at(8)), lag.of(at(9))), (HOUR + 2 * SILENCE, Duration::ZERO));
        assert_eq!(lag.age(at(9)), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn messages_that_a_partition_has_held_up_do_not_make_the_state_current() {
        let lag = Lag::new(SILENCE);
        advance(HOUR).await;
        lag.hear(1, at(1), at(1));
        beat(&lag, BEAT, 1, 1, 1).await;
        assert_eq!(lag.age(at(1)), HOUR + BEAT);
    }

    #[tokio::test(start_paused = true)]
    async fn an_entry_that_was_awaited_for_an_hour_leaves_the_state_an_hour_old() {
        let lag = Lag::new(SILENCE);
        lag.hear(1, at(2), at(1));
        beat(&lag, HOUR, 1, 9, 1).await;
        lag.hear(1, at(9), at(2));
        assert_eq!((lag.of(at(8)), lag.age(at(8)), lag.age(at(9))), (HOUR, HOUR, Duration::ZERO));
    }

    #[tokio::test(start_paused = true)]
    async fn an_overtaken_message_does_not_make_the_state_current() {
        let lag = Lag::new(SILENCE);
        beat(&lag, HOUR, 1, 9, 5).await;
        lag.hear(1, at(5), at(5));
        assert_eq!((lag.of(at(5)), lag.age(at(5))), (HOUR, HOUR));
    }

    #[tokio::test(start_paused = true)]
    async fn a_snapshot_does_not_make_the_state_current() {
        let lag = Lag::new(SILENCE);
        lag.hear(1, at(1), at(1));
        advance(HOUR).await;
        assert_eq!(lag.age(at(5)), HOUR);
    }

    #[tokio::test(start_paused = true)]
    async fn a_leader_that_has_committed_nothing_does_not_make_the_state_current() {
        let lag = Lag::new(SILENCE);
        beat(&lag, HOUR, 2, 1, 1).await;
        assert_eq!(lag.age(at(1)), HOUR);
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_that_stays_one_entry_behind_stays_young() {
        let lag = Lag::new(SILENCE);
        for index in 1..100 {
            beat(&lag, BEAT, 1, index, index - 1).await;
            assert_eq!(lag.age(at(index - 1)), BEAT);
        }
    }
}
