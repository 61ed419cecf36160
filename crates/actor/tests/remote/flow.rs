//! Receivers that are slow or stuck.

use quorate_actor::remote::Settings;
use quorate_actor::{Mailbox, Overflow, Reason};

use crate::remote::*;

const KIB: usize = 1 << 10;

/// Never finishes its first message.
pub(crate) struct Stuck;

impl Actor for Stuck {
    type Message = Note;

    async fn receive(&mut self, _: &mut Context<Self>, _: Note) -> Result<(), Failure> {
        std::future::pending().await
    }
}

fn with_small_buffers(test: impl AsyncFnOnce(World, Remote, Remote)) {
    testkit::run(async |_| {
        let (queue_bytes, window_bytes, parked_bytes_max) = (16 * KIB, 16 * KIB, 128 * KIB);
        let small = Settings { queue_bytes, window_bytes, parked_bytes_max, ..Settings::default() };
        let world = World::default();
        let a = start(world.node("a:1").settings(small.clone())).await;
        let b = start(world.node("b:1").settings(small)).await;
        test(world, a, b).await;
    });
}

/// Sends numbers until one has waited for a second in vain, and returns how many were taken.
async fn fill(address: &Address<Note>) -> u64 {
    for number in 0..100_000 {
        let Ok(outcome) = tokio::time::timeout(SECOND, address.tell(Note::Number(number))).await else { return number };
        outcome.unwrap();
    }
    panic!("the sender was never slowed down");
}

fn spawn_stuck(remote: &Remote, name: &str) {
    remote.system().spawn_named(name, Props::new(|| Stuck).mailbox(Mailbox::bounded(1, Overflow::Wait))).unwrap();
}

#[test]
fn a_slow_receiver_slows_the_sender_and_loses_nothing() {
    with_small_buffers(async |_, a, b| {
        let mut probe = Probe::<Note>::named(b.system(), "probe");
        let address = a.address("b:1", "probe");
        let taken = fill(&address).await;
        assert!(a.peers()[0].queued_bytes < 17 * KIB);
        assert!((1..33 * KIB).contains(&b.peers()[0].parked_bytes));
        assert_eq!(address.try_tell(Note::Fail), Err(SendError::Full));

        // Deliveries that wait keep their order, even if nobody polls them.
        let waiting: Vec<_> = (taken..taken + 500).map(|number| address.tell(Note::Number(number))).collect();
        assert!(probe.expect_many(taken as usize + 500).await.into_iter().map(Note::number).eq(0..taken + 500));
        assert!(waiting.into_iter().all(|delivery| delivery.now().is_ok()));
        // The one that timed out, and the one that would not wait.
        assert_eq!((count_dead_letters(&a), count_dead_letters(&b)), (2, 0));
    });
}

#[test]
fn a_stuck_actor_holds_up_neither_other_actors_nor_answers_nor_signals() {
    with_small_buffers(async |_, a, b| {
        spawn_stuck(&b, "stuck");
        let stuck = a.address("b:1", "stuck");
        fill(&stuck).await;
        let waiting = stuck.tell(Note::Fail);
        // Many windows' worth.
        for _ in 0..1000 {
            ping(&echo_on(&a, "b:1")).await.unwrap();
        }
        ping(&echo_on(&b, "a:1")).await.unwrap();

        let ended = stuck.pid().terminated();
        stuck.pid().kill();
        assert_eq!(ended.await, Reason::Killed);
        waiting.await.unwrap();
        testkit::settle().await;
        assert_eq!((a.peers()[0].queued_bytes, b.peers()[0].parked_bytes), (0, 0));
    });
}

#[test]
fn many_stuck_actors_use_up_the_credit_but_urgent_messages_and_answers_pass() {
    with_small_buffers(async |_, a, b| {
        for index in 0..40 {
            spawn_stuck(&b, &format!("stuck-{index}"));
            fill(&a.address("b:1", format!("stuck-{index}"))).await;
        }
        assert!((128 * KIB..145 * KIB).contains(&b.peers()[0].parked_bytes));
        assert_eq!(ping(&echo_on(&a, "b:1")).await, Err(quorate_actor::AskError::TimedOut));
        ping(&a.urgent_address("b:1", "echo")).await.unwrap();
        ping(&echo_on(&b, "a:1")).await.unwrap();

        b.system().actors().iter().filter(|pid| pid.name().starts_with("stuck")).for_each(|pid| pid.kill());
        ping(&echo_on(&a, "b:1")).await.unwrap();
        assert_eq!(a.statistics().connections, 1);
    });
}

#[test]
fn parked_and_held_messages_keep_their_order_across_a_reconnection() {
    with_small_buffers(async |world, a, b| {
        let mut probe = Probe::<Note>::named(b.system(), "probe");
        let address = a.address("b:1", "probe");
        let taken = fill(&address).await;
        world.cut();
        testkit::advance(SECOND).await;
        assert!(b.peers()[0].parked_bytes < 33 * KIB);
        address.pid().poison();
        assert!(probe.expect_many(taken as usize).await.into_iter().map(Note::number).eq(0..taken));
        assert_eq!(probe.expect_terminated(&probe.address().pid()).await, Reason::Stopped);
        assert_eq!(a.statistics().in_doubt, 0);
    });
}

#[test]
fn a_sender_that_waits_for_room_learns_that_the_peer_is_gone() {
    with_small_buffers(async |world, a, b| {
        spawn_stuck(&b, "stuck");
        let stuck = a.address("b:1", "stuck");
        fill(&stuck).await;
        let _more_than_a_queue: Vec<_> = (0..100).map(|number| stuck.tell(Note::Number(number))).collect();
        let (waiting, ask) = (stuck.tell(Note::Fail), ping(&stuck));
        world.crash("b:1");
        assert_eq!(waiting.await, Err(SendError::Unreachable));
        assert_eq!(ask.await, Err(SendError::Unreachable.into()));
    });
}

#[test]
fn poison_follows_the_messages_that_wait_for_room() {
    with_small_buffers(async |_, a, b| {
        let mut probe = Probe::<Note>::named(b.system(), "probe");
        let address = a.address("b:1", "probe");
        let taken = fill(&address).await;
        let waiting: Vec<_> = (taken..taken + 500).map(|number| address.tell(Note::Number(number))).collect();
        address.pid().poison();
        assert!(probe.expect_many(taken as usize + 500).await.into_iter().map(Note::number).eq(0..taken + 500));
        assert_eq!(probe.expect_terminated(&probe.address().pid()).await, Reason::Stopped);
        assert!(waiting.into_iter().all(|delivery| delivery.now().is_ok()));
    });
}
