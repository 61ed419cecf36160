//! What every other crate builds on: Go-style durations, and the seams through which a node reaches its machine.
//!
//! A *seam* is a trait with two implementations: the real one here, and the simulator's. `node` and everything below it
//! open files and sockets, read the wall clock, draw random numbers and spawn tasks only through [`Host`]. So the
//! simulator runs the same code on a disk that tears writes, a network that it cuts, a clock that it moves and
//! randomness that it replays.
//!
//! Monotonic time needs no trait of ours: it is `tokio::time`, which the simulator pauses and advances.

pub mod account;
mod backoff;
pub mod clients;
pub mod coordinate;
pub mod disk;
pub mod duration;
mod follower;
pub mod framing;
mod hex;
pub mod host;
pub mod memory_disk;
pub mod metrics;
pub mod msgpack;
pub mod names;
pub mod network;
pub mod panics;
pub mod percent;
pub mod printable;
pub mod quote;
pub mod schema;
pub mod spelling;
mod split_mix;
pub mod strconv;
pub mod task;
pub mod text_file;
pub mod throttle;

pub use account::Account;
pub use backoff::Backoff;
pub use coordinate::Coordinate;
pub use disk::{Disk, File, OpenMode};
pub use follower::Follower;
pub use hex::hex;
pub use host::{Host, Random, Spawn, WallClock};
pub use memory_disk::MemoryDisk;
pub use network::Network;
pub use split_mix::SplitMix64;
