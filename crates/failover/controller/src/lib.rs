//! Keeps MySQL and MariaDB topologies writable. The decisions are those of [`quorate_topology`]; this crate carries
//! them out.
//!
//! Every server of Quorate runs an *observer*, which probes its share of the database servers and reports to the
//! leader, outside the log. The leader runs the [`Controller`] for as long as its term lasts. It weighs the reports,
//! keeps the registry in the replicated state, runs recoveries and hooks, and publishes primaries as keys and DNS
//! names.
//!
//! **Invariants**
//! - Each step of a recovery is committed, in the leader's own term, before it is carried out.
//! - No action is sent to a database server unless this server holds the leader's lease at that moment.
//! - A new primary is published by the same log entry that records its promotion.

mod audit;
mod controller;
mod error;
mod hooks;
mod lease;
mod messages;
mod metrics;
mod mirror;
mod observer;
mod plan;
mod progress;
mod publish;
mod refactor;
mod roles;
mod service;
mod settings;
mod takeover;

pub use controller::{Controller, Reservation};
pub use error::Error;
pub use hooks::command_hint;
pub use lease::Lease;
pub use mirror::{Mirror, MirrorError};
pub use plan::Plan;
pub use progress::{Moves, Progress};
pub use refactor::{Refactored, Refactoring, may_move};
pub use roles::{Address, Roles, RolesError, follow_roles};
pub use service::{CallHandler, Failover};
pub use settings::{Hook, HookCommand, Settings};
