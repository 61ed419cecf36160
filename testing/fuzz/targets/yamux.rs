//! The frames that a server of Consul sends. Each call ends at most once, within the limits, and in the same way
//! however the bytes are split.

#![no_main]

use std::collections::BTreeMap;
use std::time::Duration;

use libfuzzer_sys::fuzz_target;
use quorate_consul_rpc::yamux::{FrameReader, Framing, Limits, Outcome, Progress, Session, StreamId};

const LIMITS: Limits = Limits { calls_max: 4, answer_bytes_max: 64, buffered_bytes_max: 100 };
const PONG: &[u8] = b"\0\x02\0\x02\0\0\0\0\0\0\0\0";
/// The last is longer than a stream's window.
const REQUEST_BYTES: [usize; 4] = [1, 1, 100, 300_000];

fuzz_target!(|bytes: &[u8]| {
    assert_eq!(outcomes(bytes, 1), outcomes(bytes, usize::MAX));
});

/// An answer ends with a full stop. After an exclamation mark, it ends with its stream.
#[derive(Default)]
struct Sentence;

impl Framing for Sentence {
    fn progress(&mut self, answer: &[u8]) -> Progress {
        match answer.last() {
            Some(b'.') => Progress::Complete,
            Some(b'!') => Progress::UntilClosed,
            _ => Progress::Incomplete,
        }
    }
}

fn outcomes(bytes: &[u8], piece_bytes: usize) -> BTreeMap<StreamId, Outcome> {
    let mut session = Session::new(LIMITS);
    session.handle_input(Duration::ZERO, PONG).unwrap();
    let [abandoned, wanted @ ..] = REQUEST_BYTES.map(|length| session.call(Duration::ZERO, vec![0; length]).unwrap());
    send_all(&mut session);
    session.release(Duration::ZERO, abandoned);
    for piece in bytes.chunks(piece_bytes) {
        if session.handle_input(Duration::ZERO, piece).is_err() {
            break;
        }
    }
    send_all(&mut session);
    let mut outcomes = BTreeMap::new();
    while let Some((stream, outcome)) = session.poll_outcome() {
        assert!(wanted.contains(&stream));
        assert!(outcome.as_ref().map_or(0, Vec::len) <= LIMITS.answer_bytes_max as usize);
        assert_eq!(outcomes.insert(stream, outcome), None);
    }
    outcomes
}

/// Takes the output, which must consist of whole frames.
fn send_all(session: &mut Session<Sentence>) {
    loop {
        let mut batch = Vec::new();
        session.poll_output(&mut batch);
        if batch.is_empty() {
            return;
        }
        let mut rest = &batch[..];
        while !rest.is_empty() {
            assert!(FrameReader::default().next(&mut rest).unwrap().unwrap().is_last);
        }
    }
}
