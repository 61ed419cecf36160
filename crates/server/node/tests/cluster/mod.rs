//! Three servers and two client agents that find each other, talk and fail.

mod acl;
mod certificates;
mod config_entries;
mod controller;
mod crowding;
mod datacenters;
mod doctor;
mod feed;
mod forming;
mod health;
mod history;
mod identities;
mod joining;
mod members;
mod prepared;
mod reads;
mod survey;
mod upgrades;
mod views;
mod voters;
mod waits;
mod world;

use std::time::Duration;

use self::world::*;
use quorate_base::Host;
use quorate_node::{Cluster, ClusterConfig, Config, Handle, start_cluster};
use quorate_protocol::{Answer, Body, Caller, Consistency, NodeId, Query, Reply};

async fn start_node(config: Config, cluster: ClusterConfig, host: &Host) -> (Handle, Cluster) {
    start_cluster(config, cluster, Vec::new(), host).await.expect("it starts")
}

#[tokio::test(start_paused = true)]
async fn a_client_agent_reads_what_another_one_wrote() {
    let world = World::start().await;
    world.write(4, "a", "1").await.unwrap();
    assert_eq!(world.read(5, "a").await.unwrap(), "1");
}

/// How long client agents can't write because of what `harm` does to a server.
async fn outage(world: &World, harm: impl Fn(&World, u8)) -> Duration {
    let mut longest = Duration::ZERO;
    for server in SERVERS {
        harm(world, server);
        for client in CLIENTS {
            // Failed attempts must also fail fast.
            let written = until("it can write again", async || world.write(client, "a", "1").await.is_ok());
            longest = longest.max(timed(written).await.1);
        }
        world.mend();
        world.thaw(server);
        tokio::time::sleep(Duration::from_secs(30)).await;
    }
    longest
}

#[tokio::test(start_paused = true)]
async fn client_agents_soon_turn_to_a_different_server() {
    let world = World::start().await;
    let frozen = outage(&world, |world, server| world.freeze(server)).await;
    assert!(frozen < Duration::from_millis(2_500), "a server was frozen, and nobody could write for {frozen:?}");
    let leaderless = outage(&world, |world, server| world.cut(server, &SERVERS)).await;
    assert!(leaderless < Duration::from_millis(2_500), "a server was cut off from the others: {leaderless:?}");
    let cut = outage(&world, |world, server| world.cut(server, &[1, 2, 3, 4, 5])).await;
    assert!(cut < Duration::from_millis(4_000), "a server was cut off from everyone: {cut:?}");
    world.kill(world.leader());
    let (_, dead) = timed(until("it can write again", async || world.write(4, "a", "2").await.is_ok())).await;
    assert!(dead < Duration::from_millis(1_500), "the leader died: {dead:?}");
}

#[tokio::test(start_paused = true)]
async fn the_coordinates_of_all_nodes_reach_the_catalog_and_survive_a_restore() {
    let world = World::start().await;
    until("all nodes have reported", async || {
        let answered = world.ask(4, now(Query::Coordinates(None), Consistency::Default)).await.unwrap();
        matches!(&answered.answer.answer, Answer::Coordinates(found) if found.len() == 5)
    })
    .await;
    let Ok(Reply::Archive(mut archive)) = world.serve(4, Body::Save(Consistency::Default)).await else {
        panic!("no archive")
    };
    let mut restore = quorate_node::Restore::begin(world.node(4), "", Caller::anonymous(), None).unwrap();
    while let Some(piece) = archive.pieces.recv().await {
        restore.feed(&piece).await.unwrap();
    }
    assert_eq!(restore.finish().await.unwrap().left_out, [].into());
}

#[tokio::test(start_paused = true)]
async fn stale_reads_of_a_client_agent_do_not_go_back_at_a_server_that_lags() {
    let world = World::start().await;
    let read =
        async || world.ask(4, now(Query::Key("a".into()), Consistency::STALE)).await.map(|read| read.answer.index);
    let [leader, lagging, other] = world.roles();
    world.cut(lagging, &[leader, other, 4]);
    world.write(leader, "a", "1").await.unwrap();
    until("it has seen the write", async || world.read(4, "a").await.is_ok()).await;
    let seen = read().await.unwrap();
    world.kill(leader);
    world.kill(other);
    world.mend();
    let old = now(Query::Key("started".into()), Consistency::STALE);
    until("the last server answers", async || world.ask(4, old.clone()).await.is_ok()).await;
    let index = read().await.ok();
    assert!(index.is_none_or(|index| index >= seen), "{index:?} after {seen}");
}

#[tokio::test(start_paused = true)]
async fn stale_reads_of_client_agents_leave_a_server_that_is_cut_off_from_the_others() {
    let world = World::start().await;
    for server in SERVERS {
        world.cut(server, &SERVERS);
        tokio::time::sleep(Duration::from_secs(15)).await;
        let other = server % 3 + 1;
        world.write(other, "a", &server.to_string()).await.unwrap();
        let read = async |node, consistency| world.ask(node, now(Query::Key("a".into()), consistency)).await.unwrap();
        let written = read(other, Consistency::Default).await.answer.index;
        tokio::time::sleep(Duration::from_secs(1)).await;
        for client in CLIENTS {
            assert_eq!(read(client, Consistency::STALE).await.answer.index, written, "{client} without {server}");
        }
        world.mend();
        tokio::time::sleep(Duration::from_secs(30)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn initial_servers_that_were_interrupted_form_their_cluster_after_all() {
    let world = World::start_in(Some(NodeId::from_u128(1))).await;
    assert!(SERVERS.contains(&world.leader()));
}
