//! What the doctor answers, and what an agent tells the leader during a survey.

use std::sync::Arc;

use quorate_doctor::{Diagnosis, NodeReport, Path, Survey};
use quorate_state::{Format, Index};

/// The first format that has surveys.
pub const FORMAT_OF_SURVEYS: Format = 22;

/// The reply to a [`DoctorRequest`](crate::DoctorRequest).
#[derive(Debug)]
pub enum DoctorReply {
    /// What is wrong.
    Diagnosis(Arc<Diagnosis>),
    /// What a node says about itself.
    Report(Box<NodeReport>),
    /// Which ports it can reach.
    Paths(Vec<Path>),
    /// What the leader has learnt from all agents; `None` while it still waits for some.
    Survey(Option<Survey>),
    /// Whether the agent should check in again, because a difference may only be a change on its way.
    CheckedIn(bool),
}

/// What an agent has and answers, for the leader to compare with the catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckIn {
    /// The random number by which the leader has announced the survey to the gossip pool.
    pub survey: u64,
    pub node: String,
    /// It has no part for servers.
    pub report: NodeReport,
    pub entries: EntryDigests,
    /// The services that it answers about from a copy; `None` if it doesn't serve DNS.
    pub dns: Option<Vec<CachedService>>,
}

/// Digests of a node's entries, as its agent has them or as the catalog does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EntryDigests {
    /// Of its address and its services.
    pub services: u64,
    /// Of its checks, with their statuses.
    pub checks: u64,
}

/// A client agent's copy of a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CachedService {
    pub name: String,
    /// The index of the last change that the copy has.
    pub index: Index,
    /// A digest of the instances that are not critical.
    pub digest: u64,
}
