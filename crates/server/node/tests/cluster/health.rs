//! Servers whose disks hang or are slow, and when a server is ready.

use std::time::Duration;

use quorate_node::{LogWriter, Subject, Unready};
use quorate_protocol::{Answer, Body, Caller, ClusterHealth, Consistency, Query, Reply};
use quorate_state::{Node, Operation, Registration};
use tokio::time::{Instant, sleep};

use crate::cluster::world::*;

const SECOND: Duration = Duration::from_secs(1);
const HANGS: Duration = Duration::from_hours(1);

/// A healthy cluster whose logs are written by offloaded work.
async fn start() -> World {
    let world = World::start_with(|config, _| {
        config.consensus.iter_mut().for_each(|consensus| consensus.log_writer = LogWriter::Offload);
    })
    .await;
    until("it can write", async || world.write(4, "a", "first").await.is_ok()).await;
    until_healthy(&world).await;
    world
}

async fn health(world: &World) -> Option<ClusterHealth> {
    match world.serve(4, Body::Servers).await {
        Ok(Reply::Servers(servers)) => Some(ClusterHealth::of(&servers)),
        _ => None,
    }
}

async fn until_healthy(world: &World) {
    let healthy = Some(ClusterHealth { healthy: true, failure_tolerance: 1 });
    until("all are healthy", async || health(world).await == healthy).await;
    until("all are ready", async || SERVERS.iter().all(|server| world.node(*server).readiness().is_ok())).await;
}

async fn assert_counts_as_failed(world: &World, server: u8) {
    assert_eq!(health(world).await, Some(ClusterHealth { healthy: false, failure_tolerance: 0 }));
    assert!(matches!(world.node(server).readiness(), Err(Unready::Stalled(_))));
    assert_eq!(world.metric(server, "quorate.raft.stalled"), 1);
}

async fn stale_value(world: &World, node: u8) -> String {
    let answered = world.ask(node, now(Query::Key("a".into()), Consistency::STALE)).await.unwrap();
    let Answer::Key(Some(entry)) = &answered.answer.answer else { panic!("{answered:?}") };
    String::from_utf8_lossy(&entry.value).into_owned()
}

