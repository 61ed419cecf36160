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
    /// A failover before a replica has caught up.
    Failover,
    /// A failover at any time, because no replica will ever get the commit.
    #[cfg(feature = "mysql")]
    AnyFailover,
}

impl fmt::Display for Risk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let incident = match self.lost_in {
            Incident::PowerLoss => "a loss of power",
            Incident::Crash => "a crash",
            Incident::Failover => "a failover",
            #[cfg(feature = "mysql")]
            Incident::AnyFailover => "any failover",
        };
        write!(f, "{}, so {incident} can lose committed writes", self.cause)
    }
}
