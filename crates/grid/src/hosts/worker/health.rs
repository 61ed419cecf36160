//! When a start reports trouble, and when that makes it stuck.

use std::time::Duration;

use super::Worker;
use crate::deployment::TroubleKind::{Divergence, Journal, NeedsBuild, Poison, State};
use crate::hosts::part::Part;
use crate::hosts::retry::OUTAGE_MAX;
use crate::hosts::troubles::Problem;

/// After so many starts in a row have failed, a subsystem is stuck. It is still started again.
const FAILURES_MAX: u32 = 3;

/// After so many ticks without a panic, the last one is forgotten.
const SOUND_TICKS: u32 = 10;

/// How long signals wait before they count as stuck. The outputs before them arrive meanwhile, and a state gets its
/// second try.
const GRACE: Duration = Duration::from_secs(2);

impl Worker {
    /// Reports how the part is. Call it at each tick. The error ends this start.
    pub(super) fn check_health(&mut self, part: &Part) -> Result<(), Problem> {
        self.inbox.report(part.reading());
        let troubles = &self.post.troubles;
        let name = &self.name;
        let problem = part.problem();
        problem.iter().chain(&part.take_set_aside()).for_each(|problem| troubles.note(name, problem));
        match problem.map(|it| it.kind) {
            Some(Poison) if part.can_start_again() => {}
            Some(kind) => troubles.escalate(name, kind, GRACE),
            None => [Divergence, NeedsBuild].into_iter().for_each(|kind| troubles.clear(name, kind)),
        }
        self.sound_ticks = if part.is_sound() { self.sound_ticks.saturating_add(1) } else { 0 };
        if self.sound_ticks == SOUND_TICKS {
            troubles.clear(name, Poison);
        }
        if part.waits_for_snapshot() {
            troubles.escalate(name, State, GRACE);
            troubles.escalate(name, Journal, OUTAGE_MAX);
        }
        part.reason_to_end().map_or(Ok(()), Err)
    }

    /// Reports why this start has ended. Calls to the journal report their own failures.
    pub(super) fn report_failure(&self, problem: &Problem) {
        let troubles = &self.post.troubles;
        let name = &self.name;
        if problem.kind != Journal && troubles.note_failure(name, problem) >= FAILURES_MAX {
            troubles.escalate(name, problem.kind, Duration::ZERO);
        }
    }
}
