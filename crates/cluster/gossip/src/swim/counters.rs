//! Numbers for metrics.

/// What happened so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Messages that were ignored because they can't be true, or are about a node that is not admitted.
    pub refused: u64,
    /// Probes at a slower pace, because this member has problems.
    pub degraded_probes: u64,
    /// Alive messages received.
    pub heard_alive: u64,
    /// News that a member is dead or has left.
    pub heard_dead: u64,
    /// Members that became suspects.
    pub suspected: u64,
    /// Suspects that were declared dead with too few confirmations.
    pub degraded_timeouts: u64,
    /// Rumours that were dropped because the queue was full.
    pub rumours_dropped: u64,
}
