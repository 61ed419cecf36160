//! Callers that are not nodes, and nodes that break the protocol. The test plays them frame by frame.

use quorate_actor::remote::wire::{Decoder, Encoder, Frame, Goodbye, Hello, MAGIC, Signal};
use quorate_actor::remote::{Codec, Network, Packet, Stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::remote::*;

fn hello() -> Hello {
    let (from, to) = ("bad:1".into(), "b:1".into());
    Hello { versions: 1..=1, from, to, incarnation: 1, serial: 1, session: 0, message_bytes_max: 4096 }
}

fn bytes(frames: impl IntoIterator<Item = Frame>) -> Vec<u8> {
    let (mut encoder, mut bytes) = (Encoder::default(), Vec::new());
    frames.into_iter().for_each(|frame| encoder.put(&mut bytes, &frame));
    bytes
}

struct Caller(Box<dyn Stream>, Decoder);

impl Caller {
    async fn greet(world: &World, hello: Hello) -> Self {
        let mut stream = world.connect("b:1").await.unwrap();
        stream.write_all(&[&MAGIC[..], &bytes([Frame::Hello(hello)])].concat()).await.unwrap();
        Self(stream, Decoder::new(4096))
    }

    async fn read(&mut self) -> Frame {
        let mut bytes = Vec::new();
        loop {
            bytes.push(self.0.read_u8().await.unwrap());
            if let Some((frame, _)) = self.1.read(&bytes).unwrap() {
                return frame;
            }
        }
    }

    async fn goodbye(&mut self) -> String {
        loop {
            if let Frame::Goodbye(goodbye) = self.read().await {
                return goodbye.to_string();
            }
        }
    }
}

#[test]
fn callers_that_are_not_nodes_are_dropped() {
    with_two_nodes(async |world, a, b| {
        let greetings: [&[u8]; 4] = [b"", b"GET / HTTP/1.1\r\n\r\n", b"QACT\xff\xff\xff\xff", b"QACT\0\0\0\x01\x63"];
        for greeting in greetings {
            let mut stream = world.connect("b:1").await.unwrap();
            stream.write_all(greeting).await.unwrap();
            assert_eq!(stream.read_to_end(&mut Vec::new()).await.unwrap(), 0);
        }
        assert_eq!((b.statistics().handshakes_failed, b.peers()), (4, vec![]));
        ping(&echo_on(&a, "b:1")).await.unwrap();
    });
}

#[test]
fn versions_are_agreed_on_or_the_caller_is_told_why_not() {
    with_two_nodes(async |world, _, _| {
        let refusal = Caller::greet(&world, Hello { versions: 2..=3, ..hello() }).await.goodbye().await;
        assert_eq!(refusal, "b:1 speaks the versions 1..=1 of the wire, and bad:1 speaks 2..=3");
        let answer = Caller::greet(&world, Hello { versions: 1..=3, ..hello() }).await.read().await;
        assert!(matches!(answer, Frame::Hello(hello) if hello.versions == (1..=1)));
    });
}

#[test]
fn a_node_that_is_dialled_under_another_name_says_its_own() {
    with_two_nodes(async |_, a, _| {
        let mut events = events(&a);
        assert_eq!(ping(&echo_on(&a, "alias-of-b:1")).await, Err(SendError::Unreachable.into()));
        let PeerEvent::Unreachable { reason, .. } = events.expect().await else { panic!() };
        assert_eq!(reason, "the peer said: the node at alias-of-b:1 advertises itself as b:1; use that name");
    });
}

#[test]
fn a_hello_that_was_overtaken_does_not_replace_the_connection() {
    with_two_nodes(async |world, _, b| {
        let mut current = Caller::greet(&world, Hello { serial: 2, ..hello() }).await;
        current.read().await;
        assert_eq!(Caller::greet(&world, hello()).await.read().await, Frame::Goodbye(Goodbye::Crossed));
        assert_eq!(b.statistics().connections, 1);
    });
}

#[test]
fn hellos_under_invented_names_make_room_for_real_peers_and_cost_no_watch() {
    with_two_nodes(async |world, a, b| {
        // It is the first by name, and disconnected like the others. But it has left a watch.
        let mut watcher = Caller::greet(&world, hello()).await;
        let Frame::Hello(Hello { session, .. }) = watcher.read().await else { panic!("expected a hello") };
        let signal = Signal::Watch { watch: 1, target: "echo".into(), incarnation: 0, watcher: None };
        watcher.0.write_all(&bytes([Frame::Signal { number: 1, signal }])).await.unwrap();
        testkit::settle().await;
        drop(watcher);

        for number in 0..4200 {
            Caller::greet(&world, Hello { from: format!("invented:{number}").into(), ..hello() }).await.read().await;
        }
        testkit::settle().await;
        assert_eq!(b.peers().len(), 4096);
        ping(&echo_on(&a, "b:1")).await.unwrap();
        let _c = start(world.node("c:1")).await;
        ping(&echo_on(&b, "c:1")).await.unwrap();
        assert_eq!(b.peers().len(), 4096);

        let welcome = Caller::greet(&world, Hello { serial: 2, session, ..hello() }).await.read().await;
        assert!(matches!(&welcome, Frame::Hello(hello) if hello.session == session), "{welcome:?}");
    });
}

#[test]
fn a_peer_that_breaks_the_protocol_is_told_so_and_harms_no_other() {
    let stop = Signal::Stop { target: "echo".into(), incarnation: 0 };
    let pauses = (0..5000).map(|number| Frame::Pause(format!("{number}").into()));
    let cases = [
        (b"\0\0\0\x01\x63".to_vec(), "a frame is of an unknown kind"),
        (b"\x7f\0\0\0".to_vec(), "the limit is 4194304"),
        (b"\0\0\0\x02\x0a\x09".to_vec(), "a name has not been defined"),
        (bytes([Frame::Hello(hello())]), "a second hello"),
        (bytes([Frame::Signal { number: 2, signal: stop }]), "skipped a signal"),
        (
            bytes([Frame::Status { credit: 0, signals: 1, messages: 0, tells: None }]),
            "acknowledged a signal out of turn",
        ),
        (
            bytes([Frame::Status { credit: u64::MAX, signals: 0, messages: 1, tells: None }]),
            "confirmed more than was sent",
        ),
        (bytes([Frame::Status { credit: 0, signals: 0, messages: 0, tells: Some(1) }]), "more tells than were sent"),
        (bytes(pauses), "paused too many targets"),
    ];
    with_two_nodes(async |world, a, _| {
        for (serial, (bytes, complaint)) in (1..).zip(cases) {
            let mut caller = Caller::greet(&world, Hello { serial, ..hello() }).await;
            caller.0.write_all(&bytes).await.unwrap();
            let goodbye = caller.goodbye().await;
            assert!(goodbye.contains(complaint), "{goodbye}");
            ping(&echo_on(&a, "b:1")).await.unwrap();
        }
        assert_eq!(a.statistics().connections, 1);
    });
}

#[test]
fn a_peer_that_ignores_credit_can_not_fill_the_memory() {
    with_two_nodes(async |world, _, b| {
        b.system().spawn_named("stuck", Props::new(|| flow::Stuck)).unwrap();
        let payload = Codec::message_pack("Note.Number").encode(&1).unwrap();
        let packet =
            Packet { headers: vec![("x".into(), "x".repeat(1 << 20).into())], ..Packet::new("stuck", payload) };
        let local = b.system().lookup("stuck").unwrap().address::<Note>().unwrap();
        while local.try_tell(Note::Fail).is_ok() {}
        let mut caller = Caller::greet(&world, hello()).await;
        caller.read().await;
        caller.0.write_all(&bytes(vec![Frame::Message(packet); 40])).await.unwrap();
        assert!(caller.goodbye().await.contains("without credit"));
        assert!(b.peers()[0].parked_bytes < 35 << 20);
    });
}

#[test]
fn a_peer_that_counts_no_tells_gets_none_twice() {
    with_two_nodes(async |world, _, b| {
        let (mut session, status) = (0, Frame::Status { credit: 4096, signals: 0, messages: 0, tells: None });
        for (serial, name) in [(1, "first"), (2, "second")] {
            let mut old = Caller::greet(&world, Hello { serial, session, ..hello() }).await;
            old.0.write_all(&bytes([status.clone()])).await.unwrap();
            loop {
                match old.read().await {
                    Frame::Hello(welcome) => {
                        session = welcome.session;
                        b.address("bad:1", name).tell(Note::Number(0)).await.unwrap();
                    }
                    Frame::Message(packet) => break assert_eq!(packet.target, name),
                    _ => {}
                }
            }
            assert_eq!(b.statistics().in_doubt, serial - 1);
        }
    });
}
