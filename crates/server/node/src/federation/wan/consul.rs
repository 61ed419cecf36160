//! Consul's servers in the WAN pool: whose calls are answered, and what becomes of those that a migration has replaced.

use std::net::IpAddr;

use quorate_protocol::Caller;
use quorate_protocol::migration::{Depth, Finding};
use quorate_protocol::tags::check_build;

use super::Wan;
use crate::routing::members::{Member, Presence};

/// Marks a server whose datacenter may go back to Consul. Its empty servers call the primary from outside the pool.
pub(crate) const MAY_GO_BACK: &str = "may_go_back";

impl Wan {
    /// Whether datacenters of Consul are allowed.
    pub(crate) fn allows_consul(&self) -> bool {
        self.context.consul.is_some()
    }

    /// The release of the server of Consul that calls from this address, if it can be one; or why it is refused.
    ///
    /// Behind NAT, a server doesn't call from the address that it advertises. An unknown caller may therefore be any
    /// of them, so all must be of tested releases, and it counts as the oldest.
    pub(crate) fn consul_caller(&self, address: IpAddr) -> Result<Option<[u32; 3]>, String> {
        self.rules.check_address(address)?;
        let mut servers: Vec<_> = self.remote_members().filter(may_call).collect();
        if servers.iter().any(|server| server.address.ip() == address) {
            servers.retain(|server| server.address.ip() == address);
        }
        servers.iter().try_for_each(|server| check_build(&server.name, &server.tags))?;
        Ok(servers.iter().filter_map(Member::release).min())
    }

    /// Whether a server of Consul in a different datacenter advertises this address.
    pub(crate) fn has_consul_server_at(&self, address: IpAddr) -> bool {
        self.allows_consul() && self.remote_members().any(|member| member.address.ip() == address && may_call(&member))
    }

    /// This datacenter's servers of Consul that are still in the pool.
    pub(crate) fn local_consul_servers(&self) -> Vec<Member> {
        let is_local_consul = |it: &Member| !it.is_agent() && it.datacenter() == self.context.datacenter;
        self.members().filter(|member| is_local_consul(member) && member.presence != Presence::Left).collect()
    }

    /// Removes this datacenter's stopped Consul servers from the pool. Consul would keep calling them for days.
    pub(crate) async fn dismiss_stopped_consul_servers(&self) {
        let Some(consul) = self.context.consul.as_ref().map(|open| open(&self.context.datacenter)) else { return };
        for member in self.local_consul_servers() {
            let Some(server) = member.consul_server() else { continue };
            if member.presence == Presence::Failed
                || consul.examine(&server, &Caller::anonymous(), Depth::Local).await == Finding::Stopped
            {
                self.dismiss(&member.name);
            }
        }
    }

    /// Says both goodbyes in a member's name: serf's and memberlist's. One alone takes effect only after a minute.
    pub(super) fn dismiss(&self, name: &str) {
        if self.gossip().force_leave(name, false).is_ok() {
            self.gossip().expel(name);
        }
    }
}

fn may_call(member: &Member) -> bool {
    !member.is_agent() || member.tags.contains_key(MAY_GO_BACK)
}
