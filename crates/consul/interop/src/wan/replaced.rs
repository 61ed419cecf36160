//! What becomes of the servers of Consul that a migration has replaced.

use quorate_node::Wan;
use quorate_protocol::Caller;
use quorate_protocol::migration::{Depth, Finding};
use quorate_protocol::tags::{Member, Presence};

use crate::transport::ConsulTransport;

/// This datacenter's servers of Consul that are still in the pool.
pub(crate) fn local_consul_servers(wan: &Wan) -> Vec<Member> {
    let is_local_consul = |it: &Member| !it.is_agent() && it.datacenter() == wan.datacenter();
    wan.members().filter(|member| is_local_consul(member) && member.presence != Presence::Left).collect()
}

/// Removes those that have stopped from the pool. Consul would keep calling them for days.
pub(super) async fn dismiss_stopped(wan: &Wan, consul: &dyn ConsulTransport) {
    for member in local_consul_servers(wan) {
        let Some(server) = member.consul_server() else { continue };
        if member.presence == Presence::Failed
            || consul.examine(&server, &Caller::anonymous(), Depth::Local).await == Finding::Stopped
        {
            dismiss(wan, &member.name);
        }
    }
}

/// Says both goodbyes in a member's name: serf's and memberlist's. One alone takes effect only after a minute.
pub(super) fn dismiss(wan: &Wan, name: &str) {
    if wan.gossip().force_leave(name, false).is_ok() {
        wan.gossip().expel(name);
    }
}
