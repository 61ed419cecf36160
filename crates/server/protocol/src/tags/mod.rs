//! The roles of the gossip pool's members, according to their tags.
//!
//! The tags have Consul's names, so that people and tools can read them as usual. They also say which
//! [kind of pool](PoolKind) a member belongs in.

mod builds;
mod lan;
mod member;
mod names;
mod own;
mod raft_exclusion;
mod standing;
#[cfg(test)]
mod tests;
mod wan;

pub use builds::{QuorateBuild, check_build, check_release, format_of, is_tested, quorate_build};
pub use lan::{PoolKind, Welcome, allows_consul_agents, is_of_consul, is_server, refuses_consul_agents};
pub use member::{ConsulServer, Member, Presence, Server};
pub use names::{FAILING, FORMAT_FINALIZED, ROLE, ROLE_AMONG_CONSUL, SERVER, Tags, USES_TLS};
pub use own::{Own, OwnServer};
pub use standing::Standing;
pub use wan::{
    FEDERATION, JOINING, MIXED_WAN_PORT, WAN_PORT, is_in_consuls_wan, open_to_consul, stand_in_tags, wan_datacenter,
};
