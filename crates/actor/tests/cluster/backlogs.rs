//! Mailboxes and stashes move with their actors.

use std::sync::Arc;

use futures_util::future::join_all;
use quorate_actor::cluster::{Cluster, LocalAffinity, Placing};
use quorate_actor::{Mailbox, Overflow, SendError};
use tokio::time::sleep;

use crate::cluster::members::{node, until};
use crate::cluster::workers::{Job, LONG, SECOND, Start, count, give, setup, worker};

async fn exit(member: &Cluster) {
    member.leave().await.unwrap();
    member.remote().shutdown().await;
}

#[tokio::test(start_paused = true)]
async fn a_join_moves_full_mailboxes_in_order() {
    let (world, shop) = setup();
    let a = shop.join(&world).await;
    join_all((0..16).map(|it| give(&a, it, 0..1_000))).await;
    let b = shop.join(&world).await;
    join_all((0..16).map(|it| give(&a, it, 1_000..1_010))).await;
    assert_eq!(join_all((0..16).map(|it| count(&a, it))).await, [1_010; 16]);
    (0..16).for_each(|it| shop.assert_done(it, 1_010));
    assert!(!b.activations().is_empty());
}

#[tokio::test(start_paused = true)]
async fn an_ask_in_the_mailbox_is_answered_after_two_members_have_come_and_gone() {
    let (world, shop) = setup();
    let (a, client) = (shop.join(&world).await, world.client().await);
    count(&client, 0).await;
    give(&client, 0, 0..900).await;
    (0..30).for_each(|_| worker(&client, 0).try_tell(Job::Sleep(SECOND)).unwrap());
    let answer = worker(&client, 0).ask(Job::Count).timeout(LONG);
    let b = shop.join(&world).await;
    exit(&a).await;
    let _c = shop.join(&world).await;
    exit(&b).await;
    assert_eq!(answer.await, Ok(900));
    shop.assert_done(0, 900);
}

#[tokio::test(start_paused = true)]
async fn senders_that_fill_every_queue_keep_their_order_through_moves() {
    let (world, shop) = setup();
    let (a, client) = (shop.join(&world).await, world.client().await);
    let churn = async {
        sleep(SECOND).await;
        let b = shop.join(&world).await;
        a.leave().await.unwrap();
        b
    };
    let ((), (), b) = tokio::join!(give(&client, 0, 0..9_000), give(&a, 1, 0..3_000), churn);
    count(&client, 0).await;
    count(&b, 1).await;
    shop.assert_done(0, 9_000);
    shop.assert_done(1, 3_000);
}

#[tokio::test(start_paused = true)]
async fn a_stash_moves_to_where_the_placement_says_even_if_it_exceeds_the_mailbox() {
    let (world, shop) = setup();
    let not_at_home = |placing: &Placing<'_>| (placing.home + 1) % placing.candidates.len();
    let kind = || shop.kind().placement(not_at_home).props(|it| it.mailbox(Mailbox::bounded(2, Overflow::Fail)));
    let join = async || world.member().await.kind(kind()).start().await.unwrap();
    let a = join().await;
    for job in [Job::Stash].into_iter().chain((0..20).map(Job::Do)) {
        worker(&a, 0).tell(job).await.unwrap();
        sleep(SECOND / 100).await;
    }
    let others = [join().await, join().await];
    exit(&a).await;
    assert_eq!(count(&others[0], 0).await, 20);
    shop.assert_done(0, 20);
    let host = others.iter().find(|it| !it.activations().is_empty()).unwrap();
    assert_ne!(host.home("worker", "0").unwrap().node, node(host));
}

#[tokio::test(start_paused = true)]
async fn a_moving_actor_finishes_a_long_handler_and_can_send_to_itself() {
    let (world, shop) = setup();
    let a = shop.join(&world).await;
    for job in [Job::Sleep(2 * SECOND), Job::Defer(0), Job::Sleep(15 * SECOND)] {
        worker(&a, 0).tell(job).await.unwrap();
    }
    let b = shop.join(&world).await;
    assert_eq!(tokio::join!(exit(&a), count(&b, 0)).1, 1);
}

