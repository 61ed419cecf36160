//! Both machines against each other: transcripts of what they send and do, and messages of any size over streams that
//! arrive in any pieces.

use std::fmt::Write as _;
use std::net::Ipv4Addr;
use std::path::Path;

use proptest::prelude::*;
use quorate_base::Account;
use quorate_base::metrics::Registry;

use super::*;
use crate::error::{CallError, Refusal};
use crate::wire::{Frame, Opening, PIECE_BYTES_MAX, WINDOW_BYTES};

/// A caller and an answerer with a connection between them.
struct Pair {
    now: Duration,
    caller: Caller,
    answerer: Answerer,
}

const CALLS_MAX: usize = 3;

impl Pair {
    fn new() -> Self {
        Self::with_room(64 << 20)
    }

    fn with_room(held_bytes_max: usize) -> Self {
        let now = Duration::ZERO;
        let budget = || Budget::new(Account::new(held_bytes_max, &Registry::default()), Ipv4Addr::LOCALHOST.into());
        Self { now, caller: Caller::new(now, CALLS_MAX, budget()), answerer: Answerer::new(now, CALLS_MAX, budget()) }
    }

    /// Carries what the caller sends next. Returns the frames and what the answerer does.
    fn send(&mut self) -> String {
        let mut bytes = Vec::new();
        let mut said = String::new();
        if let Err(ended) = self.caller.transmit(self.now, &mut bytes) {
            writeln!(said, "caller: {ended}").unwrap();
        }
        self.caller.events().iter().for_each(|event| caller_event(event, &mut said));
        frames('>', &bytes, &mut said);
        if !bytes.is_empty() {
            match self.answerer.receive(self.now, &bytes) {
                Ok(received) => assert_eq!(received, bytes.len()),
                Err(ended) => writeln!(said, "answerer: {ended}").unwrap(),
            }
        }
        self.answerer.events().iter().for_each(|event| answerer_event(event, &mut said));
        said
    }

    /// Delivers the answerer's pending bytes to the caller, and returns a transcript of the frames and events.
    fn reply(&mut self) -> String {
        let mut bytes = Vec::new();
        let mut said = String::new();
        self.answerer.transmit(&mut bytes);
        self.answerer.events().iter().for_each(|event| answerer_event(event, &mut said));
        frames('<', &bytes, &mut said);
        if !bytes.is_empty() {
            match self.caller.receive(self.now, &bytes) {
                Ok(received) => assert_eq!(received, bytes.len()),
                Err(ended) => writeln!(said, "caller: {ended}").unwrap(),
            }
        }
        self.caller.events().iter().for_each(|event| caller_event(event, &mut said));
        said
    }

    /// Carries everything, in both directions.
    fn carry(&mut self) -> String {
        let mut said = String::new();
        loop {
            let more = self.send() + &self.reply();
            if more.is_empty() {
                return said;
            }
            said += &more;
            if more.contains(&Ended::Finished.to_string()) {
                return said;
            }
        }
    }

    /// Carries everything, and returns the requests that have arrived.
    fn requests(&mut self) -> Vec<answerer::Event> {
        let mut requests = Vec::new();
        loop {
            let mut there = Vec::new();
            let mut back = Vec::new();
            self.caller.transmit(self.now, &mut there).unwrap();
            self.answerer.receive(self.now, &there).unwrap();
            requests.extend(self.answerer.events());
            self.answerer.transmit(&mut back);
            self.caller.receive(self.now, &back).unwrap();
            if there.is_empty() && back.is_empty() {
                return requests;
            }
        }
    }

    /// Lets time pass, during which nothing is carried.
    fn wait(&mut self, ms: u64) -> String {
        let end = self.now + Duration::from_millis(ms);
        loop {
            let caller = self.caller.next_check();
            let answerer = self.answerer.next_check();
            self.now = caller.min(answerer).clamp(self.now, end);
            let checks = [("caller", self.caller.check(self.now)), ("answerer", self.answerer.check(self.now))];
            if let Some((side, Err(ended))) = checks.into_iter().find(|(_, check)| check.is_err()) {
                return format!("at {} ms, {side}: {ended}\n", self.now.as_millis());
            }
            if self.now == end {
                return String::new();
            }
        }
    }

