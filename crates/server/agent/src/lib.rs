//! Registers the services of this host, runs their checks, and keeps the catalog up to date.
//!
//! The core is the [`machine`]: the local state, which takes events and returns effects. It has no task, socket, file,
//! clock or randomness. [`Agent`] holds it behind one lock. One task sleeps until the machine's next deadline, one
//! writes changes to the catalog ([`catalog`]), one writes files ([`store`]), and each *run* of a check is a task of
//! its own ([`run`]). The number of runs is bounded by [`Settings::commands_max`] and [`Settings::connections_max`]. An
//! alias of a different node has a task that waits for changes there. A check that is not running costs one entry in a
//! table.
//!
//! **Invariants**
//! - A check has at most one run at a time, and the next one is due an interval after it ended.
//! - A run ends at its time-out, whatever it does. A script that is cut off ends with all its descendants.
//! - The agent never writes entries of other nodes, nor those of this node that are listed in [`Settings::protected`].
//! - A registration is on disk before its request is answered, and a report to a TTL check survives a kill. This does
//!   not apply to an agent without a directory.
//! - It writes its node only with evidence that the node is its own (`Handle::require_own_node`).

mod agent;
pub mod catalog;
mod convert;
mod definition;
mod envoy;
mod error;
pub mod machine;
pub mod run;
mod settings;
pub mod store;
mod url;

pub use agent::{Agent, Refused};
pub use convert::validate_for_catalog;
pub use definition::{
    Alias, Check, CheckDefinition, Docker, Grpc, Http, SIDECAR_SUFFIX, ServiceDefinition, Sidecar, Source, Target,
    Thresholds, Tls,
};
pub use envoy::EnvoyStatus;
pub use error::{AgentError, DefinitionError};
pub use machine::ExposedCheck;
pub use settings::{AgentTls, CheckSettings, MeshSettings, Settings};
