//! Members that lose their leases, because the provider is down or because they are cut off from it.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use quorate_actor::cluster::providers::Consul;
use quorate_actor::cluster::{Cluster, Kind};
use quorate_actor::persistence::{Change, Head, Journal, JournalFuture, KvJournal, MemoryJournal, Opened, Persistent};
use quorate_actor::remote::Remote;
use quorate_actor::{Actor, Address, AskError, Client, Context, Epoch, Failure, SendError, System};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::cluster::members::{Count, World, at_home_on, counter, locate, node, until};
use crate::cluster::workers::{Job, SECOND, count, give, setup, worker};
use crate::persistence::holders::Sum;
use crate::remote::pipes;

/// Stops the provider for all members.
async fn outage(world: &World, members: &[Cluster], time: Duration) {
    members.iter().for_each(|member| world.provider.cut_off(&node(member)));
    sleep(time).await;
    members.iter().for_each(|member| world.provider.reconnect(&node(member)));
}

#[tokio::test(start_paused = true)]
async fn an_outage_of_the_provider_interrupts_no_handler() {
    for (size, time) in [(1, 5 * SECOND), (3, 5 * SECOND), (2, 150 * SECOND)] {
        let (world, mut members) = (World::default(), Vec::new());
        for _ in 0..size {
            members.push(world.join(world.counters()).await);
        }
        sleep(SECOND).await;
        let mut requests = Vec::new();
        for identity in 0..8 {
            let actor = counter(&members[0], &identity.to_string());
            requests.push(actor.ask(|reply| Count::Work(1, reply)).timeout(2 * time + 20 * SECOND));
            actor.tell(Count::Add(1)).await.unwrap();
        }
        outage(&world, &members, time).await;
        assert_eq!(join_all(requests).await, vec![Ok(()); 8]);
        for identity in 0..8 {
            locate(&members[0], &identity.to_string()).await;
        }
        assert_eq!(world.added(), 8);
        assert!(members.iter().all(|member| member.system().metrics().dead_letters.is_empty()));
        world.assert_single_activations();
    }
}

#[tokio::test(start_paused = true)]
async fn neither_an_actor_nor_its_children_run_without_a_lease_and_both_go_on_afterwards() {
    let (world, shop) = setup();
    let members = [shop.join(&world).await];
    give(&members[0], 0, 0..1_000).await;
    worker(&members[0], 1).tell(Job::Delegate(6)).await.unwrap();
    let progress = || [shop.done(0).len() as u64, shop.done(1).len() as u64, members[0].system().metrics().received];
    let watching = async {
        sleep(5 * SECOND / 2).await;
        let before = progress();
        sleep(7 * SECOND).await;
        assert_eq!(progress(), before);
    };
    tokio::join!(outage(&world, &members, 10 * SECOND), watching);
    assert_eq!((count(&members[0], 0).await, count(&members[0], 1).await), (1_000, 6));
    shop.assert_done(0, 1_000);
}

/// Calls the counter with its own identity for 4 s: with tells, with asks, or with asks from a future.
struct Caller(Address<Count>, u64);

impl Actor for Caller {
    type Message = Job;

