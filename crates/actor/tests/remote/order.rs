//! The end of an actor, or of its system, comes after the messages that it has sent.

use std::marker::PhantomData;

use quorate_actor::cluster::{Cluster, Kind, LocalAffinity, providers};
use quorate_actor::remote::Settings;
use quorate_actor::{Mailbox, Overflow, Pid, Terminated};

use crate::remote::*;

/// Takes 10 ms for each note, and reports how many it has had when the watched actor ends.
struct Tally<M> {
    message: PhantomData<M>,
    watched: Pid,
    notes: u64,
    report: Address<u64>,
}

impl<M: Send + 'static> Actor for Tally<M> {
    type Message = M;

    async fn started(&mut self, cx: &mut Context<Self>) -> Result<(), Failure> {
        cx.watch(&self.watched);
        Ok(())
    }

    async fn receive(&mut self, _: &mut Context<Self>, _: M) -> Result<(), Failure> {
        tokio::time::sleep(SECOND / 100).await;
        self.notes += 1;
        Ok(())
    }

    async fn terminated(&mut self, _: &mut Context<Self>, _: Terminated) -> Result<(), Failure> {
        Ok(self.report.tell(self.notes).await?)
    }
}

/// Spawns a tally that watches the echo of `b:1`.
async fn tally(node: &Remote, name: &str) -> Probe<u64> {
    tally_of::<Note>(node, name, echo_on(node, "b:1").pid()).await
}

pub(crate) async fn tally_of<M: Send + 'static>(node: &Remote, name: &str, watched: Pid) -> Probe<u64> {
    let probe = Probe::new(node.system());
    let report = probe.address();
    let props = Props::new(move || Tally::<M> {
        message: PhantomData,
        watched: watched.clone(),
        notes: 0,
        report: report.clone(),
    });
    node.system().spawn_named(name, props.mailbox(Mailbox::bounded(1, Overflow::Wait))).unwrap();
    testkit::settle().await;
    probe
}

fn send_notes(from: &Remote, name: &str) {
    let target = from.address("a:1", name);
    (0..200).for_each(|number| target.try_tell(Note::Number(number)).unwrap());
}

/// Most of the notes for `a:1` have to wait for credit.
fn with_small_window(test: impl AsyncFnOnce(World, Remote, Remote)) {
    testkit::run(async |_| {
        let (world, small) = (World::default(), Settings { window_bytes: 4 << 10, ..Settings::default() });
        let (a, b) = (start(world.node("a:1").settings(small)).await, start(world.node("b:1")).await);
        test(world, a, b).await;
    });
}

#[test]
fn terminated_follows_the_messages_for_its_watcher_and_waits_for_no_others() {
    with_small_window(async |_, a, b| {
        let (mut busy, mut idle) = (tally(&a, "busy").await, tally(&a, "idle").await.with_patience(SECOND / 10));
        send_notes(&b, "busy");
        b.system().lookup("echo").unwrap().stop();
        assert_eq!((idle.expect().await, busy.expect().await), (0, 200));
    });
}

#[test]
fn terminated_follows_the_messages_that_pass_the_home_of_a_virtual_watcher() {
    watch_from_a_virtual_actor(|_| {});
}

#[test]
fn it_also_does_if_connections_break() {
    watch_from_a_virtual_actor(World::cut);
}

fn watch_from_a_virtual_actor(meanwhile: fn(&World)) {
    with_two_nodes(async |world, a, b| {
        let (c, provider, mut probe) = (start(world.node("c:1")).await, providers::Test::new(), Probe::new(a.system()));
        let mut hosts = Vec::new();
        for node in [&a, &c] {
            let (watched, report) = (echo_on(node, "b:1").pid(), probe.address());
            let kind = Kind::new("tally", move |_| Tally::<Note> {
                message: PhantomData,
                watched: watched.clone(),
                notes: 0,
                report: report.clone(),
            });
            hosts.push(
                Cluster::builder(node, provider.clone()).kind(kind.placement(LocalAffinity)).start().await.unwrap(),
            );
        }
        let client = Cluster::builder(&b, provider).start().await.unwrap();
        testkit::advance(5 * SECOND).await;
        let identity =
            (0..100).map(|it| it.to_string()).find(|it| client.home("tally", it).unwrap().node == "c:1").unwrap();
        hosts[0].address("tally", &identity).tell(Note::Number(0)).await.unwrap();
        testkit::advance(SECOND).await;
        assert!(a.system().lookup(&format!("$virtual/tally/{identity}")).is_some());

        world.set_latency(SECOND / 50);
        (1..20).for_each(|number| client.address("tally", &identity).try_tell(Note::Number(number)).unwrap());
        b.system().lookup("echo").unwrap().stop();
        testkit::settle().await;
        meanwhile(&world);
        assert_eq!(probe.expect().await, 20);
    });
}

#[test]
fn the_loss_of_a_node_follows_the_messages_that_have_arrived() {
    with_two_nodes(async |_, a, b| {
        let mut busy = tally(&a, "busy").await;
        send_notes(&b, "busy");
        b.shutdown().await;
        assert_eq!(busy.expect().await, 200);
    });
}

#[test]
fn a_process_can_end_as_soon_as_its_system_has_shut_down() {
    with_small_window(async |world, a, b| {
        let mut busy = tally(&a, "busy").await;
        world.set_latency(SECOND / 50);
        send_notes(&b, "busy");
        b.system().shutdown().await;
        world.crash("b:1");
        assert_eq!(busy.expect().await, 200);
    });
}

#[test]
fn a_shutdown_delivers_what_is_parked() {
    with_two_nodes(async |_, a, b| {
        let _report = tally(&a, "busy").await;
        let busy = a.system().lookup("busy").unwrap();
        send_notes(&b, "busy");
        testkit::settle().await;
        a.system().shutdown().await;
        assert_eq!((busy.status().unwrap().received, count_dead_letters(&a)), (200, 0));
    });
}

#[test]
fn a_shutdown_reports_a_member_that_has_not_finished_leaving() {
    with_two_nodes(async |_, a, b| {
        let _members = super::addresses::cluster(&a, &b).await;
        assert_eq!(b.system().try_shutdown(SECOND / 100).await.unwrap_err().leave_errors, ["the time ran out"]);
    });
}
