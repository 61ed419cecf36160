//! What becomes of virtual actors when members come and go.

use std::cell::Cell;
use std::time::Duration;

use quorate_actor::cluster::gossip::Gossip;
use quorate_actor::cluster::{Kind, LocalAffinity};

use crate::cluster::members::{Count, Counter, World, at_home_on, counter, locate, node, tick, until};

async fn joins_and_leaves_lose_nothing(kind: fn(&World) -> Kind<Counter>) {
    let world = World::default();
    let (a, b) = (world.join(kind(&world)).await, world.join(kind(&world)).await);
    let (client, is_over) = (world.client().await, Cell::new(false));
    let load = async {
        let mut sent = 0;
        while !is_over.get() {
            for identity in (0..100).map(|it| it.to_string()) {
                counter(&client, &identity).tell(Count::Add(sent)).await.unwrap();
                sent += 1;
            }
            locate(&client, &(sent / 100 % 100).to_string()).await;
            tick().await;
        }
        sent
    };
    let churn = async {
        until("the load runs", || world.added() > 0).await;
        let c = world.join(kind(&world)).await;
        let (left, also_left) = tokio::join!(a.leave(), b.leave());
        left.and(also_left).unwrap();
        assert!(a.activations().is_empty() && b.activations().is_empty());
        is_over.set(true);
        c
    };
    let (sent, last) = tokio::join!(load, churn);
    until("all have arrived", || world.added() as u64 == sent).await;
    assert!((0..100).all(|it| world.record(&it.to_string()).added.is_sorted()));
    assert_eq!(last.activations().len(), 100);
    assert_eq!(world.provider.view().last_eviction, 0);
    world.assert_single_activations();
}

#[tokio::test(start_paused = true)]
async fn joins_and_leaves_lose_no_message() {
    joins_and_leaves_lose_nothing(World::counters).await;
}

#[tokio::test(start_paused = true)]
async fn joins_and_leaves_lose_no_message_to_placed_actors() {
    joins_and_leaves_lose_nothing(|world| world.counters().placement(LocalAffinity)).await;
}

#[tokio::test(start_paused = true)]
async fn a_join_moves_only_the_newcomers_share() {
    let world = World::default();
    let a = world.join(world.counters()).await;
    for identity in 0..100 {
        locate(&a, &identity.to_string()).await;
    }
    let b = world.join(world.counters()).await;
    world.agree(&[&a, &b]).await;
    for identity in (0..100).map(|it| it.to_string()) {
        let has_moved = locate(&a, &identity).await == node(&b);
        assert_eq!(world.record(&identity).epochs.len(), 1 + usize::from(has_moved));
    }
    world.assert_single_activations();
}

#[tokio::test(start_paused = true)]
async fn a_member_without_a_lease_stops_its_actors_before_they_start_elsewhere() {
    let world = World::default();
    let (a, b) = (world.join(world.counters()).await, world.join(world.counters()).await);
    world.agree(&[&a, &b]).await;
    let identity = at_home_on(&b);
    assert_eq!(locate(&a, &identity).await, node(&b));

    world.provider.cut_off(&node(&b));
    until("it is killed", || !world.record(&identity).is_alive).await;
    until("its member is evicted", || a.home("counter", &identity).unwrap().node == node(&a)).await;
    assert_eq!(locate(&a, &identity).await, node(&a));

    world.provider.reconnect(&node(&b));
    until("its member is back", || a.home("counter", &identity).unwrap().node == node(&b)).await;
    assert_eq!(locate(&a, &identity).await, node(&b));
    world.assert_single_activations();
}

#[tokio::test(start_paused = true)]
async fn an_actor_that_hangs_is_killed_when_it_has_to_move() {
    let world = World::default();
    let a = world.member().await.kind(world.counters().hang_timeout(Duration::from_millis(200)));
    let a = a.start().await.unwrap();
    counter(&a, "stuck").ask(Count::Hang).await.unwrap();
    counter(&a, "stuck").tell(Count::Add(1)).await.unwrap();
    let b = world.join(world.counters()).await;
    let error = a.leave().await.unwrap_err().to_string();
    assert!(error.contains("counter/stuck was killed in a handler, because it hung"), "{error}");
    assert_eq!(locate(&b, "stuck").await, node(&b));
    assert_eq!(world.record("stuck").added, [1]);
    world.assert_single_activations();
}

#[tokio::test(start_paused = true)]
async fn a_clean_leave_makes_no_dead_letters() {
    let world = World::default();
    let (a, b) = (world.join(world.counters()).await, world.join(world.counters()).await);
    world.agree(&[&a, &b]).await;
    let (identity, gossip) = (at_home_on(&b), Gossip::start(a.membership()).unwrap());
    locate(&a, &identity).await;
    gossip.insert("load", &1).unwrap();
    b.leave().await.unwrap();
    locate(&a, &identity).await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    b.remote().shutdown().await;
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!([a, b].map(|it| it.system().metrics().dead_letters), [[].into(), [].into()]);
}
