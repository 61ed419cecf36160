//! A session against a scripted server.

use std::time::Duration;

use super::*;
use crate::yamux::frame::WINDOW_BYTES;
use crate::yamux::session::{PING_AFTER, PING_TIMEOUT, STREAM_IDLE_MAX, UNACCEPTED_MAX};

type Session = super::Session<Sentence>;

const START: Duration = Duration::ZERO;
const LIMITS: Limits = Limits { calls_max: 300, answer_bytes_max: 10, buffered_bytes_max: 15 };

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

fn feed(session: &mut Session, frames: &[Vec<u8>]) {
    session.handle_input(START, &frames.concat()).unwrap();
}

fn output(session: &mut Session) -> Vec<u8> {
    drain(|batch| session.poll_output(batch))
}

fn headers(session: &mut Session) -> Vec<Header> {
    let bytes = output(session);
    let mut reader = FrameReader::default();
    let mut rest = &bytes[..];
    std::iter::from_fn(|| reader.next(&mut rest).unwrap()).map(|chunk| chunk.header).collect()
}

fn outcomes(session: &mut Session) -> Vec<(StreamId, Outcome)> {
    std::iter::from_fn(|| session.poll_outcome()).collect()
}

/// A session that has sent this many calls, on the streams 1, 3 and so on.
fn with_calls(count: usize) -> Session {
    let mut session = Session::new(LIMITS);
    feed(&mut session, &[frame(Kind::Ping, ACK, 0, 0)]);
    for _ in 0..count {
        session.call(START, b"?".into()).unwrap();
    }
    output(&mut session);
    session
}

#[test]
fn the_first_call_waits_for_the_answer_to_a_ping() {
    let mut session = Session::new(LIMITS);
    assert_eq!(session.call(START, b"hi".into()), Ok(1));
    assert_eq!(output(&mut session), b"\0\x02\0\x01\0\0\0\0\0\0\0\0");
    assert!(session.is_unsent(1));
    feed(&mut session, &[frame(Kind::Ping, ACK, 0, 0)]);
    let opening = b"\0\x01\0\x01\0\0\0\x01\0\0\0\x0a".to_vec();
    assert_eq!(output(&mut session), [opening, data(1, 0, b"hi")].concat());
    assert!(!session.is_unsent(1));
}

#[test]
fn answers_find_their_calls_however_the_bytes_arrive() {
    let input = [data(1, ACK, b"fir"), data(3, FIN, b"second"), data(1, 0, b"st"), frame(Kind::Window, FIN, 1, 0)];
    let input = input.concat();
    for size in 1..=input.len() {
        let mut session = with_calls(2);
        input.chunks(size).for_each(|piece| feed(&mut session, &[piece.into()]));
        assert_eq!(outcomes(&mut session), [(3, Ok(b"second".into())), (1, Ok(b"first".into()))]);
    }
}

#[test]
fn a_stream_is_reused_between_its_release_and_its_expiry() {
    let mut session = with_calls(1);
    feed(&mut session, &[data(1, ACK, b"one.")]);
    assert_eq!(session.call(START, b"?".into()), Ok(3));
    output(&mut session);
    session.release(START, 1);
    assert_eq!(session.call(START, b"again".into()), Ok(1));
    assert_eq!(output(&mut session), data(1, 0, b"again"));
    feed(&mut session, &[data(1, 0, b"two.")]);
    assert_eq!(outcomes(&mut session), [(1, Ok(b"one.".into())), (1, Ok(b"two.".into()))]);
    session.release(START, 1);
    assert_eq!(session.poll_timeout(), STREAM_IDLE_MAX);
    assert_eq!(session.call(STREAM_IDLE_MAX, b"?".into()), Ok(5));
    assert!(output(&mut session).starts_with(&frame(Kind::Window, FIN, 1, 0)));
}

#[test]
fn a_stream_that_is_closed_or_unanswered_is_not_reused() {
    let mut session = with_calls(3);
    feed(&mut session, &[data(1, ACK, b"one."), data(3, ACK, b"no!"), data(3, 0, b".")]);
    assert_eq!(output(&mut session), frame(Kind::Window, FIN, 3, 0));
    [1, 3, 5].into_iter().for_each(|id| session.release(START, id));
    feed(&mut session, &[frame(Kind::Window, FIN, 1, 0), data(5, ACK, b"late.")]);
    assert_eq!(session.call(START, b"?".into()), Ok(7));
    assert_eq!(outcomes(&mut session), [(1, Ok(b"one.".into()))]);
}

#[test]
fn a_long_request_keeps_to_its_window_and_lets_others_pass() {
    let mut session = with_calls(0);
    session.call(START, vec![7; WINDOW_BYTES + 3]).unwrap();
    session.call(START, b"?".into()).unwrap();
    let sent: Vec<_> = headers(&mut session).into_iter().filter(|header| header.kind == Kind::Data).collect();
    assert_eq!(sent.iter().map(|header| header.length as usize).sum::<usize>(), WINDOW_BYTES + 1);
    assert_eq!(sent.iter().position(|header| header.stream == 3), Some(2));
    feed(&mut session, &[frame(Kind::Window, ACK, 1, 0), frame(Kind::Window, 0, 1, 2)]);
    assert_eq!(output(&mut session), data(1, 0, &[7; 2]));
    // It is completed even if nobody waits for it any more.
    session.release(START, 1);
    feed(&mut session, &[frame(Kind::Window, 0, 1, u32::MAX)]);
    assert_eq!(output(&mut session), [data(1, 0, &[7]), frame(Kind::Window, FIN, 1, 0)].concat());
}

