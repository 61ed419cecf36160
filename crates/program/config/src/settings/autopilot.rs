//! The initial autopilot settings of a new cluster.

use std::time::Duration;

use super::Resolver;

/// The autopilot configuration. The first leader of a new cluster writes this into the cluster's data; from then on
/// only `quorate operator autopilot set-config` changes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AutopilotSettings {
    /// Whether dead servers are removed from the cluster once a new one can take their place; by default they are.
    pub cleanup_dead_servers: bool,
    /// How long a healthy server may go without hearing from the leader; 200 ms by default.
    pub last_contact_threshold: Duration,
    /// How many log entries a healthy server may be behind the leader; 250 by default.
    pub max_trailing_logs: u64,
    /// Dead servers are removed only as long as this many remain; 0 by default.
    pub min_quorum: u64,
    /// The key in `node_meta` that names a server's redundancy zone; empty, the default, for no zones.
    pub redundancy_zone_tag: String,
    /// How long a new server must be healthy before it may vote; 10 s by default.
    pub server_stabilization_time: Duration,
}

impl Resolver<'_> {
    pub(super) fn autopilot(&self) -> AutopilotSettings {
        let number = |path, default| self.number(path, default, 0..=i64::MAX) as u64;
        AutopilotSettings {
            cleanup_dead_servers: self.flag("autopilot.cleanup_dead_servers").unwrap_or(true),
            last_contact_threshold: self.duration("autopilot.last_contact_threshold", Duration::from_millis(200)),
            max_trailing_logs: number("autopilot.max_trailing_logs", 250),
            min_quorum: number("autopilot.min_quorum", 0),
            redundancy_zone_tag: self.text("autopilot.redundancy_zone_tag").unwrap_or_default().to_owned(),
            server_stabilization_time: self.duration("autopilot.server_stabilization_time", Duration::from_secs(10)),
        }
    }
}
