//! orchestrator's HTTP API, for Quorate's failover. Quorate's own routes are in [`v1`]; the rest of this page is not
//! about them.
//!
//! ```text
//!             any server                 │              the leader
//! server ─▶ admission ─┬─▶ Failover::call ─▶ leader ─┬─▶ reads ─▶ wire    pure, from a picture
//!                      └─▶ local         │           └─▶ changes          through the controller
//! ```
//!
//! Start reading at `routes/table.rs`. docs/compatibility/orchestrator.md lists the differences from the original.
//!
//! **Invariants**
//! - A route can't change anything unless its kind in the table makes it a mutation.
//! - Every mutation is checked against the user's clusters, and is in the audit with the user's name.
//! - Passwords and tokens never leave the server that received them.
//! - Every answer is JSON, because orchestrator's client repeats a request until it gets that.

// The futures of the node, which ours contain, are nested too deeply for the default limit.
#![recursion_limit = "256"]

mod admission;
mod answer;
mod arguments;
mod call;
mod changes;
mod check;
mod leader;
mod local;
mod places;
mod reads;
mod routes;
mod server;
mod settings;
mod tags;
pub mod v1;
mod wire;

#[cfg(test)]
mod tests;

pub use leader::{call_handler, rehearse};
pub use server::serve;
pub use settings::{Access, Credential, Proxy, Secret, Settings, User};
