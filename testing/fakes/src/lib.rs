//! Fakes for the seams of `quorate-base`, which tests and simulators share.
//!
//! The disk in memory is not here: `agent -dev` runs on it.

mod network;
mod tripwire;

pub use self::network::{MemoryNetwork, Weather};
pub use self::tripwire::Tripwire;
