//! Whether this state comes after one that somebody has seen, maybe on a different server.
//!
//! An index can't tell. A cluster that was rebuilt, or recovered from a server that was behind, gives out the same
//! indices again for different changes. But it does so at a later time, and all servers agree on the time of a command.

use std::sync::Arc;

use crate::journal::JOURNAL_BYTES_MAX;
use crate::{Index, State};

/// How many seconds with commands are remembered: 17 minutes of a busy cluster, which outlasts any blocking query.
const SECONDS_MAX: usize = 1_024;

impl State {
    pub fn clock_seconds(&self) -> u64 {
        self.header.clock_ms / 1_000
    }

    /// Whether this state is known to have reached an index by the end of a second of its clock.
    pub fn had_reached(&self, index: Index, second: u64) -> bool {
        let reached =
            if second == self.clock_seconds() { Some(&self.header.index) } else { self.timeline.get(&second) };
        reached.is_some_and(|reached| index <= *reached)
    }

    /// Moves the clock to the time of a command, but never back.
    pub(crate) fn advance_clock(&mut self, now_ms: u64) {
        let before = self.clock_seconds();
        self.header.clock_ms = self.header.clock_ms.max(now_ms);
        if self.clock_seconds() == before {
            return;
        }
        if let Some(history) = self.history.as_mut().filter(|history| history.has_expired(now_ms)) {
            Arc::make_mut(history).expire(now_ms);
        }
        self.kept.retain(|kept| !kept.has_expired(now_ms));
        self.journal.trim(self.header.clock_ms, JOURNAL_BYTES_MAX);
        let seconds = &mut self.timeline;
        seconds.insert(before, self.header.index);
        if seconds.len() > SECONDS_MAX
            && let Some((&oldest, _)) = seconds.first()
        {
            seconds.remove(&oldest);
        }
    }
}
