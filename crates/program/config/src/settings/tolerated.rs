//! Invalid values that don't stop a server on its own.
//!
//! The first release was such a server, and accepted any value in the keys that it had no use for. Its configurations
//! keep working, with a warning. Keys that restrict access are not among these: ignoring one would let more in.

use super::Resolver;

/// The beginnings of keys that matter only among several nodes.
const OF_CLUSTERS: [&str; 5] =
    ["autopilot.", "consul.coordinate.", "discovery_max_stale", "limits.rpc_", "performance.rpc_hold_timeout"];

/// Keys that matter only with ACLs.
const OF_ACLS: [&str; 5] = ["acl.default_policy", "acl.down_policy", "acl.policy_ttl", "acl.role_ttl", "acl.token_ttl"];

impl Resolver<'_> {
    /// Whether the configuration turns ACLs on.
    pub(super) fn has_acls(&self) -> bool {
        self.is_on("acl.enabled") || self.text("acl_datacenter").is_some_and(|name| !name.is_empty())
    }

    /// Whether an invalid value of this key is ignored.
    pub(super) fn tolerates(&self, path: &str) -> bool {
        let has_acls = self.has_acls();
        let is_unused =
            OF_CLUSTERS.iter().any(|start| path.starts_with(start)) || (OF_ACLS.contains(&path) && !has_acls);
        // The second release accepted any value in these, on every agent.
        let is_of_federation =
            path.contains("_wan") && path != "serf_wan_allowed_cidrs" || path.ends_with("_datacenter") && !has_acls;
        is_of_federation || is_unused && self.may_be_alone()
    }
}
