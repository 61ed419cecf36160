//! Fakes for the seams of `quorate-base`, which tests and simulators share.

mod disk;
mod network;
mod tripwire;

pub use self::disk::{FaultyDisk, Gate, Hook, Operation};
pub use self::network::{MemoryNetwork, Weather};
pub use self::tripwire::Tripwire;
