//! The leader manages the servers: it adds those that gossip finds, lets them vote once they have proved stable, and
//! removes those that have left or died. Consul calls this autopilot.
//!
//! Each change is a single step. Whatever a crash leaves half-done, the next leader sees in the membership and
//! continues.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_consensus::{BoxFuture, Member, MembershipChange as Change, NodeId};
use quorate_state::{Autopilot, Format, Operation};
use tokio::time::Instant;
use tracing::{info, warn};

use super::{Duty, Joining, Leader, interval};
use crate::members::{self, Presence, Server};
use crate::status::ServerHealth;

/// How often the leader looks at the servers.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);

/// Keeps the membership in line with the pool and the autopilot configuration.
pub(super) struct KeepServers {
    pub(super) joining: Joining,
}

impl Duty for KeepServers {
    fn run(&self, leader: Leader) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut stable = Stable::default();
            let mut look = interval(LOOK_INTERVAL);
            let mut too_old = Vec::new();
            loop {
                look.tick().await;
                keep_config(&leader).await;
                let servers = observe(&leader, &mut stable);
                *leader.node().servers_health() = servers.iter().map(|server| server.health.clone()).collect();
                let config = autopilot(&leader);
                let own = leader.node().id();
                let pool = pool_servers(&leader);
                // While a format is being activated, nobody joins.
                let joining = self.joining.try_lock();
                let format = joining.as_ref().map_or(Format::MAX, |_| leader.node().published().format());
                if joining.is_ok() {
                    report_too_old(&pool, format, &mut too_old);
                }
                if let Some(change) = decide(&config, own, &servers, &pool, format) {
                    make(&leader, change).await;
                }
            }
        })
    }
}

/// A server of the cluster, as the leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Observed {
    health: ServerHealth,
    /// Whether it is permanently gone: it has left, or its disk was replaced. It must be removed before it can be added
    /// again.
    is_over: bool,
    /// How long its health has been unchanged.
    unchanged_for: Duration,
}

/// When each server's health last changed.
#[derive(Default)]
struct Stable(BTreeMap<NodeId, (bool, Instant, u64)>);

impl Stable {
    /// When the server's health last changed, by the monotonic clock and the wall clock.
    fn since(&mut self, id: NodeId, is_healthy: bool, wall_ms: u64) -> (Instant, u64) {
        let entry = self.0.entry(id).or_insert_with(|| (is_healthy, Instant::now(), wall_ms));
        if entry.0 != is_healthy {
            *entry = (is_healthy, Instant::now(), wall_ms);
        }
        (entry.1, entry.2)
    }
}

fn autopilot(leader: &Leader) -> Autopilot {
    let node = leader.node();
    node.published().autopilot().map_or_else(|| node.autopilot().clone(), |config| (**config).clone())
}

/// Writes the configuration into the state of a new cluster, where operators can change it.
async fn keep_config(leader: &Leader) {
    /// The first format that can express it.
    const SINCE: Format = 3;
    let is_missing = {
        let state = leader.node().published();
        state.autopilot().is_none() && state.format() >= SINCE
    };
    if is_missing
        && let Err(error) = leader.propose(&Operation::SetAutopilot(leader.node().autopilot().clone(), Some(0))).await
    {
        warn!(%error, "autopilot's configuration was not written yet");
    }
}

fn pool_servers(leader: &Leader) -> Arc<[Server]> {
    leader.node().gossip().map(members::servers).unwrap_or_default()
}

