//! Reads while servers are in trouble.

use std::time::Duration;

use quorate_protocol::{Caller, Consistency, Query};
use tokio::time::sleep;

use crate::cluster::world::*;

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test(start_paused = true)]
async fn every_node_reports_a_lost_majority_within_a_second() {
    for place in 0..2 {
        let world = World::start().await;
        let survivor = world.roles()[place];
        assert!(world.node(survivor).is_in_touch());
        SERVERS.into_iter().filter(|server| *server != survivor).for_each(|server| world.kill(server));
        // A leader's lease has expired by then.
        sleep(SECOND / 5).await;
        let reads = tokio::join!(timed(world.read(survivor, "started")), timed(world.read(4, "started")));
        assert!(reads.0.0.is_err() && reads.0.1 <= SECOND, "{reads:?}");
        assert!(!world.node(survivor).is_in_touch());
        // A client agent first has to find out which machines are silent.
        let (read, took) = timed(world.read(4, "started")).await;
        assert!(read.is_err() && took <= SECOND, "{read:?} after {took:?}, {reads:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn reads_of_followers_do_not_wait_for_a_frozen_leader() {
    let world = World::start().await;
    let [leader, one, other] = world.roles();
    world.freeze(leader);
    sleep(SECOND / 2).await;
    let (reads, took) =
        timed(async { tokio::try_join!(world.read(one, "started"), world.read(other, "started")) }).await;
    assert!(reads.is_ok() && took < SECOND, "{reads:?} after {took:?}");
}

#[tokio::test(start_paused = true)]
async fn a_follower_with_a_full_disk_asks_the_leader_or_else_reports_its_true_age() {
    let world = World::start().await;
    let [leader, full, other] = world.roles();
    sleep(SECOND).await;
    world.fill_disk(full);
    for number in 10..70 {
        world.write(leader, "a", &number.to_string().repeat(50_000)).await.unwrap();
    }
    sleep(5 * SECOND).await;
    let read =
        async |node| world.ask(node, now(Query::Key("a".into()), Consistency::STALE)).await.unwrap().answer.index;
    assert_eq!(read(full).await, read(leader).await);
    assert_eq!(world.node(full).readiness(), Err(quorate_node::Unready::DiskFull));
    assert_eq!(world.node(leader).cluster_health().map(|health| health.failure_tolerance), Some(0));
    world.cut(full, &[leader, other]);
    sleep(SECOND).await;
    let view =
        world.node(full).reads().view_now(&Caller::anonymous(), Consistency::STALE).expect("DNS still has answers");
    assert!(view.about_node("n1").is_some() && view.freshness().last_contact_ms > 5_000, "{:?}", view.freshness());
}

#[tokio::test(start_paused = true)]
async fn a_wait_on_a_server_that_is_cut_off_ends_with_its_max_stale() {
    let world = World::start().await;
    let [_, follower, _] = world.roles();
    sleep(SECOND).await;
    world.cut(follower, &SERVERS);
    sleep(3 * SECOND).await;
    let key = now(Query::Key("a".into()), Consistency::Stale(Some(5 * SECOND)));
    let seen = world.ask(follower, key.clone()).await.unwrap().answer.index;
    let (answer, took) = timed(world.ask(follower, newer(key, seen, 300 * SECOND))).await;
    assert!(answer.is_err() && took < 4 * SECOND, "{answer:?} after {took:?}");
}

#[tokio::test(start_paused = true)]
async fn a_frozen_leader_does_not_take_its_state_for_fresh() {
    let world = World::start().await;
    let leader = world.leader();
    sleep(SECOND).await;
    world.freeze(leader);
    world.cut(leader, &SERVERS);
    sleep(10 * SECOND).await;
    let view = || world.node(leader).reads().view_now(&Caller::anonymous(), Consistency::Stale(Some(5 * SECOND)));
    assert!(view().is_none());
    world.thaw(leader);
    until("it has stepped down", async || !world.node(leader).status().leads()).await;
    assert!(view().is_none());
}

#[tokio::test(start_paused = true)]
async fn a_flood_of_reads_is_queued_and_answered() {
    let world = World::start().await;
    let leader = world.leader();
    let reads = futures_util::future::join_all((0..500).map(|_| world.read(leader, "started"))).await;
    assert!(reads.iter().all(Result::is_ok));
    assert!(world.metric(leader, "quorate.reads.delayed") > 0);
}
