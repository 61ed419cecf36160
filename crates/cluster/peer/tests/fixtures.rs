//! Version 1 of the protocol, as bytes. Later releases must understand them in both directions.
//!
//! `fixtures/v1` was written by this crate's own code: a file for each greeting and each frame.

use std::path::PathBuf;

use crate::support::*;
use quorate_base::network::{Listener as _, Stream};
use quorate_peer::wire::{Frame, GREETING_HEAD_BYTES, Greeting, GreetingHead, Opening, PROTOCOL};
use quorate_peer::*;
use quorate_transcript::{contents, fixtures, frozen};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use uuid::Uuid;

fn folder() -> PathBuf {
    fixtures(env!("CARGO_MANIFEST_DIR"), 1)
}

fn fixture(name: &str) -> Vec<u8> {
    std::fs::read(folder().join(name)).unwrap()
}

/// The limits that the fixture `welcome` announces.
fn limits() -> Limits {
    Limits { calls_per_connection_max: 8192, ..Limits::default() }
}

fn greetings() -> [(&'static str, Greeting); 5] {
    let member = Identity { cluster: Some(Uuid::from_u128(7)), ..identity(1) };
    [
        ("hello", Greeting::Hello { oldest: 1, newest: 1, identity: identity(1) }),
        ("hello-cluster", Greeting::Hello { oldest: 1, newest: 1, identity: member }),
        ("welcome", Greeting::Welcome { version: 1, calls_max: 8192, identity: identity(2) }),
        ("denial", Greeting::Denial("no".to_owned())),
        ("secured", Greeting::Secured),
    ]
}

fn frames() -> [(&'static str, Frame<'static>); 12] {
    let opening = Opening { kind: ECHO, is_urgent: false, is_stream: false, time_left_ms: 60_000 };
    let urgent = Opening { is_urgent: true, ..opening };
    let stream = Opening { kind: UPLOAD, is_stream: true, ..opening };
    let refused = |refusal| Frame::Refused { call: 0x0102_0304_0506_0708, refusal };
    [
        ("open", Frame::Open { call: 1, opening, piece: b"request", is_last: true }),
        ("open-urgent", Frame::Open { call: 2, opening: urgent, piece: b"", is_last: true }),
        ("open-stream", Frame::Open { call: 3, opening: stream, piece: b"head", is_last: false }),
        ("piece", Frame::Piece { call: 3, piece: b"piece", is_last: false }),
        ("piece-last", Frame::Piece { call: 1, piece: b"request", is_last: true }),
        ("credit", Frame::Credit { call: 3, bytes: 131_072 }),
        ("cancel", Frame::Cancel { call: 3 }),
        ("refused-busy", refused(Refusal::Busy("busy".to_owned()))),
        ("refused", refused(Refusal::Refused("refused".to_owned()))),
        ("refused-unanswered", refused(Refusal::Unanswered("unanswered".to_owned()))),
        ("ping", Frame::Ping),
        ("pong", Frame::Pong),
    ]
}

#[test]
fn version_1_is_read_and_written() {
    for (name, greeting) in greetings() {
        frozen(&folder().join(name), &greeting.bytes());
        let (head, fields) =
            fixture(name).split_first_chunk::<GREETING_HEAD_BYTES>().map(|(h, f)| (*h, f.to_vec())).unwrap();
        assert_eq!(Greeting::read(GreetingHead::read(head).unwrap(), &fields), Ok(greeting));
    }
    let closing = [("closing", Frame::Closing)];
    for (name, frame) in frames().into_iter().chain(closing) {
        let mut bytes = Vec::new();
        frame.put(&mut bytes);
        frozen(&folder().join(name), &bytes);
        let bytes = fixture(name);
        assert_eq!(Frame::read(&bytes), Ok(Some((frame, bytes.len()))));
    }
    assert_eq!(contents(&folder()).len(), greetings().len() + frames().len() + 1, "every fixture is read");
}

/// Reads as much as `expected` has, and compares.
async fn expect(stream: &mut Box<dyn Stream>, expected: &[u8]) {
    let mut bytes = vec![0; expected.len()];
    stream.read_exact(&mut bytes).await.unwrap();
    assert_eq!(bytes, expected);
}

#[tokio::test(start_paused = true)]
async fn a_caller_of_version_1_is_answered() {
    let pipes = Pipes::new(1 << 16);
    let (_server, _) = serve(&pipes.host(), 2, limits());
    let mut stream = pipes.host().network.connect(port(2)).await.unwrap();
    stream.write_all(&[PROTOCOL]).await.unwrap();
    stream.write_all(&fixture("hello")).await.unwrap();
    expect(&mut stream, &fixture("welcome")).await;
    stream.write_all(&fixture("open")).await.unwrap();
    expect(&mut stream, &fixture("piece-last")).await;
    for part in ["open-stream", "piece", "cancel", "ping"] {
        stream.write_all(&fixture(part)).await.unwrap();
    }
    expect(&mut stream, &fixture("pong")).await;
}

/// Calls a server that says these bytes.
async fn call_server(welcome: Vec<u8>) {
    let pipes = Pipes::new(1 << 16);
    let server = async {
        let (mut stream, _) = pipes.listener().accept().await.unwrap();
        expect(&mut stream, &[PROTOCOL]).await;
        expect(&mut stream, &fixture("hello")).await;
        stream.write_all(&welcome).await.unwrap();
        expect(&mut stream, &fixture("open")).await;
        stream.write_all(&fixture("piece-last")).await.unwrap();
        stream
    };
    let endpoint = endpoint(&pipes.host(), 1);
    let to = target(2, port(2));
    let (answer, _stream) = tokio::join!(endpoint.call(&to, call(ECHO, "request")), server);
    assert_eq!(answer, Ok("request".into()));
}

#[tokio::test(start_paused = true)]
async fn a_server_of_version_1_is_understood() {
    call_server(fixture("welcome")).await;
}

/// A greeting as a later release might send it: with a field that this one doesn't know.
fn longer(name: &str) -> Vec<u8> {
    let mut bytes = fixture(name);
    bytes[1] += 3;
    bytes.extend(b"new");
    bytes
}

#[tokio::test(start_paused = true)]
async fn a_newer_release_is_understood_as_long_as_it_speaks_version_1() {
    for (newest, oldest, is_welcome) in [(2, 1, true), (9, 1, true), (3, 2, false)] {
        let pipes = Pipes::new(1 << 16);
        let (_server, _) = serve(&pipes.host(), 2, limits());
        let mut stream = pipes.host().network.connect(port(2)).await.unwrap();
        let mut hello = longer("hello");
        hello[3..5].copy_from_slice(&[oldest, newest]);
        stream.write_all(&[PROTOCOL]).await.unwrap();
        stream.write_all(&hello).await.unwrap();
        if is_welcome {
            expect(&mut stream, &fixture("welcome")).await;
            continue;
        }
        let text = "this server speaks versions 1 to 1 of the protocol between nodes, and the calling node 2 to 3; \
                    upgrade the older one";
        expect(&mut stream, &Greeting::Denial(text.to_owned()).bytes()).await;
    }
    call_server(longer("welcome")).await;
}
