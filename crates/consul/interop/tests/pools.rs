//! Client agents in a pool of Consul, on the same network as a cluster of Quorate.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use quorate_base::metrics::Registry;
use quorate_base::{Host, text_file};
use quorate_consul_interop::{ConsulTransport, Interop, SendError, Settings, callers};
use quorate_gossip::pool::Candidate;
use quorate_gossip::wire::serf;
use quorate_gossip::{Gossip, NotAdmitted, Owner};
use quorate_node::extension::Internals;
use quorate_node::{Cluster, ClusterConfig, Config, Handle, Restore};
use quorate_protocol::*;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::world::*;

const CONSUL: [u8; 3] = [21, 22, 23];

/// The far side of the seam.
#[derive(Default)]
struct Script {
    /// The outcomes of the next attempts. After these, all succeed.
    failures: Mutex<VecDeque<SendError>>,
    /// The server of each attempt.
    asked: Mutex<Vec<String>>,
    waits: Mutex<Vec<Duration>>,
    probed: Mutex<Vec<String>>,
    restored: Arc<Mutex<Vec<Bytes>>>,
}

impl ConsulTransport for Script {
    fn ask(&self, server: &ConsulServer, request: Request) -> BoxFuture<'static, Result<Reply, SendError>> {
        if let Body::Ask(Ask { wait: Some(wait), .. }) = request.body {
            self.waits.lock().unwrap().push(wait.at_most);
            return Box::pin(std::future::pending());
        }
        let mut failure = None;
        // The agent sends these by itself.
        if !matches!(request.body, Body::Status(_) | Body::ReportCoordinate(_)) {
            assert_eq!((server.version, server.address.port()), ([1, 13, 9], 8300));
            self.asked.lock().unwrap().push(server.name.clone());
            failure = self.failures.lock().unwrap().pop_front();
        }
        Box::pin(async { failure.map_or(Ok(Reply::Done), Err) })
    }

    fn restore(
        &self,
        _: &ConsulServer,
        _: &str,
        _: &Caller,
        mut archive: mpsc::Receiver<Bytes>,
    ) -> BoxFuture<'static, Result<(), SendError>> {
        let restored = self.restored.clone();
        Box::pin(async move {
            let mut pieces = Vec::new();
            while let Some(piece) = archive.recv().await {
                pieces.push(piece);
            }
            restored.lock().unwrap().extend(pieces);
            Ok(())
        })
    }

    fn examine(&self, _: &ConsulServer, _: &Caller, _: migration::Depth) -> BoxFuture<'static, migration::Finding> {
        unreachable!("only servers examine")
    }

    fn last_index(&self, _: &ConsulServer) -> BoxFuture<'static, Option<u64>> {
        unreachable!("nothing was handed back")
    }

    fn probe(&self, server: &ConsulServer) {
        self.probed.lock().unwrap().push(server.name.clone());
    }
}

/// Consul's rule for its pool.
struct SameDatacenter;

impl Owner for SameDatacenter {
    fn admit(&self, candidate: Candidate<'_>) -> Result<(), NotAdmitted> {
        if candidate.tags["dc"] == "dc1" { Ok(()) } else { Err("wrong datacenter".into()) }
    }
}

/// A member with the tags of a server of Consul. It only gossips.
fn consul_server(world: &World, number: u8, name: String) -> Gossip {
    consul_member(world, number, name, [("role", "consul"), ("port", "8300"), ("build", "1.13.9+ent:0a")])
}

/// Starts a pool member with the tags of a Consul client agent.
fn consul_agent(world: &World, number: u8, build: &str) -> Gossip {
    consul_member(world, number, format!("n{number}"), [("role", "node"), ("segment", ""), ("build", build)])
}

fn consul_member(world: &World, number: u8, name: String, tags: [(&str, &str); 3]) -> Gossip {
    let id = NodeId::from_u128(number.into()).to_string();
    let tags = tags.into_iter().chain([("dc", "dc1"), ("id", id.as_str())]);
    let settings = quorate_gossip::Settings {
        tags: tags.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
        ..quorate_gossip::Settings::new(name, (ip(number), 8301).into())
    };
    Gossip::start(&world.bare_host(number), settings, Arc::new(SameDatacenter)).unwrap()
}

