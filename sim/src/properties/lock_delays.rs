//! A lock delay lasts as long as it should, whatever wall clocks do: never longer, and not shorter either as long as
//! there is no change of leader.
//!
//! A new leader's clock starts at the later of the state's clock and its own wall clock. So a change of leader may end
//! a delay early, by as much as the clocks differ; or the rest of the delay may start counting from then.

use std::time::Duration;

use tokio::time::Instant;

use super::{Property, View};
use crate::clients::DelayedAttempt;

/// How much a delay may deviate. Commands are timestamped in whole milliseconds, at its start and at its end.
const ROUNDING: Duration = Duration::from_millis(2);

#[derive(Default)]
pub(super) struct LockDelays {
    judged: usize,
    terms: Vec<Term>,
    last_certain: Option<Instant>,
}

struct Term {
    number: u64,
    /// When it last was certain that the term had not begun.
    before: Option<Instant>,
    /// When it was first seen.
    seen: Instant,
    /// When its leader was first seen to measure time. Elections take a while.
    measured: Option<Instant>,
}

impl LockDelays {
    fn judge(&self, tried: &DelayedAttempt) -> Result<(), String> {
        let &DelayedAttempt { delay, ended, tried: (asked, answered), acquired } = tried;
        let is_new = |term: &&Term| term.seen >= ended.0 && term.before.is_none_or(|before| before <= answered);
        let newest = self.terms.iter().rfind(is_new);
        if acquired && newest.is_none() && answered + ROUNDING < ended.0 + delay {
            return Err(format!("a lock delay of {delay:?} was over after {:?}", answered - ended.0));
        }
        let counts_from = newest.map_or(Some(ended.1), |term| term.measured.map(|since| since.max(ended.1)));
        if let Some(since) = counts_from.filter(|since| !acquired && asked > *since + delay + ROUNDING) {
            return Err(format!("a lock delay of {delay:?} still held after {:?}", asked - since));
        }
        Ok(())
    }
}

impl Property for LockDelays {
    fn check(&mut self, view: &View<'_>) -> Result<(), String> {
        // A term's leader may have answered and crashed since the last step. But a majority elected it, so a majority
        // knows its term.
        if view.servers.len() <= view.cluster_size / 2 {
            return Ok(());
        }
        let now = Instant::now();
        let term = view.servers.iter().map(|server| server.status.term).max().unwrap_or(0);
        if self.terms.last().is_none_or(|newest| term > newest.number) {
            self.terms.push(Term { number: term, before: self.last_certain, seen: now, measured: None });
        }
        self.last_certain = Some(now);
        let is_measured = |term: &Term| view.servers.iter().any(|it| it.inside.measured_time_in == Some(term.number));
        if let Some(newest) = self.terms.last_mut().filter(|newest| newest.measured.is_none() && is_measured(newest)) {
            newest.measured = Some(now);
        }
        let tries = view.accounts.delays_from(self.judged);
        self.judged += tries.len();
        tries.iter().try_for_each(|tried| self.judge(tried))
    }
}
