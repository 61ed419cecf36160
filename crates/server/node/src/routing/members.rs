//! The servers that gossip knows, picked out of a pool that may have ten thousand members.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_gossip::Gossip;
use quorate_gossip::wire::serf::Status;
use quorate_protocol::tags::{self, ROLE, ROLE_AMONG_CONSUL, SERVER, Standing};
pub(crate) use quorate_protocol::tags::{Member, Own, OwnServer, Presence, Server, Tags};
use quorate_protocol::{ConsulServer, NodeId};
use tokio::sync::watch;
use uuid::Uuid;

/// How long to batch changes, per pool member. A large pool changes constantly, and scanning all members takes time.
const COLLECT_PER_MEMBER: Duration = Duration::from_micros(50);

/// How long this server must have been in the pool before it treats unknown nodes as gone. After startup it discovers
/// the others one by one.
pub(crate) const ACQUAINTED_AFTER: Duration = Duration::from_secs(60);

/// The event that each new leader fires for Consul's agents.
pub(crate) const NEW_LEADER: &str = "consul:new-leader";

/// What members claim to be servers: see [`claims`].
pub(crate) type Servers = watch::Receiver<Arc<[Server]>>;

/// The members that claim to be servers, by id. An id appears twice after its server was renamed, or if a claim is
/// false. The most likely claim comes first: one that is alive, and then the latest.
pub(crate) fn claims(gossip: &Gossip) -> Arc<[Server]> {
    let mut servers: Vec<Server> = claimants(gossip).filter_map(|member| member.server()).collect();
    servers.sort_by_key(|server| server.id);
    servers.into()
}

/// The members with the role of a server, the most likely ones first.
fn claimants(gossip: &Gossip) -> impl Iterator<Item = Member> {
    let mut members = gossip.members();
    members.retain(|member| member.has_tag(ROLE, SERVER) || member.has_tag(ROLE_AMONG_CONSUL, SERVER));
    members.sort_by_key(|member| (member.status != Status::Alive, Reverse(member.since)));
    members.into_iter().map(|member| Member::from(&member))
}

/// The most likely claim to each id.
pub(crate) fn distinct(claims: &[Server]) -> impl Iterator<Item = &Server> {
    claims.chunk_by(|one, other| one.id == other.id).map(|claims| &claims[0])
}

/// The servers among the members, by id.
pub(crate) fn servers(gossip: &Gossip) -> Arc<[Server]> {
    distinct(&claims(gossip)).cloned().collect()
}

/// Consul's servers among the members, by id.
pub(crate) fn consul_servers(gossip: &Gossip) -> Vec<(ConsulServer, Presence)> {
    let mut servers = BTreeMap::new();
    for (server, presence) in claimants(gossip).filter_map(|member| Some((member.consul_server()?, member.presence))) {
        servers.entry(server.id).or_insert((server, presence));
    }
    servers.into_values().collect()
}

/// The furthest that any of our servers in a pool of Consul announces.
pub(crate) fn standing(gossip: &Gossip) -> Option<Standing> {
    let present = claimants(gossip).filter(|member| member.presence != Presence::Left);
    furthest(&Vec::from_iter(present.filter_map(|it| Some((it.standing()?, it.server()?.cluster, it.presence)))))
}

/// Of servers with their clusters. A failed one may be the only sign that Consul no longer has the data. But its epoch
/// means nothing once a different cluster has rehearsed, which counts from 0 again.
fn furthest(servers: &[(Standing, Option<Uuid>, Presence)]) -> Option<Standing> {
    let current =
        servers.iter().find(|(standing, _, presence)| *presence == Presence::Alive && *standing > Standing::Empty);
    let is_current = |cluster| current.is_none_or(|(_, current, _)| *current == cluster);
    let counted = servers.iter().filter(|(_, cluster, presence)| *presence != Presence::Failed || is_current(*cluster));
    counted.map(|(standing, ..)| *standing).max()
}

/// The ids of the live servers, of either kind.
pub(crate) fn live_servers(gossip: &Gossip) -> BTreeSet<NodeId> {
    let living = claimants(gossip).filter(|member| member.presence == Presence::Alive);
    living.filter(|it| it.server().is_some() || it.consul_server().is_some()).filter_map(|it| it.id()).collect()
}

/// Whether this node allows Consul's client agents.
pub(crate) fn allows_consul_agents(gossip: &Gossip) -> bool {
    gossip.member(gossip.name()).is_some_and(|me| tags::allows_consul_agents(&me.tags()))
}

/// Lets changes accumulate before the members are scanned again.
pub(crate) async fn collect_changes(gossip: &Gossip) {
    let members = u32::try_from(gossip.members().len()).unwrap_or(u32::MAX);
    tokio::time::sleep(COLLECT_PER_MEMBER * members).await;
}

/// Keeps the list of servers in sync with the pool. Ends with the pool.
pub(crate) async fn follow_servers(gossip: Gossip, servers: watch::Sender<Arc<[Server]>>) {
    let mut changes = gossip.changes();
    while changes.changed().await.is_ok() {
        let found = claims(&gossip);
        servers.send_if_modified(|known| {
            let is_new = **known != *found;
            if is_new {
                *known = found;
            }
            is_new
        });
        collect_changes(&gossip).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_server_counts_until_a_different_cluster_has_rehearsed() {
        let old = Some(Uuid::nil());
        let new = Some(Uuid::max());
        let serving = Standing::Serving(5);
        let beside =
            |standing, cluster| furthest(&[(serving, old, Presence::Failed), (standing, cluster, Presence::Alive)]);
        assert_eq!(beside(Standing::Waiting, old), Some(serving));
        assert_eq!(beside(Standing::Empty, new), Some(serving));
        assert_eq!(beside(Standing::Waiting, new), Some(Standing::Waiting));
    }
}
