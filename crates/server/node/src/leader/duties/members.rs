//! The catalog follows the gossip pool: who is alive, who failed, who left.
//!
//! The leader compares the two whenever one of them changes, and from time to time. What differs is corrected: a member
//! that is alive has a node with a passing [`MEMBERSHIP_CHECK`], one that failed a critical one, and one that left has
//! no node at all. Nodes that were registered from outside have no such check, and are left alone.
//!
//! Registering a known id under a different name renames its node, which ends the node's sessions. Two members that are
//! alive can have the same id: an agent that restarted under a new name, until gossip notices that the old one is gone;
//! or a copy. So the leader never takes a node from a member that is alive.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use futures_util::StreamExt as _;
use quorate_gossip::pool as gossip;
use quorate_gossip::wire::message::Name;
use quorate_protocol::tags::check_build;
use quorate_state::{
    CatalogVerb, Check, CheckStatus, Deregistration, Key, MEMBERSHIP_CHECK, Node, Operation, Registration, Response,
    SERVER_SERVICE, Service, State, Topic, TxnOperation, VERSION_META, Weights,
};
use tokio::time::Instant;
use tracing::{info, warn};

use super::{Leader, interval, touched};
use crate::routing::members::{ACQUAINTED_AFTER, Member, Presence, allows_consul_agents, collect_changes};

/// How often the leader compares everything even if nothing seems to have changed; the same interval as in Consul.
const RECONCILE_INTERVAL: Duration = Duration::from_secs(60);
/// How long to batch changes to the pool. Members often come and go together.
const COLLECT: Duration = Duration::from_millis(50);
/// How often to look again at a member whose id belongs to a different one. A renamed agent renames its node itself.
const WAITING_RETRY: Duration = Duration::from_millis(500);
/// How long gossip remembers a failed member by default.
const FAILED_KEPT_FOR: Duration = Duration::from_hours(72);
/// How many corrections are proposed concurrently. They share the log's syncs.
const TOGETHER_MAX: usize = 64;

/// The outputs of the check, which people and programs know from Consul.
const ALIVE_OUTPUT: &str = "Agent alive and reachable";
const FAILED_OUTPUT: &str = "Agent not live or unreachable";

/// Keeps the members' catalog nodes in sync with the pool.
pub(super) async fn run(leader: Leader) {
    let Some(gossip) = leader.gossip.as_ref().cloned() else { return };
    let mut changes = gossip.changes();
    // No command writes the empty key, so this wakes only when the whole state is replaced, with other nodes in
    // it. If the watch limit is reached, periodic reconciliation is the fallback.
    let mut restores = leader.store.watch(&[Topic::Key(Key::from(""))]).ok();
    let mut regularly = interval(RECONCILE_INTERVAL);
    let mut seen = HashMap::new();
    let mut are_some_waiting = false;
    loop {
        let strangers_go = tokio::select! {
            changed = changes.changed() => {
                if changed.is_err() {
                    return;
                }
                tokio::join!(tokio::time::sleep(COLLECT), collect_changes(&gossip));
                changes.borrow_and_update();
                false
            }
            () = tokio::time::sleep(WAITING_RETRY), if are_some_waiting => false,
            () = touched(&mut restores) => {
                seen.clear();
                true
            }
            _ = regularly.tick() => {
                seen.clear();
                gossip.now() >= ACQUAINTED_AFTER
            }
        };
        let started = Instant::now();
        let members = gossip.members();
        let count = members.len();
        follow(&leader, members, &mut seen, strangers_go).await;
        are_some_waiting = seen.len() < count;
        leader.store.metrics.reconcile_time.record_duration(started.elapsed());
    }
}

