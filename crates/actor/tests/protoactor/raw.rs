//! A peer played by hand on HTTP/2: for what .NET sends and our nodes don't, and for what nobody should send.

use bytes::Bytes;
use h2::{RecvStream, SendStream};
use prost::Message;
use quorate_actor::cluster::providers::SupportNode;
use quorate_actor::remote::Network;

use crate::protoactor::*;

/// A field of protobuf that has a length.
fn field(number: u8, parts: &[&[u8]]) -> Vec<u8> {
    let mut bytes = vec![number << 3 | 2];
    prost::encode_length_delimiter(parts.concat().len(), &mut bytes).unwrap();
    [bytes, parts.concat()].concat()
}

fn greeting(member_id: &str, address: &str) -> Vec<u8> {
    field(2, &[&field(2, &[&field(1, &[member_id.as_bytes()]), &field(2, &[address.as_bytes()])])])
}

/// A batch in the new dialect, with one envelope, from `asker` on `b:1`.
fn batch(type_name: &str, target: &str, envelope: &[&[u8]]) -> Vec<u8> {
    let (from_first_sender, sender) = (&[4 << 3, 1], field(4, &[&field(1, &[b"b:1"]), &field(2, &[b"asker"])]));
    let envelope = field(3, &[from_first_sender, &envelope.concat()]);
    field(1, &[&field(1, &[type_name.as_bytes()]), &field(2, &[target.as_bytes()]), &envelope, &sender])
}

