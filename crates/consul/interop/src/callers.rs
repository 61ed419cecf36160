//! Which of Consul's agents and servers may call this server, and with which standing. A call says nothing about its
//! sender, so only its address leads to a member, and to that member's build.

use std::net::IpAddr;

use quorate_gossip::{Gossip, NotAdmitted};
use quorate_node::extension::{Internals, allows_consul_agents};
use quorate_node::{Asker, Handle, Wan};
use quorate_protocol::tags::{Member, Presence, check_build};
use quorate_protocol::{ReadError, Refusal};

use crate::wan::MAY_GO_BACK;

/// The standing of a caller that speaks Consul's protocol, or why it has none.
pub fn admit(node: &Handle, address: IpAddr) -> Result<Asker, Refusal> {
    identify(node, address).map(|(asker, _)| asker).map_err(Refusal::rejected)
}

/// The release of such a caller; zeros if that is not known.
pub fn release(node: &Handle, address: IpAddr) -> [u32; 3] {
    identify(node, address).map_or([0; 3], |(_, release)| release)
}

/// Whether a server of Consul in a different datacenter advertises this address. A client agent may have it too.
pub fn has_server_at(node: &Handle, address: IpAddr) -> bool {
    let is_it = |member: Member| member.address.ip() == address.to_canonical() && may_call(&member);
    mixed_wan(node).is_some_and(|wan| wan.remote_members().any(is_it))
}

fn mixed_wan(node: &Handle) -> Option<&Wan> {
    Internals::of(node).wan().filter(|wan| wan.has_adapters())
}

/// A server that shares an agent's address has the agent's standing. Its own release counts, since it keeps copies.
fn identify(node: &Handle, address: IpAddr) -> Result<(Asker, [u32; 3]), NotAdmitted> {
    let agent = Internals::of(node).gossip().map_or(Ok(None), |gossip| agent_at(gossip, address.to_canonical()))?;
    if let Some(release) = agent.filter(|_| !has_server_at(node, address)) {
        return Ok((Asker::Client(address), release));
    }
    if let Some(wan) = mixed_wan(node)
        && let Some(release) = server_at(wan, address.to_canonical())?
    {
        return Ok((if agent.is_some() { Asker::Client(address) } else { Asker::Remote(address) }, release));
    }
    // This server may only not have joined yet. The first words send the agent to the next one.
    Err(format!(
        "{} for this caller: this server of Quorate knows no client agent of Consul at {address}; an agent must be \
         in the gossip pool, and call from the address that it advertises",
        ReadError::NoLeader
    )
    .into())
}

/// The release of the agent at this address, if there is one; or why it may not call.
fn agent_at(gossip: &Gossip, address: IpAddr) -> Result<Option<[u32; 3]>, NotAdmitted> {
    let is_alive = |member: &Member| member.presence == Presence::Alive;
    let mut agents: Vec<_> = gossip.members_at(address).iter().map(Member::from).collect();
    agents.retain(Member::is_consul_agent);
    // One that gossip takes for gone may be back, unless a different one has its address now.
    if agents.iter().any(is_alive) {
        agents.retain(is_alive);
    }
    if !agents.is_empty() && !allows_consul_agents(gossip) {
        return Err("this server of Quorate does not have allow_consul_agents = true".into());
    }
    oldest_release(&agents)
}

/// The release of the server of Consul that calls from this address, if it can be one; or why it is refused.
///
/// Behind NAT, a server doesn't call from the address that it advertises. An unknown caller may therefore be any of them.
fn server_at(wan: &Wan, address: IpAddr) -> Result<Option<[u32; 3]>, NotAdmitted> {
    wan.rules.check_address(address)?;
    let mut servers: Vec<_> = wan.remote_members().filter(may_call).collect();
    if servers.iter().any(|server| server.address.ip() == address) {
        servers.retain(|server| server.address.ip() == address);
    }
    oldest_release(&servers)
}

/// Fails unless all are of accepted releases.
fn oldest_release(members: &[Member]) -> Result<Option<[u32; 3]>, NotAdmitted> {
    members.iter().try_for_each(|member| check_build(&member.name, &member.tags))?;
    Ok(members.iter().filter_map(Member::release).min())
}

fn may_call(member: &Member) -> bool {
    !member.is_agent() || member.tags.contains_key(MAY_GO_BACK)
}
