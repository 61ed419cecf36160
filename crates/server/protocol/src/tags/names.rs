//! The names of the tags, and their fixed values.

use std::collections::BTreeMap;

pub(super) use quorate_gossip::pool::{CLUSTER_TAG as CLUSTER, DATACENTER_TAG as DATACENTER, ID_TAG as ID};

/// Names and values.
pub type Tags = BTreeMap<String, String>;

/// The tag that only Quorate has: its version.
pub(super) const PROGRAM: &str = "quorate";
/// Replaces [`PROGRAM`] in a pool of Consul. So all releases take the agent for one of Consul's, and keep it out of
/// Quorate's pools.
pub(super) const PROGRAM_AMONG_CONSUL: &str = "quorate_agent";
/// Replaces [`PROGRAM`] in a WAN pool that may have Consul's servers.
pub(super) const PROGRAM_IN_MIXED_WAN: &str = "quorate_wan";
/// Marks a server with `allow_consul_agents`, and the client agents that follow it.
pub(super) const CONSUL_AGENTS: &str = "consul_agents";
/// The true role of one of our servers in a pool of Consul, where [`ROLE`] says that it is a client agent.
pub const ROLE_AMONG_CONSUL: &str = "quorate_role";
/// That server's [`Standing`].
pub(super) const STANDING: &str = "migration";
pub(super) const BUILD: &str = "build";
/// Consul's tag for a server that forms a cluster alone.
pub(super) const ALONE: &str = "bootstrap";
pub(super) const EXPECTED: &str = "expect";
pub(super) const FORMAT: &str = "format";
/// A server's active format, once that is the baseline or a later one.
pub const FORMAT_FINALIZED: &str = "format_finalized";
/// Marks a server that can't store or apply entries at the moment.
pub const FAILING: &str = "failing";
pub(super) const PORT: &str = "port";
pub(super) const RAFT_VERSION: &str = "raft_vsn";
/// The version of Consul's Raft protocol that tools expect of a server.
pub(super) const RAFT_VERSION_USUAL: &str = "3";
/// Consul's tag for a server that accepts TLS.
pub const USES_TLS: &str = "use_tls";
/// Consul's tags for a read replica: the current one, and its old name.
pub(super) const READ_REPLICA: [&str; 2] = ["read_replica", "nonvoter"];
/// The tag with a member's role.
pub const ROLE: &str = "role";

/// Follows the datacenter's name on the wire. Consul refuses members of other datacenters and logs the name, so this
/// keeps us out of its pools and tells its operator why. Nobody else gets to see it.
pub(super) const NOT_CONSUL: &str = " (of Quorate, not Consul)";

/// Follows the role on the wire of the WAN pool. That keeps the two kinds of pool apart, and us out of Consul's WAN
/// pool.
pub(super) const IN_WAN: &str = " (WAN, of Quorate)";

/// The role of servers.
pub const SERVER: &str = "consul";
/// The role of client agents.
pub(super) const CLIENT: &str = "node";

/// The value of a tag; empty if it is missing.
pub(super) fn value<'a>(tags: &'a Tags, name: &str) -> &'a str {
    tags.get(name).map_or("", String::as_str)
}
