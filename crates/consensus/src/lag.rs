//! How long a follower has lagged behind its leader's commit index. A follower with a full or stuck disk still hears
//! every heartbeat, so the last contact does not say how old its state is.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use crate::protocol::LogId;

/// A committed entry, and when this server heard of it. It stays the same one until it is applied.
#[derive(Default)]
pub(crate) struct Lag(Mutex<Option<(LogId, Instant)>>);

impl Lag {
    /// Notes what a leader reports as committed.
    pub(crate) fn hear(&self, committed: Option<LogId>, applied: Option<LogId>) {
        let mut awaited = self.lock();
        if awaited.is_none_or(|(id, _)| Some(id) <= applied) {
            *awaited = committed.map(|id| (id, Instant::now()));
        }
    }

    /// The committed entry that this server waits for, or last waited for.
    pub(crate) fn awaited(&self) -> Option<LogId> {
        self.lock().map(|(id, _)| id)
    }

    /// How long the state has been known to lag.
    pub(crate) fn of(&self, applied: Option<LogId>) -> Duration {
        self.lock().filter(|(id, _)| Some(*id) > applied).map_or(Duration::ZERO, |(_, heard)| heard.elapsed())
    }

    fn lock(&self) -> MutexGuard<'_, Option<(LogId, Instant)>> {
        // Each change is a single step.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
