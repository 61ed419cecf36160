//! Queries that wait for a change.

use std::time::Duration;

use futures_util::future::join_all;
use quorate_fakes::Weather;
use quorate_protocol::{Answer, Ask, Consistency, FilterText, NodeMeta, Query};
use quorate_state::{Check, KeyOperation, KeyVerb, Node, Operation, Registration, Service};

use crate::cluster::world::*;

const LONG: Duration = Duration::from_secs(300);

fn key() -> Ask {
    now(Query::Key("a".into()), Consistency::Default)
}

#[tokio::test(start_paused = true)]
async fn identical_ones_share_one_at_a_server_and_keep_their_deadlines() {
    let world = World::start().await;
    world.write(4, "a", "1").await.unwrap();
    let seen = world.ask(4, key()).await.unwrap().answer.index;
    let waits = join_all((0..20).map(|_| world.ask(4, newer(key(), seen, LONG))));
    let impatient = timed(world.ask(4, newer(key(), seen, Duration::from_secs(5))));
    let write = async {
        tokio::time::sleep(Duration::from_secs(10)).await;
        assert_eq!(SERVERS.map(|server| world.waits_at(server)).iter().sum::<u64>(), 1);
        world.write(5, "a", "2").await.unwrap();
    };
    let (answers, (early, waited), ()) = tokio::join!(waits, impatient, write);
    for answered in answers {
        let answer = answered.unwrap().answer;
        assert!(answer.index > seen && matches!(&answer.answer, Answer::Key(Some(entry)) if &*entry.value == b"2"));
    }
    assert_eq!(early.unwrap().answer.index, seen);
    assert_eq!(waited.as_secs(), 5);
    until("nothing waits", async || SERVERS.iter().all(|server| world.waits_at(*server) == 0)).await;
}

