//! What works while both nodes are well.

use quorate_actor::Envelope;
use quorate_actor::remote::RemoteSpawnError;
use quorate_actor::remote::protoactor::{AlreadyStarted, CallError, Pattern};

use crate::protoactor::*;
use crate::values::model::{Any, values};

#[derive(Debug, Protocol)]
#[protocol(json)]
enum Parcel {
    Json(Any),
}

#[test]
fn a_random_value_arrives_as_it_was_or_is_refused() {
    in_both_dialects(async |_, a, b, _| {
        b.remote.register::<Parcel>().unwrap();
        let (mut probe, mut arrivals) = (Probe::<Parcel>::named(b.remote.system(), "probe"), 0);
        for value in values(100) {
            if let Err(error) = a.remote.address(B, "probe").tell(Parcel::Json(value.clone())).await {
                assert_eq!(error, SendError::Unencodable);
                continue;
            }
            let Parcel::Json(arrived) = probe.expect().await;
            assert_eq!(arrived, value);
            arrivals += 1;
        }
        assert!(arrivals > 20, "{arrivals}");
    });
}

#[test]
fn the_dialect_is_learned_without_a_dead_letter() {
    in_both_dialects(async |_, a, b, dialect| {
        assert_eq!(a.wire.dialect_of(B), None);
        assert_eq!(ping(&a.at(B, "echo")).await.unwrap(), "ping");
        assert_eq!(a.wire.dialect_of(B), Some(dialect));
        assert_eq!(ping(&b.at(A, "echo")).await.unwrap(), "ping");
        assert_eq!((a.count_dead_letters(), b.count_dead_letters()), (0, 0));
    });
}

#[test]
fn a_dialect_that_is_set_for_a_node_comes_first() {
    testkit::run(async |_| {
        let remote = World::default().node("a:1").start().await.unwrap();
        let wire = ProtoActor::builder(&remote).dialect(Dialect::New).dialect_of(B, Dialect::Old).start().unwrap();
        assert_eq!((wire.dialect_of("b:1"), wire.dialect_of("c:1")), (Some(Dialect::Old), Some(Dialect::New)));
        assert_eq!(ProtoActor::builder(&remote).start().unwrap_err(), AlreadyStarted);
    });
}

#[test]
fn both_wires_share_a_port() {
    in_both_dialects(async |_, a, _b, _| {
        let answers = (ping(&a.at("b:1", "echo")), ping(&a.at(B, "echo")));
        assert_eq!((answers.0.await.unwrap(), answers.1.await.unwrap()), ("ping".into(), "ping".into()));
    });
}

#[test]
fn headers_arrive_and_the_sender_can_be_answered() {
    in_both_dialects(async |_, a, b, _| {
        let (mut sender, mut receiver) = (a.probe("sender"), b.probe("receiver"));
        let envelope = Envelope::new(Note::Number(1)).with_header("trace", "t").with_sender(sender.address().pid());
        a.at(B, "receiver").send(envelope).await.unwrap();
        let envelope = receiver.expect_envelope().await;
        assert_eq!(envelope.headers()["trace"], "t");
        let from = b.remote.id_of(envelope.sender().unwrap());
        assert_eq!(from.to_string(), "protoactor://a:1/sender");
        b.remote.resolve(&from).tell(Note::Number(2)).await.unwrap();
        assert!(matches!(sender.expect().await, Note::Number(2)));
    });
}

#[test]
fn a_request_that_is_passed_on_is_answered_by_the_third_node() {
    in_both_dialects(async |world, a, b, dialect| {
        let _c = Node::start(world.node("c:1"), Some(dialect)).await;
        let remote = b.remote.clone();
        let pass_on = move |_: &_, packet| {
            remote.send("protoactor://c:1", quorate_actor::remote::Packet { target: "echo".into(), ..packet })
        };
        let _serving = b.remote.serve("relay", pass_on).unwrap();
        assert_eq!(ping(&a.at(B, "relay")).await.unwrap(), "ping");
    });
}

#[test]
fn a_request_to_nobody_fails_and_is_a_dead_letter_there() {
    in_both_dialects(async |_, a, b, _| {
        let mut dead_letters = b.dead_letters();
        assert_eq!(ping(&a.at(B, "nobody")).await, undelivered(SendError::Stopped));
        assert_eq!(dead_letters.expect().await, ("nobody".into(), SendError::Stopped));
    });
}

#[test]
fn a_request_that_was_handled_is_not_called_undelivered() {
    in_both_dialects(async |_, a, b, _| {
        let mut receiver = b.probe("receiver");
        let ask = ping(&a.at(B, "receiver"));
        drop(receiver.expect().await);
        assert_eq!(ask.await, Err(AskError::TimedOut));
    });
}

#[derive(Debug, Protocol)]
enum Other {
    #[protocol(protobuf)]
    Undeclared(bool, Reply<bool>),
    #[protocol(json)]
    Json(u64),
    MessagePack(u64),
}

#[test]
fn the_old_dialect_gets_no_type_that_it_may_lack() {
    in_both_dialects(async |_, a, b, dialect| {
        b.remote.register::<Other>().unwrap();
        let mut receiver = Probe::<Other>::named(b.remote.system(), "receiver");
        let address = a.remote.address(B, "receiver");
        let ask = address.ask(|reply| Other::Undeclared(true, reply));
        address.tell(Other::Json(1)).await.unwrap();
        assert_eq!(address.tell(Other::MessagePack(2)).await, Err(SendError::Unencodable));
        match dialect {
            Dialect::Old => assert_eq!(ask.await, undelivered(SendError::Undecodable)),
            Dialect::New => assert!(matches!(receiver.expect().await, Other::Undeclared(..))),
        }
        assert!(matches!(receiver.expect().await, Other::Json(1)));
    });
}

