//! Forming a cluster, keeping its votes through faults, and what nodes say about its leader meanwhile.

use std::time::Duration;

use quorate_protocol::{
    Body, Consistency, NodeId, PoolReply, PoolRequest, Presence, Query, Reply, Status, StatusFreshness,
};
use tokio::time::sleep;

use crate::cluster::world::*;

const ALL: [u8; 5] = [1, 2, 3, 4, 5];

/// What `/v1/status/leader` and `peers` are made of.
async fn status_at(world: &World, node: u8) -> Option<Status> {
    match world.serve(node, Body::Status(StatusFreshness::After(Consistency::STALE))).await {
        Ok(Reply::Status(status)) => Some(*status),
        _ => None,
    }
}

fn voters_at(world: &World, server: u8) -> usize {
    world.node(server).status().servers.iter().filter(|server| server.voter).count()
}

async fn presence(world: &World, observer: u8, member: u8) -> Option<Presence> {
    match world.serve(observer, Body::Pool(PoolRequest::Member(format!("n{member}")))).await {
        Ok(Reply::Pool(PoolReply::Members(members, _))) => members.first().map(|member| member.presence),
        other => panic!("{other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn nobody_names_a_leader_that_is_dead() {
    let world = World::start().await;
    let [leader, follower, last] = world.roles();
    let stale = || now(Query::Key("started".into()), Consistency::STALE);
    until("it has caught up", async || world.ask(last, stale()).await.is_ok_and(|it| it.freshness.known_leader)).await;
    world.kill(leader);
    world.kill(follower);
    sleep(Duration::from_millis(700)).await;
    assert_eq!(world.node(last).status().leader(), None);
    for _ in 0..20 {
        for node in [last, 4, 5] {
            let status = status_at(&world, node).await.expect("the last server answers");
            assert_eq!((status.leader(), status.servers.len()), (None, 3));
            assert!(!world.ask(node, stale()).await.unwrap().freshness.known_leader);
        }
        sleep(Duration::from_secs(2)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn status_is_answered_before_the_first_leader() {
    let world = World::start_with(|_, others| others.expected = 5).await;
    until("it knows a server", async || presence(&world, 4, 1).await.is_some()).await;
    sleep(Duration::from_secs(1)).await;
    for node in [1, 4] {
        assert_eq!(status_at(&world, node).await.map(|status| status.servers), Some(Vec::new()));
    }
}

#[tokio::test(start_paused = true)]
async fn a_restarted_server_lists_its_peers_without_a_leader() {
    let mut world = World::start().await;
    let leader = world.leader();
    SERVERS.into_iter().for_each(|server| world.kill(server));
    world.restart(leader, |_, _| {}).await;
    sleep(Duration::from_millis(100)).await;
    let status = status_at(&world, leader).await.expect("it needs nobody for that");
    assert_eq!((status.leader(), status.servers.len()), (None, 3));
}

#[tokio::test(start_paused = true)]
async fn a_partition_does_not_cost_the_cluster_a_vote() {
    for seconds in [8, 40] {
        let world = World::start().await;
        let [leader, cut_off, other] = world.roles();
        world.cut(cut_off, &ALL);
        for _ in 0..seconds {
            sleep(Duration::from_secs(1)).await;
            assert_eq!(voters_at(&world, leader), 3);
        }
        world.mend();
        world.cut(leader, &ALL);
        let ((), took) = timed(until("the two go on", async || world.write(other, "a", "1").await.is_ok())).await;
        assert!(took < Duration::from_secs(3), "after {seconds} s: {took:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn gossip_takes_a_member_back_soon_after_a_partition() {
    for seconds in [8, 20, 70] {
        let world = World::start().await;
        world.cut(5, &ALL);
        sleep(Duration::from_secs(seconds)).await;
        world.mend();
        let is_back = async || {
            for other in 1..5 {
                if [presence(&world, other, 5).await, presence(&world, 5, other).await] != [Some(Presence::Alive); 2] {
                    return false;
                }
            }
            true
        };
        let ((), took) = timed(until("all see each other", is_back)).await;
        assert!(took < Duration::from_secs(6), "after {seconds} s: {took:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_operator_removes_a_failed_voter() {
    for prune in [false, true] {
        let world = World::start().await;
        let [leader, dead, _] = world.roles();
        world.kill(dead);
        until("it has failed", async || presence(&world, leader, dead).await == Some(Presence::Failed)).await;
        world.serve(leader, Body::Pool(PoolRequest::ForceLeave { node: format!("n{dead}"), prune })).await.unwrap();
        until("it is removed", async || voters_at(&world, leader) == 2).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_voter_is_removed_once_its_replacement_votes() {
    let mut world = World::start().await;
    let [leader, dead, _] = world.roles();
    world.kill(dead);
    world.add_server(leader).await;
    let votes = |number: u8| {
        world.node(leader).status().servers.iter().any(|it| it.id == NodeId::from_u128(number.into()) && it.voter)
    };
    until("the dead one is removed", async || !votes(dead)).await;
    assert!(votes(6) && voters_at(&world, leader) == 3);
}

#[tokio::test(start_paused = true)]
async fn every_mix_of_bootstrap_flags_forms_one_cluster() {
    let mixes = [[3, 0, 0], [0, 0, 3], [0, 3, 3], [2, 0, 0], [0, 1, 0], [3, 3, 1], [1, 3, 3], [0, 1, 3], [3, 1, 2]];
    for expected in mixes {
        let world = World::start_with(|config, others| {
            others.expected = expected.get(config.id.as_u128() as usize - 1).copied().unwrap_or(0);
        })
        .await;
        let has_formed = async || SERVERS.into_iter().all(|server| voters_at(&world, server) == 3);
        until(&format!("{expected:?} formed a cluster"), has_formed).await;
        until("it takes writes", async || world.write(4, "a", "1").await.is_ok()).await;
        for server in SERVERS {
            assert_eq!(world.read(server, "a").await.unwrap(), "1");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn false_claims_in_gossip_move_no_server() {
    let world = World::start().await;
    let leader = world.leader();
    let servers = world.node(leader).status().servers;
    let mut forgers = Vec::new();
    for server in SERVERS {
        forgers.push(world.claim_to_be(server).await);
    }
    for second in 0..30 {
        sleep(Duration::from_secs(1)).await;
        assert_eq!(world.node(leader).status().servers, servers);
        for node in ALL {
            world.write(node, "a", &second.to_string()).await.unwrap();
        }
    }
    assert_eq!(presence(&world, leader, 101).await, Some(Presence::Alive), "the claims have arrived");
    // New connections are made to the right addresses, too.
    world.kill(leader);
    until("the others go on", async || world.write(4, "a", "1").await.is_ok()).await;
    let nodes = world.ask(4, now(Query::NodeEntries("n101".into()), Consistency::Default)).await.unwrap();
    assert!(matches!(&nodes.answer.answer, quorate_protocol::Answer::NodeEntries(entries) if entries.node.is_none()));
}

#[tokio::test(start_paused = true)]
async fn servers_that_all_move_find_each_other() {
    let mut world = World::start().await;
    SERVERS.into_iter().for_each(|server| world.kill(server));
    for server in SERVERS {
        world.restart(server, |_, others| others.bind.set_port(8310)).await;
    }
    until("a client agent can write", async || world.write(4, "a", "1").await.is_ok()).await;
    let has_moved = async || world.node(1).status().servers.iter().all(|it| it.voter && it.address.ends_with(":8310"));
    until("the Raft configuration has the new addresses", has_moved).await;
}
