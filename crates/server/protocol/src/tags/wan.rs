//! The tags in the WAN pool, and who belongs there.

use uuid::Uuid;

use super::names::{DATACENTER, IN_WAN, NOT_CONSUL, PROGRAM, ROLE, SERVER, Tags, is_datacenter_name, value};
use super::own::Own;

/// The tag in the LAN pool with a server's port in the WAN pool.
pub const WAN_PORT: &str = "wan_join_port";

/// The tag in the WAN pool with the id of a server's federation.
pub const FEDERATION: &str = "federation";

/// The datacenter of a member of the WAN pool, or why it doesn't belong there.
pub fn wan_datacenter<'a>(name: &str, tags: &'a Tags) -> Result<&'a str, String> {
    let tag = |name| value(tags, name);
    let datacenter = tag(DATACENTER).trim_end_matches(NOT_CONSUL);
    if tag(PROGRAM).is_empty() {
        Err(format!("Member '{name}' is not a server of Quorate"))
    } else if tag(ROLE).strip_suffix(IN_WAN) != Some(SERVER) {
        Err(format!("Member '{name}' is not a server in a WAN pool; join a server's ports.serf_wan"))
    } else if !is_datacenter_name(datacenter) {
        Err(format!("{datacenter:?} is not the name of a datacenter"))
    } else {
        Ok(datacenter)
    }
}

/// Whether a member looks like one of Consul's WAN pool. No tag says so, but there a server's name ends with its
/// datacenter, and it announces no WAN port.
pub fn is_in_consuls_wan(name: &str, tags: &Tags) -> bool {
    let tag = |name| value(tags, name);
    tag(ROLE) == SERVER && tag(WAN_PORT).is_empty() && name.ends_with(&format!(".{}", tag(DATACENTER)))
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
