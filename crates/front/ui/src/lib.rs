//! The files of the web UI, as they are in the folder `assets`.
//!
//! `quorate-http` serves them. Only the binary depends on this crate, so a changed file recompiles little.

/// The path of each file below `assets`, and its content.
pub static FILES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/files.rs"));
