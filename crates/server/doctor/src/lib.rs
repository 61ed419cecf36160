//! Says what is wrong or risky in a cluster: [`Evidence`] goes in, and [`Finding`]s come out.
//!
//! `node` gathers the evidence. Each node describes itself in a [`NodeReport`], and tests its [`Path`] to the others.
//! The leader adds a [`Survey`] of all agents. docs/operating/doctor.md lists the findings.
//!
//! **Invariants**
//! - There is no task, socket, file, clock or randomness here.
//! - Whatever could not be examined is a finding.
//! - A remedy is safe to follow on a running cluster, in the order that it gives. It removes no server unless a
//!   majority is known to be up.
//! - A [`Code`] never changes its name, because monitors ignore findings by it.

mod code;
mod evidence;
mod finding;
mod fleet;
mod invalid;
mod report;
mod rules;
mod survey;
mod text;

pub use self::code::{Code, Severity};
pub use self::evidence::{Build, ClockOffset, Evidence, Examined, Fleet, Gap, Leadership, Node, Role};
pub use self::finding::{Diagnosis, Finding};
pub use self::invalid::{EntryKind, InvalidEntry, Naming, invalid_entries};
pub use self::report::{
    Certificate, CertificateFiles, Condition, Conflict, DiskSpace, Exposure, NodeReport, Path, PortError, Rollout,
    ServerReport, Stranger, SyncProblem, Tokenless, UdpProbe, Urgency, XdsProblem,
};
pub use self::rules::{confirm, diagnose, needs_second_look, without_cluster, without_servers};
pub use self::survey::{Group, Survey, Surveyed, Symptom, Tally};
