//! Members that join, change and go.

use std::time::Duration;

use quorate_gossip::pool::CLUSTER_TAG;
use quorate_protocol::{
    Answer, Body, Consistency, Govern, NodeId, PoolReply, PoolRequest, Presence, Query, Reply, StatusFreshness,
};
use quorate_state::{Operation, Session, SessionId};
use tokio::time::sleep;

use crate::cluster::world::*;

async fn rename(world: &mut World, server: u8, new: &str) {
    let restarted = world.restart(server, |config, others| {
        for name in [&mut config.name, &mut config.registration.node.name, &mut others.gossip.name] {
            *name = new.to_owned();
        }
    });
    restarted.await;
}

/// The status of each check of a node.
async fn checks_of(world: &World, node: &str) -> Vec<&'static str> {
    let answered = world.ask(4, now(Query::NodeEntries(node.into()), Consistency::Default)).await.unwrap();
    let Answer::NodeEntries(entries) = &answered.answer.answer else { panic!("{answered:?}") };
    entries.checks.iter().map(|check| check.status.as_str()).collect()
}

#[tokio::test(start_paused = true)]
async fn a_node_whose_name_changes_case_stays_healthy() {
    let mut world = World::start().await;
    let [_, follower, _] = world.roles();
    let name = format!("N{follower}");
    until("it has joined", async || checks_of(&world, &name).await == ["passing"]).await;
    rename(&mut world, follower, &name).await;
    for _ in 0..130 {
        sleep(Duration::from_secs(1)).await;
        assert_eq!(checks_of(&world, &name).await, ["passing"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_renamed_server_keeps_its_vote() {
    let mut world = World::start().await;
    let leader = world.leader();
    let renamed = if leader == 2 { 3 } else { 2 };
    rename(&mut world, renamed, "renamed").await;
    let servers = || world.node(leader).status().servers;
    for _ in 0..600 {
        assert_eq!(servers().iter().filter(|server| server.voter).count(), 3);
        sleep(Duration::from_millis(100)).await;
    }
    assert!(servers().iter().any(|server| server.name == "renamed"));
}

#[tokio::test(start_paused = true)]
async fn a_renamed_server_is_replaced_under_its_new_name() {
    let mut world = World::start().await;
    let [leader, renamed, _] = world.roles();
    rename(&mut world, renamed, "n6").await;
    let ids_of_name = |world: &World| -> Vec<u128> {
        let servers = world.node(leader).status().servers;
        servers.iter().filter(|it| it.name == "n6" && it.voter).map(|it| it.id.as_u128()).collect()
    };
    until("the new name is recorded", async || ids_of_name(&world) == [u128::from(renamed)]).await;
    world.kill(renamed);
    // Gossip gives a name to a different address only after its owner has been dead for 30 s.
    sleep(Duration::from_secs(45)).await;
    world.add_server(leader).await;
    until("its successor votes", async || ids_of_name(&world) == [6]).await;
}

#[tokio::test(start_paused = true)]
async fn a_renamed_client_agent_keeps_its_sessions_when_the_leader_changes() {
    let mut world = World::start().await;
    until("it has joined", async || checks_of(&world, "n5").await == ["passing"]).await;
    rename(&mut world, 5, "renamed").await;
    // The agent registers its node itself, at once.
    until("it can write", async || world.write(5, "a", "1").await.is_ok()).await;
    world.propose(5, Operation::Register(Box::new((*world.node(5).leader().registration()).clone()))).await;
    until("it is healthy", async || checks_of(&world, "renamed").await == ["passing"]).await;
    let id = SessionId::new(uuid::Uuid::from_u128(7)).unwrap();
    let session = Session { node: "renamed".into(), node_checks: Some(vec!["serfHealth".into()]), ..Session::new(id) };
    world.node(5).propose(Operation::SessionCreate(session)).await.unwrap();
    world.serve(4, Body::Govern(Govern::TransferLeadership(None))).await.unwrap();
    for _ in 0..70 {
        sleep(Duration::from_secs(1)).await;
        let renewed = world.serve(5, Body::RenewSession(id)).await;
        assert!(matches!(renewed, Ok(Reply::Session(Some(_)))), "{renewed:?}");
    }
    assert_eq!(checks_of(&world, "n5").await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn the_first_server_of_a_list_starts_before_the_others() {
    let mut world = World::start().await;
    SERVERS.into_iter().for_each(|server| world.kill(server));
    world.restart(1, |_, others| others.join = SERVERS.map(|number| format!("10.0.0.{number}")).into()).await;
}

#[tokio::test(start_paused = true)]
async fn a_pruned_member_leaves_the_catalog_at_once() {
    let world = World::start().await;
    let checks = async || checks_of(&world, "n5").await;
    until("it has joined", async || checks().await == ["passing"]).await;
    world.kill(5);
    until("it has failed", async || checks().await == ["critical"]).await;
    world.serve(world.leader(), Body::Pool(PoolRequest::ForceLeave { node: "n5".into(), prune: true })).await.unwrap();
    let ((), took) = timed(until("it is gone", async || checks().await.is_empty())).await;
    assert!(took < Duration::from_secs(1), "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn a_wiped_server_helps_nobody_to_overwrite_what_it_has_acknowledged() {
    let mut world = World::start().await;
    let [leader, lagging, witness] = world.roles();
    world.cut(lagging, &SERVERS);
    world.write(leader, "a", "1").await.unwrap();
    world.freeze(witness);
    world.wipe(leader, 3).await;
    world.mend();
    sleep(Duration::from_secs(20)).await;
    assert!(!world.node(lagging).status().leads());
    world.thaw(witness);
    until("the wiped server is back", async || world.read(leader, "a").await.is_ok()).await;
}

#[tokio::test(start_paused = true)]
async fn a_wiped_initial_server_that_begins_anew_does_not_mix_with_its_old_cluster() {
    let mut world = World::start().await;
    world.cut(1, &[2, 3, 4, 5]);
    world.wipe(1, 1).await;
    world.write(1, "a", "1").await.unwrap();
    world.mend();
    let joined = world.serve(1, Body::Pool(PoolRequest::Join(vec!["10.0.0.2".into()]))).await;
    assert!(joined.unwrap_err().to_string().contains("belongs to a different cluster"));
}

/// The clusters that the living servers name, as a client agent sees them.
async fn clusters_seen_by(world: &World, client: u8) -> Vec<(String, String)> {
    let reply = world.serve(client, Body::Pool(PoolRequest::Members)).await;
    let Ok(Reply::Pool(PoolReply::Members(members, _))) = reply else { panic!("{reply:?}") };
    let living = members.iter().filter(|member| member.presence == Presence::Alive);
    living.filter_map(|member| Some((member.name.clone(), member.tags.get(CLUSTER_TAG)?.clone()))).collect()
}

/// Gives servers 1 and 2 a new cluster id, as a recovery does, before anybody has missed them.
async fn recover_two_at_once(world: &mut World) -> NodeId {
    let recovered = NodeId::from_u128(77);
    sleep(Duration::from_secs(10)).await;
    world.kill(2);
    for server in [1, 2] {
        world.restart(server, |_, others| others.cluster = Some(recovered)).await;
    }
    recovered
}

#[tokio::test(start_paused = true)]
async fn client_agents_follow_servers_that_were_recovered_before_they_were_missed() {
    let mut world = World::start().await;
    world.kill(3);
    let recovered = recover_two_at_once(&mut world).await.to_string();
    sleep(Duration::from_mins(5)).await;
    for client in CLIENTS {
        let expected = ["n1", "n2"].map(|name| (name.to_owned(), recovered.clone()));
        assert_eq!(clusters_seen_by(&world, client).await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn client_agents_give_up_servers_that_went_over_to_a_different_cluster() {
    let mut world = World::start().await;
    recover_two_at_once(&mut world).await;
    sleep(Duration::from_mins(5)).await;
    for client in CLIENTS {
        assert_eq!(clusters_seen_by(&world, client).await, [("n3".to_owned(), NodeId::from_u128(1).to_string())]);
    }
}

/// How many servers vote, as `operator raft list-peers` would show them at this node.
async fn voters_listed_by(world: &World, node: u8) -> Option<usize> {
    match world.serve(node, Body::Status(StatusFreshness::After(Consistency::Default))).await {
        Ok(Reply::Status(status)) => Some(status.servers.iter().filter(|server| server.voter).count()),
        _ => None,
    }
}

#[tokio::test(start_paused = true)]
async fn the_leader_may_die_as_soon_as_a_returning_server_is_listed_as_a_voter() {
    for asks_leader in [false, true] {
        let mut world = World::start().await;
        let [leader, returning, _] = world.roles();
        world.kill(returning);
        // The leader would add it again while it seems alive.
        until("it has failed", async || checks_of(&world, &format!("n{returning}")).await == ["critical"]).await;
        world.serve(leader, Body::Govern(Govern::Remove(world.node(returning).id()))).await.unwrap();
        until("it is removed", async || voters_listed_by(&world, leader).await == Some(2)).await;
        world.restart(returning, |_, _| {}).await;
        let asked = if asks_leader { leader } else { returning };
        until("it votes again", async || voters_listed_by(&world, asked).await == Some(3)).await;
        world.cut(leader, &SERVERS);
        world.kill(leader);
        until("the others go on", async || world.write(returning, "a", "1").await.is_ok()).await;
    }
}
