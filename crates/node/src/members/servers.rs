//! The servers that gossip knows, picked out of a pool that may have ten thousand members.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use quorate_gossip::Gossip;
use quorate_gossip::wire::serf::Status;
use tokio::sync::watch;

use super::member::{Member, ROLE, SERVER, Server};

/// How long to batch changes, per pool member. A large pool changes constantly, and scanning all members takes time.
const COLLECT_PER_MEMBER: Duration = Duration::from_micros(50);

/// The servers, by their ids.
pub(crate) type Servers = watch::Receiver<Arc<[Server]>>;

/// The servers among the members. A renamed server appears twice; the name it last joined under wins.
pub(crate) fn find(gossip: &Gossip) -> Arc<[Server]> {
    let mut members = gossip.members();
    members.retain(|member| member.has_tag(ROLE, SERVER));
    members.sort_by_key(|member| (member.status != Status::Alive, Reverse(member.since)));
    let mut servers: Vec<Server> = members.iter().filter_map(|member| Member::from(member).server()).collect();
    servers.sort_by_key(|server| server.id);
    servers.dedup_by_key(|server| server.id);
    servers.into()
}

/// Keeps the list of servers in sync with the pool. Ends with the pool.
pub(crate) async fn follow(gossip: Gossip, servers: watch::Sender<Arc<[Server]>>) {
    let mut changes = gossip.changes();
    while changes.changed().await.is_ok() {
        let found = find(&gossip);
        servers.send_if_modified(|known| {
            let is_new = **known != *found;
            if is_new {
                *known = found;
            }
            is_new
        });
        let members = u32::try_from(gossip.members().len()).unwrap_or(u32::MAX);
        tokio::time::sleep(COLLECT_PER_MEMBER * members).await;
    }
}