/// Reconciles the catalog with the members that have changed since they were `seen`. If `strangers_go`, the nodes of
/// agents that are not in the pool are removed.
async fn follow(
    leader: &Leader,
    members: Vec<gossip::Member>,
    seen: &mut HashMap<Name, gossip::Member>,
    strangers_go: bool,
) {
    let mut changed: Vec<_> =
        members.iter().filter(|member| seen.remove(member.name()).as_ref() != Some(member)).collect();
    changed.sort_by_key(|member| Reverse(member.since));
    let mut changed: Vec<Member> = changed.into_iter().map(Member::from).collect();
    // The pool has forgotten the rest.
    changed.extend(seen.values().map(|member| Member { presence: Presence::Left, ..member.into() }));
    let is_open = leader.gossip.as_ref().is_some_and(allows_consul_agents);
    // A switch brings along the nodes of Consul's servers. They don't serve this cluster, whatever gossip says.
    let is_replaced = |member: &Member| member.consul_server().is_some();
    changed.retain(|member| member.is_agent() || is_replaced(member) || is_open && member.is_consul_agent());
    changed.iter_mut().filter(|member| is_replaced(member)).for_each(|member| member.presence = Presence::Left);
    drop_superseded(&mut changed, &members);
    changed.iter_mut().for_each(fail_if_refused);
    *seen = members.into_iter().map(|member| (member.name().clone(), member)).collect();
    let state = leader.store.snapshot();
    let own = leader.state.registration().node.name.clone();
    let pool = leader.gossip.as_ref().cloned();
    let may_have_forgotten = pool.as_ref().is_some_and(|pool| pool.now() < FAILED_KEPT_FOR);
    // With ten thousand members this takes too long for the runtime's thread.
    let compare = move || {
        let waiting = rivals_for_ids(&state, &changed, |name| Some(Member::from(&pool.as_ref()?.member(name)?)));
        let mut corrections = corrections(&state, &changed, &waiting, &own, strangers_go);
        let is_in_pool = |name: &str| changed.iter().any(|member| member.name.eq_ignore_ascii_case(name));
        corrections
            .retain(|it| !(may_have_forgotten && is_joined_and_failed(&state, &it.node) && !is_in_pool(&it.node)));
        (corrections, waiting)
    };
    let Some((corrections, waiting)) = leader.local.host.offload(compare).await else { return };
    // So that they are looked at again.
    seen.retain(|name, _| !waiting.contains(&**name));
    let proposed = futures_util::stream::iter(corrections).for_each_concurrent(TOGETHER_MAX, async |correction| {
        let Correction { node, what, operations } = correction;
        let times = &leader.store.metrics.reconcile_member_time;
        for operation in operations {
            match leader.propose_timed(&operation, times).await {
                Ok(Response::Refused(refusal)) => {
                    return warn!(node, %refusal, "{what}, but the catalog refuses the change");
                }
                // The node is gone already.
                Ok(Response::Txn(Err(_))) => return,
                Ok(_) => {}
                Err(error) => {
                    return warn!(node, %error, "{what}, but the catalog could not be changed; the next attempt is in a minute");
                }
            }
        }
        info!(node, "{what}");
    });
    proposed.await;
}

/// Such a node may only be cut off. Its entry keeps its name from a newcomer, also after this server has restarted.
fn is_joined_and_failed(state: &State, name: &str) -> bool {
    state.roster().is_some_and(|roster| roster.node(name).is_some())
        && state.check(name, MEMBERSHIP_CHECK).is_some_and(|check| check.status == CheckStatus::Critical)
}

/// An agent whose calls are refused can't update its checks, so its services must not look healthy.
fn fail_if_refused(member: &mut Member) {
    if member.presence == Presence::Alive
        && member.is_consul_agent()
        && let Err(reason) = check_build(&member.name, &member.tags)
    {
        warn!("{reason}");
        member.presence = Presence::Failed;
    }
}

/// Drops former members whose node belongs to a living one. Case matters in the pool's names, but not in the catalog's.
fn drop_superseded(changed: &mut Vec<Member>, pool: &[gossip::Member]) {
    let is_alive = |member: &Member| member.presence == Presence::Alive;
    let folded = |member: &Member| member.name.to_lowercase();
    let gone: BTreeSet<_> = changed.iter().filter(|member| !is_alive(member)).map(folded).collect();
    if gone.is_empty() {
        return;
    }
    let namesakes = pool.iter().filter(|member| gone.contains(&member.name().to_string().to_lowercase()));
    let living = namesakes
        .map(Member::from)
        .filter(|member| is_alive(member) && (member.is_agent() || member.is_consul_agent()));
    let taken: BTreeSet<_> = living.map(|member| folded(&member)).collect();
    changed.retain(|member| is_alive(member) || !taken.contains(&folded(member)));
}

