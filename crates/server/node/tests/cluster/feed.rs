//! What many or large subscriptions cost a server.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_base::Account;
use quorate_base::metrics::Registry;
use quorate_protocol::feed::{Batch, Cursor, Subscription};
use quorate_protocol::{
    Answered, Ask, Body, Consistency, FilterText, HealthQuery, Query, Refusal, Request, Tags, Wait,
};
use quorate_state::{KeyOperation, KeyValue, KeyVerb, Node, Operation, Registration, Service, TxnOperation};
use tokio::time::sleep;

use crate::cluster::world::*;

async fn batch(world: &World, lists: Vec<Query>, cursor: Option<Cursor>) -> Batch {
    let query = Subscription::new(lists).unwrap().after(cursor);
    let ask = Ask { wait: Some(Wait::for_batch(Duration::from_secs(3))), ..now(query, Consistency::Default) };
    world.ask(world.leader(), ask).await.unwrap().content().batch().unwrap().clone()
}

async fn set(world: &World, keys: impl Iterator<Item = String>) {
    let verb = KeyVerb::Set(KeyValue { value: b"1"[..].into(), flags: 0 });
    let sets = keys.map(|key| TxnOperation::Key(KeyOperation { key: key.as_str().into(), verb: verb.clone() }));
    world.node(world.leader()).propose(Operation::Txn(sets.collect())).await.unwrap();
}

