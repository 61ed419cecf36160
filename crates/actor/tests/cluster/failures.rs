//! Virtual actors that fail, hang, or are fenced off.

use futures_util::future::join_all;
use quorate_actor::cluster::Placing;
use quorate_actor::cluster::membership::Settings;
use quorate_actor::persistence::{Change, Journal as _, PersistenceError};
use quorate_actor::{AskError, Epoch, SendError, Strategy};
use tokio::time::sleep;

use crate::cluster::members::{Count, World, counter, node};
use crate::cluster::workers::{Job, LONG, SECOND, Start, count, give, setup, worker};

#[tokio::test(start_paused = true)]
async fn failing_requests_and_stops_do_not_discard_what_follows() {
    let (world, shop) = setup();
    let (_a, client) = (shop.join(&world).await, world.client().await);
    let failing = join_all((0..50).map(|_| worker(&client, 0).ask(Job::Fail)));
    give(&client, 0, 0..50).await;
    worker(&client, 0).tell(Job::Stop).await.unwrap();
    give(&client, 0, 50..100).await;
    assert_eq!(count(&client, 0).await, 100);
    assert_eq!(failing.await, vec![Err(AskError::Unanswered); 50]);
    shop.assert_done(0, 100);
}

#[tokio::test(start_paused = true)]
async fn a_failed_start_reaches_the_asker_and_tells_wait_for_the_next() {
    for start in [Start::Fails, Start::FailsSlowly, Start::DefersAndFails] {
        let (world, shop) = setup();
        let (a, client) = (shop.join(&world).await, world.client().await);
        shop.set_start(start);
        give(&client, 0, 0..5).await;
        for asker in [&client, &a] {
            let error = worker(asker, 0).ask(Job::Count).await.unwrap_err().to_string();
            assert!(
                ["worker/0", "Worker", &node(&a), "database is away"].iter().all(|it| error.contains(it)),
                "{error}"
            );
            sleep(20 * SECOND).await;
        }
        shop.set_start(Start::Works);
        assert_eq!(count(&client, 0).await, 5);
    }
}

