//! A tell outlives its connection, for as long as the peer is not given up.

use quorate_actor::remote::Settings;
use quorate_actor::{Mailbox, Overflow};

use crate::remote::order::tally_of;
use crate::remote::*;

/// A probe on `b`, and its address on `a`. The nodes are connected.
async fn connected_probe(a: &Remote, b: &Remote) -> (Probe<Note>, Address<Note>) {
    ping(&echo_on(a, "b:1")).await.unwrap();
    testkit::advance(SECOND).await;
    (Probe::named(b.system(), "probe"), a.address("b:1", "probe"))
}

#[test]
fn tells_wait_for_a_silent_peer_and_asks_do_not() {
    with_two_nodes(async |world, a, b| {
        let (mut probe, address) = connected_probe(&a, &b).await;
        world.silence();
        for number in 0..40 {
            address.tell(Note::Number(number)).await.unwrap();
            testkit::advance(SECOND / 10).await;
        }
        assert_eq!(ping(&address).await, Err(SendError::Unreachable.into()));
        world.cut();
        world.heal();
        for number in 0..40 {
            assert_eq!(probe.expect().await.number(), number);
        }
        assert_eq!((a.statistics().in_doubt, count_dead_letters(&a)), (0, 1));
    });
}

#[test]
fn tells_for_a_peer_that_is_given_up_are_counted_and_never_arrive() {
    with_two_nodes(async |world, a, b| {
        let (mut probe, address) = connected_probe(&a, &b).await;
        world.silence();
        for number in 0..2 {
            address.tell(Note::Number(number)).await.unwrap();
            testkit::advance(3 * SECOND).await;
        }
        testkit::advance(10 * SECOND).await;
        let lost = a.system().metrics().dead_letters;
        assert_eq!((lost[&SendError::ConnectionLost], lost[&SendError::Unreachable]), (1, 1));
        world.cut();
        world.heal();
        address.tell(Note::Number(2)).await.unwrap();
        assert_eq!(probe.expect().await.number(), 2);
    });
}

#[test]
fn a_restarted_peer_does_not_get_what_its_predecessor_may_have_handled() {
    with_two_nodes(async |world, a, b| {
        let (mut probe, address) = connected_probe(&a, &b).await;
        address.tell(Note::Number(0)).await.unwrap();
        assert_eq!(probe.expect().await.number(), 0);
        world.crash("b:1");
        let b = start(world.node("b:1")).await;
        let mut probe = Probe::<Note>::named(b.system(), "probe");
        testkit::advance(SECOND).await;
        address.tell(Note::Number(1)).await.unwrap();
        assert_eq!((probe.expect().await.number(), a.statistics().in_doubt), (1, 1));
    });
}

#[test]
fn terminated_follows_the_tells_that_are_sent_again() {
    with_two_nodes(async |world, a, b| {
        let mut count = tally_of::<Note>(&a, "tally", echo_on(&a, "b:1").pid()).await;
        world.silence();
        (0..20).for_each(|number| b.address("a:1", "tally").try_tell(Note::Number(number)).unwrap());
        b.system().lookup("echo").unwrap().stop();
        testkit::settle().await;
        world.cut();
        world.heal();
        assert_eq!(count.expect().await, 20);
    });
}

#[test]
fn a_shutdown_waits_for_the_tells_that_are_sent_again() {
    with_two_nodes(async |world, a, b| {
        let (mut probe, address) = connected_probe(&a, &b).await;
        world.silence();
        address.tell(Note::Number(7)).await.unwrap();
        testkit::settle().await;
        world.cut();
        world.heal();
        a.system().shutdown().await;
        world.crash("a:1");
        assert_eq!(probe.expect().await.number(), 7);
    });
}

#[test]
fn so_does_the_shutdown_of_a_node() {
    with_two_nodes(async |world, a, b| {
        let (mut probe, address) = connected_probe(&a, &b).await;
        world.silence();
        address.tell(Note::Number(7)).await.unwrap();
        tokio::join!(a.shutdown(), async {
            testkit::advance(SECOND / 2).await;
            world.cut();
            world.heal();
        });
        assert_eq!(probe.expect().await.number(), 7);
    });
}

#[test]
fn tells_outlast_refused_dials() {
    with_two_nodes(async |world, a, b| {
        let (mut probe, address) = connected_probe(&a, &b).await;
        world.silence();
        for number in 0..2 {
            address.tell(Note::Number(number)).await.unwrap();
            testkit::settle().await;
            world.cut();
            world.refuse_for(SECOND).await;
        }
        world.heal();
        assert_eq!([probe.expect().await.number(), probe.expect().await.number()], [0, 1]);
    });
}

#[test]
fn a_crashed_peer_holds_up_neither_senders_nor_a_shutdown() {
    with_two_nodes(async |world, a, b| {
        let (_probe, address) = connected_probe(&a, &b).await;
        world.crash("b:1");
        let crashed_at = tokio::time::Instant::now();
        while address.tell(Note::Text("x".repeat(100_000))).await.is_ok() {}
        assert!(a.system().try_shutdown(60 * SECOND).await.unwrap_err().undelivered > 0);
        assert!(crashed_at.elapsed() < SECOND);
    });
}

struct Slow(Address<Note>);

impl Actor for Slow {
    type Message = Note;

    async fn receive(&mut self, _: &mut Context<Self>, note: Note) -> Result<(), Failure> {
        tokio::time::sleep(SECOND / 10).await;
        Ok(self.0.tell(note).await?)
    }
}

#[test]
fn a_receiver_that_withholds_credit_gets_each_tell_once_under_random_cuts() {
    for seed in 0..10 {
        testkit::run(async |_| {
            let (world, mut random) = (World::default(), fastrand::Rng::with_seed(seed));
            let small = Settings { window_bytes: 4 << 10, parked_bytes_max: 4 << 10, ..Settings::default() };
            let (a, b) = (start(world.node("a:1")).await, start(world.node("b:1").settings(small)).await);
            let (mut probe, _) = connected_probe(&a, &b).await;
            let report = probe.address();
            let slow = Props::new(move || Slow(report.clone())).mailbox(Mailbox::bounded(1, Overflow::Wait));
            for name in 0..8 {
                b.system().spawn_named(&format!("slow-{name}"), slow.clone()).unwrap();
            }
            for number in 0..400 {
                a.address("b:1", format!("slow-{}", number % 8)).try_tell(Note::Number(number)).unwrap();
            }
            let mut expected: Vec<u64> = (0..8).collect();
            for _ in 0..400 {
                let number = probe.expect().await.number();
                assert_eq!(std::mem::replace(&mut expected[number as usize % 8], number + 8), number, "seed {seed}");
                world.set_latency(Duration::from_millis(random.u64(0..60)));
                if random.u8(0..20) == 0 {
                    world.cut();
                }
            }
        });
    }
}
