//! The tags in the WAN pool, and who belongs there.

use quorate_base::names::is_datacenter_name;
use std::net::SocketAddr;

use quorate_gossip::NotAdmitted;
use uuid::Uuid;

use super::builds::check_not_outdated;
use super::lan::is_of_consul;
use super::member::Member;
use super::names::{
    BUILD, DATACENTER, IN_WAN, NOT_CONSUL, PORT, PROGRAM, PROGRAM_IN_MIXED_WAN, ROLE, SERVER, Tags, USES_TLS, value,
};
use super::own::Own;

/// The tag in the LAN pool with a server's port in the WAN pool.
pub const WAN_PORT: &str = "wan_join_port";

/// Replaces it with `allow_consul_datacenters`. Servers of Consul in the LAN pool would follow the usual one into the WAN
/// pool, even empty ones.
pub const MIXED_WAN_PORT: &str = "quorate_wan_port";

/// The tag in the WAN pool with the id of a server's federation.
pub const FEDERATION: &str = "federation";

/// The tag in the WAN pool of a server without a federation that may still find one.
pub const JOINING: &str = "joining";

/// The datacenter of a member of the WAN pool, or why it doesn't belong there.
pub fn wan_datacenter<'a>(name: &str, tags: &'a Tags) -> Result<&'a str, NotAdmitted> {
    let tag = |name| value(tags, name);
    let datacenter = tag(DATACENTER).trim_end_matches(NOT_CONSUL);
    let is_in_wan = match is_of_consul(tags) {
        true => is_in_consuls_wan(name, tags),
        false => tag(ROLE).strip_suffix(IN_WAN) == Some(SERVER) || tags.contains_key(PROGRAM_IN_MIXED_WAN),
    };
    if !is_in_wan {
        Err(format!("Member '{name}' is not a server in a WAN pool; join a server's ports.serf_wan").into())
    } else if !is_datacenter_name(datacenter) {
        Err(format!("{datacenter:?} is not the name of a datacenter").into())
    } else {
        check_not_outdated(name, tags).map(|()| datacenter)
    }
}

/// Whether a member looks like one of Consul's WAN pool. No tag says so, but there a server's name ends with its
/// datacenter, and it announces no WAN port.
pub fn is_in_consuls_wan(name: &str, tags: &Tags) -> bool {
    let tag = |name| value(tags, name);
    tag(ROLE) == SERVER && tag(WAN_PORT).is_empty() && name.ends_with(&format!(".{}", tag(DATACENTER)))
}

/// Turns a server's tags in the WAN pool into ones that Consul accepts there, and only there: its LAN pools refuse a
/// member of a segment. So no leader of Consul gets to add this server to its Raft.
pub fn open_to_consul(mut tags: Tags) -> Tags {
    let datacenter = value(&tags, DATACENTER).trim_end_matches(NOT_CONSUL).to_owned();
    let version = tags.remove(PROGRAM).unwrap_or_default();
    let changed = [(ROLE, SERVER), (DATACENTER, &datacenter), ("segment", "wan"), (PROGRAM_IN_MIXED_WAN, &version)];
    tags.extend(changed.map(|(name, value)| (name.to_owned(), value.to_owned())));
    tags
}

/// What Consul needs to call the server with these tags. It has no id, so our servers never call it.
pub fn stand_in_tags(server: &Tags) -> Tags {
    let mut tags = server.clone();
    tags.retain(|name, _| {
        [ROLE, DATACENTER, BUILD, PORT, USES_TLS, "vsn", "acls", "ft_fs", "ft_si"].contains(&&**name)
    });
    tags
}

impl Member {
    /// Where this member of the LAN pool listens for the WAN pool.
    pub fn wan_address(&self) -> Option<SocketAddr> {
        let port = self.tags.get(WAN_PORT).or_else(|| self.tags.get(MIXED_WAN_PORT))?;
        Some(SocketAddr::new(self.address.ip(), port.parse().ok()?))
    }

    /// Whether this server, in either pool, can share a WAN pool with Consul's.
    pub fn can_federate_with_consul(&self) -> bool {
        match self.is_agent() {
            true => self.tags.contains_key(MIXED_WAN_PORT) || self.tags.contains_key(PROGRAM_IN_MIXED_WAN),
            false => self.tags.contains_key(WAN_PORT) || is_in_consuls_wan(&self.name, &self.tags),
        }
    }
}

impl Own {
    /// The tags of this server in the WAN pool.
    pub fn wan_tags(&self, federation: Option<Uuid>) -> Tags {
        let mut tags = self.tags();
        tags.remove(WAN_PORT);
        tags.insert(ROLE.to_owned(), format!("{SERVER}{IN_WAN}"));
        tags.extend(federation.map(|id| (FEDERATION.to_owned(), id.to_string())));
        tags
    }
}