#[test]
fn a_type_that_is_shared_by_name_is_sent_and_no_other() {
    in_both_dialects(async |world, _a, b, _| {
        let c = world.node("c:1").start().await.unwrap();
        ProtoActor::builder(&c).dialect(Dialect::Old).shared_type("google.protobuf.UInt64Value").start().unwrap();
        let (mut receiver, address) = (b.probe("receiver"), c.address(B, "receiver"));
        assert_eq!(ping(&address).await, undelivered(SendError::Undecodable));
        address.tell(Note::Number(7)).await.unwrap();
        assert!(matches!(receiver.expect().await, Note::Number(7)));
    });
}

#[test]
fn a_type_that_a_node_has_sent_may_be_sent_to_it() {
    in_both_dialects(async |world, a, _b, dialect| {
        let c = world.node("c:1").protocol::<Note>().start().await.unwrap();
        c.system().spawn_named("echo", Props::new(|| Echo)).unwrap();
        ProtoActor::builder(&c).dialect(dialect).start().unwrap();
        assert_eq!(ping(&a.at("protoactor://c:1", "echo")).await.unwrap(), "ping");
    });
}

#[test]
fn a_message_of_the_wrong_type_harms_only_itself() {
    in_both_dialects(async |_, a, b, _| {
        let mut dead_letters = b.dead_letters();
        a.remote.address(B, "echo").tell(Other::Json(1)).await.unwrap();
        assert_eq!(ping(&a.at(B, "echo")).await.unwrap(), "ping");
        assert_eq!(dead_letters.expect().await, ("echo".into(), SendError::Undecodable));
    });
}

#[test]
fn actors_are_spawned_and_touched() {
    in_both_dialects(async |_, a, _b, _| {
        let named = a.remote.spawn_named(B, "echo", "first").await.unwrap();
        assert_eq!(ping(&named).await.unwrap(), "ping");
        let id = a.remote.id_of(&named.pid());
        assert_eq!(a.wire.touch(B, "first").await.as_ref(), Ok(&id));
        assert_eq!(a.wire.touch(B, "second").await, undelivered(SendError::Stopped));
        let again = a.remote.spawn_named::<Note>(B, "echo", "first").await;
        assert_eq!(again.unwrap_err(), RemoteSpawnError::NameTaken(id));
        assert_eq!(ping(&a.remote.spawn(B, "echo").await.unwrap()).await.unwrap(), "ping");
        assert!(matches!(a.remote.spawn::<Note>(B, "unknown").await, Err(RemoteSpawnError::Refused(_))));
    });
}

#[test]
fn watches_fire_after_stop_kill_and_poison() {
    in_both_dialects(async |_, a, _b, _| {
        for end in [quorate_actor::Pid::stop, quorate_actor::Pid::kill, quorate_actor::Pid::poison] {
            let pid = a.remote.spawn::<Note>(B, "echo").await.unwrap().pid();
            let terminated = pid.terminated();
            end(&pid);
            assert_eq!(terminated.await, Reason::Stopped);
        }
        assert_eq!(a.at(B, "nobody").pid().terminated().await, Reason::NotFound);
    });
}

#[test]
fn poison_waits_for_the_messages_before_it() {
    in_both_dialects(async |_, a, _b, _| {
        let echo = a.at(B, "echo");
        let asks: Vec<_> = (0..100).map(|_| ping(&echo)).collect();
        echo.pid().poison();
        assert_eq!(ping(&echo).await, undelivered(SendError::Stopped));
        assert!(futures_util::future::join_all(asks).await.iter().all(Result::is_ok));
    });
}

#[test]
fn a_watch_that_is_taken_back_is_not_reported() {
    in_both_dialects(async |_, a, b, _| {
        let echo = a.at(B, "echo");
        drop(echo.pid().watch(drop));
        ping(&echo).await.unwrap();
        let sent = b.remote.statistics().sent;
        b.remote.system().lookup("echo").unwrap().stop();
        testkit::advance(SECOND).await;
        assert_eq!(b.remote.statistics().sent, sent);
    });
}

#[test]
fn only_the_new_dialect_is_asked_for_its_processes() {
    in_both_dialects(async |_, a, b, dialect| {
        b.remote.system().spawn_named("echo-2", Props::new(|| Echo)).unwrap();
        let names = async |pattern| {
            let actors = a.wire.processes(B, pattern).await?;
            Ok::<_, CallError>(actors.iter().map(|actor| actor.name.to_string()).collect::<Vec<_>>())
        };
        if dialect == Dialect::Old {
            assert_eq!(names(Pattern::Part("")).await, Err(CallError::OldDialect));
            return assert_eq!(a.wire.diagnostics(B, "echo").await, Err(CallError::OldDialect));
        }
        assert_eq!(names(Pattern::Part("ch")).await.unwrap(), ["echo", "echo-2"]);
        assert_eq!(names(Pattern::Exact("echo")).await.unwrap(), ["echo"]);
        assert_eq!(names(Pattern::Regex(r"\d$")).await.unwrap(), ["echo-2"]);
        assert!(names(Pattern::Regex("(a{1000}){1000}")).await.is_err());
        assert!(a.wire.diagnostics(B, "echo").await.unwrap().contains(r#""mailbox_len":0"#));
        assert!(a.wire.diagnostics(B, "nobody").await.unwrap_err().to_string().contains("no actor has this name"));
    });
}