    fn run(&mut self, line: &str) -> Option<String> {
        let words: Vec<&str> = line.split(' ').collect();
        let number = |position: usize| words[position].parse::<u64>().unwrap();
        let bytes = |position: usize| Bytes::from(vec![b'.'; number(position) as usize]);
        match words[0] {
            "answer" => self.answerer.answer(number(1), Ok(bytes(2))),
            "refuse" => self.answerer.answer(number(1), Err(Refusal::Refused("no".to_owned()))),
            "finish" if words[1] == "caller" => self.caller.finish(number(2)),
            "finish" => self.answerer.finish(number(2)),
            "monitor" => self.caller.monitor(self.now, Some(Duration::from_millis(number(1)))),
            "close" if words[1] == "caller" => self.caller.close(),
            "close" => self.answerer.close("the node is stopping"),
            "new" => *self = Self::new(),
            _ => return Some(self.run_with_output(&words)),
        }
        None
    }

    fn run_with_output(&mut self, words: &[&str]) -> String {
        let number = |position: usize| words[position].parse::<u64>().unwrap();
        let bytes = |position: usize| Bytes::from(vec![b'.'; number(position) as usize]);
        match words[0] {
            "call" => {
                let is_urgent = words.contains(&"urgent");
                let is_stream = words.contains(&"stream");
                let deadline = self.now + Duration::from_secs(5);
                let start = Start { kind: 7, is_urgent, is_stream, deadline, request: bytes(1) };
                match self.caller.start(self.now, start) {
                    Ok(call) => format!("call {call}\n"),
                    Err(error) => format!("{error}\n"),
                }
            }
            "give-up" => format!("{:?}\n", self.caller.give_up(number(1))),
            "push" if words[1] == "caller" => format!("{:?}\n", self.caller.push(number(2), &bytes(3))),
            "push" => format!("{:?}\n", self.answerer.push(number(2), &bytes(3))),
            "read" => {
                let is_caller = words[1] == "caller";
                match if is_caller { self.caller.read(number(2)) } else { self.answerer.read(number(2)) } {
                    Read::Bytes(bytes) => format!("{} bytes\n", bytes.len()),
                    read => format!("{read:?}\n"),
                }
            }
            "lose" => self.caller.end().iter().map(|(call, outcome)| format!("call {call}: {outcome:?}\n")).collect(),
            "send" => self.send(),
            "reply" => self.reply(),
            "carry" => self.carry(),
            "wait" => self.wait(number(1)),
            // What the caller sends is lost meanwhile.
            "wait-alone" => {
                self.now += Duration::from_millis(number(1));
                format!("{:?}\n", self.answerer.check(self.now))
            }
            word => panic!("{word}?"),
        }
    }
}

/// The frames, with repeats counted.
fn frames(direction: char, mut bytes: &[u8], out: &mut String) {
    let mut lines: Vec<(String, usize)> = Vec::new();
    while let Some((frame, length)) = Frame::read(bytes).unwrap() {
        bytes = &bytes[length..];
        let text = frame_text(&frame);
        match lines.last_mut() {
            Some((last, count)) if *last == text => *count += 1,
            _ => lines.push((text, 1)),
        }
    }
    for (text, count) in lines {
        let times = if count > 1 { format!(", {count} times") } else { String::new() };
        writeln!(out, "{direction} {text}{times}").unwrap();
    }
}

fn frame_text(frame: &Frame<'_>) -> String {
    let last = |is_last: &bool| if *is_last { ", last" } else { "" };
    match frame {
        Frame::Open { call, opening, piece, is_last } => {
            let Opening { kind, time_left_ms, .. } = opening;
            format!("open {call}: kind {kind}, {time_left_ms} ms, {} bytes{}", piece.len(), last(is_last))
        }
        Frame::Piece { call, piece, is_last } => format!("piece {call}: {} bytes{}", piece.len(), last(is_last)),
        frame => format!("{frame:?}"),
    }
}

