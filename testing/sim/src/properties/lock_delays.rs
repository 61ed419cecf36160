//! A lock delay lasts as long as it should, whatever wall clocks do: never longer, and not shorter either as long as
//! there is no change of leader.
//!
//! A new leader's clock starts at the later of the state's clock and its own wall clock. So after a change of leader,
//! the rest of the delay may start counting from then. Before format 22 it may also end early, by as much as the clocks
//! differ. The clients that run commands show that it doesn't since.

use std::cell::RefCell;
use std::time::Duration;

use tokio::time::Instant;

use super::{Property, View};
use crate::clients::DelayedAttempt;

/// How much a delay may deviate. Commands are timestamped in whole milliseconds, at its start and at its end.
const ROUNDING: Duration = Duration::from_millis(2);

thread_local! {
    /// When leaders started their clocks. The nodes report it, because a leader may come and go between two inspections.
    static NEW_LEADERS: RefCell<Vec<Instant>> = const { RefCell::new(Vec::new()) };
}

pub(crate) fn note_new_leader(at: Instant) {
    NEW_LEADERS.with_borrow_mut(|all| all.push(at));
}

/// When a server last became leader, no later than `until`.
fn last_change_of_leader(until: Instant) -> Option<Instant> {
    NEW_LEADERS.with_borrow(|all| all.iter().copied().rfind(|at| *at <= until))
}

#[derive(Default)]
pub(super) struct LockDelays {
    judged: usize,
}

impl Property for LockDelays {
    fn check(&mut self, view: &View<'_>) -> Result<(), String> {
        let tries = view.accounts.delays_from(self.judged);
        self.judged += tries.len();
        tries.iter().try_for_each(judge)
    }
}

fn judge(tried: &DelayedAttempt) -> Result<(), String> {
    let &DelayedAttempt { delay, ended, tried: (asked, answered), acquired } = tried;
    let change = last_change_of_leader(answered).filter(|at| *at >= ended.0);
    if acquired && change.is_none() && answered + ROUNDING < ended.0 + delay {
        return Err(format!("a lock delay of {delay:?} was over after {:?}", answered - ended.0));
    }
    let since = change.map_or(ended.1, |at| at.max(ended.1));
    if !acquired && asked > since + delay + ROUNDING {
        return Err(format!("a lock delay of {delay:?} still held after {:?}", asked - since));
    }
    Ok(())
}