async fn consul_pool(world: &World) -> [Gossip; 3] {
    let servers = CONSUL.map(|number| consul_server(world, number, format!("n{number}")));
    for server in &servers[1..] {
        server.join(servers[0].address()).await.unwrap();
    }
    servers
}

/// Marks the servers of a world that allow Consul's agents.
const OPEN: &str = "open";

/// Starts a machine of the world.
pub(crate) async fn start_node(config: Config, mut cluster: ClusterConfig, host: &Host) -> (Handle, Cluster) {
    let allows_agents = cluster.tags.remove(OPEN).is_some();
    start_with(config, cluster, Settings { allows_agents, ..Settings::new(Arc::new(Script::default())) }, host).await
}

async fn start_with(config: Config, cluster: ClusterConfig, settings: Settings, host: &Host) -> (Handle, Cluster) {
    let started = quorate_consul_interop::start(config, cluster, settings, Vec::new(), host).await;
    let Interop { node, cluster, .. } = started.expect("it starts");
    (node, cluster)
}

struct Agent {
    node: Handle,
    script: Arc<Script>,
    _cluster: Cluster,
}

impl Agent {
    async fn start(world: &World, number: u8, retry_join: &[u8]) -> Self {
        Self::start_on(world.bare_host(number), number, retry_join).await
    }

    async fn start_on(host: Host, number: u8, retry_join: &[u8]) -> Self {
        let script = Arc::new(Script::default());
        let config = config(number, Registry::default());
        let mut cluster = cluster(&host, number);
        cluster.gossip.directory = Some("/gossip".into());
        cluster.retry_join.addresses = retry_join.iter().map(|number| ip(*number).to_string()).collect();
        let (node, _cluster) = start_with(config, cluster, Settings::new(script.clone()), &host).await;
        Self { node, script, _cluster }
    }

    /// How many of Consul's servers it would ask.
    fn consul_servers(&self) -> usize {
        Internals::of(&self.node).upstream_servers().len()
    }

    async fn finds_consul(&self) {
        until("it knows Consul's servers", async || self.consul_servers() == CONSUL.len()).await;
    }

    async fn join(&self, number: u8) -> Result<Reply, Refusal> {
        self.node.serve(Request::local(join(number))).await.reply().await
    }

    /// The outcome of a request whose first attempts fail, and the servers that were asked.
    async fn attempts(&self, request: Request, failures: &[SendError]) -> (Result<(), Refusal>, Vec<String>) {
        *self.script.failures.lock().unwrap() = failures.to_vec().into();
        let outcome = self.node.serve(request).await.reply().await.map(drop);
        (outcome, std::mem::take(&mut *self.script.asked.lock().unwrap()))
    }
}

fn join(number: u8) -> Body {
    Body::Pool(PoolRequest::Join(vec![ip(number).to_string()]))
}

#[tokio::test(start_paused = true)]
async fn a_write_goes_to_the_next_consul_server_only_if_it_was_not_applied() {
    let world = World::start().await;
    let _consul = consul_pool(&world).await;
    let agent = Agent::start(&world, 30, &CONSUL).await;
    agent.finds_consul().await;
    let write = || Request::local(Body::Govern(Govern::TransferLeadership(None)));
    let read = || Request::local(Body::Servers);
    let lost = || SendError::Lost("reset".into());
    let leaderless = || SendError::Refused(ReadError::NoLeader.into());

    let (outcome, asked) = agent.attempts(write(), &[SendError::NotSent("refused".into()), leaderless()]).await;
    assert_eq!((outcome, std::collections::BTreeSet::from_iter(&asked).len()), (Ok(()), 3));
    sleep(Duration::from_secs(60)).await;
    let (outcome, again) = agent.attempts(write(), &[lost()]).await;
    assert!(matches!(outcome, Err(Refusal::NotWritten(ProposeError::Timeout { .. }))), "{outcome:?}");
    assert_eq!(again, asked[2..], "it stays with the server that worked");
    assert_eq!(agent.attempts(read(), &[lost()]).await, (Ok(()), asked[..2].to_vec()));
    let (outcome, asked) = agent.attempts(read().to("dc2"), &[leaderless()]).await;
    assert_eq!((outcome, asked.len()), (Err(Refusal::Remote("No cluster leader".into())), 1));
}