/// The names of the members that are alive but must not be registered, because their id belongs to a different one: the
/// member that has the node, or else the first in this list. `pool` finds a member by its name.
fn rivals_for_ids(state: &State, members: &[Member], pool: impl Fn(&str) -> Option<Member>) -> BTreeSet<String> {
    let is_present = |member: &Member| matches!(member.presence, Presence::Alive | Presence::Leaving);
    let mut taken = BTreeSet::new();
    let must_wait = |member: &&Member| {
        let Some(id) = member.id() else { return false };
        let node = state.node_by_id(&id.to_string());
        if node.is_some_and(|node| node.name.eq_ignore_ascii_case(&member.name)) {
            return false;
        }
        let is_owned = node.is_some_and(|node| match pool(&node.name) {
            Some(owner) => is_present(&owner) && owner.id() == Some(id),
            // The last leader has found it alive, and gossip has not told this one yet. If it never does, the node goes.
            None => state.check(&node.name, MEMBERSHIP_CHECK).is_some_and(|check| check.status == CheckStatus::Passing),
        });
        is_owned || !taken.insert(id)
    };
    members.iter().filter(|member| is_present(member)).filter(must_wait).map(|member| member.name.clone()).collect()
}

/// A change that makes the catalog agree with the pool.
struct Correction {
    node: String,
    /// What happened, for the log.
    what: &'static str,
    /// Applied in order.
    operations: Vec<Operation>,
}

/// What differs between the catalog and these members. If `strangers_go`, the list is complete, and nodes of other
/// agents are removed. Those that are `waiting` are skipped. The leader's own entry is handled by a separate duty.
fn corrections(
    state: &State,
    members: &[Member],
    waiting: &BTreeSet<String>,
    own: &str,
    strangers_go: bool,
) -> Vec<Correction> {
    let mut corrections = Vec::new();
    for member in
        members.iter().filter(|member| !member.name.eq_ignore_ascii_case(own) && !waiting.contains(&member.name))
    {
        corrections.extend(match member.presence {
            Presence::Alive | Presence::Leaving => join(state, member),
            Presence::Failed => fail(state, member),
            Presence::Left => remove(state, &member.name, "member left; its node is removed from the catalog"),
        });
    }
    if !strangers_go {
        return corrections;
    }
    let known: BTreeSet<String> = members.iter().map(|member| member.name.to_lowercase()).collect();
    let is_known = |name: &str| known.contains(&name.to_lowercase()) || name.eq_ignore_ascii_case(own);
    let strangers = state.nodes().map(|node| &node.name).filter(|name| !is_known(name));
    let reaped = "node removed from the catalog: its agent has been gone for too long, or was never in this pool";
    corrections.extend(strangers.filter_map(|name| remove(state, name, reaped)));
    corrections
}

fn join(state: &State, member: &Member) -> Option<Correction> {
    let present = state.node(&member.name);
    let predecessor = present.filter(|node| !has_id(node, member));
    let service = server_service(member);
    let is_right = present.is_some()
        && predecessor.is_none()
        && service.as_ref().is_none_or(|service| has_service(state, service))
        && state.check(&member.name, MEMBERSHIP_CHECK).is_some_and(|check| check.status == CheckStatus::Passing);
    if is_right {
        return None;
    }
    let address = member.address.ip().to_string();
    // Consul's agents don't register this, and would remove it again.
    let version = member.consul_version().filter(|_| member.is_agent());
    let meta = version.map(|version| (VERSION_META.to_owned(), version.to_owned())).into_iter().collect();
    let node = Node { id: id_of(member), name: member.name.clone(), address, meta, ..Node::default() };
    let checks = vec![membership_check(&member.name, CheckStatus::Passing)];
    // The agent registers its own node details, possibly concurrently. So only a node that does not exist, or belonged
    // to a different machine, is written here.
    let registration = Registration { node, skip_node_update: predecessor.is_none(), service, checks };
    let mut operations = vec![Operation::Register(Box::new(registration))];
    operations.splice(0..0, predecessor.map(|node| give_up_name(node)));
    Some(Correction { node: member.name.clone(), what: "member joined, marking health alive", operations })
}

/// Clears the id of a node whose name belongs to a different machine now. The catalog reserves the name of a healthy
/// node for its id.
fn give_up_name(node: &Node) -> Operation {
    let node = Node { id: String::new(), ..node.clone() };
    Operation::Register(Box::new(Registration { node, ..Registration::default() }))
}

fn fail(state: &State, member: &Member) -> Option<Correction> {
    let node = state.node(&member.name)?;
    let check = state.check(&member.name, MEMBERSHIP_CHECK);
    if check.is_some_and(|check| check.status == CheckStatus::Critical) {
        return None;
    }
    Some(Correction {
        node: member.name.clone(),
        what: "member failed, marking health critical",
        operations: vec![mark_failed(&node.name)],
    })
}

