//! The leader manages the servers: it adds those that gossip finds, lets them vote once they have proved stable, and
//! removes those that have left or were replaced. Consul calls this autopilot.
//!
//! Unlike in Consul, a voter that has merely failed keeps its vote. It may only be cut off, and once it is back the
//! cluster needs that vote to survive the next failure. Gossip alone never removes a server that answers Raft.
//! [`voters`] has the rules for read replicas and redundancy zones.
//!
//! Each change is a single step. Whatever a crash leaves half-done, the next leader sees in the membership and
//! continues.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_consensus::{Member, MembershipChange as Change, NodeId};
use quorate_protocol::{Placement, ServerHealth};
use quorate_state::{Autopilot, Format, Operation, SERVER_SERVICE, State};
use tokio::time::Instant;
use tracing::{info, warn};

use super::voters::{self, Condition, Peer, Step};
use super::{Leader, interval};
use crate::routing::members::{self, Presence, Server};

/// How often the leader looks at the servers.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// The pause after a demotion, in which consensus reports the new membership.
const NEXT_STEP: Duration = Duration::from_millis(10);
/// A server that has not answered Raft for this many election timeouts no longer counts as answering.
const SILENT_AFTER_TIMEOUTS: u32 = 2;
/// How many entries a standby may lack, and still be counted on as a successor. Consensus has the same limit.
const STANDBY_LAG_MAX: u64 = 1024;

