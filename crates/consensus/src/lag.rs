//! How long a follower has lagged behind its leader's commit index. A follower with a full or stuck disk still hears
//! every heartbeat, so the last contact does not say how old its state is.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::protocol::LogId;

/// A committed entry, and the last contact before this server heard of it. It stays the same one until it is applied.
#[derive(Default)]
pub(crate) struct Lag(Mutex<Option<(LogId, Instant)>>);

impl Lag {
    /// Notes what a leader reports as committed. That may have happened at any time since the previous `contact`.
    pub(crate) fn hear(&self, committed: Option<LogId>, applied: Option<LogId>, contact: Option<Instant>) {
        let mut awaited = self.lock();
        if awaited.is_none_or(|(id, _)| Some(id) <= applied) {
            *awaited = committed.map(|id| (id, contact.unwrap_or_else(Instant::now)));
        }
    }

    /// The committed entry that this server waits for, or last waited for.
    pub(crate) fn awaited(&self) -> Option<LogId> {
        self.lock().map(|(id, _)| id)
    }

    /// How long the state may have lagged.
    pub(crate) fn of(&self, applied: Option<LogId>) -> Duration {
        self.lock().filter(|(id, _)| Some(*id) > applied).map_or(Duration::ZERO, |(_, heard)| heard.elapsed())
    }

    fn lock(&self) -> MutexGuard<'_, Option<(LogId, Instant)>> {
        // Each change is a single step.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_partition_counts_until_the_state_has_caught_up() {
        let (lag, cut_off, hour) = (Lag::default(), Instant::now(), Duration::from_hours(1));
        let at = |index| Some(LogId { term: 1, index });
        tokio::time::advance(hour).await;
        lag.hear(at(9), at(1), Some(cut_off));
        lag.hear(at(9), at(2), Some(Instant::now()));
        assert_eq!((lag.of(at(8)), lag.of(at(9))), (hour, Duration::ZERO));
    }
}