/// Makes a node's membership check critical. A registration would bring the node back if it has been renamed meanwhile;
/// this fails instead.
pub fn mark_failed(node: &str) -> Operation {
    let check = Box::new(membership_check(node, CheckStatus::Critical));
    Operation::Txn(vec![TxnOperation::Check(CatalogVerb::Set, check)])
}

/// Removes a node that belonged to an agent.
fn remove(state: &State, name: &str, what: &'static str) -> Option<Correction> {
    state.check(name, MEMBERSHIP_CHECK)?;
    let node = state.node(name)?.name.clone();
    let operation = Operation::Deregister(Deregistration { node: node.clone(), ..Deregistration::default() });
    Some(Correction { node, what, operations: vec![operation] })
}

fn id_of(member: &Member) -> String {
    member.id().map(|id| id.to_string()).unwrap_or_default()
}

fn has_id(node: &Node, member: &Member) -> bool {
    member.id().is_none_or(|id| node.id.eq_ignore_ascii_case(&id.to_string()))
}

fn membership_check(node: &str, status: CheckStatus) -> Check {
    let output = if status == CheckStatus::Passing { ALIVE_OUTPUT } else { FAILED_OUTPUT };
    Check {
        node: node.to_owned(),
        id: MEMBERSHIP_CHECK.to_owned(),
        name: "Serf Health Status".to_owned(),
        status,
        output: output.to_owned(),
        ..Check::default()
    }
}

/// The service under which clients find a server; `None` if the member is not a server.
fn server_service(member: &Member) -> Option<Service> {
    let server = member.server()?;
    let tag = |name: &str| member.tags.get(name).cloned().unwrap_or_default();
    let [least, greatest, current, ..] = member.versions;
    let meta = [
        ("non_voter", server.is_read_replica.to_string()),
        ("raft_version", tag("raft_vsn")),
        ("read_replica", server.is_read_replica.to_string()),
        ("serf_protocol_current", current.to_string()),
        ("serf_protocol_max", greatest.to_string()),
        ("serf_protocol_min", least.to_string()),
        ("version", member.consul_version().unwrap_or_default().to_owned()),
    ];
    Some(Service {
        node: member.name.clone(),
        id: SERVER_SERVICE.to_owned(),
        name: SERVER_SERVICE.to_owned(),
        meta: meta.map(|(key, value)| (key.to_owned(), value)).into(),
        port: server.address.port().into(),
        weights: Weights::default(),
        ..Service::default()
    })
}

fn has_service(state: &State, wanted: &Service) -> bool {
    let present = state.service_on(&wanted.node, &wanted.id);
    present.is_some_and(|present| present.port == wanted.port && present.meta == wanted.meta)
}

#[cfg(test)]
mod tests {
    use quorate_state::{Changes, Command};

    use super::*;

    fn member(name: &str, presence: Presence, role: &str) -> Member {
        let tags = [
            ("role", role),
            ("id", "11111111-0000-4000-8000-000000000000"),
            ("port", "8300"),
            ("format", "3"),
            ("quorate", "0.1.0"),
        ];
        Member {
            name: name.into(),
            address: "10.0.0.1:8301".parse().unwrap(),
            presence,
            tags: tags.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            versions: [1, 5, 2, 2, 5, 4],
        }
    }

    fn apply(state: &mut State, operation: Operation) {
        let response = state.apply(state.index() + 1, Command::new(1, operation), &mut Changes::default());
        assert!(!matches!(response, Response::Refused(_)), "{response:?}");
    }

    /// Makes the catalog agree with these members. Returns how many changes that took.
    fn follow(state: &mut State, members: &[Member]) -> usize {
        let waiting = rivals_for_ids(state, members, |name| members.iter().find(|it| it.name == name).cloned());
        let corrections = corrections(state, members, &waiting, "leader", true);
        let count = corrections.len();
        corrections
            .into_iter()
            .flat_map(|correction| correction.operations)
            .for_each(|operation| apply(state, operation));
        count
    }

    #[test]
    fn a_leader_that_has_not_heard_of_a_new_name_leaves_the_node_alone() {
        let mut state = State::default();
        let old = [member("old", Presence::Alive, "node")];
        follow(&mut state, &[member("new", Presence::Alive, "node")]);
        assert_eq!(rivals_for_ids(&state, &old, |_| None), ["old".to_owned()].into());
        // A name that stays unknown is removed, and the member then gets its node.
        assert_eq!([follow(&mut state, &old), follow(&mut state, &old)], [1, 1]);
        assert!(state.node("new").is_none() && state.node("old").is_some());
    }

