//! What a server's settings can cost.

use std::fmt;

/// A setting that can lose a commit.
#[derive(Clone)]
pub(super) struct Risk {
    /// A clause, such as "the server has fsync = off".
    pub(super) cause: String,
    pub(super) lost_in: Incident,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Incident {
    PowerLoss,
    Crash,
    Failover,
}

impl fmt::Display for Risk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let incident = match self.lost_in {
            Incident::PowerLoss => "a loss of power",
            Incident::Crash => "a crash",
            Incident::Failover => "a failover",
        };
        write!(f, "{}, so {incident} can lose committed writes", self.cause)
    }
}