#[tokio::test(start_paused = true)]
async fn a_singleton_takes_its_mailbox_along() {
    let (world, shop) = setup();
    let join = async || world.member().await.singleton(shop.kind()).start().await.unwrap();
    let a = join().await;
    (0..1_000).for_each(|it| a.singleton("worker").try_tell(Job::Do(it)).unwrap());
    let b = join().await;
    exit(&a).await;
    assert_eq!(b.singleton("worker").ask(Job::Count).timeout(LONG).await, Ok(1_000));
}

#[tokio::test(start_paused = true)]
async fn the_last_members_work_off_their_mailboxes_before_they_leave() {
    for members in [1, 2] {
        let (world, shop) = setup();
        let (hosts, client) = (join_all((0..members).map(|_| shop.join(&world))).await, world.client().await);
        count(&client, 0).await;
        give(&client, 0, 0..2_000).await;
        join_all(hosts.iter().map(exit)).await;
        shop.assert_done(0, 2_000);
    }
}

#[tokio::test(start_paused = true)]
async fn a_leave_that_loses_messages_says_so_each_time() {
    let (world, shop) = setup();
    let a = shop.join(&world).await;
    worker(&a, 0).tell(Job::Stash).await.unwrap();
    give(&a, 0, 0..3).await;
    for _ in 0..2 {
        let error = a.leave().await.unwrap_err().to_string();
        assert!(["(3 ", "worker/0", "Job.Do", &node(&a)].iter().all(|it| error.contains(it)), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_mailbox_outlasts_an_outage_of_the_provider() {
    let (world, shop) = setup();
    let a = shop.join(&world).await;
    worker(&a, 0).tell(Job::Sleep(LONG)).await.unwrap();
    give(&a, 0, 0..10).await;
    world.provider.cut_off(&node(&a));
    sleep(20 * SECOND).await;
    world.provider.reconnect(&node(&a));
    assert_eq!(count(&a, 0).await, 10);
}

#[tokio::test(start_paused = true)]
async fn a_member_is_freed_when_its_node_shuts_down_without_a_leave() {
    let (world, shop) = setup();
    let a = world.member().await.singleton(shop.kind()).start().await.unwrap();
    a.singleton("worker").ask(Job::Count).await.unwrap();
    a.remote().shutdown().await;
    drop(a);
    until("its kinds are dropped", || Arc::strong_count(&shop) == 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_member_leaves_and_is_freed_when_its_system_shuts_down() {
    let (world, shop) = setup();
    let a = shop.join(&world).await;
    worker(&a, 0).tell(Job::Stash).await.unwrap();
    give(&a, 0, 0..10).await;
    let (_, other_shop) = setup();
    let b = other_shop.join(&world).await;
    a.system().shutdown().await;
    drop(a);
    until("its kinds are dropped", || Arc::strong_count(&shop) == 1).await;
    assert_eq!((count(&b, 0).await, world.provider.view().last_eviction), (10, 0));
}

#[tokio::test(start_paused = true)]
async fn a_successor_waits_for_a_slow_last_hook_and_a_leave_reports_one_that_hangs() {
    for (time, is_saved) in [(15 * SECOND, true), (LONG, false)] {
        let (world, shop) = setup();
        let a = shop.join(&world).await;
        worker(&a, 0).tell(Job::Linger(time)).await.unwrap();
        worker(&a, 0).tell(Job::Stash).await.unwrap();
        give(&a, 0, 0..3).await;
        let b = shop.join(&world).await;
        let (left, count) = tokio::join!(a.leave(), count(&b, 0));
        assert_eq!((left.is_ok(), count), (is_saved, if is_saved { 103 } else { 3 }));
    }
}

#[tokio::test(start_paused = true)]
async fn a_moving_actor_waits_for_the_results_of_its_children() {
    let (world, shop) = setup();
    let a = shop.join(&world).await;
    worker(&a, 0).tell(Job::Delegate(18)).await.unwrap();
    let _b = shop.join(&world).await;
    exit(&a).await;
    shop.assert_done(0, 18);
}

#[tokio::test(start_paused = true)]
async fn a_parent_that_is_busy_when_it_has_to_move_takes_the_results_of_its_children() {
    for (job, results, nap) in
        [(Job::Delegate(18), 18, 1), (Job::Delegate(18), 18, 12), (Job::Outsource(18 * SECOND), 1, 1)]
    {
        let (world, shop) = setup();
        let a = shop.join(&world).await;
        worker(&a, 0).tell(job).await.unwrap();
        (0..8).for_each(|_| worker(&a, 0).try_tell(Job::Sleep(nap * SECOND)).unwrap());
        give(&a, 0, results..30).await;
        let b = shop.join(&world).await;
        exit(&a).await;
        assert_eq!(count(&b, 0).await, 30);
        shop.assert_done(0, 30);
    }
}

#[tokio::test(start_paused = true)]
async fn a_tick_for_an_actor_that_has_moved_is_no_loss() {
    let (world, shop) = setup();
    let a = shop.join(&world).await;
    worker(&a, 0).tell(Job::Tick).await.unwrap();
    worker(&a, 1).tell(Job::Sleep(3 * SECOND)).await.unwrap();
    worker(&a, 0).tell(Job::Linger(SECOND)).await.unwrap();
    let _b = shop.join(&world).await;
    a.leave().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_leave_reports_a_child_that_it_can_not_wait_for() {
    for time in [33 * SECOND, LONG] {
        let (world, shop) = setup();
        let a = shop.join(&world).await;
        worker(&a, 0).tell(Job::Outsource(time)).await.unwrap();
        let _b = shop.join(&world).await;
        a.leave().await.unwrap_err();
    }
}

#[tokio::test(start_paused = true)]
async fn an_evicted_member_passes_on_its_tells_but_not_the_asks_that_have_failed() {
    for (is_leaving, later) in [(false, 0), (false, 5), (true, 5)] {
        let (world, shop) = setup();
        let kind = || shop.kind().placement(LocalAffinity);
        let a = world.member().await.kind(kind()).start().await.unwrap();
        give(&a, 0, 0..500).await;
        let b = world.member().await.kind(kind()).start().await.unwrap();
        let ask = worker(&b, 0).ask(Job::Fail).timeout(LONG);
        sleep(SECOND).await;
        world.provider.cut_off(&node(&a));
        assert_eq!(ask.await, Err(SendError::ConnectionLost.into()));
        give(&b, 0, 500..500 + later).await;
        world.provider.reconnect(&node(&a));
        if is_leaving {
            a.leave().await.unwrap();
        } else {
            until("it is back", || b.membership().view().members.len() == 2).await;
        }
        assert_eq!(count(&b, 0).await, 500 + later);
        let by_sender: (Vec<_>, Vec<_>) = shop.done(0).into_iter().partition(|job| *job < 500);
        assert_eq!(by_sender, (Vec::from_iter(0..500), Vec::from_iter(500..500 + later)));
        assert_eq!(a.system().metrics().dead_letters, [(SendError::NoRoute, 1)].into());
    }
}

#[tokio::test(start_paused = true)]
async fn what_was_accepted_during_a_move_enters_a_mailbox_that_fails_when_full() {
    let (world, shop) = setup();
    let kind = || shop.kind().props(|it| it.mailbox(Mailbox::bounded(2, Overflow::Fail)));
    let a = world.member().await.kind(kind()).start().await.unwrap();
    worker(&a, 0).tell(Job::Sleep(3 * SECOND)).await.unwrap();
    let _b = world.member().await.kind(kind()).start().await.unwrap();
    let left = a.leave();
    sleep(SECOND).await;
    give(&a, 0, 0..20).await;
    left.await.unwrap();
    shop.assert_done(0, 20);
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_hands_over_the_mailbox_of_an_actor_that_hangs() {
    let (world, shop) = setup();
    let a = shop.join(&world).await;
    worker(&a, 0).tell(Job::Sleep(LONG)).await.unwrap();
    give(&a, 0, 0..3).await;
    let b = shop.join(&world).await;
    a.system().shutdown().await;
    a.remote().shutdown().await;
    assert_eq!(count(&b, 0).await, 3);
}

#[tokio::test(start_paused = true)]
async fn the_shutdown_of_the_last_member_waits_for_the_next_activation() {
    let (world, shop) = setup();
    let a = shop.join(&world).await;
    shop.set_start(Start::Fails);
    give(&a, 0, 0..3).await;
    sleep(SECOND).await;
    shop.set_start(Start::Works);
    a.system().shutdown().await;
    shop.assert_done(0, 3);
}
