//! Read replicas and redundancy zones.

/// What a server is meant to do, besides keeping the data.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Placement {
    /// It votes.
    #[default]
    Voter,
    /// It doesn't vote, whatever zone it is in.
    ReadReplica,
    /// It shares one vote with the other servers of this redundancy zone.
    Zone(String),
}

impl Placement {
    /// The name of its zone.
    pub fn zone(&self) -> Option<&str> {
        match self {
            Self::Zone(name) => Some(name),
            Self::Voter | Self::ReadReplica => None,
        }
    }
}
