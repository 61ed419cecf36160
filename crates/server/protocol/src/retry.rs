//! After which refusals a forwarded request may be sent again.
//!
//! The match here has no wildcard arm: a new kind of refusal doesn't compile until it is classified.

#![deny(clippy::wildcard_enum_match_arm)]

use quorate_consensus::{Member, NodeId};

use crate::error::{Outcome, ProposeError, ReadError, Refusal};

/// What to do after a refusal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Retry {
    /// Nothing was done. Ask this server, which is the leader.
    At((NodeId, Member)),
    /// Nothing was done. A different server may answer.
    Elsewhere,
    /// The server lost track of a write, which may still take effect. Later requests should avoid that server.
    OutcomeUnknown,
    /// The refusal is the answer.
    Never,
}

impl Retry {
    /// What to do after this refusal.
    pub fn after(refusal: &Refusal) -> Self {
        match refusal {
            Refusal::NotRead(ReadError::NotLeader { leader })
            | Refusal::NotWritten(ProposeError::NotLeader { leader: Some(leader) }) => Self::At(leader.clone()),
            Refusal::NotRead(ReadError::NoLeader | ReadError::Stopped(_))
            | Refusal::NotWritten(
                ProposeError::NotLeader { leader: None } | ProposeError::Stopped { outcome: Outcome::Unchanged, .. },
            ) => Self::Elsewhere,
            Refusal::NotWritten(ProposeError::Timeout { .. } | ProposeError::LeadershipLost) => Self::OutcomeUnknown,
            Refusal::NotWritten(
                ProposeError::Stopped { outcome: Outcome::Unknown, .. }
                | ProposeError::Overloaded { .. }
                | ProposeError::TooLarge { .. }
                | ProposeError::DiskFull { .. },
            )
            | Refusal::NotRead(ReadError::TooManyWatches(_))
            | Refusal::NoPath
            | Refusal::Remote(_)
            | Refusal::LinkBusy(_)
            | Refusal::NotPrimary
            | Refusal::Filter(_)
            | Refusal::NoRoom(_)
            | Refusal::Busy(_)
            | Refusal::TooCostly(_)
            | Refusal::Denied(_)
            | Refusal::AclsDisabled
            | Refusal::ConnectDisabled
            | Refusal::NeedsNewerFormat(_)
            | Refusal::NeedsOwnServers(_)
            | Refusal::NothingToRemove(_)
            | Refusal::Unsendable(_)
            | Refusal::RateLimited(_)
            | Refusal::Invalid(_)
            | Refusal::NotFound(_)
            | Refusal::Conflict(_)
            | Refusal::Rejected(_)
            | Refusal::UnknownField(_)
            | Refusal::Failed(_) => Self::Never,
        }
    }
}
