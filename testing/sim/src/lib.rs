//! A whole cluster in one thread, driven by one seed: network, disk, clock and checkers.
//!
//! The machines run the real nodes, with their gossip and their connections. Only the implementations of `base`'s
//! traits and tokio's clock differ from a real cluster. That clock is paused, and jumps ahead whenever everything is
//! idle.

pub mod clients;
pub mod cluster;
pub mod directory;
pub mod failover;
pub mod faults;
pub mod federation;
pub mod history;
pub mod host;
pub mod machine;
pub mod migration;
pub mod nemesis;
mod old_disks;
pub mod properties;
pub mod roster;
pub mod run;
pub mod sabotage;
pub mod settings;
pub mod topology;
