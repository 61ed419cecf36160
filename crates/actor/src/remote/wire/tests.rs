//! The bytes of version 1, written by hand from `docs/internals/actor-wire.md`. They never change.

use bytes::Bytes;

use super::*;
use crate::remote::codec::Format;
use crate::remote::name::ActorId;
use crate::remote::packet::ReplyTo;
use crate::{Failure, Reason, SendError};

fn payload(type_name: &str, format: Format, body: &'static [u8]) -> Payload {
    Payload { type_name: type_name.into(), format, body: Bytes::from_static(body) }
}

/// The frames of one connection in order, each with its bytes after the length.
fn golden() -> Vec<(Frame, &'static [u8])> {
    let from = "a:1".into();
    let to = "b:1".into();
    let hello = Hello { versions: 1..=1, from, to, incarnation: 300, serial: 2, session: 0, message_bytes_max: 4096 };
    let add = Packet::new("counter", payload("Add", Format::MessagePack, b"\x02"));
    let actor = |name: &str| ActorId { node: "a:1".into(), incarnation: 300, name: name.into() };
    let full = Packet {
        incarnation: 9,
        sender: Some(actor("me")),
        reply_to: Some(ReplyTo { asker: actor("$reply"), request: 7 }),
        headers: vec![("k".into(), "v".into())],
        ..add.clone()
    };
    let ask = Ask { incarnation: 9, request: 7 };
    let signal = |signal| Frame::Signal { number: 1, signal };
    let target = || Name::from("counter");
    let failed = Reason::Failed(Failure::new("oh"));
    let blocked = Goodbye::Blocked { reason: "no".into(), remaining: Duration::from_secs(1) };
    vec![
        (Frame::Hello(hello), b"\x01\x01\x01\xac\x02\x02\x00\x80\x20\x03a:1\x03b:1"),
        (Frame::Status { credit: 1 << 20, signals: 3, messages: 4, tells: None }, b"\x03\x80\x80\x40\x03\x04"),
        (Frame::Message(add.clone()), b"\x04\x00\x01\x07counter\x01\x03Add\x02\x01\x02"),
        (Frame::Message(add.clone()), b"\x04\x00\x02\x03\x02\x01\x02"),
        (Frame::Urgent(add), b"\x05\x00\x02\x03\x02\x01\x02"),
        (
            Frame::Message(full),
            b"\x04\x0f\x02\x03\x02\x01\x02\x09\x01\x03a:1\xac\x02\x01\x02me\x04\xac\x02\x01\x06$reply\x07\x01\x01\x01k\x01v",
        ),
        (Frame::Answer(ask, Ok(payload("Add", Format::Json, b"2"))), b"\x06\x09\x07\x03\x01\x012"),
        (Frame::Answer(ask, Ok(payload("Add", Format::Protobuf, b""))), b"\x06\x09\x07\x03\x00\x00"),
        (Frame::Answer(ask, Err(SendError::Undecodable.into())), b"\x07\x09\x07\x0a"),
        (Frame::Answer(ask, Err(AskError::Cycle(crate::Detail::new("oh")))), b"\x07\x09\x07\x0c\x02oh"),
        (Frame::Answer(ask, Err(crate::SendError::Deadlock.into())), b"\x07\x09\x07\x0e"),
        (Frame::Answer(ask, Err(AskError::Activation(crate::Detail::new("oh")))), b"\x07\x09\x07\x0d\x02oh"),
        (Frame::Moved(ask, "a:1".into()), b"\x08\x09\x07\x04"),
        (signal(Signal::Watch { watch: 5, target: target(), incarnation: 9, watcher: None }), b"\x09\x01\x01\x05\x09\x02"),
        (
            signal(Signal::Watch { watch: 5, target: target(), incarnation: 9, watcher: Some("me".into()) }),
            b"\x09\x01\x01\x05\x09\x02\x01\x02me",
        ),
        (signal(Signal::Unwatch { watch: 5, target: target() }), b"\x09\x01\x02\x05\x02"),
        (signal(Signal::Terminated { watch: 5, reason: failed }), b"\x09\x01\x03\x05\x02\x02oh"),
        (signal(Signal::Stop { target: target(), incarnation: 0 }), b"\x09\x01\x04\x00\x02"),
        (signal(Signal::Kill { target: target(), incarnation: 9 }), b"\x09\x01\x05\x09\x02"),
        (Frame::Status { credit: 0, signals: 3, messages: 4, tells: Some(9) }, b"\x03\x00\x03\x04\x01\x09"),
        (Frame::Pause(target()), b"\x0a\x02"),
        (Frame::Resume(target()), b"\x0b\x02"),
        (Frame::Goodbye(Goodbye::Other("bye".into())), b"\x02\x00\x00\x03bye"),
        (Frame::Goodbye(Goodbye::Crossed), b"\x02\x01\x00\x00"),
        (Frame::Goodbye(blocked), b"\x02\x02\xe8\x07\x02no"),
    ]
}

