//! Tell, ask and spawn while nothing is broken.

use quorate_actor::remote::{RemoteSpawnError, Settings, StartError};
use quorate_actor::{AskError, Delivery, Envelope, Mailbox, Overflow};

use crate::remote::*;

#[test]
fn messages_arrive_in_order_with_sender_and_headers() {
    with_two_nodes(async |_, a, b| {
        let (mut here, mut there) = (Probe::<Note>::new(a.system()), Probe::<Note>::named(b.system(), "probe"));
        let address = a.address("b:1", "probe");
        for number in 0..1000 {
            address.tell(Note::Number(number)).await.unwrap();
        }
        let envelope = Envelope::new(Note::Fail).with_sender(here.address().pid()).with_header("tenant", "acme");
        address.send(envelope).await.unwrap();
        assert!(there.expect_many(1000).await.into_iter().map(Note::number).eq(0..1000));

        let envelope = there.expect_envelope().await;
        assert_eq!(envelope.headers()["tenant"], "acme");
        let sender = envelope.sender().unwrap();
        assert_eq!(sender.node(), Some("a:1"));
        b.resolve(&b.id_of(sender)).tell(Note::Number(7)).await.unwrap();
        assert_eq!(here.expect().await.number(), 7);
    });
}

#[test]
fn an_actor_id_travels_in_a_message_and_is_the_same_pid_at_home() {
    with_two_nodes(async |_, a, b| {
        let (mut here, mut there) = (Probe::<Note>::new(a.system()), Probe::<Note>::named(b.system(), "probe"));
        a.address("b:1", "probe").tell(Note::Meet(a.id_of(&here.address().pid()))).await.unwrap();
        let Note::Meet(id) = there.expect().await else { panic!() };
        b.resolve(&id).tell(Note::Meet(id)).await.unwrap();
        let Note::Meet(id) = here.expect().await else { panic!() };
        assert_eq!(a.pid(&id), here.address().pid());
    });
}

#[test]
fn nodes_that_dial_each_other_at_once_keep_one_connection() {
    for latency_ms in [0, 1, 20] {
        for delay_ms in [0, 1, 10, 30] {
            with_two_nodes(async |world, a, b| {
                world.set_latency(Duration::from_millis(latency_ms));
                let from_b = ping(&echo_on(&b, "a:1"));
                if delay_ms > 0 {
                    testkit::advance(Duration::from_millis(delay_ms)).await;
                }
                ping(&echo_on(&a, "b:1")).await.unwrap();
                from_b.await.unwrap();
                testkit::advance(10 * SECOND).await;
                assert_eq!(world.open_connections(), 1);
                assert_eq!((a.statistics().connections, b.statistics().connections), (1, 1));
            });
        }
    }
}

#[test]
fn a_node_reaches_itself_without_a_connection() {
    with_two_nodes(async |world, a, _| {
        assert_eq!(ping(&echo_on(&a, "a:1")).await.unwrap(), "ping");
        assert_eq!(world.open_connections(), 0);
    });
}

#[test]
fn the_asker_learns_at_once_why_there_is_no_answer() {
    with_two_nodes(async |_, a, b| {
        let mut lost = dead_letters(&b);
        assert_eq!(ping(&a.address("b:1", "nobody")).await, Err(SendError::Stopped.into()));
        assert_eq!(lost.expect().await, ("nobody".into(), SendError::Stopped));

        let mut probe = Probe::<Note>::named(b.system(), "probe");
        let ask = ping(&a.address("b:1", "probe"));
        drop(probe.expect().await);
        assert_eq!(ask.await, Err(AskError::Unanswered));

        let props = Props::new(|| flow::Stuck).mailbox(Mailbox::bounded(1, Overflow::Fail));
        let stuck = b.system().spawn_named("stuck", props).unwrap();
        while stuck.tell(Note::Fail).await.is_ok() {
            testkit::settle().await;
        }
        assert_eq!(ping(&a.address("b:1", "stuck")).await, Err(SendError::Full.into()));
    });
}

#[test]
fn what_is_too_large_for_either_node_harms_only_itself() {
    with_two_nodes(async |world, a, _| {
        let small = Settings { message_bytes_max: 4096, ..Settings::default() };
        let c = start(world.node("c:1").settings(small)).await;
        let echo = |from, node, length| echo_on(from, node).ask(|reply| Note::Echo("x".repeat(length), reply));
        assert_eq!(echo(&a, "c:1", 5000).await, Err(SendError::TooLarge.into()));
        assert_eq!(echo(&c, "a:1", 5000).await, Err(SendError::TooLarge.into()));
        for (from, node) in [(&a, "c:1"), (&c, "a:1")] {
            assert_eq!(echo_on(from, node).ask(|reply| Note::Long(5000, reply)).await, Err(AskError::Unanswered));
        }
        assert_eq!((count_dead_letters(&a), count_dead_letters(&c)), (2, 2));
        assert_eq!(echo(&a, "c:1", 3000).await.unwrap().len(), 3000);
        assert_eq!(a.statistics().connections, 1);
        // This is larger than the window and the queue.
        assert_eq!(echo(&a, "b:1", 3 << 20).await.unwrap().len(), 3 << 20);
    });
}

