//! The findings that need nodes of different releases, or minutes to pass, and the time that an examination takes.

use std::collections::BTreeSet;
use std::iter::empty;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_doctor::{Code, Diagnosis, Exposure};
use quorate_node::{AgentSetup, entry_digests};
use quorate_protocol::calls;
use quorate_state::{FORMAT_BASELINE, FORMAT_NEWEST, Operation};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::cluster::world::*;

const CLIENT: u8 = 4;
/// Long enough for the last diagnosis to expire.
pub(crate) const EXPIRY: Duration = Duration::from_secs(4);

/// Does for all nodes what the binary does, and records a backup.
pub(crate) async fn prepare(world: &World) {
    SERVERS.into_iter().chain(CLIENTS).for_each(|number| set_up(world, number));
    until("it can write", async || world.write(CLIENT, "started", "").await.is_ok()).await;
    world.node(CLIENT).call(calls::announce_backup()).await.expect("a server records it");
}

fn set_up(world: &World, number: u8) {
    world.node(number).set_agent_setup(setup(number));
}

/// The setup of an agent without services or problems.
pub(crate) fn setup(number: u8) -> AgentSetup {
    AgentSetup {
        directory: "/".into(),
        is_in_memory: false,
        exposure: watch::channel(Exposure::default()).1,
        expiring_certificates: Box::new(Vec::new),
        deleted_files: Arc::new(|| Ok(Vec::new())),
        unsaved_tokens: Box::new(Vec::new),
        sync_problem: Box::new(|| Box::pin(async { None })),
        entries: Arc::new(move || entry_digests(&ip(number).to_string(), empty(), empty())),
        serves_dns: true,
        certificate_files: Arc::new(Vec::new),
        xds_problems: Box::new(BTreeSet::new),
    }
}

pub(crate) async fn diagnose(world: &World, node: u8) -> Arc<Diagnosis> {
    world.node(node).call(calls::diagnose()).await.expect("everybody may ask")
}

pub(crate) async fn until_found(world: &World, node: u8, codes: &[Code]) {
    let names: Vec<&str> = codes.iter().map(|code| code.name()).collect();
    let is_found = async || {
        sleep(Duration::from_secs(1)).await;
        diagnose(world, node).await.findings.iter().map(|finding| &finding.code).eq(&names)
    };
    until(&format!("{node} finds {names:?}"), is_found).await;
}

#[tokio::test(start_paused = true)]
async fn a_server_of_an_older_release_is_reported_until_it_is_upgraded() {
    let mut world = World::start_with(|config, cluster| {
        if config.name == "n2" {
            config.format_newest = FORMAT_BASELINE;
            cluster.version = "0.1.0".into();
        }
    })
    .await;
    prepare(&world).await;
    for node in [1, CLIENT] {
        until_found(&world, node, &[Code::NotExamined, Code::MixedReleases]).await;
    }
    world.restart(2, |_, _| {}).await;
    prepare(&world).await;
    until_found(&world, CLIENT, &[Code::UpgradeNotFinalized]).await;
}

#[tokio::test(start_paused = true)]
async fn an_upgrade_is_reported_until_it_is_finalized() {
    let world = World::start_with(|config, _| config.format_of_new_cluster = FORMAT_BASELINE).await;
    prepare(&world).await;
    for node in [1, CLIENT] {
        until_found(&world, node, &[Code::UpgradeNotFinalized]).await;
    }
    world.node(CLIENT).call(calls::commit(Operation::ActivateFormat(FORMAT_NEWEST))).await.expect("it is finalized");
    until_found(&world, CLIENT, &[]).await;
}

#[tokio::test(start_paused = true)]
async fn waiting_for_a_vote_is_a_warning_only_after_a_minute() {
    let mut world = World::start_with(|config, _| config.autopilot.server_stabilization_time_ns = i64::MAX / 2).await;
    prepare(&world).await;
    world.add_server(1).await;
    set_up(&world, 6);
    until_found(&world, CLIENT, &[Code::VotePending]).await;
    sleep(Duration::from_mins(1)).await;
    until_found(&world, CLIENT, &[Code::NoVote]).await;
}

#[tokio::test(start_paused = true)]
async fn frozen_servers_cost_seconds_however_many_callers_wait() {
    let world = World::start().await;
    prepare(&world).await;
    until_found(&world, CLIENT, &[]).await;
    sleep(EXPIRY).await;
    let [leader, follower, last] = world.roles();
    world.freeze(leader);
    world.freeze(follower);
    for node in [last, CLIENT] {
        let (all, time) = timed(join_all((0..20).map(|_| diagnose(&world, node)))).await;
        assert!(time < Duration::from_secs(5), "{time:?}");
        assert!(all.iter().all(|diagnosis| Arc::ptr_eq(diagnosis, &all[0])));
        let codes: Vec<&str> = all[0].findings.iter().map(|finding| &*finding.code).collect();
        assert_eq!(codes, ["no-leader", "server-unreachable", "server-unreachable"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_short_pause_of_the_leader_or_a_follower_is_no_finding() {
    let world = World::start().await;
    prepare(&world).await;
    until_found(&world, CLIENT, &[]).await;
    for pause_ms in [900, 1_700, 2_100] {
        for role in [0, 1] {
            sleep(EXPIRY).await;
            let server = world.roles()[role];
            world.freeze(server);
            let thaw = async {
                sleep(Duration::from_millis(pause_ms)).await;
                world.thaw(server);
            };
            let (diagnosis, ()) = tokio::join!(diagnose(&world, CLIENT), thaw);
            assert_eq!(diagnosis.findings, [], "{server} for {pause_ms} ms");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_finding_keeps_its_time_until_it_is_gone() {
    let world = World::start().await;
    prepare(&world).await;
    let follower = world.roles()[1];
    let mut earlier_ms = 0;
    for _ in 0..2 {
        until_found(&world, CLIENT, &[]).await;
        world.freeze(follower);
        until_found(&world, CLIENT, &[Code::NoFailureTolerance, Code::ServerUnreachable]).await;
        let since_ms = diagnose(&world, CLIENT).await.findings[1].since_ms.unwrap();
        sleep(EXPIRY).await;
        let later = diagnose(&world, CLIENT).await;
        assert_eq!(later.findings[1].since_ms, Some(since_ms));
        assert!(earlier_ms < since_ms && since_ms < later.examined_at_ms);
        sleep(Duration::from_mins(11)).await;
        let after_pause = diagnose(&world, CLIENT).await;
        earlier_ms = after_pause.examined_at_ms;
        assert!(after_pause.findings.iter().all(|finding| finding.since_ms == Some(earlier_ms)));
        world.thaw(follower);
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_probes_only_members_of_its_pool() {
    let world = World::start().await;
    prepare(&world).await;
    for (agent, paths) in [("n5", 3), ("10.0.0.5", 2), ("10.0.0.5:8301", 2)] {
        let probed = world.node(1).call(calls::probe_paths(Some(agent.into()))).await.expect("it probes");
        assert_eq!(probed.len(), paths, "{agent}");
    }
}