fn framed(message: &[u8]) -> Bytes {
    [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat().into()
}

async fn call(world: &World, method: &str, messages: &[Bytes]) -> (SendStream<Bytes>, RecvStream) {
    let (client, connection) = h2::client::handshake(world.connect("a:1").await.unwrap()).await.unwrap();
    quorate_actor::System::new().spawn_task(async { drop(connection.await) });
    let request = http::Request::post(format!("http://a:1/remote.Remoting/{method}")).body(()).unwrap();
    let (response, mut stream) = client.ready().await.unwrap().send_request(request, false).unwrap();
    messages.iter().for_each(|message| stream.send_data(message.clone(), false).unwrap());
    (stream, response.await.unwrap().into_body())
}

/// gRPC's code for the end of a call.
async fn status(mut response: RecvStream) -> String {
    while response.data().await.is_some() {}
    response.trailers().await.unwrap().unwrap()["grpc-status"].to_str().unwrap().into()
}

#[test]
fn a_bad_stream_is_ended_with_its_reason_and_harms_no_other() {
    in_both_dialects(async |world, _a, b, _| {
        let hello = framed(&greeting("x", "x:1"));
        let cases = [
            ("Unknown", vec![], "12"),
            ("Receive", vec![], "14"),
            ("Receive", vec![framed(&field(2, &[&field(1, &[])]))], "12"),
            ("Receive", vec![framed(&batch("a.B", "echo", &[]))], "3"),
            ("Receive", vec![framed(&greeting(&"x".repeat(1_000), "x:1"))], "3"),
            ("Receive", vec![hello.clone(), hello.clone()], "3"),
            ("Receive", vec![hello.clone(), framed(&field(1, &[&[0xff]]))], "3"),
            ("Receive", vec![hello.clone(), Bytes::from_static(&[0, 0xff, 0, 0, 0])], "8"),
            ("Receive", vec![hello.clone(), Bytes::from_static(&[1, 0, 0, 0, 0])], "12"),
            ("ListProcesses", vec![], "14"),
        ];
        for (method, messages, code) in cases {
            let (_request, response) = call(&world, method, &messages).await;
            assert_eq!(status(response).await, code, "{method} {messages:?}");
            assert_eq!(ping(&b.at(A, "echo")).await.unwrap(), "ping");
        }
    });
}

/// Plays the server at `b:1` until a batch has come that contains `wanted`.
async fn expect_in_batch(port: &mut dyn quorate_actor::remote::Listener, wanted: &[&[u8]]) {
    let mut connection = h2::server::handshake(port.accept().await.unwrap()).await.unwrap();
    let (request, mut respond) = connection.accept().await.unwrap().unwrap();
    let mut response = respond.send_response(http::Response::new(()), false).unwrap();
    response.send_data(framed(&field(3, &[&field(2, &[b"net"])])), false).unwrap();
    let (mut body, mut arrived) = (request.into_body(), Vec::new());
    while !wanted.iter().all(|wanted| arrived.windows(wanted.len()).any(|bytes| bytes == *wanted)) {
        tokio::select! {
            biased;
            chunk = body.data() => arrived.extend(chunk.unwrap().unwrap()),
            _ = connection.accept() => panic!("the connection has ended"),
        }
    }
}

#[test]
fn dotnet_gets_its_request_id_back_from_actors_and_from_its_own_built_in_names() {
    let (sender_request_id, target_request_id): (&[u8], &[u8]) = (&[8 << 3, 77], &[7 << 3, 77]);
    let (text, kind) = (field(2, &[&"hi".to_owned().encode_to_vec()]), field(2, &[&field(2, &[b"echo"])]));
    let unknown_serializer = vec![5 << 3, 9];
    let cases = [
        ("google.protobuf.StringValue", "echo", text.clone(), "google.protobuf.StringValue"),
        ("google.protobuf.StringValue", "echo", unknown_serializer, "actor.DeadLetterResponse"),
        ("actor.Watch", "echo", vec![], "actor.DeadLetterResponse"),
        ("remote.ActorPidRequest", "$activator", kind, "remote.ActorPidResponse"),
        ("cluster.gossip.GossipRequest", "$gossip", vec![], "cluster.gossip.GossipResponse"),
    ];
    for (type_name, target, fields, answer) in cases {
        testkit::run(async |_| {
            let world = World::default();
            let (_a, mut port) = (Node::start(world.node("a:1"), None).await, world.listen("b:1").await.unwrap());
            let messages = [greeting("net", "b:1"), batch(type_name, target, &[&fields, sender_request_id])];
            let _call = call(&world, "Receive", &messages.map(|message| framed(&message))).await;
            expect_in_batch(&mut *port, &[answer.as_bytes(), &field(2, &[b"asker"]), target_request_id]).await;
        });
    }
}

#[test]
fn a_support_node_answers_the_join_request_of_a_seed_member() {
    let member = |host: &[u8], id: &str| {
        let port = [2 << 3, 1];
        field(1, &[&field(1, &[host]), &port, &field(3, &[id.as_bytes()])])
    };
    testkit::run(async |_| {
        let world = World::default();
        let (a, mut port) = (Node::start(world.node("a:1"), None).await, world.listen("b:1").await.unwrap());
        let _support = SupportNode::new(["a:1"]).serve(&a.remote).unwrap();
        let request = batch("cluster.seed.JoinRequest", "$server_seed", &[&field(2, &[&member(b"b", "net")])]);
        let _call = call(&world, "Receive", &[greeting("net", "b:1"), request].map(|message| framed(&message))).await;
        let type_name = field(1, &[b"cluster.seed.JoinResponse"]);
        let response = field(2, &[&member(b"a", &a.wire.member_id())]);
        expect_in_batch(&mut *port, &[&type_name, &field(2, &[b"asker"]), &response]).await;
    });
}

#[test]
fn a_spawn_finds_the_activator_of_dotnet() {
    testkit::run(async |system| {
        let world = World::default();
        let (a, mut port) = (Node::start(world.node("a:1"), None).await, world.listen("b:1").await.unwrap());
        let first_ask = format!("$reply/{}/1", a.wire.member_id().trim_start_matches('0'));
        system.spawn_task(async move { drop(a.remote.spawn::<Note>(B, "echo").await) });
        testkit::settle().await;
        let messages = [greeting("net", "b:1"), batch("actor.DeadLetterResponse", &first_ask, &[])];
        let _call = call(&world, "Receive", &messages.map(|message| framed(&message))).await;
        expect_in_batch(&mut *port, &[&field(2, &[b"activator"]), &field(2, &[b"$activator"])]).await;
    });
}

#[test]
fn names_and_headers_that_are_too_long_spoil_only_their_messages() {
    let (text, long) = ("google.protobuf.StringValue", "x".repeat(2_049));
    let headers = field(6, &[&field(1, &[]).repeat(40_000)]);
    let from = |address: &str, id: &str| {
        let sender = field(4, &[&field(1, &[address.as_bytes()]), &field(2, &[id.as_bytes()])]);
        field(1, &[&field(1, &[text.as_bytes()]), &field(2, &[b"echo"]), &field(3, &[&[4 << 3, 1]]), &sender])
    };
    let cases = [
        (batch(&long, "echo", &[]), "echo"),
        (batch(text, &long, &[]), "?"),
        (batch(text, "echo", &[&headers]), "echo"),
        (from(&long, "asker"), "echo"),
        (from("b:1", &long), "echo"),
    ];
    for (spoiled, target) in cases {
        testkit::run(async |_| {
            let world = World::default();
            let a = Node::start(world.node("a:1"), None).await;
            let (mut dead_letters, mut receiver) = (a.dead_letters(), a.probe("receiver"));
            let messages = [greeting("net", "b:1"), spoiled, batch(text, "receiver", &[])];
            let _call = call(&world, "Receive", &messages.map(|message| framed(&message))).await;
            assert_eq!(dead_letters.expect().await, (target.into(), SendError::Undecodable));
            receiver.expect().await;
        });
    }
}

#[test]
fn a_stream_pauses_inside_a_batch_and_the_rest_is_counted_when_it_is_reset() {
    const LETTERS: u64 = 20_000;
    testkit::run(async |_| {
        let world = World::default();
        let a = Node::start(world.node("a:1"), None).await;
        let _handled = flow::slow(&a);
        let sender = field(4, &[&field(1, &[&[b'x'; 2_000]]), &field(2, &[&[b'x'; 2_000]])]);
        let envelopes = field(3, &[&[4 << 3, 1]]).repeat(LETTERS as usize);
        let tables = [field(1, &[b"google.protobuf.UInt64Value"]), field(2, &[b"slow"]), sender].concat();
        let messages = [greeting("net", "b:1"), field(1, &[&tables, &envelopes])];
        let (mut request, _response) = call(&world, "Receive", &messages.map(|message| framed(&message))).await;
        testkit::advance(SECOND).await;
        assert!((1..LETTERS / 2).contains(&a.remote.statistics().received));
        request.send_reset(h2::Reason::CANCEL);
        testkit::advance(SECOND).await;
        assert_eq!(a.remote.statistics().received, LETTERS);
        assert!(a.count_dead_letters() > LETTERS / 2);
    });
}

#[test]
fn a_node_that_neither_reads_nor_calls_back_is_given_up() {
    testkit::run(async |_| {
        let world = World::default();
        let a = Node::start(world.node("a:1"), Some(Dialect::New)).await;
        let (mut port, echo) = (world.listen("b:1").await.unwrap(), a.at(B, "echo"));
        let terminated = echo.pid().terminated();
        echo.tell(Note::Bytes(vec![1; 500_000])).await.unwrap();
        let mut connection = h2::server::handshake(port.accept().await.unwrap()).await.unwrap();
        let (_request, mut respond) = connection.accept().await.unwrap().unwrap();
        let mut response = respond.send_response(http::Response::new(()), false).unwrap();
        response.send_data(framed(&field(3, &[&field(2, &[b"net"])])), false).unwrap();
        a.remote.system().spawn_task(async move { while let Some(Ok(_)) = connection.accept().await {} });
        assert_eq!(tokio::time::timeout(60 * SECOND, terminated).await, Ok(Reason::Unreachable));
    });
}
