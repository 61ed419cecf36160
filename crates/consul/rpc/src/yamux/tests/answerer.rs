//! The accepting side against a scripted caller.

use std::time::Duration;

use bytes::{Buf as _, Bytes};
use quorate_base::Account;
use quorate_base::metrics::Registry;

use super::*;
use crate::request::{Budget, CALL_BYTES};
use crate::yamux::frame::WINDOW_BYTES;

const START: Duration = Duration::ZERO;
/// Two empty maps.
const REQUEST: &[u8] = b"\x80\x80";

/// A session whose caller has room for four streams and two calls.
fn session() -> (Answerer, Budget) {
    let [streams, calls] = [4 * 512, 2 * CALL_BYTES].map(|share| Account::new(4 * share, &Registry::default()));
    let budget = Budget { streams, calls, client: Some([192, 0, 2, 1].into()), request_bytes_max: 100 };
    (Answerer::new(budget.clone()), budget)
}

/// Returns the events, in words.
fn feed(session: &mut Answerer, frames: &[Vec<u8>]) -> Vec<String> {
    session.handle_input(START, &frames.concat()).unwrap();
    let describe = |(id, event)| match event {
        Event::Called(Ok(_)) => format!("{id} called"),
        Event::Called(Err(unread)) => format!("{id} {unread:?}"),
        Event::Abandoned => format!("{id} abandoned"),
    };
    std::iter::from_fn(|| session.poll_event()).map(describe).collect()
}

fn answer(session: &mut Answerer, id: StreamId, bytes: &[u8]) {
    session.answer(START, id, Answer { bytes: Bytes::new().chain(Bytes::copy_from_slice(bytes)), charge: None });
}

fn output(session: &mut Answerer) -> Vec<u8> {
    drain(|batch| session.poll_output(batch))
}

fn signal(flags: u16, id: StreamId) -> Vec<u8> {
    frame(Kind::Window, flags, id, 0)
}

#[test]
fn a_stream_carries_one_call_after_another() {
    let (mut session, _) = session();
    assert_eq!(feed(&mut session, &[signal(SYN, 1), data(1, 0, REQUEST)]), ["1 called"]);
    answer(&mut session, 1, b"one");
    assert_eq!(output(&mut session), [signal(ACK, 1), data(1, 0, b"one")].concat());
    assert!(session.is_idle());
    assert_eq!(feed(&mut session, &[data(1, 0, REQUEST)]), ["1 called"]);
    assert!(session.handle_input(START, &data(1, 0, REQUEST)).is_err());
}

#[test]
fn a_long_answer_waits_for_its_window_and_lets_others_pass() {
    let (mut session, _) = session();
    feed(&mut session, &[data(1, SYN, REQUEST), data(3, SYN, REQUEST)]);
    answer(&mut session, 1, &vec![7; WINDOW_BYTES + 2]);
    answer(&mut session, 3, b"short");
    assert!(output(&mut session)[..WINDOW_BYTES / 8].windows(5).any(|bytes| bytes == b"short"));
    feed(&mut session, &[frame(Kind::Window, 0, 1, 100)]);
    assert_eq!(output(&mut session), data(1, 0, &[7, 7]));
}

#[test]
fn closing_a_stream_abandons_its_call() {
    let (mut session, budget) = session();
    feed(&mut session, &[data(1, SYN, REQUEST), data(3, SYN, REQUEST)]);
    assert_eq!(feed(&mut session, &[signal(FIN, 1), signal(RST, 3)]), ["1 abandoned", "3 abandoned"]);
    answer(&mut session, 1, b"late");
    assert_eq!(output(&mut session), [signal(ACK, 1), signal(ACK, 3), signal(FIN, 1)].concat());
    assert_eq!(budget.streams.bytes(), 0);
}

#[test]
fn the_rest_of_a_refused_request_is_let_in_and_never_taken_for_a_call() {
    let (mut session, budget) = session();
    assert_eq!(feed(&mut session, &[data(1, SYN, &vec![0x91; WINDOW_BYTES])]), ["1 TooLong(100)"]);
    answer(&mut session, 1, b"no");
    let widened = frame(Kind::Window, 0, 1, WINDOW_BYTES as u32);
    assert_eq!(output(&mut session), [signal(ACK, 1), widened, data(1, 0, b"no")].concat());
    assert!(feed(&mut session, &[data(1, 0, REQUEST)]).is_empty());
    assert_eq!(budget.calls.bytes(), 0);
}

#[test]
fn calls_and_streams_end_at_the_callers_share() {
    let (mut session, _) = session();
    let events = feed(&mut session, &[1, 3, 5, 7, 9].map(|id| data(id, SYN, &REQUEST[..1])));
    assert_eq!(Vec::from_iter(events.iter().map(|event| &event[..8])), ["5 NoRoom", "7 NoRoom"]);
    assert!(output(&mut session).ends_with(&[signal(ACK, 7), signal(RST, 9)].concat()));
}

#[test]
fn stalled_transfers_end_but_waiting_calls_and_idle_streams_stay() {
    let (mut session, budget) = session();
    feed(&mut session, &[data(1, SYN, REQUEST), data(3, SYN, REQUEST)]);
    feed(&mut session, &[data(5, SYN, &REQUEST[..1]), signal(SYN, 7)]);
    answer(&mut session, 1, &vec![7; WINDOW_BYTES + 1]);
    output(&mut session);
    session.handle_input(TRANSFER_MAX, &frame(Kind::Ping, SYN, 0, 9)).unwrap();
    session.handle_timeout(TRANSFER_MAX).unwrap();
    assert_eq!(output(&mut session), [frame(Kind::Ping, ACK, 0, 9), signal(RST, 1), signal(RST, 5)].concat());
    assert_eq!(budget.calls.bytes(), 0);
    assert!(session.handle_timeout(TRANSFER_MAX + SILENCE_MAX).is_err());
}

#[test]
fn a_caller_that_reads_nothing_is_not_read_either() {
    let (mut session, _) = session();
    feed(&mut session, &vec![frame(Kind::Ping, SYN, 0, 0); 2_000]);
    assert!(!session.wants_input());
    output(&mut session);
    assert!(session.wants_input());
}