fn framed(fields: &[u8]) -> Vec<u8> {
    [&(fields.len() as u32).to_be_bytes(), fields].concat()
}

#[test]
fn frames_have_the_documented_bytes() {
    let mut encoder = Encoder::default();
    let mut decoder = Decoder::new(4096);
    for (frame, fields) in golden() {
        let mut bytes = Vec::new();
        encoder.put(&mut bytes, &frame);
        assert_eq!(bytes, framed(fields), "{frame:?}");
        assert!((0..bytes.len()).all(|length| decoder.read(&bytes[..length]) == Ok(None)));
        // Two failures are never equal, but their texts are.
        assert_eq!(format!("{:?}", decoder.read(&bytes).unwrap().unwrap()), format!("{:?}", (frame, bytes.len())));
    }
}

#[test]
fn costs_are_as_documented() {
    let costs: Vec<_> = golden().iter().map(|(frame, _)| frame.cost()).collect();
    assert_eq!(costs[4..7], [256 + 7 + 3 + 1, 256 + 7 + 3 + 1 + (3 + 2) + (3 + 6) + (64 + 2), 256 + 3 + 1]);
}

#[test]
fn fields_of_a_later_release_are_skipped() {
    let mut decoder = Decoder::new(4096);
    for (frame, fields) in golden() {
        let (read, _) = decoder.read(&framed(&[fields, b"more"].concat())).unwrap().unwrap();
        assert_eq!(format!("{read:?}"), format!("{frame:?}"));
    }
}

#[test]
fn a_damaged_frame_is_an_error_or_a_frame_that_can_be_written() {
    let stream: Vec<u8> = golden().iter().flat_map(|(_, fields)| framed(fields)).collect();
    for (at, damage) in (0..stream.len()).flat_map(|at| [0x01, 0x10, 0x80, 0xff].map(|damage| (at, damage))) {
        let mut bytes = stream.clone();
        bytes[at] ^= damage;
        let mut rest = &bytes[..];
        let mut decoder = Decoder::new(4096);
        while let Ok(Some((frame, length))) = decoder.read(rest) {
            let mut again = Vec::new();
            Encoder::default().put(&mut again, &frame);
            assert_eq!(format!("{:?}", Decoder::new(4096).read(&again).unwrap().unwrap().0), format!("{frame:?}"));
            rest = &rest[length..];
        }
    }
}

#[test]
fn both_ends_agree_on_names_when_the_table_fills_up() {
    let mut encoder = Encoder::default();
    let mut decoder = Decoder::new(4096);
    let names = (0..10_000).flat_map(|number| [number.to_string(), (number / 2).to_string(), "x".repeat(number % 300)]);
    // No frame in between has a second name, so the encoder still knows the place that the type once had.
    let message = Frame::Message(Packet::new("echo", payload("Add", Format::Json, b"2")));
    let pauses = names.map(|name| Frame::Pause(name.into()));
    for frame in [message.clone(), message.clone()].into_iter().chain(pauses).chain([message]) {
        let mut bytes = Vec::new();
        encoder.put(&mut bytes, &frame);
        assert_eq!(decoder.read(&bytes), Ok(Some((frame, bytes.len()))));
    }
}

#[test]
fn numbers_of_every_length_are_read_back() {
    for number in (0..64).map(|shift| u64::MAX >> shift) {
        let frame = Frame::Status {
            credit: number,
            signals: number.wrapping_add(1),
            messages: number / 3,
            tells: Some(number),
        };
        let mut bytes = Vec::new();
        Encoder::default().put(&mut bytes, &frame);
        assert_eq!(Decoder::new(4096).read(&bytes), Ok(Some((frame, bytes.len()))));
    }
}