    fn health(state: &State, node: &str) -> Option<(CheckStatus, String)> {
        state.check(node, MEMBERSHIP_CHECK).map(|check| (check.status, check.output.clone()))
    }

    #[test]
    fn the_catalog_follows_a_members_life() {
        let mut state = State::new();
        let web = |presence| [member("web", presence, "node")];
        assert_eq!(follow(&mut state, &web(Presence::Alive)), 1);
        assert_eq!(follow(&mut state, &web(Presence::Alive)), 0, "nothing to correct");
        assert_eq!(health(&state, "web"), Some((CheckStatus::Passing, ALIVE_OUTPUT.into())));
        assert_eq!(follow(&mut state, &web(Presence::Failed)), 1);
        assert_eq!(follow(&mut state, &web(Presence::Failed)), 0);
        assert_eq!(health(&state, "web"), Some((CheckStatus::Critical, FAILED_OUTPUT.into())));
        assert_eq!(follow(&mut state, &web(Presence::Alive)), 1);
        assert_eq!(health(&state, "web"), Some((CheckStatus::Passing, ALIVE_OUTPUT.into())));
        assert_eq!(follow(&mut state, &web(Presence::Left)), 1);
        assert_eq!((health(&state, "web"), state.node_count()), (None, 0));
    }

    #[test]
    fn a_member_that_was_forgotten_is_removed_and_what_was_registered_from_outside_stays() {
        let mut state = State::new();
        follow(&mut state, &[member("web", Presence::Alive, "node")]);
        let outside = Node { name: "database".into(), address: "10.0.0.9".into(), ..Node::default() };
        let registration = Registration { node: outside, ..Registration::default() };
        apply(&mut state, Operation::Register(Box::new(registration)));
        assert_eq!(follow(&mut state, &[]), 1);
        assert_eq!(state.nodes().map(|node| &*node.name).collect::<Vec<_>>(), ["database"]);
    }

    #[test]
    fn a_node_is_not_taken_from_a_member_that_is_alive() {
        let names = |state: &State| state.nodes().map(|node| node.name.clone()).collect::<Vec<_>>();
        let mut state = State::new();
        let [new, old] = ["new", "old"].map(|name| member(name, Presence::Alive, "node"));
        assert_eq!(follow(&mut state, &[new.clone(), old.clone()]), 1);
        assert_eq!(follow(&mut state, &[old.clone(), new.clone()]), 0);
        assert_eq!(names(&state), ["new"]);
        // The correction for the failure comes after the one that renames the node.
        follow(&mut state, &[old, Member { presence: Presence::Failed, ..new }]);
        assert_eq!(names(&state), ["old"]);
    }

    #[test]
    fn a_server_has_the_service_of_the_servers() {
        let mut state = State::new();
        follow(&mut state, &[member("s2", Presence::Alive, "consul")]);
        let service = state.service_on("s2", SERVER_SERVICE).expect("it is registered");
        assert_eq!((service.port, service.meta["raft_version"].as_str()), (8300, ""));
        let mut upgraded = member("s2", Presence::Alive, "consul");
        upgraded.tags.insert("build".into(), "1.14.0:".into());
        assert_eq!(follow(&mut state, &[upgraded]), 1);
        assert_eq!(state.service_on("s2", SERVER_SERVICE).map(|service| &*service.meta["version"]), Some("1.14.0"));
    }

    #[test]
    fn what_an_agent_says_about_its_node_stays_until_another_machine_has_the_name() {
        let mut state = State::new();
        let first = member("web", Presence::Alive, "node");
        let meta = [("rack".to_owned(), "7".to_owned())].into();
        let node = Node { id: id_of(&first), name: "web".into(), address: "10.0.0.7".into(), meta, ..Node::default() };
        apply(&mut state, Operation::Register(Box::new(Registration { node, ..Registration::default() })));
        assert_eq!(follow(&mut state, std::slice::from_ref(&first)), 1);
        let node = state.node("web").expect("it is registered");
        assert_eq!((&*node.address, node.meta.len()), ("10.0.0.7", 1));
        let mut second = first;
        second.tags.insert("id".into(), "22222222-0000-4000-8000-000000000000".into());
        assert_eq!(follow(&mut state, &[second.clone()]), 1);
        let node = state.node("web").expect("it is registered");
        assert_eq!((&node.id, &*node.address, node.meta.len()), (&id_of(&second), "10.0.0.1", 0));
        assert_eq!(follow(&mut state, &[second]), 0);
    }
}
