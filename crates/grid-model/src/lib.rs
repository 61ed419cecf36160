//! What a tool needs to check, draw and deploy a system of `quorate-grid` without its code. Programs use these modules
//! through that crate. The binary `quorate` uses them directly, and so doesn't compile the engine.
//!
//! Hidden items are for `quorate-grid` alone, and may change in any release.

#![warn(missing_docs)]

#[cfg(feature = "deployment")]
pub mod deployment;
pub mod picture;
pub mod schema;

#[cfg(feature = "deployment")]
pub use deployment::descriptor::Descriptor;
