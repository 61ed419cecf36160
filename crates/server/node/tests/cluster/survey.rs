//! The doctor's survey: what one agent learns about the others, and what that costs.

use std::iter::{empty, once};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use quorate_doctor::Code;
use quorate_node::{AgentSetup, Subject, entry_digests};
use quorate_protocol::{Caller, Consistency, calls};
use quorate_state::{FORMAT_BASELINE, Node, Operation, Registration, Service};
use tokio::time::sleep;

use crate::cluster::doctor::{EXPIRY, diagnose, prepare, setup, until_found};
use crate::cluster::world::*;

const ASKER: u8 = 4;
const OTHER: u8 = 5;

fn web(port: i64) -> Service {
    Service { id: "web".into(), name: "web".into(), port, ..Service::default() }
}

/// Writes `web` into the catalog, on the node of [`OTHER`].
async fn register(world: &World, port: i64) {
    let node = Node { name: format!("n{OTHER}"), ..Node::default() };
    let registration =
        Registration { node, service: Some(web(port)), skip_node_update: true, ..Registration::default() };
    world.propose(1, Operation::Register(registration.into())).await;
}

/// Prepares a world in which the agent [`OTHER`] has `web`, at the port that `port` returns at each check-in.
async fn with_web(port: impl Fn() -> i64 + Send + Sync + 'static) -> World {
    let world = World::start().await;
    let entries = Arc::new(move || entry_digests(&ip(OTHER).to_string(), once(&web(port())), empty()));
    world.node(OTHER).set_agent_setup(AgentSetup { entries, ..setup(OTHER) });
    prepare(&world).await;
    let is_listed = async || {
        let nodes = calls::read(quorate_protocol::Query::NodeEntries("n5".into()), Consistency::Default);
        world.node(1).call(nodes).await.is_ok_and(|it| it.content().node_entries().is_ok_and(|it| it.node.is_some()))
    };
    until("the leader has registered the agent", is_listed).await;
    register(&world, 80).await;
    world
}

#[tokio::test(start_paused = true)]
async fn every_agent_learns_that_the_catalog_differs_from_one_of_them() {
    let world = with_web(|| 80).await;
    until_found(&world, ASKER, &[]).await;
    register(&world, 81).await;
    sleep(EXPIRY).await;
    for node in SERVERS.into_iter().chain(CLIENTS) {
        let diagnosis = diagnose(&world, node).await;
        let [finding] = &diagnosis.findings[..] else { panic!("{diagnosis:?}") };
        assert!(finding.is(Code::CatalogDiffers) && finding.nodes == ["n5"], "{finding:?}");
        assert_eq!(diagnosis.other_agents, if CLIENTS.contains(&node) { 1 } else { 2 });
    }
}

#[tokio::test(start_paused = true)]
async fn changes_on_their_way_are_no_finding() {
    let port = Arc::new(AtomicI64::new(80));
    let read = port.clone();
    let world = with_web(move || read.load(Ordering::Relaxed)).await;
    let reads = world.node(ASKER).reads();
    let caller = Caller::anonymous();
    let view = reads.subject_view(&caller, Consistency::STALE).await.unwrap();
    reads.complete(view, Consistency::STALE, vec![Subject::service("web")]).await.unwrap();
    // The catalog is always one change behind the agent.
    let churn = async {
        loop {
            register(&world, port.fetch_add(1, Ordering::Relaxed)).await;
            sleep(Duration::from_millis(100)).await;
        }
    };
    let examine = async {
        for _ in 0..3 {
            sleep(EXPIRY).await;
            assert_eq!(diagnose(&world, ASKER).await.findings, []);
        }
    };
    tokio::select! {
        biased;
        () = examine => {}
        () = churn => {}
    }
}

#[tokio::test(start_paused = true)]
async fn all_callers_of_all_agents_share_one_check_in() {
    let check_ins = Arc::new(AtomicI64::new(0));
    let counted = check_ins.clone();
    let world = with_web(move || {
        counted.fetch_add(1, Ordering::Relaxed);
        80
    })
    .await;
    sleep(Duration::from_secs(30)).await;
    assert_eq!(check_ins.load(Ordering::Relaxed), 0, "nobody has asked");
    let nodes = SERVERS.into_iter().chain(CLIENTS).cycle().take(50);
    let (all, time) = timed(join_all(nodes.map(|node| diagnose(&world, node)))).await;
    assert!(all.iter().all(|diagnosis| diagnosis.findings.is_empty()), "{all:?}");
    assert!(time < Duration::from_millis(500), "{time:?}");
    assert_eq!(check_ins.load(Ordering::Relaxed), 1);
}

#[tokio::test(start_paused = true)]
async fn a_frozen_agent_is_listed_before_and_after_gossip_notices() {
    let world = World::start().await;
    prepare(&world).await;
    until_found(&world, ASKER, &[]).await;
    sleep(EXPIRY).await;
    world.freeze(OTHER);
    let diagnosis = diagnose(&world, ASKER).await;
    let [finding] = &diagnosis.findings[..] else { panic!("{diagnosis:?}") };
    assert!(finding.is(Code::NotExamined) && finding.nodes == ["n5"], "{finding:?}");
    until_found(&world, ASKER, &[Code::AgentUnreachable]).await;
    world.thaw(OTHER);
    until_found(&world, ASKER, &[]).await;
}

#[tokio::test(start_paused = true)]
async fn an_agent_of_the_last_release_is_listed_as_not_examined() {
    let world = World::start_with(|config, _| {
        config.format_of_new_cluster = FORMAT_BASELINE;
        if config.name == "n5" {
            config.format_newest = FORMAT_BASELINE;
        }
    })
    .await;
    prepare(&world).await;
    sleep(EXPIRY).await;
    let diagnosis = diagnose(&world, ASKER).await;
    assert_eq!(diagnosis.findings[0].message, "Could not examine n5: that takes a later release.", "{diagnosis:?}");
}