/// Keeps the membership in line with the pool and the autopilot configuration.
pub(super) async fn run(leader: Leader) {
    let mut history = History::new();
    let mut look = interval(LOOK_INTERVAL);
    let mut too_old = Vec::new();
    let mut unproved = 0;
    report_unused_zone_tag(&leader);
    loop {
        look.tick().await;
        keep_config(&leader).await;
        let servers = observe(&leader, &mut history);
        *leader.state.servers_health() = servers.iter().map(|server| server.health.clone()).collect();
        let config = autopilot(&leader);
        let own = leader.local.id;
        let mut pool = pool_servers(&leader);
        if !leader.local.admits_servers {
            pool = without_newcomers(&pool, &servers, &mut unproved);
        }
        // While a format is being activated, nobody joins.
        let joining = leader.server.joining.try_lock();
        let active = leader.store.published().format();
        let may_join = joining.is_ok();
        let format = if may_join { active } else { Format::MAX };
        if may_join {
            report_too_old(&pool, format, &mut too_old);
        }
        let moved = leader.server.router.peers().map(|peers| peers.moved()).unwrap_or_default();
        if let Some(change) = update(&servers, moved).or_else(|| decide(&config, own, &servers, &pool, format)) {
            make(&leader, change).await;
        } else if let Some(step) = next_vote(&config, &servers) {
            // The successor of a failed voter should not wait.
            if take(&leader, step).await && matches!(step, Step::Demote(_)) {
                look.reset_after(NEXT_STEP);
            }
        } else {
            history.report_failed_voters(&servers);
            history.report_voting_replicas(&servers);
        }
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
    condition: Condition,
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
    /// Its placement, and when that was first seen.
    placed: (Placement, Instant),
    was_in_pool: bool,
    /// Whether the log says that it has failed.
    is_reported: bool,
    /// Whether the log says that it votes although it is a read replica.
    is_vote_reported: bool,
}

impl Remembered {
    /// A new placement must last, too: after a restore, the catalog lacks the zones for a moment.
    fn condition(&self, stabilization: Duration, silence_min: Duration) -> Condition {
        match self.is_healthy {
            true if self.since.0.max(self.placed.1).elapsed() >= stabilization => Condition::Stable,
            false if self.since.0.elapsed() >= stabilization.max(silence_min) => Condition::Failed,
            _ => Condition::Unsettled,
        }
    }
}

impl History {
    fn new() -> Self {
        Self { began: Instant::now(), servers: BTreeMap::new() }
    }

    fn note(
        &mut self,
        id: NodeId,
        placement: &Placement,
        is_healthy: bool,
        is_in_pool: bool,
        wall_ms: u64,
    ) -> &Remembered {
        let since = (Instant::now(), wall_ms);
        let placed = || (placement.clone(), since.0);
        let new = Remembered {
            is_healthy,
            since,
            placed: placed(),
            was_in_pool: false,
            is_reported: false,
            is_vote_reported: false,
        };
        let server = self.servers.entry(id).or_insert(new);
        if server.is_healthy != is_healthy {
            (server.is_healthy, server.since) = (is_healthy, since);
        }
        if server.placed.0 != *placement {
            server.placed = placed();
        }
        server.was_in_pool |= is_in_pool;
        server
    }

    /// Warns once about each read replica that can't be demoted.
    fn report_voting_replicas(&mut self, servers: &[Observed]) {
        for Observed { health, .. } in servers.iter().filter(|server| server.condition == Condition::Stable) {
            let Some(remembered) = self.servers.get_mut(&health.id) else { continue };
            let votes = health.voter && health.placement == Placement::ReadReplica;
            if !std::mem::replace(&mut remembered.is_vote_reported, votes) && votes {
                warn!(
                    server = health.name,
                    "a read replica keeps its vote until the other voters are healthy and at least three \
                     (or min_quorum)"
                );
            }
        }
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
    let is_missing = leader.store.published().autopilot().is_none();
    if is_missing
        && let Err(error) = leader.propose(&Operation::SetAutopilot(leader.state.autopilot.clone(), Some(0))).await
    {
        warn!(%error, "autopilot's configuration was not written yet");
    }
}

/// Only a new cluster takes the tag from its configuration files.
fn report_unused_zone_tag(leader: &Leader) {
    let tag = &leader.state.autopilot.redundancy_zone_tag;
    if !tag.is_empty() && autopilot(leader).redundancy_zone_tag.is_empty() {
        warn!(
            tag,
            "autopilot.redundancy_zone_tag only applies to new clusters; to turn zones on, run quorate operator \
             autopilot set-config -redundancy-zone-tag=TAG"
        );
    }
}

/// Whether a server is a read replica, as it says in gossip or has said before. `None` if that is not known yet.
fn is_read_replica(server: &quorate_protocol::Server, pool: &[Server], state: &State) -> Option<bool> {
    // A copy may claim the id under a different name.
    let member = pool.iter().find(|member| member.id == server.id && member.name == server.name);
    let registered = || Some(state.service_on(&server.name, SERVER_SERVICE)?.meta.get("read_replica")? == "true");
    member.map(|member| member.is_read_replica).or_else(registered)
}

/// A server's zone, from its node's metadata.
fn zone(name: &str, config: &Autopilot, state: &State) -> Option<String> {
    let tag = Some(&config.redundancy_zone_tag).filter(|tag| !tag.is_empty())?;
    state.node(name)?.meta.get(tag).filter(|zone| !zone.is_empty()).cloned()
}

fn pool_servers(leader: &Leader) -> Arc<[Server]> {
    let pool = leader.gossip.as_ref().map(members::servers).unwrap_or_default();
    let state = leader.store.published();
    // A server that was removed can gossip until its key is replaced, and must not be added again.
    let Some(roster) = state.roster() else { return pool };
    // While a cluster is being secured, some of its servers have yet to join.
    let members = leader.server.status().servers;
    let belongs = |server: &&Server| {
        roster.node(&server.name).is_some_and(|node| node.is_server) || members.iter().any(|it| it.id == server.id)
    };
    pool.iter().filter(belongs).cloned().collect()
}

fn observe(leader: &Leader, history: &mut History) -> Vec<Observed> {
    let pool = pool_servers(leader);
    let state = leader.store.snapshot();
    let status = leader.server.status();
    let config = autopilot(leader);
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
        // The leader sees what a follower stores. Only the follower knows what it applies.
        let is_failing = match follower {
            _ if server.id == leader.local.id => leader.server.failure().is_some(),
            Some(follower) if follower.is_stalled => true,
            _ => pool.iter().any(|member| member.id == server.id && member.name == server.name && member.is_failing),
        };
        let keeps_up = lag <= config.max_trailing_logs && last_contact.is_some_and(|contact| contact <= contact_max);
        let is_healthy = is_alive && keeps_up && !is_failing;
        let is_read_replica = is_read_replica(server, &pool, &state);
        let placement = match is_read_replica {
            Some(true) => Placement::ReadReplica,
            _ => zone(&server.name, &config, &state).map_or(Placement::Voter, Placement::Zone),
        };
        // The operator's thresholds may be more generous than those by which consensus grants a vote.
        let can_vote_now = lag <= STANDBY_LAG_MAX && silence < leader.server.election_timeout / 2;
        let is_standby = !server.voter && placement.zone().is_some();
        let remembered = history.note(server.id, &placement, is_healthy, presence.is_some(), wall_ms);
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
                stable_since_ms: remembered.since.1,
                placement,
            },
            condition: match remembered.condition(stabilization_time(&config), silence_min) {
                Condition::Stable if is_read_replica.is_none() => Condition::Unsettled,
                Condition::Stable if is_standby && !can_vote_now => Condition::Unsettled,
                Condition::Failed if answers => Condition::Slow,
                condition => condition,
            },
        }
    };
    status.servers.iter().map(observe).collect()
}

