//! Formats that wait until an upgrade is finalized. And nodes that are too old to take part.

use std::time::Duration;

use quorate_node::Config;
use quorate_protocol::{
    Body, Caller, Consistency, PoolRequest, Proposal, Refusal, Reply, Request, StatusFreshness, Upgrade, UpgradeStage,
};
use quorate_state::{FORMAT_BASELINE, FORMAT_NEWEST, FORMAT_OF_JOINING, Format, Operation, Response, RosterOperation};
use tokio::time::sleep;
use uuid::Uuid;

use crate::cluster::world::*;

const CLIENT: u8 = 4;

fn release(config: &mut Config, format_newest: Format) {
    config.format_of_new_cluster = FORMAT_BASELINE;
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
    until_all_report(&world, FORMAT_BASELINE, UpgradeStage::Pending).await;
    world
}

async fn finalize(world: &World) -> Response {
    let proposal = Proposal { operation: Operation::ActivateFormat(FORMAT_NEWEST), term: None };
    match world.serve(CLIENT, Body::Propose(proposal)).await {
        Ok(Reply::Written(response)) => response,
        other => panic!("{other:?}"),
    }
}

/// A write that needs [`FORMAT_OF_JOINING`].
fn new_feature() -> Request {
    let operation = Operation::Roster(RosterOperation::RemoveToken(Uuid::nil()).into());
    Request::by(Caller::itself(), Body::Propose(Proposal { operation, term: None }))
}

async fn use_new_feature(world: &World, server: u8) -> Result<Reply, Refusal> {
    world.node(server).serve(new_feature()).await.reply().await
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
    world.restart(follower, |config, _| release(config, FORMAT_BASELINE)).await;
    until_all_report(&world, FORMAT_BASELINE, UpgradeStage::Mixed).await;
    let Response::Refused(refusal) = finalize(&world).await else { panic!("it was finalized") };
    assert!(
        refusal.to_string().contains(&format!("\"n{follower}\" reads only formats up to {FORMAT_BASELINE}")),
        "{refusal}"
    );
    assert!(matches!(use_new_feature(&world, world.leader()).await, Err(Refusal::NeedsNewerFormat(_))));

    world.restart(follower, |config, _| release(config, FORMAT_NEWEST)).await;
    until_all_report(&world, FORMAT_BASELINE, UpgradeStage::Pending).await;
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
    assert_eq!(upgrade(&world, leader).await.unwrap().active, FORMAT_BASELINE);
}

#[tokio::test(start_paused = true)]
async fn a_write_activates_the_format_that_it_needs_through_any_server() {
    for role in 0..2 {
        let world = upgraded().await;
        use_new_feature(&world, world.roles()[role]).await.unwrap();
        until_all_report(&world, FORMAT_OF_JOINING, UpgradeStage::Pending).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_cluster_serves_in_the_newest_format_although_a_server_has_just_failed() {
    let world = World::start_with(|_, _| {}).await;
    until("it has formed", async || world.node(1).status().servers.len() == SERVERS.len()).await;
    world.kill(3);
    until("it writes", async || world.write(CLIENT, "a", "1").await.is_ok()).await;
    assert_eq!(upgrade(&world, world.leader()).await.unwrap().active, FORMAT_NEWEST);
}

#[tokio::test(start_paused = true)]
async fn an_agent_from_before_the_previous_release_is_kept_out() {
    let world = World::start_with(|config, _| {
        if config.name == "n5" {
            config.format_newest = FORMAT_BASELINE - 1;
        }
    })
    .await;
    until("it writes", async || world.write(CLIENT, "a", "1").await.is_ok()).await;
    let join = PoolRequest::Join(vec![ip(1).to_string()]);
    let refusal = world.serve(5, join.into()).await.unwrap_err().to_string();
    assert!(refusal.contains("\"n5\" runs a Quorate before 0.1.3; upgrade all agents to 0.1.3"), "{refusal}");
}
