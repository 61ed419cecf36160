//! The fencing token of an activation.

use std::fmt;

/// Orders the activations of one virtual actor: a later activation has a higher epoch.
///
/// A journal refuses writes with an epoch lower than the highest that it has seen, so an activation that was replaced
/// without knowing it can do no harm. Pass [`Context::epoch`](crate::Context::epoch) to any other store that should do
/// the same. An actor that is not virtual has the default, which is the lowest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Epoch {
    /// The epoch of the cluster's view in which the activation was granted.
    pub view: u64,
    /// Tells apart the activations that were granted in one view.
    pub serial: u64,
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.view, self.serial)
    }
}