fn caller_event(event: &caller::Event, out: &mut String) {
    let text = match event {
        caller::Event::Answered { call, answer: Ok(answer) } => format!("answer {call}: {} bytes", answer.bytes.len()),
        caller::Event::Answered { call, answer: Err(refusal) } => format!("answer {call}: {refusal:?}"),
        event => format!("{event:?}"),
    };
    writeln!(out, "caller: {text}").unwrap();
}

fn answerer_event(event: &answerer::Event, out: &mut String) {
    let text = match event {
        answerer::Event::Requested(request) => {
            format!("request {}: {} bytes", request.call, request.message.bytes.len())
        }
        event => format!("{event:?}"),
    };
    writeln!(out, "answerer: {text}").unwrap();
}

/// Plays a transcript of the folder next to this file.
fn play(name: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/machine/transcripts").join(name);
    let mut pair = Pair::new();
    quorate_transcript::play(&path, |line, _| pair.run(line));
}

#[test]
fn calls() {
    play("calls.txt");
}

#[test]
fn long_messages() {
    play("long-messages.txt");
}

#[test]
fn streams() {
    play("streams.txt");
}

#[test]
fn silence() {
    play("silence.txt");
}

/// The bytes of frames.
fn bytes_of(frames: &[Frame<'_>]) -> Vec<u8> {
    let mut bytes = Vec::new();
    frames.iter().for_each(|frame| frame.put(&mut bytes));
    bytes
}

#[test]
fn a_caller_that_breaks_the_rules_is_cut_off() {
    let opening = Opening { kind: 1, is_urgent: false, is_stream: false, time_left_ms: 1000 };
    let stream = Opening { is_stream: true, ..opening };
    let open = |call, opening, is_last| Frame::Open { call, opening, piece: b"a", is_last };
    let full = vec![0; PIECE_BYTES_MAX];
    let piece = |call| Frame::Piece { call, piece: &full, is_last: false };
    let mut flood = vec![open(1, stream, false)];
    flood.extend((0..=WINDOW_BYTES / PIECE_BYTES_MAX).map(|_| piece(1)));
    let many: Vec<_> = (1..1000).map(|call| open(call, opening, false)).collect();
    for (frames, error) in [
        (vec![open(0, opening, false)], "a call with a number that is in use"),
        (vec![open(2, opening, false), open(2, opening, false)], "a call with a number that is in use"),
        (vec![open(1, stream, true), piece(1)], "more of a message that had ended"),
        (flood, "more than there was room for"),
        (many, "more calls than it may have in progress"),
        (vec![open(1, stream, false), Frame::Credit { call: 1, bytes: 1 }], "more credit than there is"),
        (vec![Frame::Pong], "a frame that only the answering side sends"),
    ] {
        let mut answerer = Pair::new().answerer;
        let received = answerer.receive(Duration::ZERO, &bytes_of(&frames));
        assert_eq!(received, Err(Ended::Malformed(Malformed(error))));
    }
}

#[test]
fn an_answerer_that_breaks_the_rules_is_cut_off() {
    for (frame, error) in [
        (Frame::Piece { call: 2, piece: b"", is_last: true }, "an answer to a call that was never made"),
        (Frame::Cancel { call: 1 }, "a frame that only callers send"),
        (Frame::Credit { call: 1, bytes: u32::MAX }, "more credit than there is"),
    ] {
        let mut pair = Pair::new();
        pair.run("call 10");
        assert_eq!(pair.caller.receive(Duration::ZERO, &bytes_of(&[frame])), Err(Ended::Malformed(Malformed(error))));
    }
}

#[test]
fn messages_that_take_too_much_memory_are_refused() {
    let mut pair = Pair::with_room(4 << 20);
    pair.run("call 3000000");
    // A single message may take more than the share of an address.
    let held = pair.requests();
    assert_eq!(held.len(), 1);
    pair.run("call 3000000");
    assert_eq!(pair.requests().len(), 0);
    let said = pair.carry();
    assert!(said.starts_with("caller: answer 2: Busy(\"messages between nodes take "), "{said}");
    drop(held);
    pair.run("call 3000000");
    assert_eq!(pair.requests().len(), 1);
}

#[test]
fn a_request_that_is_too_long_is_not_sent() {
    let mut pair = Pair::new();
    let request = Bytes::from(vec![0; crate::wire::MESSAGE_BYTES_MAX + 1]);
    let start = Start { kind: 1, is_urgent: false, is_stream: false, deadline: Duration::ZERO, request };
    assert!(matches!(pair.caller.start(Duration::ZERO, start), Err(CallError::TooLong { .. })));
    assert_eq!(pair.carry(), "");
}

/// Carries bytes in pieces of these lengths, in turn. Returns what is left, the beginning of a frame.
fn in_pieces(bytes: &[u8], lengths: &[usize], mut receive: impl FnMut(&[u8]) -> usize) {
    let mut held = Vec::new();
    let mut rest = bytes;
    let mut lengths = lengths.iter().cycle();
    while !rest.is_empty() {
        let (piece, later) = rest.split_at(rest.len().min(*lengths.next().unwrap()));
        held.extend_from_slice(piece);
        let received = receive(&held);
        held.drain(..received);
        rest = later;
    }
    assert!(held.is_empty());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Each request comes back as its answer, whatever the sizes, however the streams are cut up.
    #[test]
    fn messages_arrive_unchanged(
        sizes in proptest::collection::vec(prop_oneof![0usize..200, 10_000usize..600_000], 1..=CALLS_MAX),
        urgent: bool,
        lengths in proptest::collection::vec(1usize..100_000, 1..5),
    ) {
        let mut pair = Pair::new();
        let request = |call: usize| -> Bytes { (0..sizes[call]).map(|at| (at * 31 + at / 256 + call) as u8).collect() };
        for call in 0..sizes.len() {
            let is_urgent = urgent && call == 0;
            let deadline = Duration::from_secs(1);
            let start = Start { kind: 0, is_urgent, is_stream: false, deadline, request: request(call) };
            prop_assert_eq!(pair.caller.start(pair.now, start), Ok(call as u64 + 1));
        }
        let mut answers = vec![None; sizes.len()];
        loop {
            let mut there = Vec::new();
            let mut back = Vec::new();
            pair.caller.transmit(pair.now, &mut there).unwrap();
            in_pieces(&there, &lengths, |bytes| pair.answerer.receive(pair.now, bytes).unwrap());
            for event in pair.answerer.events() {
                let answerer::Event::Requested(request) = event else { panic!() };
                pair.answerer.answer(request.call, Ok(request.message.bytes));
            }
            pair.answerer.transmit(&mut back);
            in_pieces(&back, &lengths, |bytes| pair.caller.receive(pair.now, bytes).unwrap());
            for event in pair.caller.events() {
                let caller::Event::Answered { call, answer } = event else { panic!() };
                answers[call as usize - 1] = Some(answer.unwrap().bytes);
            }
            if there.is_empty() && back.is_empty() {
                break;
            }
        }
        for (call, answer) in answers.into_iter().enumerate() {
            prop_assert!(answer == Some(request(call)), "call {call}");
        }
    }

    /// Neither side panics, or holds more than it should, whatever arrives.
    #[test]
    fn any_frames_are_handled_or_refused(
        frames in proptest::collection::vec((1u8..9, 0u8..8, 0u64..6, proptest::collection::vec(0u8..4, 0..9)), 0..40),
    ) {
        let mut pair = Pair::new();
        pair.run("call 10");
        pair.run("call 10 stream");
        for (kind, flags, call, payload) in frames {
            let mut bytes = vec![payload.len() as u8, 0, kind, flags];
            bytes.extend(call.to_le_bytes());
            bytes.extend(payload);
            let _ = pair.answerer.receive(pair.now, &bytes);
            let _ = pair.caller.receive(pair.now, &bytes);
            let mut out = Vec::new();
            let _ = pair.caller.transmit(pair.now, &mut out);
            pair.answerer.transmit(&mut out);
            pair.answerer.read(call);
            pair.answerer.answer(call, Ok(Bytes::new()));
        }
    }
}
