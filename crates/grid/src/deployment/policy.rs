//! What a descriptor wants done about a signal that panics, and about a replay that differs.
//!
//! A [`Descriptor`] can't gain fields: programs construct it, and hosts of earlier releases refuse unknown ones. So a
//! choice other than the default is kept among the spares, under a reserved name. Those hosts pass it on unchanged.

#![expect(deprecated, reason = "the policies are stored in `spares`")]

use super::descriptor::Descriptor;
use super::discards::Discards;

const SET_ASIDE: &str = "$on_poison=set_aside";
const CONTINUE: &str = "$on_divergence=continue";
const DISCARD: &str = "$on_restore_discard=";

/// What happens when a link panics on a signal. Under `panic = "abort"` its host dies instead.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum OnPoison {
    /// The signal waits, and so do all after it. The outlet and the status name it.
    ///
    /// With snapshots, it is tried again from the last one until it passes, or is set aside. Without them, that would
    /// lose the subsystem's states, so a subsystem that has any just waits.
    #[default]
    Stop,
    /// The link's state goes back to what it was before the signal. The signal comes out as an
    /// [error](crate::Signals::errors) that quotes it, and all others go on. As with `try_map`, what other links have
    /// done stays done, so make changes that belong together in one link.
    ///
    /// This costs a clone of each signal at each link, and a second copy of each state. To undo a change, the links of
    /// that state are run again on the signals since the copy was made.
    SetAside,
}

/// What happens when signals are run again after a death, and give different results than the first time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum OnDivergence {
    /// The subsystem waits. The outlet and the status say why.
    #[default]
    Stop,
    /// It logs an error and goes on. Its neighbours may miss some signals and get others twice.
    Continue,
}

impl Descriptor {
    /// Chooses what happens when a link panics.
    pub fn on_poison(self, policy: OnPoison) -> Self {
        if policy == OnPoison::SetAside { self.spare(SET_ASIDE) } else { self.without(SET_ASIDE) }
    }

    /// Chooses what happens when a replay differs.
    pub fn on_divergence(self, policy: OnDivergence) -> Self {
        if policy == OnDivergence::Continue { self.spare(CONTINUE) } else { self.without(CONTINUE) }
    }

    /// What [`on_poison`](Self::on_poison) has chosen.
    pub fn poison_policy(&self) -> OnPoison {
        if self.spares.contains(SET_ASIDE) { OnPoison::SetAside } else { OnPoison::Stop }
    }

    /// What [`on_divergence`](Self::on_divergence) has chosen.
    pub fn divergence_policy(&self) -> OnDivergence {
        if self.spares.contains(CONTINUE) { OnDivergence::Continue } else { OnDivergence::Stop }
    }

    /// Lets a build start although it lacks the stored state with this path, or can't read all of it. What it can read
    /// is kept. The path of a system stands for all in it, and `/count` for all its key groups.
    pub fn discard(self, path: &str) -> Self {
        self.spare(&format!("{DISCARD}{path}"))
    }

    /// The paths that were given to [`discard`](Self::discard).
    pub fn discarded(&self) -> impl Iterator<Item = &str> {
        self.spares.iter().filter_map(|entry| entry.strip_prefix(DISCARD))
    }

    pub(crate) fn discards(&self) -> Discards {
        Discards(self.discarded().map(str::to_owned).collect())
    }

    fn without(mut self, choice: &str) -> Self {
        self.spares.remove(choice);
        self
    }
}
