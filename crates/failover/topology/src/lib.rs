//! MySQL and MariaDB replication topologies: what they are, what is wrong with them, and how to mend that.
//!
//! Everything here is pure: no task, socket, file, clock or randomness. Time is an argument, in milliseconds since the
//! Unix epoch by the leader's clock.
//!
//! ```text
//! probes ─▶ Observations ─┐
//!                         ├─▶ Picture ─▶ analyse ─▶ Finding ─▶ Recovery ─▶ Work ─▶ Databases, hooks
//!           Registry ─────┘      └─────▶ upkeep ────────────────────────▶ Task ─▶ Databases
//! ```
//!
//! The [`Registry`] is replicated, and has every [`Recovery`]. [`Observations`] live only on the leader, and are
//! collected anew by the next one.
//!
//! **Invariants**
//! - A server counts as dead only if a majority of observers can't reach it and none of its replicas hears it.
//! - A server is promoted, moved or published only if it answers and [no doubt](Picture::doubt) bars that.
//! - A semi-synchronous cluster fails over only while the registry says that it is [protected](Protection).
//! - No relay log is discarded unless the new primary has committed everything in it, or the policy allows the loss.
//! - No server is made writable while a different one is known to take writes, and each promotion says what it loses.
//! - Whatever a recovery asks for may be done twice, so the next leader can repeat the last step.

mod acknowledgers;
mod analysis;
mod assignment;
mod collect;
mod databases;
mod elections;
mod errant;
mod error;
mod feeds;
mod fitness;
mod gtid;
mod history;
mod instance;
mod key;
mod listing;
mod machine;
mod members;
mod observations;
mod outage;
mod picture;
mod policy;
mod problems;
mod protection;
mod reaction;
mod rebuild;
mod recovery;
mod registry;
mod review;
mod setup;
mod sighting;
mod upkeep;
mod writers;

pub use analysis::{Code, Counts, Finding, Remedy, Role, Warning, analyse};
pub use assignment::{Target, assign};
pub use databases::*;
pub use error::RecoveryError;
pub use fitness::{Doubt, Duty};
pub use gtid::{Gtids, InvalidGtid};
pub use instance::*;
pub use key::{DEFAULT_PORT, InstanceKey, InvalidKey};
pub use listing::{Listing, listings};
pub use machine::{Event, TaskResult, Work};
pub use observations::{Observations, ObserverId, Opinion, Probed, RecordedVote, Report};
pub use outage::outage;
pub use picture::{Hearing, Picture};
pub use policy::{ClusterFilter, Policy, Reach};
pub use problems::{Onsets, Problem, Severity, problems};
pub use protection::Protection;
pub use reaction::{Hindrance, Request, forecast, hindrance, react, requested};
pub use rebuild::{RebuildPlan, Surplus, due_rebuilds, plan_rebuild};
pub use recovery::{Acknowledgement, Fate, HookKind, Kind, Member, Recovery};
pub use registry::{
    AuditEntry, Cluster, ClusterId, DocumentError, Hold, LOST_IN_RECOVERY, Locality, Rebuild, Refused, Registry,
    Server, Standing, check_alias_text,
};
pub use review::{Review, review};
pub use sighting::{Sighting, Verdict};
pub use upkeep::{Chore, upkeep};
