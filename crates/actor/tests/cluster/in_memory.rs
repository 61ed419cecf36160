//! What takes many seconds, or needs a crash. These members are on a network that the test can break.

use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate_actor::cluster::{Cluster, Kind};
use quorate_actor::remote::{ActorId, Protocol, Settings};
use quorate_actor::testkit::Probe;
use quorate_actor::{Actor, Context, Failure, Props, Reply, SendError};
use tokio::time::{Instant, sleep};

use crate::cluster::members::{Count, World, at_home_on, counter, locate, until};
use crate::remote::network;

const SECOND: Duration = Duration::from_secs(1);

async fn two_members<A: Actor<Message: Protocol>>(
    world: &World,
    network: &network::World,
    kind: impl Fn() -> Kind<A>,
) -> (Cluster, Cluster) {
    let join = async |address| {
        // A small window, so that a slow actor soon leaves messages in its sender's queue.
        let settings = Settings { window_bytes: 4096, ..Settings::default() };
        let remote = network.node(address).settings(settings).protocol::<A::Message>().start().await.unwrap();
        Cluster::builder(&remote, world.provider.clone()).kind(kind()).start().await.unwrap()
    };
    let (a, b) = (join("a:1").await, join("b:1").await);
    world.agree(&[&a, &b]).await;
    (a, b)
}

#[tokio::test(start_paused = true)]
async fn an_ask_that_an_evicted_member_holds_fails_when_the_actor_can_start_elsewhere() {
    let world = World::default();
    let (a, b) = two_members(&world, &network::World::default(), || world.counters()).await;
    let (identity, mut plain) = (at_home_on(&b), Probe::<Count>::named(b.system(), "plain"));
    assert_eq!(locate(&a, &identity).await, "b:1");
    world.provider.cut_off("b:1");
    until("its lease has ended", || b.activations().is_empty()).await;

    let mut plain_ask = pin!(a.remote().address("b:1", "plain").ask(Count::Where).timeout(30 * SECOND));
    assert!(plain_ask.as_mut().now_or_never().is_none());
    let Count::Where(reply) = plain.expect().await else { panic!("expected a request") };
    let since = Instant::now();
    let outcome = counter(&a, &identity).ask(Count::Where).timeout(30 * SECOND).await;
    assert_eq!(outcome, Err(SendError::ConnectionLost.into()));
    assert_eq!(locate(&a, &identity).await, "a:1");
    assert!(since.elapsed() < 5 * SECOND, "{:?}", since.elapsed());

    // An eviction does not concern the node's ordinary actors.
    reply.send("here".into());
    assert_eq!(plain_ask.await.unwrap(), "here");
}

#[tokio::test(start_paused = true)]
async fn an_ask_outlasts_an_outage_of_the_provider_that_gets_nobody_evicted() {
    let world = World::default();
    let (a, b) = two_members(&world, &network::World::default(), || world.counters()).await;
    let identity = at_home_on(&b);
    locate(&a, &identity).await;
    ["a:1", "b:1"].into_iter().for_each(|node| world.provider.cut_off(node));
    until("its lease has ended", || b.activations().is_empty()).await;
    let outage = async {
        sleep(7 * SECOND).await;
        ["a:1", "b:1"].into_iter().for_each(|node| world.provider.reconnect(node));
    };
    assert_eq!(tokio::join!(locate(&a, &identity), outage).0, "b:1");
}

#[tokio::test(start_paused = true)]
async fn a_leave_waits_until_what_is_queued_for_other_members_has_gone_out() {
    let (world, network) = (World::default(), network::World::default());
    let (a, b) = two_members(&world, &network, || world.counters()).await;
    let slow = counter(&a, &at_home_on(&b));
    slow.tell(Count::Sleep(5 * SECOND)).await.unwrap();
    // Twice what its mailbox holds.
    let sent = 2_048;
    (0..sent).for_each(|_| slow.try_tell(Count::Add(0)).unwrap());
    sleep(SECOND).await;
    assert!(a.remote().peers()[0].queued_bytes > 0);

    a.leave().await.unwrap();
    network.crash("a:1");
    until("all have arrived", || world.added() == sent).await;
}

#[derive(Protocol)]
enum Family {
    /// Spawns a child, and answers with its id.
    Child(Reply<ActorId>),
    Name(Reply<String>),
}

struct Relative(Cluster);

impl Actor for Relative {
    type Message = Family;

    async fn receive(&mut self, cx: &mut Context<Self>, message: Family) -> Result<(), Failure> {
        match message {
            Family::Child(reply) => {
                let cluster = self.0.clone();
                let child = cx.spawn_named("child", Props::new(move || Self(cluster.clone())))?;
                reply.send(self.0.remote().id_of(&child.pid()));
            }
            Family::Name(reply) => reply.send(cx.pid().name().to_string()),
        }
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_message_for_the_child_of_an_activation_reaches_the_child() {
    let kind = || Kind::new("counter", |activation| Relative(activation.cluster().clone()));
    let (a, b) = two_members(&World::default(), &network::World::default(), kind).await;
    let id = a.address("counter", &at_home_on(&b)).ask(Family::Child).await.unwrap();
    let child = a.remote().resolve(&id);
    assert_eq!(child.ask(Family::Name).await.unwrap(), *id.name);
    assert_eq!((a.activations().len(), b.activations().len()), (0, 1));

    // It is an ordinary actor, so no message brings it back.
    child.pid().stop();
    child.pid().terminated().await;
    assert_eq!(child.ask(Family::Name).await, Err(SendError::Stopped.into()));
}
