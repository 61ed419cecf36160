//! Which forwarded requests may be sent again, and after which refusals.
//!
//! No match here has a wildcard arm: a new kind of request or refusal doesn't compile until it is classified.

#![deny(clippy::wildcard_enum_match_arm)]

use quorate_consensus::{Member, NodeId};

use crate::certificates::CaRequest;
use crate::error::{Outcome, ProposeError, ReadError, Refusal};
use crate::permissions::Access;
use crate::request::Body;
use crate::service_ca::ServiceCaRequest;

/// What happens if a request is carried out twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Nothing. It is a read that a client is waiting for, which should fail fast during an outage.
    Query,
    /// Nothing that matters.
    Idempotent,
    /// It may take effect twice, so it is retried only if it definitely was not applied.
    Write,
}

impl Effect {
    /// The effect of a request.
    pub fn of(body: &Body) -> Self {
        match body {
            Body::Ask(_) | Body::Explain(..) | Body::Execute(..) | Body::Resolve | Body::Inspect(..) => Self::Query,
            Body::Failover(Access::Read, _) => Self::Query,
            Body::Txn(txn) if !txn.writes => Self::Idempotent,
            Body::Federation(request) if request.repeats_safely() => Self::Idempotent,
            Body::ServiceCa(request) => match **request {
                ServiceCaRequest::Configuration(_) => Self::Query,
                ServiceCaRequest::SignLeaf { .. } | ServiceCaRequest::SignIntermediate { .. } => Self::Idempotent,
                ServiceCaRequest::Configure(_) => Self::Write,
            },
            Body::RenewSession(_)
            | Body::Events(_)
            | Body::Save(_)
            | Body::Status(_)
            | Body::Counts
            | Body::Datacenters
            | Body::ReadIndex(_)
            | Body::Servers
            | Body::ReportCoordinate(_)
            | Body::Ca(CaRequest::Roots | CaRequest::Sign(_) | CaRequest::Introduce(..)) => Self::Idempotent,
            Body::Propose(_)
            | Body::Txn(_)
            | Body::Fire(_)
            | Body::Govern(_)
            | Body::Pool(_)
            | Body::Ca(CaRequest::Rotate)
            | Body::Acl(_)
            | Body::Config(_)
            | Body::Login(_)
            | Body::Logout
            | Body::Federation(_)
            | Body::Failover(..)
            | Body::Control(_) => Self::Write,
        }
    }
}

/// Whether it matters if a request is carried out twice.
pub fn is_write(body: &Body) -> bool {
    Effect::of(body) == Effect::Write
}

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
            | Refusal::Other(_) => Self::Never,
        }
    }
}
