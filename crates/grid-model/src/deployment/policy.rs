//! What a descriptor wants done about a signal that panics, and about a replay that differs.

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
    /// error (`Signals::errors`) that quotes it, and all others go on. As with `try_map`, what other links have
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