#[tokio::test(start_paused = true)]
async fn quiet_servers_know_that_their_leader_is_there() {
    let world = World::start().await;
    world.write(4, "a", "1").await.unwrap();
    let seen = world.ask(4, key()).await.unwrap().answer.index;
    let minute = Duration::from_secs(60);
    for server in SERVERS {
        let (answered, waited) = timed(world.ask(server, newer(key(), seen, minute))).await;
        assert_eq!((answered.unwrap().answer.index, waited.as_secs()), (seen, 60), "nothing has changed");
        let stale = world.ask(server, now(Query::Key("a".into()), Consistency::STALE)).await.unwrap();
        assert!(stale.freshness.known_leader && stale.freshness.last_contact_ms < 500, "{:?}", stale.freshness);
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_server_is_replaced_unnoticed() {
    let world = World::start().await;
    world.write(4, "a", "1").await.unwrap();
    let seen = world.ask(4, key()).await.unwrap().answer.index;
    let wait = timed(world.ask(4, newer(key(), seen, LONG)));
    let harm = async {
        let there = || SERVERS.into_iter().find(|server| world.waits_at(*server) == 1);
        until("it waits at a server", async || there().is_some()).await;
        let first = there().unwrap();
        world.kill(first);
        let moved = || SERVERS.into_iter().any(|server| server != first && world.waits_at(server) == 1);
        until("it waits at another one", async || moved()).await;
        until("there is a leader", async || world.write(5, "a", "2").await.is_ok()).await;
    };
    let ((answered, waited), ()) = tokio::join!(wait, harm);
    assert!(answered.unwrap().answer.index > seen && waited < Duration::from_secs(5), "{waited:?}");
}

#[tokio::test(start_paused = true)]
async fn an_answer_has_everything_that_was_acknowledged_before_the_query() {
    let world = World::start().await;
    // So an answer to an earlier query is often still in flight.
    world.set_weather(Weather { slow_per_mille: 300, slow_ms: 50, ..Weather::FAIR });
    for round in 0..50 {
        let seen = world.ask(4, key()).await.unwrap().answer.index;
        let earlier = world.ask(4, newer(key(), seen, LONG));
        let later = async {
            for value in ["first", "second"] {
                world.write(5, "a", &format!("{value} {round}")).await.unwrap();
            }
            world.ask(4, newer(key(), seen, LONG)).await
        };
        let (_, later) = tokio::join!(earlier, later);
        let Answer::Key(Some(entry)) = &later.unwrap().answer.answer else { panic!("the key exists") };
        assert_eq!(String::from_utf8_lossy(&entry.value), format!("second {round}"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_stale_answer_is_never_older_than_the_one_that_its_client_has() {
    let world = World::start().await;
    world.write(4, "a", "1").await.unwrap();
    let follower = SERVERS.into_iter().find(|server| *server != world.leader()).unwrap();
    let others: Vec<u8> = (1..=5).filter(|number| *number != follower).collect();
    world.cut(follower, &others);
    until("there is a new value", async || world.write(5, "a", "2").await.is_ok()).await;
    let seen = world.ask(5, key()).await.unwrap().answer.index;
    let stale = Ask { consistency: Consistency::STALE, ..key() };
    assert!(world.ask(follower, stale.clone()).await.unwrap().answer.index < seen, "it knows only the first one");
    // The client moves to the server that is cut off, which ends all waits when it loses its leader.
    let moved = world.ask(follower, newer(stale, seen, LONG)).await;
    assert!(moved.is_err(), "{moved:?}");
}

#[tokio::test(start_paused = true)]
async fn a_key_that_came_and_went_in_one_batch_is_news_to_a_client_that_saw_it_elsewhere() {
    let world = World::start().await;
    let [leader, follower, other] = world.roles();
    let keys = || now(Query::Keys("a".into()), Consistency::STALE);
    let index_at = async |node| world.ask(node, keys()).await.unwrap().answer.index;
    // The follower keeps following the query after this wait.
    world.ask(follower, newer(keys(), index_at(follower).await, Duration::from_millis(1))).await.unwrap();
    world.cut(follower, &[leader, other]);
    // The first entry may already be in flight alone.
    world.write(leader, "b", "1").await.unwrap();
    world.write(leader, "a", "1").await.unwrap();
    let seen = index_at(leader).await;
    world.node(leader).propose(Operation::Key(KeyOperation { key: "a".into(), verb: KeyVerb::Delete })).await.unwrap();
    world.mend();
    until("the follower has caught up", async || index_at(follower).await > seen).await;
    let (answered, waited) = timed(world.ask(follower, newer(keys(), seen, LONG))).await;
    assert!(answered.unwrap().answer.index > seen && waited.is_zero(), "{waited:?}");
}

#[tokio::test(start_paused = true)]
async fn the_check_of_a_renamed_instance_follows_the_metadata_of_its_node() {
    let world = World::start().await;
    let in_rack = |rack: &str| [("rack".to_owned(), rack.to_owned())].into();
    let register = async |rack, name: &str, checks| {
        let node = Node { name: "n".into(), address: "10.1.0.1".into(), meta: in_rack(rack), ..Node::default() };
        let service = Some(Service { id: "x".into(), name: name.into(), ..Service::default() });
        let registration = Registration { node, service, checks, ..Registration::default() };
        world.propose(1, Operation::Register(Box::new(registration))).await;
    };
    let check = Check { node: "n".into(), id: "c".into(), service_id: "x".into(), ..Check::default() };
    register("1", "web", vec![check]).await;
    register("1", "api", Vec::new()).await;
    let meta = NodeMeta(in_rack("1"));
    let filter = FilterText::default();
    let checks = now(Query::ServiceChecks { service: "web".into(), meta, filter }, Consistency::Default);
    let before = world.ask(1, checks.clone()).await.unwrap().answer;
    register("2", "api", Vec::new()).await;
    let after = world.ask(1, checks).await.unwrap().answer;
    assert_eq!((before.answer.entries(), after.answer.entries()), (1, 0));
    assert!(after.index > before.index);
}

#[tokio::test(start_paused = true)]
async fn a_stale_wait_leaves_a_server_that_is_cut_off_from_the_others() {
    for lost in SERVERS {
        let world = World::start().await;
        world.write(4, "a", "1").await.unwrap();
        let seen = world.ask(4, key()).await.unwrap().answer.index;
        // A server that lacks what the client has seen would refuse the wait by itself.
        for server in SERVERS {
            world.read(server, "a").await.unwrap();
        }
        let wait = timed(world.ask(4, newer(Ask { consistency: Consistency::STALE, ..key() }, seen, LONG)));
        let harm = async {
            until("it is parked", async || SERVERS.into_iter().any(|server| world.waits_at(server) > 0)).await;
            world.cut(lost, &SERVERS);
            until("there is a new value", async || world.write(lost % 3 + 1, "a", "2").await.is_ok()).await;
        };
        let ((answered, waited), ()) = tokio::join!(wait, harm);
        assert!(answered.unwrap().answer.index > seen && waited < Duration::from_secs(10), "{waited:?}");
    }
}
