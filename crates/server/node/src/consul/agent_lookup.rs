//! Which of Consul's client agents is calling. A call says nothing about its sender, so only its address leads to a
//! member, and to that member's build.

use std::net::IpAddr;

use quorate_protocol::tags::check_build;

use crate::membership::pool::Pool;
use crate::routing::members::{Member, Presence, allows_consul_agents};

impl Pool {
    /// The release of the agent at this address, if there is one; or why it may not call.
    pub(crate) fn consul_agent_at(&self, address: IpAddr) -> Result<Option<[u32; 3]>, String> {
        let Some(gossip) = &self.gossip else { return Ok(None) };
        let mut agents: Vec<_> = gossip.members_at(address.to_canonical()).iter().map(Member::from).collect();
        agents.retain(Member::is_consul_agent);
        // One that gossip takes for gone may be back, unless a different one has its address now.
        if agents.iter().any(is_alive) {
            agents.retain(is_alive);
        }
        if !agents.is_empty() && !allows_consul_agents(gossip) {
            return Err("this server of Quorate does not have allow_consul_agents = true".to_owned());
        }
        agents.iter().try_for_each(|agent| check_build(&agent.name, &agent.tags))?;
        Ok(agents.iter().filter_map(Member::release).min())
    }
}

fn is_alive(member: &Member) -> bool {
    member.presence == Presence::Alive
}
