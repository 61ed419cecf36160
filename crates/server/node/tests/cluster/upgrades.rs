//! Formats that wait until an upgrade is finalized. Here those after 8 do, so config entries stand for a new feature.

use std::time::Duration;

use quorate_node::Config;
use quorate_protocol::{
    Body, ConfigRequest, Consistency, Proposal, Refusal, Reply, StatusFreshness, Upgrade, UpgradeStage,
};
use quorate_state::{FORMAT_NEWEST, FORMAT_OF_MESH, Format, Operation, Response};
use tokio::time::sleep;

use crate::cluster::world::*;

const PREVIOUS: Format = FORMAT_OF_MESH - 1;
const CLIENT: u8 = 4;

fn release(config: &mut Config, format_newest: Format) {
    config.connect = true;
    config.format_of_new_cluster = PREVIOUS;
    config.format_automatic_max = PREVIOUS;
    config.format_newest = format_newest;
}

async fn upgrade(world: &World, node: u8) -> Option<Upgrade> {
    let Ok(Reply::Status(status)) = world.serve(node, Body::Status(StatusFreshness::After(Consistency::Default))).await
    else {
        return None;
    };
    Some(world.node(node).upgrade(&status.servers))
}

async fn until_all_report(world: &World, active: Format, stage: UpgradeStage) {
    for node in SERVERS.into_iter().chain(CLIENTS) {
        let reports = async || upgrade(world, node).await.is_some_and(|it| (it.active, it.stage()) == (active, stage));
        until(&format!("{node} reports {active} and {stage:?}"), reports).await;
    }
}

/// A cluster that has run the new release for long enough to activate anything that it would.
async fn upgraded() -> World {
    let world = World::start_with(|config, _| release(config, FORMAT_NEWEST)).await;
    sleep(Duration::from_secs(60)).await;
    until_all_report(&world, PREVIOUS, UpgradeStage::Pending).await;
    world
}

async fn finalize(world: &World) -> Response {
    let proposal = Proposal { operation: Operation::ActivateFormat(FORMAT_NEWEST), term: None };
    match world.serve(CLIENT, Body::Propose(proposal)).await {
        Ok(Reply::Written(response)) => response,
        other => panic!("{other:?}"),
    }
}

fn new_feature() -> Body {
    ConfigRequest::Put { entry: r#"{"Kind": "service-defaults", "Name": "web"}"#.to_owned(), cas: None }.into()
}

#[tokio::test(start_paused = true)]
async fn a_new_cluster_has_nothing_to_finalize() {
    until_all_report(&World::start().await, FORMAT_NEWEST, UpgradeStage::Complete).await;
}

#[tokio::test(start_paused = true)]
async fn a_server_can_go_back_until_an_operator_finalizes_the_upgrade() {
    let mut world = upgraded().await;
    let [_, follower, _] = world.roles();
    world.write(CLIENT, "a", "1").await.unwrap();
    world.restart(follower, |config, _| release(config, PREVIOUS)).await;
    until_all_report(&world, PREVIOUS, UpgradeStage::Mixed).await;
    let Response::Refused(refusal) = finalize(&world).await else { panic!("it was finalized") };
    assert!(refusal.to_string().contains(&format!("\"n{follower}\" reads only formats up to 8")), "{refusal}");
    assert!(matches!(world.serve(world.leader(), new_feature()).await, Err(Refusal::NeedsNewerFormat(_))));

    world.restart(follower, |config, _| release(config, FORMAT_NEWEST)).await;
    until_all_report(&world, PREVIOUS, UpgradeStage::Pending).await;
    until("it is finalized", async || matches!(finalize(&world).await, Response::Done)).await;
    until_all_report(&world, FORMAT_NEWEST, UpgradeStage::Complete).await;
}

#[tokio::test(start_paused = true)]
async fn nothing_is_finalized_while_a_server_is_down() {
    let world = upgraded().await;
    let [leader, follower, _] = world.roles();
    world.kill(follower);
    until("it writes", async || world.write(CLIENT, "a", "1").await.is_ok()).await;
    let Response::Refused(refusal) = finalize(&world).await else { panic!("it was finalized") };
    assert!(refusal.to_string().contains("does not answer"), "{refusal}");
    assert_eq!(upgrade(&world, leader).await.unwrap().active, PREVIOUS);
}

#[tokio::test(start_paused = true)]
async fn a_write_activates_the_format_that_it_needs_through_any_node() {
    for role in 0..3 {
        let world = upgraded().await;
        let [leader, follower, _] = world.roles();
        world.serve([leader, follower, CLIENT][role], new_feature()).await.unwrap();
        until_all_report(&world, FORMAT_OF_MESH, UpgradeStage::Pending).await;
    }
}