/// The servers of the pool that the cluster has already. Warns when there are more others than were `reported`.
fn without_newcomers(pool: &[Server], servers: &[Observed], reported: &mut usize) -> Arc<[Server]> {
    let (known, new): (Vec<_>, Vec<_>) =
        pool.iter().cloned().partition(|server| servers.iter().any(|known| known.health.id == server.id));
    let names = Vec::from_iter(alive(&new).map(|server| &server.name));
    if std::mem::replace(reported, names.len()) < names.len() {
        warn!(
            ?names,
            "a new server would get all tokens without proof of a secret, so none is admitted; secure the cluster \
             with `quorate cluster init` or a gossip key, or set insecure on its servers"
        );
    }
    known.into()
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

/// The next server to add or remove. New servers must be able to read this format.
fn decide(config: &Autopilot, own: NodeId, servers: &[Observed], pool: &[Server], format: Format) -> Option<Change> {
    leavers(own, servers).or_else(|| dead(config, servers, pool)).or_else(|| newcomers(servers, pool, format))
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

/// A dead server to remove: any that does not vote, and a voter once its replacement votes. With zones,
/// a voter is demoted first. The servers of a lost zone stay, because they show each leader that its vote is missing.
fn dead(config: &Autopilot, servers: &[Observed], pool: &[Server]) -> Option<Change> {
    if !config.cleanup_dead_servers {
        return None;
    }
    let voters = servers.iter().filter(|server| server.health.voter).count();
    let healthy = servers.iter().filter(|server| server.health.voter && server.health.healthy).count();
    let zoned = || servers.iter().map(|server| &server.health).filter(|health| health.placement.zone().is_some());
    let can_spare_voter = zoned().next().is_none()
        && has_replacement(voters, servers, pool)
        && healthy > voters / 2
        && voters as u64 > config.min_quorum.max(2);
    let can_spare = |dead: &ServerHealth| match dead.placement {
        _ if dead.voter => can_spare_voter,
        Placement::Zone(_) => zoned().any(|other| other.placement == dead.placement && other.voter && other.healthy),
        Placement::Voter | Placement::ReadReplica => true,
    };
    let found = servers.iter().find(|server| server.is_dead && can_spare(&server.health))?;
    Some(Change::Remove(found.health.id))
}

/// Whether one of the voters is a replacement, which may have joined before the failure or after it. It shows in their
/// number, so that a new leader sees it too: that number is even, and not the one that they expect.
///
/// A removal then costs nothing, even if the server was only cut off: each majority of an even number of servers still
/// contains a majority of those that remain.
fn has_replacement(voters: usize, servers: &[Observed], pool: &[Server]) -> bool {
    #[cfg(feature = "simulator")]
    if crate::hooks::hooks().skips(crate::hooks::Safeguard::Replacement) {
        return true;
    }
    let mut members = pool.iter().filter(|member| servers.iter().any(|server| server.health.id == member.id));
    voters.is_multiple_of(2) && members.all(|member| member.expected != voters)
}

/// The next change to who votes or leads.
fn next_vote(config: &Autopilot, servers: &[Observed]) -> Option<Step> {
    let peer = |Observed { health, condition, .. }: &Observed| Peer {
        id: health.id,
        placement: health.placement.clone(),
        condition: *condition,
        votes: health.voter,
        leads: health.leader,
    };
    voters::next_step(&servers.iter().map(peer).collect::<Vec<_>>(), config.min_quorum)
}

/// Returns whether the step succeeded.
async fn take(leader: &Leader, step: Step) -> bool {
    match step {
        Step::Promote(id) => make(leader, Change::Promote(id)).await,
        Step::Demote(id) => make(leader, Change::Demote(id)).await,
        Step::HandOver(successor) => {
            info!(%successor, "this server is a read replica; transferring leadership");
            let transferred = leader.server.consensus.transfer_leader(Some(successor)).await;
            transferred.inspect_err(|error| warn!(%error, "the transfer failed; it will be retried")).is_ok()
        }
    }
}

/// Returns whether the change succeeded.
async fn make(leader: &Leader, change: Change) -> bool {
    let what = match &change {
        Change::Add(..) => {
            "added a server to the cluster; it votes once it has proved stable, unless it is a replica or standby"
        }
        Change::Update(..) => "recorded the new name or address of a server",
        Change::Promote(_) => "a server votes from now on",
        Change::Demote(_) => "a server no longer votes: it is a read replica or a standby, or has failed",
        Change::Remove(_) => "removed a server from the cluster, because it has left, or is dead and not needed",
    };
    let changed = leader.server.consensus.change_membership(change.clone()).await;
    match &changed {
        Ok(_) => info!(?change, "{what}"),
        Err(error) => warn!(?change, %error, "changing the servers of the cluster failed; it will be retried"),
    }
    changed.is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::formation;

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
                ..ServerHealth::default()
            },
            is_over: false,
            is_dead: false,
            condition: Condition::Stable,
        }
    }

    fn dead_server(number: u128) -> Observed {
        let server = known(number);
        Observed {
            health: ServerHealth { healthy: false, alive: false, ..server.health },
            is_dead: true,
            condition: Condition::Failed,
            ..server
        }
    }

    fn in_pool(number: u128) -> Server {
        formation::tests::server(number, 0)
    }

    fn next(servers: &[Observed], pool: &[u128]) -> Option<Change> {
        let pool: Vec<Server> = pool.iter().map(|number| in_pool(*number)).collect();
        let config = Autopilot::default();
        decide(&config, id(1), servers, &pool, 3).or_else(|| match next_vote(&config, servers)? {
            Step::Promote(id) => Some(Change::Promote(id)),
            other => panic!("{other:?} without zones or read replicas"),
        })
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
        learner.condition = Condition::Unsettled;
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
    fn a_dead_standby_is_removed_unless_its_zone_is_lost() {
        let mut servers = [known(1), known(2), known(3), dead_server(4)];
        (servers[3].health.voter, servers[3].health.placement) = (false, Placement::Zone("c".into()));
        assert_eq!(dead(&Autopilot::default(), &servers, &[]), None);
        servers[2].health.placement = Placement::Zone("c".into());
        assert_eq!(dead(&Autopilot::default(), &servers, &[]), Some(Change::Remove(id(4))));
    }

    #[test]
    fn a_read_replica_that_votes_is_demoted() {
        let mut servers = [1, 2, 3, 4].map(known);
        servers[3].health.placement = Placement::ReadReplica;
        assert_eq!(next_vote(&Autopilot::default(), &servers), Some(Step::Demote(id(4))));
    }

    #[test]
    fn a_replaced_server_is_removed_before_its_successor_is_added() {
        let replaced = Observed { is_over: true, ..dead_server(3) };
        assert_eq!(next(&[known(1), known(2), replaced], &[1, 2, 4]), Some(Change::Remove(id(3))));
    }
}
