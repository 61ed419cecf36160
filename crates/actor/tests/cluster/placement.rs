//! Actors that run elsewhere than at their homes.

use quorate_actor::cluster::{Cluster, LocalAffinity, Placing};

use crate::cluster::members::{PATIENCE, World, at_home_on, counter, locate, node, tick, until};

async fn near_callers(world: &World) -> Cluster {
    world.join(world.counters().placement(LocalAffinity)).await
}

#[tokio::test(start_paused = true)]
async fn an_actor_starts_at_its_first_caller_and_stays_when_its_home_changes() {
    let world = World::default();
    let (a, b) = (near_callers(&world).await, near_callers(&world).await);
    world.agree(&[&a, &b]).await;
    let identities = || (0..60).map(|it| it.to_string());
    for identity in identities() {
        assert_eq!(locate(&a, &identity).await, node(&a));
    }
    let c = near_callers(&world).await;
    b.leave().await.unwrap();
    for identity in identities() {
        assert_eq!(locate(&c, &identity).await, node(&a));
        assert_eq!(world.record(&identity).epochs.len(), 1);
    }
}

/// Each ask must reach `host`. On a detour each also passes a bystander, which otherwise gets only a few heartbeats.
async fn asks_go_straight(client: &Cluster, identity: &str, host: &Cluster, bystanders: [&Cluster; 2]) -> bool {
    const ASKS: u64 = 200;
    let received = || bystanders.iter().map(|it| it.remote().statistics().received).sum::<u64>();
    let before = received();
    for _ in 0..ASKS {
        assert_eq!(locate(client, identity).await, node(host));
    }
    received() - before < ASKS / 4
}

#[tokio::test(start_paused = true)]
async fn a_sender_that_remembers_the_wrong_member_reaches_the_actor_and_learns_the_way() {
    let world = World::default();
    let (home, a, b) = (near_callers(&world).await, near_callers(&world).await, near_callers(&world).await);
    let client = world.client().await;
    world.agree(&[&home, &a, &b, &client]).await;
    let identity = at_home_on(&home);
    for host in [&a, &b, &a] {
        // Its own memory may lead it on a detour, but it stays the caller.
        assert_eq!(locate(host, &identity).await, node(host));
        let bystanders = [&home, if node(host) == node(&a) { &b } else { &a }];
        // The first asks take the detour, which makes the host say where the actor is.
        let learning = async {
            while !asks_go_straight(&client, &identity, host, bystanders).await {
                tick().await;
            }
        };
        tokio::time::timeout(PATIENCE, learning).await.expect("the client has not learned the way");
        counter(host, &identity).pid().poison();
        until("it has stopped", || host.activations().is_empty()).await;
    }
    world.assert_single_activations();
}

#[tokio::test(start_paused = true)]
async fn a_placement_that_panics_means_the_home() {
    let world = World::default();
    // Not `panic!`: on a busy machine, printing a backtrace can stall the only thread for longer than the lease.
    let broken = |_: &Placing<'_>| -> usize { std::panic::resume_unwind(Box::new("on purpose")) };
    let a = world.join(world.counters().placement(broken)).await;
    assert_eq!(locate(&a, "a").await, node(&a));
}
