//! The servers that gossip knows, picked out of a pool that may have ten thousand members.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_gossip::Gossip;
use quorate_gossip::wire::serf::Status;
use quorate_protocol::NodeId;
use quorate_protocol::tags::{self, ROLE, ROLE_AMONG_CONSUL, SERVER};
pub(crate) use quorate_protocol::tags::{Member, Own, OwnServer, Presence, Server, Tags};
use tokio::sync::watch;

/// How long to batch changes, per pool member. A large pool changes constantly, and scanning all members takes time.
const COLLECT_PER_MEMBER: Duration = Duration::from_micros(50);

/// How long this server must have been in the pool before it treats unknown nodes as gone. After startup it discovers
/// the others one by one.
pub const ACQUAINTED_AFTER: Duration = Duration::from_secs(60);

/// What members claim to be servers: by id, the most likely claim first.
pub type Servers = watch::Receiver<Arc<[Server]>>;

/// The members that claim to be servers, by id. An id appears twice after its server was renamed, or if a claim is
/// false. The most likely claim comes first: one that is alive, and then the latest.
pub(crate) fn claims(gossip: &Gossip) -> Arc<[Server]> {
    let mut servers: Vec<Server> = claimants(gossip).filter_map(|member| member.server()).collect();
    servers.sort_by_key(|server| server.id);
    servers.into()
}

/// The members with the role of a server, the most likely ones first.
pub fn claimants(gossip: &Gossip) -> impl Iterator<Item = Member> {
    let mut members = gossip.members_where(is_claimant);
    members.sort_by_key(|member| (member.status != Status::Alive, Reverse(member.since)));
    members.into_iter().map(|member| Member::from(&member))
}

/// Whether a member has the role of a server.
pub fn is_claimant(member: &quorate_gossip::pool::Member) -> bool {
    member.has_tag(ROLE, SERVER) || member.has_tag(ROLE_AMONG_CONSUL, SERVER)
}

/// The most likely claim to each id.
pub(crate) fn distinct(claims: &[Server]) -> impl Iterator<Item = &Server> {
    claims.chunk_by(|one, other| one.id == other.id).map(|claims| &claims[0])
}

/// The servers among the members, by id.
pub fn servers(gossip: &Gossip) -> Arc<[Server]> {
    distinct(&claims(gossip)).cloned().collect()
}

/// The ids of the live servers, of either kind.
pub(crate) fn live_servers(gossip: &Gossip) -> BTreeSet<NodeId> {
    let living = claimants(gossip).filter(|member| member.presence == Presence::Alive);
    living.filter(|it| it.server().is_some() || it.consul_server().is_some()).filter_map(|it| it.id()).collect()
}

/// Whether this node allows Consul's client agents.
pub fn allows_consul_agents(gossip: &Gossip) -> bool {
    gossip.member(gossip.name()).is_some_and(|me| tags::allows_consul_agents(&me.tags()))
}

/// Lets changes accumulate before the members are scanned again.
pub async fn collect_changes(gossip: &Gossip) {
    let members = u32::try_from(gossip.member_count()).unwrap_or(u32::MAX);
    tokio::time::sleep(COLLECT_PER_MEMBER * members).await;
}

/// Keeps the list of servers in sync with the pool. Ends with the pool.
pub(crate) async fn follow_servers(gossip: Gossip, servers: watch::Sender<Arc<[Server]>>) {
    let mut changes = gossip.changes_of(is_claimant);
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
