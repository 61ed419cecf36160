//! The leader manages the servers: it adds those that gossip finds, lets them vote once they have proved stable, and
//! removes those that have left or were replaced. Consul calls this autopilot.
//!
//! Unlike in Consul, a voter that has merely failed keeps its vote. It may only be cut off, and once it is back the
//! cluster needs that vote to survive the next failure. Gossip alone never removes a server that answers Raft.
//!
//! Each change is a single step. Whatever a crash leaves half-done, the next leader sees in the membership and
//! continues.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_consensus::{BoxFuture, Member, MembershipChange as Change, NodeId};
use quorate_protocol::ServerHealth;
use quorate_state::{Autopilot, Format, Operation};
use tokio::time::Instant;
use tracing::{info, warn};

use super::{Duty, Joining, Leader, interval};
use crate::members::{self, Presence, Server};

/// How often the leader looks at the servers.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// A server that has not answered Raft for this many election timeouts no longer counts as answering.
const SILENT_AFTER_TIMEOUTS: u32 = 2;

/// Keeps the membership in line with the pool and the autopilot configuration.
pub(super) struct KeepServers {
    pub(super) joining: Joining,
}

impl Duty for KeepServers {
    fn run(&self, leader: Leader) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut history = History::new();
            let mut look = interval(LOOK_INTERVAL);
            let mut too_old = Vec::new();
            loop {
                look.tick().await;
                keep_config(&leader).await;
                let servers = observe(&leader, &mut history);
                *leader.state.servers_health() = servers.iter().map(|server| server.health.clone()).collect();
                let config = autopilot(&leader);
                let own = leader.local.id;
                let pool = pool_servers(&leader);
                // While a format is being activated, nobody joins.
                let joining = self.joining.try_lock();
                let format = joining.as_ref().map_or(Format::MAX, |_| leader.store.published().format());
                if joining.is_ok() {
                    report_too_old(&pool, format, &mut too_old);
                }
                let moved = leader.server.router.peers().map(|peers| peers.moved()).unwrap_or_default();
                match update(&servers, moved).or_else(|| decide(&config, own, &servers, &pool, format)) {
                    Some(change) => make(&leader, change).await,
                    None => history.report_failed_voters(&servers),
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
    /// Whether gossip has lost it, and it has not answered Raft for the stabilization time.
    is_dead: bool,
    /// How long its health has been unchanged.
    unchanged_for: Duration,
}

/// What this leader remembers about the servers.
struct History {
    began: Instant,
    servers: BTreeMap<NodeId, Remembered>,
}

struct Remembered {
    is_healthy: bool,
    /// When that last changed, by the monotonic clock and the wall clock.
    since: (Instant, u64),
    was_in_pool: bool,
    /// Whether the log says that it has failed.
    is_reported: bool,
}

impl History {
    fn new() -> Self {
        Self { began: Instant::now(), servers: BTreeMap::new() }
    }

    fn note(&mut self, id: NodeId, is_healthy: bool, is_in_pool: bool, wall_ms: u64) -> &Remembered {
        let since = (Instant::now(), wall_ms);
        let new = Remembered { is_healthy, since, was_in_pool: false, is_reported: false };
        let server = self.servers.entry(id).or_insert(new);
        if server.is_healthy != is_healthy {
            (server.is_healthy, server.since) = (is_healthy, since);
        }
        server.was_in_pool |= is_in_pool;
        server
    }

    /// Warns once about each dead voter that stays.
    fn report_failed_voters(&mut self, servers: &[Observed]) {
        for Observed { health, is_dead, .. } in servers.iter().filter(|server| server.health.voter) {
            let Some(remembered) = self.servers.get_mut(&health.id) else { continue };
            if !std::mem::replace(&mut remembered.is_reported, *is_dead) && *is_dead {
                warn!(
                    server = health.name,
                    "a server has failed and keeps its vote; restart it, start a replacement, or remove it with \
                     quorate operator raft remove-peer"
                );
            }
        }
    }
}

fn autopilot(leader: &Leader) -> Autopilot {
    leader.store.published().autopilot().map_or_else(|| leader.state.autopilot.clone(), |config| (**config).clone())
}

/// Writes the configuration into the state of a new cluster, where operators can change it.
async fn keep_config(leader: &Leader) {
    /// The first format that can express it.
    const SINCE: Format = 3;
    let is_missing = {
        let state = leader.store.published();
        state.autopilot().is_none() && state.format() >= SINCE
    };
    if is_missing
        && let Err(error) = leader.propose(&Operation::SetAutopilot(leader.state.autopilot.clone(), Some(0))).await
    {
        warn!(%error, "autopilot's configuration was not written yet");
    }
}

fn pool_servers(leader: &Leader) -> Arc<[Server]> {
    leader.gossip.as_ref().map(members::servers).unwrap_or_default()
}

fn observe(leader: &Leader, history: &mut History) -> Vec<Observed> {
    let pool = pool_servers(leader);
    let (status, config) = (leader.server.status(), autopilot(leader));
    let followers = leader.server.consensus.followers();
    let own_log = status.progress.last_log;
    let wall_ms = leader.local.host.wall.now_ms();
    history.servers.retain(|id, _| status.servers.iter().any(|server| server.id == *id));
    let silence_min = leader.server.election_timeout * SILENT_AFTER_TIMEOUTS;
    let observe = |server: &quorate_protocol::Server| {
        let presence = pool.iter().find(|member| member.id == server.id).map(|member| member.presence);
        // Its name belongs to a different server now, which replaced it but lacks its data.
        let is_replaced = presence != Some(Presence::Alive)
            && pool.iter().any(|member| member.name == server.name && member.id != server.id);
        let follower = followers.get(&server.id);
        let last_log = if server.leader { own_log } else { follower.and_then(|follower| follower.matched) };
        let last_contact = match follower {
            _ if server.leader => Some(Duration::ZERO),
            follower => follower.and_then(|follower| Some(follower.last_contact?.elapsed())),
        };
        let lag = follower.map_or(0, |follower| follower.lag);
        let silence = last_contact.unwrap_or_else(|| history.began.elapsed());
        let contact_max = Duration::from_nanos(config.last_contact_threshold_ns.max(0) as u64);
        // After a start, gossip takes a while to find everyone.
        let answers = last_contact.is_some() && silence < silence_min;
        let is_alive = presence.map_or(answers && !is_replaced, |presence| presence == Presence::Alive);
        let is_healthy =
            is_alive && lag <= config.max_trailing_logs && last_contact.is_some_and(|contact| contact <= contact_max);
        let remembered = history.note(server.id, is_healthy, presence.is_some(), wall_ms);
        let (since, stable_since_ms) = remembered.since;
        // After `force-leave -prune`, the pool forgets a member as soon as it has left.
        let has_left = is_replaced || presence.map_or(remembered.was_in_pool, |presence| presence == Presence::Left);
        let is_over = has_left && silence >= silence_min || follower.is_some_and(|it| it.has_lost_log);
        Observed {
            is_over,
            is_dead: !is_alive && silence >= stabilization_time(&config).max(silence_min),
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
    leavers(own, servers)
        .or_else(|| dead(config, servers, pool))
        .or_else(|| newcomers(servers, pool, format))
        .or_else(|| promoted(config, servers))
}

fn stabilization_time(config: &Autopilot) -> Duration {
    Duration::from_nanos(config.server_stabilization_time_ns.max(0) as u64)
}

fn alive(pool: &[Server]) -> impl Iterator<Item = &Server> {
    pool.iter().filter(|server| server.presence == Presence::Alive)
}

/// Records a name or address that has changed.
fn update(servers: &[Observed], moved: Vec<(NodeId, Member)>) -> Option<Change> {
    moved.into_iter().find_map(|(id, member)| {
        let known = servers.iter().find(|known| known.health.id == id)?;
        let is_same = known.health.name == member.name && known.health.address == member.address;
        (!is_same).then_some(Change::Update(id, member))
    })
}

/// A server to add. One that takes over a name waits until its predecessor is removed.
fn newcomers(servers: &[Observed], pool: &[Server], format: Format) -> Option<Change> {
    let is_known =
        |server: &Server| servers.iter().any(|known| known.health.id == server.id || known.health.name == server.name);
    let new = alive(pool).find(|server| !is_known(server) && server.format_newest >= format)?;
    Some(Change::Add(new.id, new.raft_member()))
}

fn leavers(own: NodeId, servers: &[Observed]) -> Option<Change> {
    let left = servers.iter().find(|server| server.is_over && server.health.id != own)?;
    Some(Change::Remove(left.health.id))
}

/// A dead server to remove: any that does not vote, and a voter once its replacement votes.
fn dead(config: &Autopilot, servers: &[Observed], pool: &[Server]) -> Option<Change> {
    if !config.cleanup_dead_servers {
        return None;
    }
    let voters = servers.iter().filter(|server| server.health.voter).count();
    let healthy = servers.iter().filter(|server| server.health.voter && server.health.healthy).count();
    let can_spare_voter =
        has_replacement(voters, servers, pool) && healthy > voters / 2 && voters as u64 > config.min_quorum.max(2);
    let found = servers.iter().find(|server| server.is_dead && (!server.health.voter || can_spare_voter))?;
    Some(Change::Remove(found.health.id))
}

/// Whether one of the voters is a replacement, which may have joined before the failure or after it. It shows in their
/// number, so that a new leader sees it too: that number is even, and not the one that they expect.
///
/// A removal then costs nothing, even if the server was only cut off: each majority of an even number of servers still
/// contains a majority of those that remain.
fn has_replacement(voters: usize, servers: &[Observed], pool: &[Server]) -> bool {
    #[cfg(feature = "sabotage")]
    if crate::sabotage::Sabotage::current().removes_failed_voters {
        return true;
    }
    let mut members = pool.iter().filter(|member| servers.iter().any(|server| server.health.id == member.id));
    voters.is_multiple_of(2) && members.all(|member| member.expected != voters)
}

fn promoted(config: &Autopilot, servers: &[Observed]) -> Option<Change> {
    let is_ready = |server: &&Observed| {
        !server.health.voter && server.health.healthy && server.unchanged_for >= stabilization_time(config)
    };
    servers.iter().find(is_ready).map(|server| Change::Promote(server.health.id))
}

async fn make(leader: &Leader, change: Change) {
    let what = match &change {
        Change::Add(..) => "added a server to the cluster; it votes once it has proved stable",
        Change::Update(..) => "recorded the new name or address of a server",
        Change::Promote(_) => "a server votes from now on",
        Change::Demote(_) => "a server no longer votes: it is a read replica or a standby, or has failed",
        Change::Remove(_) => "removed a server from the cluster, because it has left, or is dead and not needed",
    };
    match leader.server.consensus.change_membership(change.clone()).await {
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
            is_dead: false,
            unchanged_for: STABLE,
        }
    }

    fn dead_server(number: u128) -> Observed {
        let server = known(number);
        Observed { health: ServerHealth { healthy: false, alive: false, ..server.health }, is_dead: true, ..server }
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

    /// What happens to this many healthy voters, followed by this many dead ones.
    fn next_with(healthy: u128, dead: u128) -> Option<Change> {
        let servers: Vec<_> = (1..=healthy).map(known).chain((healthy + 1..=healthy + dead).map(dead_server)).collect();
        next(&servers, &Vec::from_iter(1..=healthy))
    }

    #[test]
    fn a_dead_voter_stays_until_a_replacement_votes() {
        for (healthy, dead) in [(2, 1), (4, 1), (3, 2), (1, 1), (1, 2), (2, 2)] {
            assert_eq!(next_with(healthy, dead), None, "{dead} dead beside {healthy}");
        }
        assert_eq!(next_with(3, 1), Some(Change::Remove(id(4))));
        assert_eq!(next_with(4, 2), Some(Change::Remove(id(5))));
        let mut replacement = known(4);
        replacement.health.voter = false;
        let servers = [known(1), known(2), dead_server(3), replacement];
        assert_eq!(next(&servers, &[1, 2, 4]), Some(Change::Promote(id(4))));
    }

    #[test]
    fn the_fourth_of_four_expected_servers_is_no_replacement() {
        let servers = [known(1), known(2), known(3), dead_server(4)];
        let pool = [1, 2, 3].map(|number| Server { expected: 4, ..in_pool(number) });
        assert_eq!(dead(&Autopilot::default(), &servers, &pool), None);
        let shrunk = pool.map(|member| Server { expected: 5, ..member });
        assert_eq!(dead(&Autopilot::default(), &servers, &shrunk), Some(Change::Remove(id(4))));
    }

    #[test]
    fn a_dead_voter_that_must_stay_does_not_keep_dead_learners() {
        let mut learner = dead_server(4);
        learner.health.voter = false;
        let config = Autopilot { min_quorum: 3, ..Autopilot::default() };
        let servers = [known(1), known(2), dead_server(3), learner];
        assert_eq!(dead(&config, &servers, &[]), Some(Change::Remove(id(4))));
    }

    #[test]
    fn a_replaced_server_is_removed_before_its_successor_is_added() {
        let replaced = Observed { is_over: true, ..dead_server(3) };
        assert_eq!(next(&[known(1), known(2), replaced], &[1, 2, 4]), Some(Change::Remove(id(3))));
    }
}
