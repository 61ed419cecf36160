//! Nodes that form a cluster.

pub mod gossip;
pub mod membership;
pub mod providers;
