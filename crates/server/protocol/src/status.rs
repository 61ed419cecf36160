//! A server's view of itself and the cluster.

use quorate_consensus::{LogId, NodeId, Progress, Role};
use quorate_state::{Format, State};

use crate::placement::Placement;

/// A server's view of itself and the cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct Status {
    pub id: NodeId,
    pub name: String,
    pub datacenter: String,
    /// Its role. A client agent has none: it shows as a learner without a log.
    pub role: Role,
    /// The newest term that it knows of.
    pub term: u64,
    /// The newest format of commands and records that it can read.
    pub format_newest: Format,
    /// All servers, by identity.
    pub servers: Vec<Server>,
    /// Its positions in the log.
    pub progress: Progress,
    /// Why it stopped for good, if it did.
    pub fatal: Option<String>,
    /// Whether writes are refused because the disk has no room.
    pub disk_full: bool,
}

impl Status {
    /// Whether this server leads.
    pub fn leads(&self) -> bool {
        self.role == Role::Leader
    }

    /// The leader, if one is known.
    pub fn leader(&self) -> Option<&Server> {
        self.servers.iter().find(|server| server.leader)
    }
}

/// A server of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    pub id: NodeId,
    pub name: String,
    /// Where its peers reach it, as `host:port`.
    pub address: String,
    /// Whether it leads.
    pub leader: bool,
    /// Whether it votes.
    pub voter: bool,
}

/// A server's health, as the leader sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerHealth {
    pub id: NodeId,
    pub name: String,
    /// Where its peers reach it, as `host:port`.
    pub address: String,
    /// Whether it leads.
    pub leader: bool,
    /// Whether it votes.
    pub voter: bool,
    /// Whether it answers, and lags no further than autopilot's configuration allows.
    pub healthy: bool,
    /// Whether gossip reaches it.
    pub alive: bool,
    /// How long ago the leader last heard from it, in milliseconds; `None` if it never did.
    pub last_contact_ms: Option<u64>,
    /// The last entry that it is known to have.
    pub last_log: Option<LogId>,
    /// When its health last changed, in milliseconds since the Unix epoch.
    pub stable_since_ms: u64,
    /// Whether it is a read replica, or in a zone.
    pub placement: Placement,
}

impl ServerHealth {
    /// What a server is meant to be. In a zone without a voter, each server is meant to become it.
    pub fn node_type(&self, servers: &[&Self]) -> &'static str {
        let voters = servers.iter().filter(|other| other.voter && other.placement == self.placement);
        let first = voters.max_by_key(|other| (other.leader, other.healthy, other.id));
        match self.placement {
            Placement::Voter => "voter",
            Placement::ReadReplica => "read-replica",
            Placement::Zone(_) if first.is_none_or(|first| first.id == self.id) => "zone-voter",
            Placement::Zone(_) if self.voter => "zone-extra-voter",
            Placement::Zone(_) => "zone-standby",
        }
    }

    /// Its part in Raft, in autopilot's words.
    pub fn raft_state(&self) -> &'static str {
        match (self.leader, self.voter) {
            (true, _) => "leader",
            (false, true) => "voter",
            (false, false) => "non-voter",
        }
    }
}

/// The overall health of the servers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClusterHealth {
    /// Whether all servers are healthy.
    pub healthy: bool,
    /// How many more voters may fail without losing quorum.
    pub failure_tolerance: usize,
}

impl ClusterHealth {
    /// The health of these servers. An empty list means that nothing is known, which counts as unhealthy.
    pub fn of(servers: &[ServerHealth]) -> Self {
        let voters = || servers.iter().filter(|server| server.voter);
        let majority = voters().count() / 2 + 1;
        Self {
            healthy: !servers.is_empty() && servers.iter().all(|server| server.healthy),
            failure_tolerance: voters().filter(|server| server.healthy).count().saturating_sub(majority),
        }
    }
}

/// The number of entries of each kind in the state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    pub keys: usize,
    pub nodes: usize,
    /// Names of services.
    pub services: usize,
    /// Instances of services.
    pub instances: usize,
}

impl Counts {
    /// Counts the entries of a state.
    pub fn of(state: &State) -> Self {
        Self {
            keys: state.key_count(),
            nodes: state.node_count(),
            services: state.service_names().count(),
            instances: state.instance_count(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(voter: bool, healthy: bool) -> ServerHealth {
        ServerHealth { voter, healthy, alive: healthy, ..ServerHealth::default() }
    }

    #[test]
    fn failures_are_tolerated_as_long_as_a_majority_of_voters_is_left() {
        let of = |voters: &[bool]| {
            let servers: Vec<_> = voters.iter().map(|healthy| server(true, *healthy)).collect();
            let ClusterHealth { healthy, failure_tolerance } = ClusterHealth::of(&servers);
            (healthy, failure_tolerance)
        };
        assert_eq!((of(&[]), of(&[true])), ((false, 0), (true, 0)));
        assert_eq!((of(&[true; 3]), of(&[true, true, false])), ((true, 1), (false, 0)));
        assert_eq!((of(&[true; 5]), of(&[true, true, true, true, false])), ((true, 2), (false, 1)));
        // A server that does not vote yet adds nothing.
        let with_newcomer = [server(true, true), server(false, true)];
        assert_eq!(ClusterHealth::of(&with_newcomer), ClusterHealth { healthy: true, failure_tolerance: 0 });
    }
}