fn observe(leader: &Leader, stable: &mut Stable) -> Vec<Observed> {
    let node = leader.node();
    let pool = pool_servers(leader);
    let (status, config) = (node.status(), autopilot(leader));
    let followers = leader.consensus().followers();
    let own_log = status.progress.last_log;
    let wall_ms = node.host().wall.now_ms();
    stable.0.retain(|id, _| status.servers.iter().any(|server| server.id == *id));
    let observe = |server: &crate::Server| {
        let presence = pool.iter().find(|member| member.id == server.id).map(|member| member.presence);
        // Its name belongs to a different server now, which replaced it but lacks its data.
        let is_replaced = presence.is_none() && pool.iter().any(|member| member.name == server.name);
        let follower = followers.get(&server.id);
        let last_log = if server.leader { own_log } else { follower.and_then(|follower| follower.matched) };
        let last_contact = match follower {
            _ if server.leader => Some(Duration::ZERO),
            follower => follower.and_then(|follower| Some(follower.last_contact?.elapsed())),
        };
        let lag = follower.map_or(0, |follower| follower.lag);
        let is_over = presence == Some(Presence::Left) || is_replaced || follower.is_some_and(|it| it.has_lost_log);
        let contact_max = Duration::from_nanos(config.last_contact_threshold_ns.max(0) as u64);
        // After a start, gossip takes a while to find everyone.
        let is_alive = presence.map_or(last_contact.is_some(), |presence| presence == Presence::Alive) && !is_replaced;
        let is_healthy =
            is_alive && lag <= config.max_trailing_logs && last_contact.is_some_and(|contact| contact <= contact_max);
        let (since, stable_since_ms) = stable.since(server.id, is_healthy, wall_ms);
        Observed {
            is_over,
            health: ServerHealth {
                id: server.id,
                name: server.name.clone(),
                address: server.address.clone(),
                leader: server.leader,
                voter: server.voter,
                healthy: is_healthy,
                alive: is_alive,
                last_contact_ms: last_contact.map(|contact| contact.as_millis() as u64),
                last_log,
                stable_since_ms,
            },
            unchanged_for: since.elapsed(),
        }
    };
    status.servers.iter().map(observe).collect()
}

/// Warns about servers that can't join, unless they were already reported.
fn report_too_old(pool: &[Server], format: Format, reported: &mut Vec<NodeId>) {
    let too_old = || alive(pool).filter(|server| server.format_newest < format);
    for server in too_old().filter(|server| !reported.contains(&server.id)) {
        warn!(
            server = server.name,
            "a server can't join: its release of Quorate can't read what this cluster writes; upgrade it"
        );
    }
    *reported = too_old().map(|server| server.id).collect();
}

/// The next step, if there is one. New servers must be able to read this format.
fn decide(config: &Autopilot, own: NodeId, servers: &[Observed], pool: &[Server], format: Format) -> Option<Change> {
    moved(servers, pool)
        .or_else(|| leavers(own, servers))
        .or_else(|| dead(config, own, servers))
        .or_else(|| newcomers(servers, pool, format))
        .or_else(|| promoted(config, servers))
}

fn member_of(server: &Server) -> Member {
    Member { name: server.name.clone(), address: server.address.to_string() }
}

fn alive(pool: &[Server]) -> impl Iterator<Item = &Server> {
    pool.iter().filter(|server| server.presence == Presence::Alive)
}

fn moved(servers: &[Observed], pool: &[Server]) -> Option<Change> {
    alive(pool).find_map(|server| {
        let known = servers.iter().find(|known| known.health.id == server.id)?;
        let member = member_of(server);
        let is_same = known.health.name == member.name && known.health.address == member.address;
        (!is_same).then_some(Change::Update(server.id, member))
    })
}

fn newcomers(servers: &[Observed], pool: &[Server], format: Format) -> Option<Change> {
    let is_known = |server: &Server| servers.iter().any(|known| known.health.id == server.id);
    let new = alive(pool).find(|server| !is_known(server) && server.format_newest >= format)?;
    Some(Change::Add(new.id, member_of(new)))
}

fn leavers(own: NodeId, servers: &[Observed]) -> Option<Change> {
    let left = servers.iter().find(|server| server.is_over && server.health.id != own)?;
    Some(Change::Remove(left.health.id))
}

/// A dead server to remove. Those that remain must be a majority of the old voters and of the new ones, and no fewer
/// than configured. So a partition never makes a minority the whole cluster, and a removal never makes the cluster more
/// fragile.
fn dead(config: &Autopilot, own: NodeId, servers: &[Observed]) -> Option<Change> {
    let is_dead = |server: &&Observed| {
        let patience = Duration::from_nanos(config.server_stabilization_time_ns.max(0) as u64);
        !server.health.alive && server.unchanged_for >= patience && server.health.id != own
    };
    if !config.cleanup_dead_servers {
        return None;
    }
    let voters = servers.iter().filter(|server| server.health.voter).count();
    let healthy = servers.iter().filter(|server| server.health.voter && server.health.healthy).count();
    let can_spare_voter = healthy > voters / 2 && voters as u64 > config.min_quorum.max(2);
    let found = servers.iter().filter(is_dead).find(|server| !server.health.voter || can_spare_voter)?;
    Some(Change::Remove(found.health.id))
}

fn promoted(config: &Autopilot, servers: &[Observed]) -> Option<Change> {
    let patience = Duration::from_nanos(config.server_stabilization_time_ns.max(0) as u64);
    let is_ready =
        |server: &&Observed| !server.health.voter && server.health.healthy && server.unchanged_for >= patience;
    servers.iter().find(is_ready).map(|server| Change::Promote(server.health.id))
}