#[tokio::test(start_paused = true)]
async fn a_request_over_a_rate_limit_is_tried_once_at_each_consul_server() {
    let world = World::start().await;
    let _consul = consul_pool(&world).await;
    let agent = Agent::start(&world, 30, &CONSUL).await;
    agent.finds_consul().await;
    let [elsewhere, later] = [RateLimited::RetryElsewhere, RateLimited::RetryLater].map(Refusal::RateLimited);
    for (refusal, count, expected) in [
        (&elsewhere, 2, (Ok(()), 3)),
        (&elsewhere, 9, (Err(elsewhere.clone()), 3)),
        (&later, 9, (Err(later.clone()), 1)),
    ] {
        let failures = vec![SendError::Refused(refusal.clone()); count];
        let (outcome, asked) = agent.attempts(Request::local(Body::Servers), &failures).await;
        assert_eq!(std::collections::BTreeSet::from_iter(&asked).len(), asked.len());
        assert_eq!((outcome, asked.len()), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn the_change_feed_is_refused_and_no_consul_server_is_blamed() {
    let world = World::start().await;
    let _consul = consul_pool(&world).await;
    let agent = Agent::start(&world, 30, &CONSUL).await;
    agent.finds_consul().await;
    let before = agent.attempts(Request::local(Body::Servers), &[]).await;
    let query = feed::Subscription::new(vec![Query::Keys("a".into())]).unwrap().after(None);
    for datacenter in ["dc1", "dc2"] {
        let request = Request::local(Body::Ask(now(query.clone(), Consistency::STALE))).to(datacenter);
        let (outcome, asked) = agent.attempts(request, &[]).await;
        assert!(matches!(outcome, Err(Refusal::NeedsOwnServers(_))) && asked.is_empty(), "{outcome:?} {asked:?}");
    }
    assert_eq!(agent.attempts(Request::local(Body::Servers), &[]).await, before);
}

#[tokio::test(start_paused = true)]
async fn retries_end_although_the_servers_answer_other_requests() {
    let world = World::start().await;
    let _consul = consul_pool(&world).await;
    let agent = Agent::start(&world, 30, &CONSUL).await;
    agent.finds_consul().await;
    let write = Request::local(Body::Govern(Govern::TransferLeadership(None)));
    let leaderless = vec![SendError::Refused(ReadError::NoLeader.into()); 2_000];
    let ((outcome, _), waited) = timed(agent.attempts(write, &leaderless)).await;
    assert!(outcome.is_err() && waited < Duration::from_secs(10), "{outcome:?} after {waited:?}");
}

#[tokio::test(start_paused = true)]
async fn a_short_wait_leaves_no_long_one_at_a_consul_server() {
    let world = World::start().await;
    let _consul = consul_pool(&world).await;
    let agent = Agent::start(&world, 30, &CONSUL).await;
    agent.finds_consul().await;
    let ask = newer(now(Query::Key("a".into()), Consistency::Default), 1, Duration::from_secs(5));
    let (_, waited) = timed(agent.attempts(Request::local(Body::Ask(ask)), &[])).await;
    assert_eq!(waited.as_secs(), 5);
    assert_eq!(*agent.script.waits.lock().unwrap(), [Duration::from_secs(6)]);
}

#[tokio::test(start_paused = true)]
async fn a_query_is_sent_again_when_consul_has_a_new_leader() {
    let world = World::start().await;
    let consul = consul_pool(&world).await;
    let agent = Agent::start(&world, 30, &CONSUL).await;
    agent.finds_consul().await;
    let ask = newer(now(Query::Key("a".into()), Consistency::Default), 1, Duration::from_secs(5));
    let elect = async {
        until("it waits", async || agent.script.waits.lock().unwrap().len() == 1).await;
        consul[0].fire(serf::Event { name: "consul:new-leader".into(), payload: "n21".into() }).unwrap();
    };
    let _ = tokio::join!(agent.attempts(Request::local(Body::Ask(ask)), &[]), elect);
    assert_eq!(agent.script.waits.lock().unwrap().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_consul_server_that_gossip_misses_is_probed() {
    let world = World::start().await;
    let consul = consul_pool(&world).await;
    let agent = Agent::start(&world, 30, &CONSUL).await;
    agent.finds_consul().await;
    consul[1].stop().await;
    until("it is missed", async || agent.consul_servers() == 2).await;
    assert_eq!(*agent.script.probed.lock().unwrap(), ["n22"]);
}

#[tokio::test(start_paused = true)]
async fn only_a_finished_restore_is_complete_for_a_consul_server() {
    let world = World::start().await;
    let _consul = consul_pool(&world).await;
    let agent = Agent::start(&world, 30, &CONSUL).await;
    agent.finds_consul().await;
    let begin = || Restore::begin(&agent.node, "", Caller::anonymous(), None).unwrap();
    begin().feed(b"abandoned").await.unwrap();
    let mut restore = begin();
    for piece in [b"a", b"b", b"c"] {
        restore.feed(piece).await.unwrap();
    }
    restore.finish().await.unwrap();
    assert_eq!(agent.script.restored.lock().unwrap().concat(), b"abc");
}

#[tokio::test(start_paused = true)]
async fn no_agent_connects_the_two_kinds_of_pool() {
    let world = World::start().await;
    let consul = consul_pool(&world).await;
    let theirs = Agent::start(&world, 30, &[21]).await;
    let ours = Agent::start(&world, 31, &[21, 22, 1]).await;
    theirs.finds_consul().await;
    until("Quorate's pool comes first", async || world.node(1).members_alive() == 6).await;
    for refused in [theirs.join(1).await, theirs.join(31).await] {
        assert!(refused.unwrap_err().to_string().contains("of Consul; each needs a pool of its own"));
    }
    for refused in [ours.join(30).await, world.serve(1, join(30)).await] {
        assert!(refused.unwrap_err().to_string().contains("this pool has Consul's servers"));
    }
    sleep(Duration::from_secs(90)).await;
    assert_eq!([ours.node.members_alive(), world.node(1).members_alive()], [6, 6]);
    assert_eq!([theirs.node.members_alive(), consul[0].members().len()], [4, 4]);
}

#[tokio::test(start_paused = true)]
async fn an_agent_that_was_in_a_pool_of_quorate_refuses_consuls_after_a_restart() {
    let world = World::start().await;
    let _consul = consul_pool(&world).await;
    let host = world.bare_host(30);
    let mut agent = Agent::start_on(host.clone(), 30, &[1]).await;
    let is_stored = async || text_file::read(&*host.disk, "/gossip/quorate-pool".as_ref(), 0).unwrap().is_some();
    until("it has stored its decision", is_stored).await;
    agent._cluster.stop(Duration::ZERO).await;
    // Without its saved members, no member of Quorate's pool answers first.
    let members = quorate_gossip::pool::SavedState::default().to_text();
    text_file::replace(&*host.disk, "/gossip".as_ref(), quorate_gossip::MEMBERS_FILE, &members).unwrap();
    let agent = Agent::start_on(Host { disk: host.disk.clone(), ..world.bare_host(31) }, 31, &[]).await;
    assert!(agent.join(21).await.is_err() && !agent.node.uses_consul_servers());
}

/// A host that was in a pool of Consul, where Quorate's servers waited at this address.
fn host_that_saw_successors(world: &World, server: u8) -> Host {
    let host = world.bare_host(30);
    let store = |name, text: &str| text_file::replace(&*host.disk, "/gossip".as_ref(), name, text).unwrap();
    store(migration::ANY_POOL_FILE, "");
    store(migration::SUCCESSORS_FILE, &format!("{}:8301\n", ip(server)));
    host
}

#[tokio::test(start_paused = true)]
async fn an_agent_that_missed_the_finish_does_not_return_to_consuls_old_servers() {
    let world = World::start().await;
    let consul = consul_pool(&world).await;
    let agent = Agent::start_on(host_that_saw_successors(&world, 1), 30, &CONSUL).await;
    until("it has found Quorate's servers", async || world.node(1).members_alive() == 6).await;
    assert!(!agent.node.uses_consul_servers() && consul[0].member("n30").is_none());
}

#[tokio::test(start_paused = true)]
async fn an_agent_whose_successors_are_silent_joins_consul_only_beside_one_of_ours() {
    let world = World::start().await;
    let consul = consul_pool(&world).await;
    let agent = Agent::start_on(host_that_saw_successors(&world, 99), 30, &CONSUL).await;
    assert!(agent.join(21).await.unwrap_err().to_string().contains(migration::SUCCESSORS_FILE));
    assert!(consul[0].join((ip(30), 8301).into()).await.is_err());
    let _other = Agent::start(&world, 31, &CONSUL).await;
    agent.finds_consul().await;
}

#[tokio::test(start_paused = true)]
async fn consul_takes_in_only_an_agent_that_looks_for_no_pool_itself() {
    let world = World::start().await;
    let consul = consul_pool(&world).await;
    let looking = Agent::start(&world, 30, &[99]).await;
    let passive = Agent::start(&world, 31, &[]).await;
    let refused = consul[0].join((ip(30), 8301).into()).await.unwrap_err().to_string();
    assert!(refused.contains("own join addresses") && !looking.node.uses_consul_servers(), "{refused}");
    consul[0].join((ip(31), 8301).into()).await.unwrap();
    passive.finds_consul().await;
    until("it says so", async || consul[0].member("n31").unwrap().has_tag("quorate_agent", "0.0.0")).await;
}

#[tokio::test(start_paused = true)]
async fn agents_that_found_each_other_first_still_join_consul() {
    let world = World::start().await;
    let agents = [Agent::start(&world, 30, &[31, 21]).await, Agent::start(&world, 31, &[30]).await];
    until("they have met", async || agents[0].node.members_alive() == 2).await;
    let _consul = consul_pool(&world).await;
    for agent in &agents {
        agent.finds_consul().await;
    }
}

#[tokio::test(start_paused = true)]
async fn consuls_wan_pool_is_not_joined() {
    let world = World::start().await;
    let wan = consul_server(&world, 21, "n21.dc1".into());
    let agent = Agent::start(&world, 30, &[]).await;
    assert!(agent.join(21).await.unwrap_err().to_string().contains("check the port"));
    assert_eq!(wan.members().len(), 1);
    agent.join(1).await.expect("it is still undecided");
}

#[tokio::test(start_paused = true)]
async fn members_saved_by_an_earlier_release_keep_an_agent_from_consul() {
    let world = World::start().await;
    let _consul = consul_pool(&world).await;
    let host = world.bare_host(30);
    let saved = quorate_gossip::pool::SavedState { times: [1; 3], members: vec![(ip(99), 8301).into()] };
    text_file::replace(&*host.disk, "/gossip".as_ref(), quorate_gossip::MEMBERS_FILE, &saved.to_text()).unwrap();
    let agent = Agent::start_on(host, 30, &[]).await;
    assert!(agent.join(21).await.is_err() && !agent.node.uses_consul_servers());
}

/// A cluster that allows Consul's agents.
async fn open_world() -> World {
    let mark = |config: &Config| config.consensus.as_ref().map(|_| (OPEN.to_owned(), String::new()));
    let world = World::start_with(|config, cluster| cluster.tags.extend(mark(config))).await;
    until("all have met", async || world.node(1).members_alive() == 5).await;
    world
}

async fn enter(agent: &Gossip) {
    until("it is admitted", async || agent.join((ip(1), 8301).into()).await.is_ok()).await;
}

#[tokio::test(start_paused = true)]
async fn only_an_accepted_agent_in_the_pool_may_call() {
    let world = open_world().await;
    let newer = consul_agent(&world, 21, "1.19.0:0a");
    let too_old = consul_agent(&world, 22, "1.7.9:");
    let refusal = |number| callers::admit(world.node(1), ip(number)).err().map(|it| it.to_string());
    assert!(refusal(21).unwrap().contains("must be in the gossip pool"));
    enter(&newer).await;
    assert_eq!(refusal(21), None);
    assert!(too_old.join((ip(1), 8301).into()).await.unwrap_err().to_string().contains("accept only"));
    too_old.join(newer.address()).await.unwrap();
    until("its calls are refused for its build", async || refusal(22).unwrap().contains("accept only")).await;
}

#[tokio::test(start_paused = true)]
async fn an_agent_that_met_only_consuls_agents_still_finds_quorates_servers() {
    let world = open_world().await;
    let theirs = consul_agent(&world, 21, "1.13.9:0a");
    let ours = Agent::start(&world, 30, &[21]).await;
    until("it expects Consul's servers", async || ours.node.uses_consul_servers()).await;
    ours.join(1).await.unwrap();
    assert!(!ours.node.uses_consul_servers());
    until("it says so", async || theirs.member("n30").is_some_and(|it| it.has_tag("consul_agents", "1"))).await;
}