/// Writes and reads through every node, as HTTP and DNS do.
async fn assert_all_are_current(world: &World) {
    let caller = Caller::anonymous();
    for number in SERVERS.into_iter().chain(CLIENTS) {
        let name = format!("through-{number}");
        world.write(number, "a", &name).await.unwrap();
        let node = Node { name: name.clone(), address: "10.1.0.1".into(), ..Node::default() };
        world.propose(number, Operation::Register(Box::new(Registration { node, ..Registration::default() }))).await;
        assert_eq!(world.read(number, "a").await.unwrap(), name);
        sleep(SECOND / 4).await;
        assert_eq!(stale_value(world, number).await, name);
        for consistency in [Consistency::STALE, Consistency::Default] {
            let view = world.node(number).reads().subject_view(&caller, consistency).await.unwrap();
            let view =
                world.node(number).reads().complete(view, consistency, vec![Subject::node(&name)]).await.unwrap();
            assert!(view.about_node(&name).unwrap().node(&name).is_some(), "{name} with {consistency:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_whose_disk_hangs_is_replaced_and_comes_back() {
    let world = start().await;
    let [hung, one, other] = world.roles();
    world.slow_disk(hung, HANGS);
    let began = Instant::now();
    world.write(4, "a", "second").await.unwrap();
    until("a sound server leads", async || world.node(one).leads() || world.node(other).leads()).await;
    assert!(began.elapsed() < 4 * SECOND, "{:?}", began.elapsed());
    sleep(2 * SECOND).await;
    assert_counts_as_failed(&world, hung).await;
    assert_eq!(world.node(hung).status().leader().map(|leader| leader.id), Some(world.node(world.leader()).id()));
    assert_all_are_current(&world).await;
    let term = world.node(one).status().term;
    world.slow_disk(hung, Duration::ZERO);
    until_healthy(&world).await;
    assert_eq!((world.node(hung).status().term, world.metric(hung, "quorate.raft.stalled")), (term, 0));
}

#[tokio::test(start_paused = true)]
async fn a_follower_whose_disk_hangs_passes_waits_on_and_finds_the_next_leader() {
    let world = start().await;
    let [leader, hung, _] = world.roles();
    world.slow_disk(hung, HANGS);
    world.write(leader, "b", "").await.unwrap();
    let key = now(Query::Key("a".into()), Consistency::STALE);
    let seen = world.ask(hung, key.clone()).await.unwrap().answer.index;
    let wait = async { while world.ask(hung, newer(key.clone(), seen, HANGS)).await.unwrap().answer.index <= seen {} };
    let write = async {
        sleep(SECOND / 2).await;
        world.write(leader, "a", "second").await.unwrap();
    };
    let (_, took) = timed(async { tokio::join!(wait, write) }).await;
    assert!(took < 3 * SECOND, "{took:?}");
    sleep(3 * SECOND).await;
    assert_counts_as_failed(&world, hung).await;
    world.serve(leader, Body::Govern(quorate_protocol::Govern::TransferLeadership(None))).await.unwrap();
    sleep(SECOND).await;
    assert_all_are_current(&world).await;
}

#[tokio::test(start_paused = true)]
async fn disks_that_are_all_slow_or_hung_cause_no_election_and_reads_go_on() {
    let world = start().await;
    let leader = world.leader();
    let term = world.node(leader).status().term;
    for delay in [SECOND / 2, 2 * SECOND, 3 * SECOND, HANGS] {
        SERVERS.into_iter().for_each(|server| world.slow_disk(server, delay));
        for _ in 0..3 {
            // Its outcome depends on the delay.
            let _ = world.write(leader, "b", "").await;
            for node in SERVERS {
                assert_eq!(stale_value(&world, node).await, "first");
            }
            assert_eq!(world.read(4, "a").await.unwrap(), "first");
        }
    }
    assert_counts_as_failed(&world, leader).await;
    SERVERS.into_iter().for_each(|server| world.slow_disk(server, Duration::ZERO));
    until_healthy(&world).await;
    assert_eq!((world.leader(), world.node(leader).status().term), (leader, term));
}

#[tokio::test(start_paused = true)]
async fn a_leader_stays_if_its_disk_is_only_slow_or_the_others_cannot_do_without_it() {
    let world = start().await;
    let [leader, dead, _] = world.roles();
    let term = world.node(leader).status().term;
    world.slow_disk(leader, 3 * SECOND / 2);
    for _ in 0..50 {
        world.write(leader, "b", "").await.unwrap();
        sleep(SECOND / 5).await;
    }
    assert_eq!(world.node(leader).readiness(), Ok(()));
    world.kill(dead);
    world.slow_disk(leader, HANGS);
    world.write(leader, "b", "").await.unwrap_err();
    assert_counts_as_failed(&world, leader).await;
    assert_eq!((world.leader(), world.node(leader).status().term), (leader, term));
}

#[tokio::test(start_paused = true)]
async fn a_new_server_is_ready_only_once_it_votes() {
    let mut world = start().await;
    world.add_server(1).await;
    let new = world.node(6);
    until("it has caught up", async || new.readiness() == Err(Unready::NoVote)).await;
    until("it is ready", async || new.readiness().is_ok()).await;
    assert!(world.node(world.leader()).status().servers.iter().any(|server| server.id == new.id() && server.voter));
}

#[tokio::test(start_paused = true)]
async fn a_read_replica_is_ready_without_a_vote() {
    let world = World::start_with(|config, others| {
        (others.expected, others.is_read_replica) = (2, config.name == "n3");
    })
    .await;
    let replica = world.node(3);
    until("it is ready", async || replica.readiness().is_ok()).await;
    assert!(replica.status().servers.iter().any(|server| server.id == replica.id() && !server.voter));
}
