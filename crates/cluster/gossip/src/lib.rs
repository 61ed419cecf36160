//! Membership by SWIM and Lifeguard, user events and queries, wire-compatible with HashiCorp's memberlist and serf.
//!
//! [`Gossip`] is a member with its sockets and files. Below it are three layers, each of which can be read and tested
//! without the ones above:
//!
//! - [`pool`]: members with tags and status, events, queries, coordinates: what serf does;
//! - [`swim`]: who is alive, and how news spreads: what memberlist does;
//! - [`wire`]: the bytes of both, and [`keyring`]: the keys that encrypt them.
//!
//! `examples/member.rs` is a small program to try it.

mod gossip;
pub mod keyring;
pub mod pool;
pub mod swim;
pub mod wire;

pub use gossip::*;
pub use swim::NotAdmitted;