#[tokio::test(start_paused = true)]
async fn an_actor_that_never_takes_a_message_is_not_activated_for_ever() {
    for (start, time) in [(Start::Fails, 3_700 * SECOND), (Start::Stops, SECOND)] {
        let (world, shop) = setup();
        // So that an hour has few events.
        let settings = Settings { lease: LONG, suspect_after: LONG, ..Settings::default() };
        let a = world.member().await.settings(settings).kind(shop.kind()).start().await.unwrap();
        shop.set_start(start);
        give(&a, 0, 0..5).await;
        sleep(time).await;
        assert_eq!(a.system().metrics().dead_letters.get(&SendError::Stopped), Some(&5));
        assert!(a.activations().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn an_actor_that_hangs_in_started_is_replaced() {
    let (world, shop) = setup();
    let a = shop.join(&world).await;
    shop.set_start(Start::Hangs);
    give(&a, 0, 0..5).await;
    let error = worker(&a, 0).ask(Job::Count).timeout(60 * SECOND).await.unwrap_err().to_string();
    assert!(error.contains("did not start within 30s"), "{error}");
    shop.set_start(Start::Works);
    assert_eq!(count(&a, 0).await, 5);
}

#[tokio::test(start_paused = true)]
async fn an_actor_that_hangs_in_a_handler_is_replaced_once_a_message_waits() {
    let (world, shop) = setup();
    let a = shop.join(&world).await;
    worker(&a, 0).tell(Job::Sleep(LONG)).await.unwrap();
    sleep(40 * SECOND).await;
    assert_eq!(a.activations().len(), 1);
    give(&a, 0, 0..5).await;
    assert_eq!(worker(&a, 0).ask(Job::Count).await, Ok(5));
}

#[tokio::test(start_paused = true)]
async fn an_actor_that_is_busy_or_backs_off_does_not_hang() {
    let (world, shop) = setup();
    let patient = || Strategy::one_for_one().backoff(60 * SECOND, 60 * SECOND);
    let a = world.member().await.kind(shop.kind().props(move |it| it.supervised(patient()))).start().await.unwrap();
    worker(&a, 0).ask(Job::Fail).await.unwrap_err();
    let epoch = a.activations()[0].epoch;
    (0..3).for_each(|_| worker(&a, 0).try_tell(Job::Sleep(25 * SECOND)).unwrap());
    count(&a, 0).await;
    assert_eq!(a.activations()[0].epoch, epoch);
}

#[tokio::test(start_paused = true)]
async fn a_kill_from_a_different_member_overtakes_a_full_mailbox() {
    let (world, shop) = setup();
    let (_a, client) = (shop.join(&world).await, world.client().await);
    worker(&client, 0).tell(Job::Sleep(LONG)).await.unwrap();
    give(&client, 0, 0..1_100).await;
    sleep(SECOND).await;
    worker(&client, 0).pid().kill();
    assert_eq!(worker(&client, 0).ask(Job::Count).timeout(20 * SECOND).await, Ok(1_100));
    shop.assert_done(0, 1_100);
}

#[tokio::test(start_paused = true)]
async fn a_journal_from_a_different_provider_opens_and_fences_off_its_old_writers() {
    let (world, shop) = setup();
    let old = |identity| Epoch { view: 1_798_318_659_324 + 1_000 * identity, serial: 1 };
    for identity in 0..8 {
        shop.journal.write(&identity.to_string(), old(identity), 0, Change::Replace(b"7".into())).await.unwrap();
    }
    let (a, _b) = (shop.join(&world).await, shop.join(&world).await);
    for identity in 0..8 {
        give(&a, identity, 0..2).await;
        assert_eq!(worker(&a, identity).ask(Job::Count).await, Ok(9));
        let late = shop.journal.open(&identity.to_string(), old(identity)).await;
        assert!(matches!(late, Err(PersistenceError::Fenced { .. })));
    }
}

#[tokio::test(start_paused = true)]
async fn a_fence_that_no_epoch_can_pass_is_reported() {
    let (world, shop) = setup();
    shop.journal.open("0", Epoch { view: u64::MAX, serial: 0 }).await.unwrap();
    let a = shop.join(&world).await;
    let error = worker(&a, 0).ask(Job::Count).await.unwrap_err().to_string();
    assert!(error.contains(&u64::MAX.to_string()), "{error}");
    assert_eq!(count(&a, 1).await, 0);
}

#[tokio::test(start_paused = true)]
async fn an_actor_that_waits_for_room_or_an_answer_does_not_hang() {
    let (world, shop) = setup();
    let a = shop.join(&world).await;
    worker(&a, 0).tell(Job::Feed(3)).await.unwrap();
    let epoch = a.activations()[0].epoch;
    count(&a, 0).await;
    assert_eq!((count(&a, 0).await, a.activations()[0].epoch), (3, epoch));
}

#[tokio::test(start_paused = true)]
async fn by_default_a_handler_that_keeps_running_gets_an_hour_and_one_that_stands_still_two_minutes() {
    let (world, settings) = (World::default(), Settings { lease: LONG, suspect_after: LONG, ..Settings::default() });
    let a = world.member().await.settings(settings).kind(world.counters()).start().await.unwrap();
    let actor = counter(&a, "a");
    for (steps, outcome) in [(30, Ok(())), (400, Err(AskError::Unanswered))] {
        let work = actor.ask(|reply| Count::Work(steps, reply)).timeout(10 * LONG);
        actor.tell(Count::Add(1)).await.unwrap();
        assert_eq!(work.await, outcome);
    }
    actor.ask(Count::Hang).await.unwrap();
    actor.ask(Count::Where).timeout(122 * SECOND).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn tells_that_follow_a_placed_actor_through_many_failed_starts_are_not_given_up() {
    let (world, shop) = setup();
    let not_at_home = |placing: &Placing<'_>| (placing.home + 1) % placing.candidates.len();
    let kind = || shop.kind().placement(not_at_home).props(|it| it.supervised(Strategy::one_for_one().limit(0, LONG)));
    let join = async || world.member().await.kind(kind()).start().await.unwrap();
    let (a, _b) = (join().await, join().await);
    shop.set_start(Start::Fails);
    for job in 0..20 {
        give(&a, 0, job..job + 1).await;
        sleep(SECOND).await;
    }
    shop.set_start(Start::Works);
    assert_eq!(count(&a, 0).await, 20);
    shop.assert_done(0, 20);
}
