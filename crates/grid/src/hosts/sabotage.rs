//! Ways to break the protocol on purpose, so that the simulator can prove that it would notice.

use std::sync::OnceLock;

static CHOSEN: OnceLock<Sabotage> = OnceLock::new();

/// A rule that all hosts of this process break.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sabotage {
    /// A new session also sends the items that the other end has had.
    ResendsAll,
    /// A new session leaves out the items that were written before it.
    ResendsNothing,
    /// Items are released before a snapshot covers them.
    ReleasesEarly,
    /// A caller that has lost its memory is taken for the one that it was.
    IgnoresLineage,
    /// The copy of a moving subsystem does not catch up with the original.
    SkipsReplay,
    /// After a failed move, a subsystem goes on with initial states.
    StaysWithoutStates,
    /// Each turn ends after one run. That must do no harm, and would never happen on a simulated clock.
    Hurries,
    /// Even a single call runs as a wave. That must do no harm either.
    BatchesAll,
    /// Any build repeats the signals since a snapshot, and nothing compares the results.
    IgnoresAuthor,
    /// The intake confirms batches without logging them.
    SkipsLog,
}

impl Sabotage {
    /// Breaks it from now on. Only the first call counts.
    pub fn commit(self) {
        CHOSEN.get_or_init(|| self);
    }

    pub(super) fn is_on(self) -> bool {
        CHOSEN.get() == Some(&self)
    }
}
