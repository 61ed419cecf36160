//! Connections that break, and peers that crash, fall silent or come back.

use std::io::ErrorKind;

use quorate_actor::Reason;
use quorate_actor::router::{Relay, Routing};
use tokio::time::Instant;

use crate::remote::*;

#[test]
fn a_node_that_is_not_there_fails_an_ask_at_once_and_is_reached_later() {
    with_two_nodes(async |world, a, _| {
        let (mut events, mut lost, echo) = (events(&a), dead_letters(&a), echo_on(&a, "c:1"));
        let start_time = Instant::now();
        assert_eq!(ping(&echo).await, Err(SendError::Unreachable.into()));
        assert!(start_time.elapsed() < SECOND / 100);
        assert!(matches!(events.expect().await, PeerEvent::Unreachable { kind: ErrorKind::ConnectionRefused, .. }));
        assert_eq!(lost.expect().await, ("c:1/echo".into(), SendError::Unreachable));

        start(world.node("c:1")).await;
        assert!(a.is_down("c:1"));
        assert!(matches!(events.expect().await, PeerEvent::Connected { .. }));
        assert!(!a.is_down("c:1"));
        ping(&echo).await.unwrap();
    });
}

#[test]
fn a_peer_that_is_killed_again_and_again_is_reached_each_time_and_leaves_nothing_behind() {
    with_two_nodes(async |world, a, _| {
        let echo = echo_on(&a, "b:1");
        for away_ms in [0, 1, 100, 4_900, 5_400, 10_100, 60_000] {
            ping(&echo).await.unwrap();
            world.crash("b:1");
            testkit::advance(Duration::from_millis(away_ms + 1)).await;
            start(world.node("b:1")).await;
        }
        assert_eq!(a.peers(), []);
        ping(&echo).await.unwrap();
    });
}

#[test]
fn a_pid_of_an_earlier_incarnation_does_not_reach_the_new_actor_of_that_name() {
    with_two_nodes(async |world, a, _| {
        let old = a.spawn_named::<Note>("b:1", "echo", "second").await.unwrap();
        let ended = old.pid().terminated();
        testkit::settle().await;
        world.crash("b:1");
        start(world.node("b:1")).await;
        assert_eq!(ended.await, Reason::Unreachable);

        let new = a.spawn_named::<Note>("b:1", "echo", "second").await.unwrap();
        assert_ne!(old.pid(), new.pid());
        assert_eq!(ping(&old).await, Err(SendError::Stopped.into()));
        old.pid().stop();
        old.pid().poison();
        old.pid().kill();
        assert_eq!(old.pid().terminated().await, Reason::NotFound);
        ping(&new).await.unwrap();
    });
}

#[test]
fn an_answer_for_an_earlier_incarnation_does_not_end_a_new_ask() {
    with_two_nodes(async |world, a, b| {
        let mut probe = Probe::<Note>::named(b.system(), "probe");
        let _old_ask = ping(&a.address("b:1", "probe"));
        let old_reply = probe.expect().await.reply();
        world.crash("a:1");
        let a = start(world.node("a:1")).await;
        // It has the same number as the old one.
        let new_ask = ping(&a.address("b:1", "probe"));
        let new_reply = probe.expect().await.reply();
        old_reply.send("old".into());
        new_reply.send("new".into());
        assert_eq!(new_ask.await.unwrap(), "new");
        assert_eq!(a.statistics().late_answers, 1);
    });
}

#[test]
fn a_cut_fails_the_asks_under_way_and_counts_what_may_be_lost() {
    with_two_nodes(async |world, a, _| {
        let echo = echo_on(&a, "b:1");
        ping(&echo).await.unwrap();
        testkit::advance(SECOND).await;
        let mut events = events(&a);
        world.silence();
        echo.tell(Note::Number(1)).await.unwrap();
        let ask = ping(&echo);
        testkit::settle().await;
        world.cut();
        world.heal();
        assert_eq!(ask.await, Err(SendError::ConnectionLost.into()));
        assert!(matches!(events.expect().await, PeerEvent::Lost { in_doubt: 2, .. }));
        assert_eq!(a.statistics().in_doubt, 1, "the tell is sent again");
        assert_eq!(a.system().metrics().dead_letters[&SendError::ConnectionLost], 1);
        ping(&echo).await.unwrap();
    });
}

#[test]
fn a_silent_peer_is_noticed_then_given_up_then_reached_again() {
    with_two_nodes(async |world, a, _| {
        let echo = echo_on(&a, "b:1");
        let ended = echo.pid().terminated();
        ping(&echo).await.unwrap();
        testkit::advance(60 * SECOND).await;
        assert_eq!(a.statistics().connections, 1, "heartbeats keep an idle connection");

        world.silence();
        let silent_since = Instant::now();
        assert_eq!(ping(&echo).await, Err(SendError::ConnectionLost.into()));
        assert!((SECOND * 7 / 4..SECOND * 5 / 2).contains(&silent_since.elapsed()));
        assert_eq!(ended.await, Reason::Unreachable);
        assert!((SECOND * 6..SECOND * 10).contains(&silent_since.elapsed()));

        // The hellos of all those dials arrive now, and late.
        world.heal();
        testkit::advance(SECOND).await;
        ping(&echo).await.unwrap();
        testkit::advance(10 * SECOND).await;
        assert_eq!(world.open_connections(), 1);
    });
}

#[test]
fn under_random_cuts_no_message_is_repeated_reordered_or_lost_and_each_signal_arrives() {
    for seed in 0..20 {
        with_two_nodes(async |world, a, b| {
            let mut random = fastrand::Rng::with_seed(seed);
            let (mut probe, mut ends) = (Probe::<Note>::named(b.system(), "probe"), Vec::new());
            ping(&echo_on(&a, "b:1")).await.unwrap();
            for number in 0..200 {
                let pid = a.pid(&b.id_of(&b.system().spawn(Props::new(|| Echo)).unwrap().pid()));
                ends.push(pid.terminated());
                pid.stop();
                a.address("b:1", "probe").tell(Note::Number(number)).await.unwrap();
                world.set_latency(Duration::from_millis(random.u64(0..8)));
                testkit::advance(Duration::from_millis(random.u64(0..40))).await;
                if random.u8(0..10) == 0 {
                    world.cut();
                }
            }
            for ended in ends {
                assert_eq!(ended.await, Reason::Stopped, "seed {seed}");
            }
            a.address("b:1", "probe").tell(Note::Fail).await.unwrap();
            let mut numbers = Vec::new();
            while let Note::Number(number) = probe.expect().await {
                numbers.push(number);
            }
            assert_eq!(numbers, Vec::from_iter(0..200), "seed {seed}");
            assert!(a.statistics().connections > 3, "seed {seed}");
        });
    }
}

#[test]
fn a_group_and_a_relay_keep_a_name_through_a_restart_and_drop_an_incarnation() {
    with_two_nodes(async |world, a, _| {
        let (named, spawned) = (echo_on(&a, "b:1"), a.spawn("b:1", "echo").await.unwrap());
        let relay = a.system().spawn(Relay::to(&named)).unwrap();
        let group = a.system().spawn_group(Routing::round_robin(), [named, spawned]).unwrap();
        testkit::settle().await;
        world.crash("b:1");
        testkit::advance(10 * SECOND).await;
        start(world.node("b:1")).await;
        assert_eq!(group.routees().len(), 1);
        ping(group.address()).await.unwrap();
        ping(&relay).await.unwrap();
    });
}
