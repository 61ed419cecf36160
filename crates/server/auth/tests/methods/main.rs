//! Auth methods against a provider in memory, on a paused clock. `crates/quorate/tests/login` compares settings,
//! binding rules and error texts with the real Consul.

mod claims;
mod oidc;
mod proofs;
mod published;
mod signatures;
mod world;
