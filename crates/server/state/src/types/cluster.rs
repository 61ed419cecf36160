//! What the state holds for the cluster itself: where its nodes are, and how autopilot looks after its servers.

use quorate_base::Coordinate;

use super::{Index, Stamp};

/// A node's network coordinate.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NodeCoordinate {
    /// The node's name.
    pub node: String,
    /// The network segment that it belongs to; empty for the default one. A server has one for each segment.
    pub segment: String,
    pub coordinate: Coordinate,
    /// The index of the last command that changed it.
    pub modified: Index,
}

/// How autopilot looks after the servers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Autopilot {
    /// Whether dead servers are removed from the cluster.
    pub cleanup_dead_servers: bool,
    /// How long a healthy server may go without hearing from the leader, in nanoseconds.
    pub last_contact_threshold_ns: i64,
    /// How many log entries a healthy server may be behind the leader.
    pub max_trailing_logs: u64,
    /// Dead servers are removed only as long as this many remain.
    pub min_quorum: u64,
    /// How long a new server must be healthy before it may vote, in nanoseconds.
    pub server_stabilization_time_ns: i64,
    /// Of Consul Enterprise; returned as it was set.
    pub redundancy_zone_tag: String,
    /// Of Consul Enterprise; returned as it was set.
    pub disable_upgrade_migration: bool,
    /// Of Consul Enterprise; returned as it was set.
    pub upgrade_version_tag: String,
    /// When it was first set and last changed.
    pub stamp: Stamp,
}

impl Default for Autopilot {
    /// What holds until something else is set. These are Consul's defaults.
    fn default() -> Self {
        Self {
            cleanup_dead_servers: true,
            last_contact_threshold_ns: 200_000_000,
            max_trailing_logs: 250,
            min_quorum: 0,
            server_stabilization_time_ns: 10_000_000_000,
            redundancy_zone_tag: String::new(),
            disable_upgrade_migration: false,
            upgrade_version_tag: String::new(),
            stamp: Stamp::default(),
        }
    }
}