#[test]
fn a_forwarded_request_is_answered_directly_and_depends_on_the_last_node() {
    with_two_nodes(async |world, a, b| {
        let c = start(world.node("c:1")).await;
        let mut probe = Probe::<Note>::named(c.system(), "far/probe");
        let forwarder = b.clone();
        let forward = move |from: &_, packet| {
            assert_eq!(from, &quorate_actor::remote::Name::from("a:1"));
            forwarder.send("c:1", packet)
        };
        let _serving = b.serve("far/", forward).unwrap();
        let address = a.address("b:1", "far/probe");
        let (first, second) = (ping(&address), ping(&address));
        let (first_reply, _second_reply) = (probe.expect().await.reply(), probe.expect().await.reply());

        b.shutdown().await;
        first_reply.send("pong".into());
        assert_eq!(first.await.unwrap(), "pong");
        world.crash("c:1");
        assert_eq!(second.await, Err(SendError::ConnectionLost.into()));
    });
}

#[test]
fn the_longest_prefix_serves_until_it_is_dropped() {
    with_two_nodes(async |_, a, b| {
        let refuse = |reason| {
            let node = b.clone();
            move |_: &_, packet| Delivery::done(Err(node.refuse(packet, reason)))
        };
        let short = b.serve("e", refuse(SendError::NoRoute)).unwrap();
        let long = b.serve("ech", refuse(SendError::Refused)).unwrap();
        assert!(b.serve("e", refuse(SendError::Full)).is_err());
        let echo = echo_on(&a, "b:1");
        assert_eq!(ping(&echo).await, Err(SendError::Refused.into()));
        drop(long);
        assert_eq!(ping(&echo).await, Err(SendError::NoRoute.into()));
        drop(short);
        ping(&echo).await.unwrap();
    });
}

#[test]
fn registered_kinds_are_spawned_from_afar() {
    with_two_nodes(async |_, a, b| {
        let anonymous = a.spawn::<Note>("b:1", "echo").await.unwrap();
        assert_eq!(ping(&anonymous).await.unwrap(), "ping");

        let named = a.spawn_named::<Note>("b:1", "echo", "second").await.unwrap();
        assert!(b.system().lookup("second").is_some());
        let again = a.spawn_named::<Note>("b:1", "echo", "second").await.unwrap_err();
        assert_eq!(again, RemoteSpawnError::NameTaken(a.id_of(&named.pid())));

        let unknown = a.spawn::<Note>("b:1", "printer").await.unwrap_err();
        assert_eq!(unknown, RemoteSpawnError::UnknownKind("printer".into()));
        let nameless = a.spawn_named::<Note>("b:1", "echo", "").await.unwrap_err();
        assert!(matches!(nameless, RemoteSpawnError::Refused(_)));
    });
}

#[test]
fn shutdown_sends_what_is_queued_even_before_the_first_connection() {
    with_two_nodes(async |_, a, b| {
        let mut probe = Probe::<Note>::named(b.system(), "probe");
        let address = a.address("b:1", "probe");
        (0..100).for_each(|number| address.try_tell(Note::Number(number)).unwrap());
        a.shutdown().await;
        assert!(probe.expect_many(100).await.into_iter().map(Note::number).eq(0..100));
        assert_eq!(a.statistics().in_doubt, 0);
        assert_eq!(address.try_tell(Note::Fail), Err(SendError::Unreachable));
    });
}

#[test]
fn a_node_does_not_start_with_bad_settings() {
    with_two_nodes(async |world, _, _| {
        assert!(matches!(world.node("0.0.0.0:1").start().await, Err(StartError::Advertise(_))));
        assert!(matches!(world.node("c:1").advertise("c").start().await, Err(StartError::Advertise(_))));
        assert_eq!(world.node("0.0.0.0:7").advertise("c:0").start().await.unwrap().node(), "c:7");
        let hasty = Settings { silence_timeout: Duration::from_millis(300), ..Settings::default() };
        assert!(matches!(world.node("c:1").settings(hasty).start().await, Err(StartError::Settings(_))));
        let twice = world.node("c:1").kind("echo", Props::new(|| Echo)).kind("echo", Props::new(|| Echo));
        assert!(matches!(twice.start().await, Err(StartError::KindTwice(_))));
    });
}
