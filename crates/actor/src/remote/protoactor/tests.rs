//! The wire's bytes, compared with those that Go writes, and what becomes of broken ones.

use std::fmt::Debug;

use bytes::{Bytes, BytesMut};
use prost::Message;

use super::batch::{self, Batch, BatchError, Dialect, Letter, Who};
use super::grpc::{self, Code};
use super::messages::*;
use crate::remote::{Format, Payload};

const GOLDEN: &str = include_str!("../../../tests/protoactor/golden.txt");

fn golden(name: &str) -> Bytes {
    let hex = GOLDEN.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')).unwrap();
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
}

#[track_caller]
fn assert_golden<M: Message + Default + PartialEq + Debug>(name: &str, message: M) {
    assert_eq!(M::decode(golden(name)).unwrap(), message);
    assert_eq!(message.encode_to_vec(), golden(name));
}

fn remote(content: Content) -> RemoteMessage {
    RemoteMessage { content: Some(content) }
}

fn letters() -> Vec<Letter> {
    let ping = |format, body| Payload { type_name: "demo.Ping".into(), format, body: Bytes::from_static(body) };
    let sender = |request_id| Some(Who { address: "10.0.0.1:8090".into(), id: "future$1".into(), request_id });
    let full = Letter {
        target: "activator/Remote$a".into(),
        target_request_id: 7,
        sender: sender(300),
        payload: ping(Format::Json, b"{}"),
        headers: vec![("a".into(), "1".into()), ("b".into(), "2".into())],
    };
    let stop = Letter { sender: sender(0), ..Letter::new("echo".into(), names::STOP, &()) };
    vec![Letter::with("echo".into(), ping(Format::Protobuf, b"\x08\x01")), full, stop]
}

#[test]
fn batches_are_those_of_go_in_both_dialects() {
    for (name, dialect) in [("old-batch", Dialect::Old), ("new-batch", Dialect::New)] {
        let bytes = batch::write(dialect, "10.0.0.2:8090", letters());
        assert_golden(name, remote(Content::Batch(bytes.clone())));
        let batch = Batch::read(bytes).unwrap();
        assert_eq!(batch.dialect, Some(dialect));
        assert_eq!(batch.map(Result::unwrap).collect::<Vec<_>>(), letters());
        super::check_round_trip(&golden(name));
    }
}

#[test]
fn the_handshake_is_that_of_go() {
    let connect = |connection| remote(Content::Connect(ConnectRequest { connection: Some(connection) }));
    let old = ServerConnection { member_id: "member-1".into(), address: "10.0.0.1:8090".into(), block_list: vec![] };
    let new = ServerConnection { block_list: vec!["member-2".into(), "member-3".into()], ..old.clone() };
    assert_golden("old-connect", connect(Connection::Server(old)));
    assert_golden("new-connect", connect(Connection::Server(new)));
    assert_golden("client-connect", connect(Connection::Client(ClientConnection { member_id: "client-1".into() })));
    let response = ConnectResponse { member_id: "member-2".into(), blocked: true };
    assert_golden("connected", remote(Content::Connected(response)));
    assert_golden("disconnect", remote(Content::Disconnect(())));
}

#[test]
fn the_other_messages_are_those_of_go() {
    let pid = || Some(Pid { address: "10.0.0.1:8090".into(), id: "a".into(), request_id: 5 });
    for name in ["watch", "unwatch", "touched", "dead-letter", "diagnose"] {
        assert_golden(name, About { pid: pid() });
    }
    assert_golden("terminated", Terminated { who: pid(), why: why::NOT_FOUND });
    assert_golden("spawn", ActorPidRequest { name: "a".into(), kind: "echo".into() });
    assert_golden("spawned", ActorPidResponse { pid: pid(), status: status::NAME_TAKEN });
    assert_golden("list", ListProcessesRequest { pattern: "^a".into(), matching: matching::REGEX });
    assert_golden("listed", ListProcessesResponse { pids: pid().into_iter().collect() });
    assert_golden("diagnosed", GetProcessDiagnosticsResponse { text: "fine".into() });
}

#[test]
fn a_broken_envelope_spoils_only_itself() {
    let breaks: [fn(&mut MessageEnvelope); 6] = [
        |envelope| envelope.target = 2,
        |envelope| envelope.target = -1,
        |envelope| envelope.type_id = 2,
        |envelope| envelope.sender = 2,
        |envelope| envelope.sender = i32::MIN,
        |envelope| envelope.serializer_id = 2,
    ];
    for damage in breaks {
        let mut batch = MessageBatch::decode(batch::write(Dialect::New, "", letters())).unwrap();
        damage(&mut batch.envelopes[1]);
        let read = Batch::read(batch.encode_to_vec().into()).unwrap();
        assert_eq!(read.map(|letter| letter.is_ok()).collect::<Vec<_>>(), [true, false, true]);
    }
}

#[test]
fn a_flood_of_empty_envelopes_is_refused_before_it_takes_memory() {
    assert!(matches!(Batch::read(b"\x1a\x00".repeat(300_000).into()), Err(BatchError::TooLong)));
}

#[test]
fn a_message_is_taken_when_its_last_byte_has_come() {
    let mut arrived = BytesMut::new();
    let mut taken = Vec::new();
    for byte in [0, 0, 0, 0, 2, 0x22, 0, 0, 0, 0, 0, 0] {
        arrived.extend_from_slice(&[byte]);
        taken.extend(grpc::unframe(&mut arrived, 2).unwrap());
    }
    assert_eq!(taken, [golden("disconnect"), Bytes::new()]);
    assert_eq!(grpc::frame(&remote(Content::Disconnect(()))), [0, 0, 0, 0, 2, 0x22, 0][..]);
}

#[test]
fn long_and_compressed_messages_are_refused_by_their_heads() {
    let code = |head: [u8; 5]| grpc::unframe(&mut head[..].into(), 2).unwrap_err().code;
    assert_eq!(code([0, 0, 0, 0, 3]), Code::ResourceExhausted);
    assert_eq!(code([1, 0, 0, 0, 0]), Code::Unimplemented);
}