    async fn receive(&mut self, cx: &mut Context<Self>, _: Job) -> Result<(), Failure> {
        let counter = self.0.clone();
        let style = self.1 % 3;
        let calls = async move {
            for number in 0..40 {
                sleep(SECOND / 10).await;
                counter.tell(Count::Add(number)).await?;
                if style > 0 {
                    counter.ask(Count::Where).await?;
                }
            }
            Ok::<(), Failure>(())
        };
        if style < 2 {
            return calls.await;
        }
        cx.reenter(calls, |_, _, outcome| outcome);
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn the_asks_and_tells_of_busy_actors_outlast_an_outage_of_the_provider() {
    for seconds in [7, 40] {
        let world = World::default();
        let mut members = Vec::new();
        for _ in 0..2 {
            let callers =
                Kind::new("worker", |it| Caller(counter(it.cluster(), it.identity()), it.identity().parse().unwrap()));
            members.push(world.member().await.kind(world.counters()).kind(callers).start().await.unwrap());
        }
        sleep(SECOND).await;
        join_all((0..9).map(|identity| give(&members[0], identity, 0..1))).await;
        outage(&world, &members, seconds * SECOND).await;
        until("all calls have arrived", || world.added() == 9 * 40).await;
        for identity in 0..9 {
            assert_eq!(world.record(&identity.to_string()).added, Vec::from_iter(0..40));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_hold_timeout_runs_on_a_member_that_alone_is_cut_off() {
    let world = World::default();
    let a = world.join(world.counters()).await;
    let b = world.join(world.counters()).await;
    world.agree(&[&a, &b]).await;
    world.provider.cut_off(&node(&b));
    until("b is evicted", || a.membership().view().members.len() == 1).await;
    let request = counter(&b, &at_home_on(&b)).ask(Count::Where).timeout(15 * SECOND);
    assert_eq!(request.await, Err(SendError::NoRoute.into()));
}

/// Answers from a future, which it starts at the end of a long handler.
struct Late;

impl Actor for Late {
    type Message = Job;

    async fn receive(&mut self, cx: &mut Context<Self>, job: Job) -> Result<(), Failure> {
        let Job::Count(reply) = job else { return Ok(()) };
        sleep(4 * SECOND).await;
        cx.reenter(sleep(SECOND / 100), |_, _, ()| {
            reply.send(1);
            Ok(())
        });
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_future_that_a_suspended_handler_starts_afterwards_is_not_cancelled() {
    let world = World::default();
    let members = [world.member().await.kind(Kind::new("worker", |_| Late)).start().await.unwrap()];
    sleep(SECOND).await;
    let request = worker(&members[0], 0).ask(Job::Count).timeout(60 * SECOND);
    outage(&world, &members, 10 * SECOND).await;
    assert_eq!(request.await, Ok(1));
}

#[tokio::test(start_paused = true)]
async fn a_member_that_alone_is_cut_off_drops_a_busy_actor_before_its_successor_starts() {
    let world = World::default();
    let (a, b) = (world.join(world.counters()).await, world.join(world.counters()).await);
    world.agree(&[&a, &b]).await;
    let identity = at_home_on(&b);
    counter(&a, &identity).ask(Count::Hang).await.unwrap();
    world.provider.cut_off(&node(&b));
    until("b is evicted", || a.membership().view().members.len() == 1).await;
    assert_eq!(locate(&a, &identity).await, node(&a));
    world.assert_single_activations();
}

/// Joins with a member that can't reach this other one.
async fn join_partitioned_from(world: &World, other: &Cluster) -> Cluster {
    let remote = pipes::node_partitioned_from(&System::new(), vec![node(other)]).await;
    Cluster::builder(&remote, world.provider.clone()).kind(world.counters()).start().await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_suspended_actor_is_dropped_in_time_if_any_member_hears_of_a_newcomer() {
    let world = World::default();
    let a = world.join(world.counters()).await;
    let b = world.join(world.counters()).await;
    world.agree(&[&a, &b]).await;
    let identity = at_home_on(&b);
    counter(&a, &identity).ask(Count::Hang).await.unwrap();
    [&a, &b].into_iter().for_each(|member| world.provider.cut_off(&node(member)));
    sleep(5 * SECOND).await;
    assert!(world.record(&identity).is_alive);

    let newcomer = join_partitioned_from(&world, &b).await;
    until("both are evicted", || newcomer.membership().view().members.len() == 1).await;
    assert_eq!(locate(&newcomer, &identity).await, node(&newcomer));
    world.assert_single_activations();
}

#[tokio::test(start_paused = true)]
async fn a_suspended_actor_never_runs_again_after_a_newcomer_that_nobody_heard_has_replaced_it() {
    let world = World::default();
    let a = world.join(world.counters()).await;
    sleep(SECOND).await;
    let request = counter(&a, "0").ask(|reply| Count::Work(1, reply)).timeout(60 * SECOND);
    world.provider.cut_off(&node(&a));
    let newcomer = join_partitioned_from(&world, &a).await;
    until("it is evicted", || newcomer.membership().view().members.len() == 1).await;
    assert_eq!(locate(&newcomer, "0").await, node(&newcomer));
    sleep(10 * SECOND).await;
    world.provider.reconnect(&node(&a));
    assert_eq!(request.await, Err(AskError::Unanswered));
}

/// Has one connection, which each write holds for 3 s.
#[derive(Default)]
struct Pooled {
    journal: MemoryJournal,
    connection: tokio::sync::Mutex<()>,
}

impl Journal for Pooled {
    fn open<'a>(&'a self, stream: &'a str, epoch: Epoch) -> JournalFuture<'a, Opened> {
        self.journal.open(stream, epoch)
    }

    fn write<'a>(&'a self, stream: &'a str, epoch: Epoch, expected: u64, change: Change) -> JournalFuture<'a, Head> {
        Box::pin(async move {
            let _connection = self.connection.lock().await;
            sleep(3 * SECOND).await;
            self.journal.write(stream, epoch, expected, change).await
        })
    }

    fn read<'a>(&'a self, stream: &'a str, after: u64) -> JournalFuture<'a, Vec<Vec<u8>>> {
        self.journal.read(stream, after)
    }
}

/// Answers after it has written from its handler, and from a future, to the streams 0 and 1.
struct Scribe(Arc<Pooled>);

async fn write_to(journal: Arc<Pooled>, stream: u8) {
    let mut sum = Persistent::<Sum>::new(journal);
    sum.open(stream.to_string(), Epoch::default()).await.unwrap();
    sum.persist(1.0).await.unwrap();
}

impl Actor for Scribe {
    type Message = Job;

    async fn receive(&mut self, cx: &mut Context<Self>, job: Job) -> Result<(), Failure> {
        let Job::Count(reply) = job else { return Ok(()) };
        cx.reenter(write_to(self.0.clone(), 1), |_, _, ()| {
            reply.send(2);
            Ok(())
        });
        // This has a waker of its own for the write.
        FuturesUnordered::from_iter([write_to(self.0.clone(), 0)]).next().await;
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_suspended_actor_keeps_no_connection_of_its_journal() {
    let world = World::default();
    let journal = Arc::new(Pooled::default());
    let shared = journal.clone();
    let kind = Kind::new("worker", move |_| Scribe(shared.clone()));
    let members = [world.member().await.kind(kind).start().await.unwrap()];
    sleep(SECOND).await;
    let mut request = Box::pin(worker(&members[0], 0).ask(Job::Count).timeout(60 * SECOND));
    let bystander = async {
        sleep(3 * SECOND).await;
        timeout(10 * SECOND, write_to(journal.clone(), 2)).await.expect("the connection is free");
        assert!(timeout(SECOND, &mut request).await.is_err(), "the actor has run without a lease");
    };
    tokio::join!(outage(&world, &members, 20 * SECOND), bystander);
    assert_eq!(request.await, Ok(2));
    for stream in ["0", "1", "2"] {
        assert_eq!(journal.read(stream, 0).await.unwrap().len(), 1);
    }
}

/// Returns the address of a proxy for the agent. While `is_running` is false, it takes connections and passes on nothing.
async fn stoppable_agent(is_running: watch::Receiver<bool>) -> String {
    async fn pump(
        mut from: OwnedReadHalf,
        mut to: OwnedWriteHalf,
        mut is_running: watch::Receiver<bool>,
    ) -> Option<()> {
        let mut buffer = vec![0; 4_096];
        loop {
            let len = from.read(&mut buffer).await.ok().filter(|len| *len > 0)?;
            is_running.wait_for(|it| *it).await.ok()?;
            to.write_all(&buffer[..len]).await.ok()?;
        }
    }
    let agent = std::env::var("CONSUL_HTTP_ADDR").expect("CONSUL_HTTP_ADDR names no agent");
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, system) = (listener.local_addr().unwrap().to_string(), System::new());
    system.clone().spawn_task(async move {
        while let Ok((client, _)) = listener.accept().await {
            let (near, far) = (client.into_split(), TcpStream::connect(&agent).await.unwrap().into_split());
            system.spawn_task(pump(near.0, far.1, is_running.clone()).map(drop));
            system.spawn_task(pump(far.0, near.1, is_running.clone()).map(drop));
        }
    });
    address
}

struct Tally(String, Persistent<Sum>);

impl Actor for Tally {
    type Message = Job;

    async fn started(&mut self, cx: &mut Context<Self>) -> Result<(), Failure> {
        Ok(self.1.open(&self.0, cx.epoch()).await?)
    }

    async fn receive(&mut self, _: &mut Context<Self>, job: Job) -> Result<(), Failure> {
        match job {
            Job::Count(reply) => reply.send(self.1.state()?.total as u64),
            _ => _ = self.1.persist(1.0).await?,
        }
        Ok(())
    }
}

#[tokio::test]
#[ignore = "needs an agent: testing/acceptance/actor-members/run"]
async fn no_tell_is_lost_while_the_server_with_the_view_and_the_kv_store_stands_still() {
    let (is_running, name) = (watch::Sender::new(true), format!("outage-{}", std::process::id()));
    let client = Client::new(stoppable_agent(is_running.subscribe()).await.parse().unwrap());
    let journal = Arc::new(KvJournal::new(client.clone(), &name));
    let kind = Kind::new("worker", move |it| Tally(it.identity().to_owned(), Persistent::new(journal.clone())));
    let remote = Remote::builder(&System::new()).start().await.unwrap();
    let member = Cluster::builder(&remote, Consul::with_client(client, &name)).kind(kind).start().await.unwrap();
    let counts = || join_all((0..8).map(|identity| count(&member, identity)));
    assert_eq!(counts().await, [0; 8]);

    is_running.send_replace(false);
    join_all((0..8).map(|identity| give(&member, identity, 0..10))).await;
    until("the lease has ended", || !member.membership().standing().borrow().has_lease()).await;
    is_running.send_replace(true);
    assert_eq!(counts().await, [10; 8]);
}