async fn make(leader: &Leader, change: Change) {
    let what = match &change {
        Change::Add(..) => "added a server to the cluster; it votes once it has proved stable",
        Change::Update(..) => "a server has a new name or address",
        Change::Promote(_) => "a server votes from now on",
        Change::Remove(_) => "removed a server from the cluster, because it has left or is dead",
    };
    match leader.consensus().change_membership(change.clone()).await {
        Ok(_) => info!(?change, "{what}"),
        Err(error) => warn!(?change, %error, "changing the servers of the cluster failed; it will be retried"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STABLE: Duration = Duration::from_secs(60);

    fn id(number: u128) -> NodeId {
        NodeId::from_u128(number)
    }

    fn known(number: u128) -> Observed {
        Observed {
            health: ServerHealth {
                id: id(number),
                name: format!("s{number}"),
                address: format!("10.0.0.{number}:8300"),
                leader: number == 1,
                voter: true,
                healthy: true,
                alive: true,
                last_contact_ms: Some(0),
                last_log: None,
                stable_since_ms: 0,
            },
            is_over: false,
            unchanged_for: STABLE,
        }
    }

    fn dead_server(number: u128) -> Observed {
        let server = known(number);
        Observed { health: ServerHealth { healthy: false, alive: false, ..server.health }, ..server }
    }

    fn in_pool(number: u128) -> Server {
        Server {
            id: id(number),
            name: format!("s{number}"),
            address: ([10, 0, 0, number as u8], 8300).into(),
            presence: Presence::Alive,
            cluster: None,
            expected: 0,
            format_newest: 3,
        }
    }

    fn next(servers: &[Observed], pool: &[u128]) -> Option<Change> {
        let pool: Vec<Server> = pool.iter().map(|number| in_pool(*number)).collect();
        decide(&Autopilot::default(), id(1), servers, &pool, 3)
    }

    #[test]
    fn new_servers_are_added_and_vote_once_they_are_stable() {
        let three = [known(1), known(2), known(3)];
        assert_eq!(next(&three, &[1, 2, 3]), None);
        let address = "10.0.0.4:8300".to_owned();
        assert_eq!(next(&three, &[1, 2, 3, 4]), Some(Change::Add(id(4), Member { name: "s4".into(), address })));
        let mut learner = known(4);
        learner.health.voter = false;
        let four = |learner: &Observed| [known(1), known(2), known(3), learner.clone()];
        assert_eq!(next(&four(&learner), &[1, 2, 3, 4]), Some(Change::Promote(id(4))));
        learner.unchanged_for = Duration::from_secs(1);
        assert_eq!(next(&four(&learner), &[1, 2, 3, 4]), None);
    }

    #[test]
    fn a_server_that_cannot_read_the_log_does_not_join() {
        let join = |format| decide(&Autopilot::default(), id(1), &[known(1)], &[in_pool(1), in_pool(2)], format);
        assert!(matches!(join(3), Some(Change::Add(..))));
        assert_eq!(join(4), None);
    }

    #[test]
    fn the_dead_are_removed_only_by_a_healthy_majority() {
        let one_of_three = [known(1), known(2), dead_server(3)];
        assert_eq!(next(&one_of_three, &[1, 2]), Some(Change::Remove(id(3))));
        let two_of_three = [known(1), dead_server(2), dead_server(3)];
        assert_eq!(next(&two_of_three, &[1]), None);
        let one_of_two = [known(1), dead_server(2)];
        assert_eq!(next(&one_of_two, &[1]), None, "one server could not tell whether it is the one that was cut off");
        let mut just_now = dead_server(3);
        just_now.unchanged_for = Duration::from_secs(1);
        assert_eq!(next(&[known(1), known(2), just_now], &[1, 2]), None);
    }

    #[test]
    fn a_dead_voter_that_must_stay_does_not_keep_dead_learners() {
        let mut learner = dead_server(4);
        learner.health.voter = false;
        let config = Autopilot { min_quorum: 3, ..Autopilot::default() };
        let servers = [known(1), known(2), dead_server(3), learner];
        assert_eq!(dead(&config, id(1), &servers), Some(Change::Remove(id(4))));
    }

    #[test]
    fn a_replaced_server_is_removed_before_its_successor_is_added() {
        let replaced = Observed { is_over: true, ..dead_server(3) };
        assert_eq!(next(&[known(1), known(2), replaced], &[1, 2, 4]), Some(Change::Remove(id(3))));
    }
}
