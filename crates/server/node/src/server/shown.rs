//! What clients have seen through this server before its own state has it. No stale answer may be older than that.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use quorate_state::Index;

#[derive(Default)]
pub(crate) struct Shown {
    /// Whether the state has caught up with the leader at least once since startup. Before that, it may be older than
    /// it was before a restart.
    has_caught_up: AtomicBool,
    /// The largest index of an answer that another server gave on this server's behalf.
    elsewhere: AtomicU64,
}

impl Shown {
    /// Notes that the state is as new as the leader's.
    pub(crate) fn caught_up(&self) {
        self.has_caught_up.store(true, Ordering::Relaxed);
    }

    pub(crate) fn has_caught_up(&self) -> bool {
        self.has_caught_up.load(Ordering::Relaxed)
    }

    /// Notes the index of a different server's answer.
    pub(crate) fn note(&self, index: Index) {
        self.elsewhere.fetch_max(index, Ordering::Relaxed);
    }

    /// Whether a state with this index has everything that was shown.
    pub(crate) fn is_in(&self, state: Index) -> bool {
        self.has_caught_up() && self.elsewhere.load(Ordering::Relaxed) <= state
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_counts_once_it_has_caught_up_with_all_answers() {
        let shown = Shown::default();
        shown.note(7);
        shown.note(5);
        assert!(!shown.is_in(8), "it may have shown more before a restart");
        shown.caught_up();
        assert_eq!([6, 7].map(|index| shown.is_in(index)), [false, true]);
    }
}
