//! The one table of deadlines.

use std::collections::{BTreeMap, BTreeSet};

use super::Id;

/// What happens at a deadline.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Timer {
    /// A check is due to run.
    Run(Id),
    /// A TTL check has had no report for too long.
    Ttl(Id),
    /// A check has been critical for so long that its service is deregistered.
    GiveUp(Id),
    /// A changed output of a check is written to the catalog.
    Output(Id),
    /// All entries are compared with the catalog.
    FullSync,
    /// The pause after a failed write to the catalog is over.
    SyncRetry,
    /// A run under way becomes slow, so a waiting check may start.
    Turn,
    /// Writes to the catalog stop waiting for the first results of checks.
    Inheritance,
    /// The agent notes on disk that the stored statuses still hold.
    Heartbeat,
}

/// The deadlines, at most one for each timer.
#[derive(Default)]
pub(super) struct Timers {
    in_order: BTreeSet<(u64, Timer)>,
    by_timer: BTreeMap<Timer, u64>,
}

impl Timers {
    /// Sets a timer, replacing its previous deadline.
    pub(super) fn set(&mut self, timer: Timer, at: u64) {
        if let Some(before) = self.by_timer.insert(timer.clone(), at) {
            self.in_order.remove(&(before, timer.clone()));
        }
        self.in_order.insert((at, timer));
    }

    /// Moves the deadline of a timer, if it is set.
    pub(super) fn reschedule(&mut self, timer: Timer, at: u64) {
        if self.by_timer.contains_key(&timer) {
            self.set(timer, at);
        }
    }

    /// Stops a timer, if it is set.
    pub(super) fn clear(&mut self, timer: &Timer) {
        if let Some(at) = self.by_timer.remove(timer) {
            self.in_order.remove(&(at, timer.clone()));
        }
    }

    /// The deadline of a timer.
    pub(super) fn at(&self, timer: &Timer) -> Option<u64> {
        self.by_timer.get(timer).copied()
    }

    /// The earliest deadline.
    pub(super) fn next(&self) -> Option<u64> {
        self.in_order.first().map(|(at, _)| *at)
    }

    /// Removes a timer whose deadline has come.
    pub(super) fn take_due(&mut self, now: u64) -> Option<Timer> {
        if self.next()? > now {
            return None;
        }
        let (_, timer) = self.in_order.pop_first()?;
        self.by_timer.remove(&timer);
        Some(timer)
    }
}
