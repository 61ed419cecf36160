//! When leaders started their clocks. Only built for the simulator.

use std::cell::RefCell;

use tokio::time::Instant;

thread_local! {
    /// Kept outside of the nodes, because a leader may come and go between two inspections.
    static LEADERSHIPS: RefCell<Vec<Instant>> = const { RefCell::new(Vec::new()) };
}

pub(crate) fn note_leadership(began: Instant) {
    LEADERSHIPS.with_borrow_mut(|all| all.push(began));
}

/// When a server on this thread last became leader, no later than `until`.
pub fn last_change_of_leader(until: Instant) -> Option<Instant> {
    LEADERSHIPS.with_borrow(|all| all.iter().copied().rfind(|began| *began <= until))
}