async fn delete(world: &World, prefix: &str) {
    let operation = Operation::Key(KeyOperation { key: prefix.into(), verb: KeyVerb::DeleteTree });
    world.node(world.leader()).propose(operation).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_long_change_reaches_all_subscribers_and_equal_ones_share_it() {
    // More than may wait for a worker.
    const SUBSCRIBERS: u64 = 1_200;
    let world = World::start_with(|config, _| {
        config.parked_max = 10_000;
        config.watches_max = 10_000;
    })
    .await;
    until("it can write", async || world.write(4, "started", "").await.is_ok()).await;
    let evaluated = || world.metric(world.leader(), "quorate.feed.evaluated");
    for kinds in [1, SUBSCRIBERS] {
        for part in 0..3 {
            set(&world, (0..50).map(|number| format!("app/{part}/{number}"))).await;
        }
        let index = batch(&world, vec![Query::Keys("app/".into())], None).await.cursor.index;
        let before = evaluated();
        let subscribers = (0..SUBSCRIBERS).map(|number| {
            let own = Query::Keys(format!("own/{}", number % kinds).as_str().into());
            batch(&world, vec![Query::Keys("app/".into()), own], index.to_string().parse().ok())
        });
        let change = async {
            until("all wait", async || world.waits_at(world.leader()) >= SUBSCRIBERS).await;
            delete(&world, "app/").await;
        };
        let (batches, ()) = tokio::join!(join_all(subscribers), change);
        assert!(batches.iter().all(|batch| batch.patches[0].removed.len() == 150));
        assert_eq!(evaluated() - before, kinds);
    }
}

#[tokio::test(start_paused = true)]
async fn a_large_subscription_is_not_evaluated_for_each_change_that_it_does_not_get() {
    let world = World::start().await;
    let list = |number| HealthQuery {
        service: format!("s{number}").into(),
        tags: Tags::new(["rare"].into_iter()),
        ..HealthQuery::default()
    };
    let lists: Vec<_> = (0..1_000).map(|number| Query::Health(list(number).into())).collect();
    let cursor = batch(&world, lists.clone(), None).await.cursor;
    let changes = async {
        for number in 0..40 {
            let node = Node { name: format!("n{number}"), address: "10.1.0.1".into(), ..Node::default() };
            let service = Some(Service { name: "s0".into(), ..Service::default() });
            let registration = Registration { node, service, ..Registration::default() };
            world.propose(world.leader(), Operation::Register(Box::new(registration))).await;
            sleep(Duration::from_millis(20)).await;
        }
    };
    assert!(tokio::join!(batch(&world, lists, Some(cursor)), changes).0.is_empty());
    assert!(world.metric(world.leader(), "quorate.feed.evaluated") < 10);
}

#[tokio::test(start_paused = true)]
async fn writes_elsewhere_do_not_keep_subscribers_from_sharing_an_answer() {
    let world = World::start().await;
    let leader = world.leader();
    let after = async |cursor| {
        world.write(leader, "other", &format!("{:?}", tokio::time::Instant::now())).await.unwrap();
        let query = Query::Keys("app/".into()).changes_after(cursor).unwrap();
        world.ask(leader, now(query, Consistency::Consistent)).await.unwrap().answer
    };
    world.write(leader, "app/a", "1").await.unwrap();
    let snapshot = after(None).await;
    assert!(Arc::ptr_eq(&snapshot, &after(None).await));
    let first = snapshot.answer.batch().unwrap().cursor;
    let second = after(Some(first)).await.answer.batch().unwrap().cursor;
    assert!(second.index > first.index);

    // A subscriber that starts over gets that snapshot, but no older cursor.
    let reset = after(format!("{}-0-0", second.index).parse().ok()).await;
    assert!(reset.answer.batch().is_ok_and(|batch| batch.is_snapshot && batch.cursor.index >= second.index));

    world.write(leader, "app/a", "2").await.unwrap();
    assert!(Arc::ptr_eq(&after(Some(first)).await, &after(Some(second)).await));
}

#[tokio::test(start_paused = true)]
async fn a_subscriber_without_room_is_refused_before_its_patterns_are_compiled() {
    let account = Account::new(8 << 20, &Registry::default());
    let world = World::start_with(|config, _| config.account = account.clone()).await;
    // The client's share still has room for a wait, but not for a filter.
    let client = Some([10, 9, 0, 1].into());
    let mut held = account.open(client);
    held.add(1 << 20).unwrap();
    // Compiling this pattern would end with a different error.
    let filter = FilterText::new(br#"Node.Node matches "(""#);
    let list = Query::Health(HealthQuery { service: "web".into(), filter, ..HealthQuery::default() }.into());
    let cursor = cursor_after(&world, "app/a").await.index.to_string().parse().ok();
    let wait = Some(Wait::for_batch(Duration::from_secs(3)));
    let ask = Ask { wait, ..now(list.changes_after(cursor).unwrap(), Consistency::Default) };
    let request = Request { client, ..Request::local(Body::Ask(ask)) };
    let reply = world.node(world.leader()).serve(request).await.reply().await;
    assert!(matches!(reply, Err(Refusal::NoRoom(_))), "{reply:?}");
}

/// Waits at the client agent for a change under `app/`.
async fn poll(world: &World, cursor: Cursor, seconds: u64) -> Answered {
    let query = Query::Keys("app/".into()).changes_after(Some(cursor)).unwrap();
    let ask = Ask { wait: Some(Wait::for_batch(Duration::from_secs(seconds))), ..now(query, Consistency::STALE) };
    world.ask(4, ask).await.unwrap()
}

/// The cursor for `app/` after a write to a key.
async fn cursor_after(world: &World, key: &str) -> Cursor {
    until("it can write", async || world.write(4, key, "").await.is_ok()).await;
    let query = Query::Keys("app/".into()).changes_after(None).unwrap();
    let snapshot = world.ask(world.leader(), now(query, Consistency::Default)).await.unwrap();
    batch(world, vec![Query::Keys("app/".into())], Some(snapshot.content().batch().unwrap().cursor)).await.cursor
}

#[tokio::test(start_paused = true)]
async fn subscribers_with_the_same_rows_share_one_wait_at_a_client_agent() {
    let world = World::start().await;
    let behind = cursor_after(&world, "app/a").await;
    let mut cursors = vec![cursor_after(&world, "app/b").await];
    for number in 0..5 {
        cursors.push(cursor_after(&world, &format!("other/{number}")).await);
    }
    let rows = |answered: &Answered| answered.content().batch().unwrap().patches[0].entries();
    let polls = join_all(cursors.iter().zip(60..).map(|(cursor, seconds)| poll(&world, *cursor, seconds)));
    let others = async {
        assert_eq!(rows(&poll(&world, behind, 60).await), 1);
        let started = tokio::time::Instant::now();
        assert_eq!((rows(&poll(&world, cursors[2], 5).await), started.elapsed().as_secs()), (0, 5));
        assert_eq!((1..=3).map(|server| world.waits_at(server)).sum::<u64>(), 1);
        world.write(4, "app/c", "").await.unwrap();
    };
    // The first wait ends early, which must end no other.
    let (short, answers, ()) = tokio::join!(biased; poll(&world, cursors[1], 1), polls, others);
    assert_eq!((rows(&short), rows(&answers[0])), (0, 1));
    assert!(answers.iter().all(|it| it.is_shared && Arc::ptr_eq(&it.answer, &answers[0].answer)));
}