#[test]
fn an_early_answer_ends_the_request() {
    let mut session = with_calls(0);
    session.call(START, vec![7; 2 * WINDOW_BYTES]).unwrap();
    output(&mut session);
    feed(&mut session, &[frame(Kind::Window, ACK, 1, 100), data(1, FIN, b"no")]);
    assert_eq!(outcomes(&mut session), [(1, Ok(b"no".into()))]);
    assert_eq!(output(&mut session), frame(Kind::Window, FIN, 1, 0));
}

#[test]
fn a_burst_stays_within_the_backlog_and_the_limit() {
    let mut session = with_calls(LIMITS.calls_max);
    let first_waiting = 2 * UNACCEPTED_MAX as StreamId + 1;
    assert!(session.is_unsent(first_waiting) && !session.is_unsent(first_waiting - 2));
    assert_eq!(session.call(START, b"?".into()), Err(Failure::Full));
    feed(&mut session, &[frame(Kind::Window, ACK, 1, 0)]);
    assert_eq!(Vec::from_iter(headers(&mut session).iter().map(|header| header.stream)), [first_waiting; 2]);
    session.release(START, 1);
    assert!(session.call(START, b"?".into()).is_ok());
}

#[test]
fn an_abandoned_call_is_closed_and_holds_nothing() {
    let mut session = with_calls(2);
    let unsent = session.call(START, b"?".into()).unwrap();
    feed(&mut session, &[data(1, ACK, &[0; 10])]);
    session.release(START, 1);
    session.release(START, unsent);
    feed(&mut session, &[data(1, FIN, &[0; 10]), data(3, 0, b"123456789.")]);
    assert_eq!(outcomes(&mut session), [(3, Ok(b"123456789.".into()))]);
    assert_eq!(output(&mut session), frame(Kind::Window, FIN, 1, 0));
}

#[test]
fn a_stream_is_not_closed_before_it_is_accepted() {
    let mut session = with_calls(1);
    session.release(START, 1);
    assert_eq!(output(&mut session), b"");
    feed(&mut session, &[frame(Kind::Window, ACK, 1, 0), data(1, 0, b"late.")]);
    assert_eq!(output(&mut session), frame(Kind::Window, FIN, 1, 0));
}

#[test]
fn an_answer_without_room_fails_only_its_own_call() {
    let mut session = with_calls(3);
    feed(&mut session, &[data(1, 0, &[0; 11]), data(3, 0, &[0; 10]), data(5, 0, &[0; 6]), data(3, FIN, b"")]);
    let too_long = || Err(Failure::TooLong);
    assert_eq!(outcomes(&mut session), [(1, too_long()), (5, too_long()), (3, Ok(vec![0; 10]))]);
    assert_eq!(
        output(&mut session),
        [(RST, 1), (RST, 5), (FIN, 3)].map(|(flag, id)| frame(Kind::Window, flag, id, 0)).concat()
    );
}

#[test]
fn a_server_that_goes_away_may_still_answer() {
    let mut session = with_calls(3);
    session.call(START, b"?".into()).unwrap();
    feed(&mut session, &[frame(Kind::GoAway, 0, 0, 0), data(1, RST, b"x"), data(3, FIN, b""), data(5, FIN, b"x")]);
    let reset = || Err(Failure::Reset);
    assert_eq!(outcomes(&mut session), [(7, Err(Failure::Draining)), (1, reset()), (3, reset()), (5, Ok(b"x".into()))]);
    assert_eq!(session.call(START, b"?".into()), Err(Failure::Draining));
}

#[test]
fn a_silent_server_is_pinged_and_gets_no_new_call() {
    let mut session = with_calls(1);
    assert_eq!(session.poll_timeout(), PING_AFTER);
    // This process was suspended, which is not the server's fault.
    let woken = 100 * PING_AFTER;
    assert_eq!(session.handle_timeout(woken), Ok(()));
    session.call(START, b"?".into()).unwrap();
    session.probe(woken + PING_TIMEOUT / 2);
    assert_eq!(output(&mut session), frame(Kind::Ping, SYN, 0, 0));
    assert_eq!(session.handle_timeout(woken + PING_TIMEOUT / 2), Ok(()));
    assert_eq!(session.handle_timeout(woken + PING_TIMEOUT), Err("it did not answer a ping"));
}

#[test]
fn pings_are_answered() {
    let mut session = with_calls(0);
    feed(&mut session, &[frame(Kind::Ping, SYN, 0, 77)]);
    assert_eq!(output(&mut session), frame(Kind::Ping, ACK, 0, 77));
}

#[test]
fn a_breach_of_the_protocol_ends_the_session() {
    let http = b"HTTP/1.1 400 Bad Request".to_vec();
    for input in [http, frame(Kind::Window, SYN, 2, 0), frame(Kind::GoAway, 0, 0, 1), data(1, FIN, b"unasked")] {
        let mut session = with_calls(0);
        session.call(START, b"?".into()).unwrap();
        assert!(session.handle_input(START, &input).is_err(), "{input:?}");
    }
}
