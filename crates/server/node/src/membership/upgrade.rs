//! How far an upgrade has come, as this node knows it.

use quorate_gossip::Gossip;
use quorate_protocol::{Server, Upgrade};
use quorate_state::FORMAT_BASELINE;

use crate::local::Local;
use crate::role::Role;
use crate::routing::members::servers;
use crate::store::Store;

/// The formats of this datacenter, whose Raft configuration has these servers. What they read is known from gossip,
/// and so is the active format on a client agent.
pub(crate) fn upgrade_of(
    local: &Local,
    store: &Store,
    role: &Role,
    gossip: Option<&Gossip>,
    members: &[Server],
) -> Upgrade {
    let pool = gossip.map(servers).unwrap_or_default();
    let known = |member: &Server| pool.iter().find(|server| server.id == member.id);
    let newest_of = |member: &Server| match member.id == local.id {
        true => Some(local.format_newest),
        false => known(member).map(|server| server.format_newest),
    };
    let active = match role.server() {
        Some(_) => store.published().format(),
        None => members.iter().filter_map(|member| known(member)?.format_finalized).max().unwrap_or(FORMAT_BASELINE),
    };
    let servers = members.iter().map(|member| (member.name.clone(), newest_of(member))).collect();
    Upgrade { active, servers }
}
