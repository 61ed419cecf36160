//! How fresh answers are, and how fresh they must be.

use std::time::Duration;

/// How fresh an answer must be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Consistency {
    /// The leader answers, as long as it holds a lease that no other leader can have.
    #[default]
    Default,
    /// The leader answers after a majority has confirmed that it still leads.
    Consistent,
    /// Any server answers from its own state, unless that is older than this; then the leader answers.
    Stale(Option<Duration>),
}

impl Consistency {
    /// Any server answers, however old its state is.
    pub const STALE: Self = Self::Stale(None);

    pub(crate) fn demand_newest(&mut self) {
        if let Self::Stale(_) = self {
            *self = Self::Default;
        }
    }
}

/// How fresh an answer is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Freshness {
    /// Whether a leader is known.
    pub known_leader: bool,
    /// How long ago the answering server heard from the leader, in milliseconds; 0 on the leader itself.
    pub last_contact_ms: u64,
}

impl Freshness {
    /// For answers by the leader itself.
    pub const LEADER: Self = Self { known_leader: true, last_contact_ms: 0 };
    /// For answers of unknown freshness.
    pub const UNKNOWN: Self = Self { known_leader: false, last_contact_ms: 0 };
}
