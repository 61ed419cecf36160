//! The side that opened the connection: it makes calls.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;

use super::keepalive::Keepalive;
use super::message::{Incoming, Message, Outgoing, Taken};
use super::ready::{Ready, Turn};
use super::{BATCH_BYTES, Budget, Ended, Push, Read, SILENCE};
use crate::error::{CallError, Outcome, Refusal};
use crate::wire::{Frame, MESSAGE_BYTES_MAX, Malformed, Opening, PIECE_BYTES_MAX, URGENT_CALLS_MAX};

/// A call to be made.
#[derive(Clone, Debug)]
pub(crate) struct Start {
    /// What the call is for.
    pub(crate) kind: u8,
    /// Whether it takes priority.
    pub(crate) is_urgent: bool,
    /// Whether request and answer are streams.
    pub(crate) is_stream: bool,
    /// When the caller stops waiting.
    pub(crate) deadline: Duration,
    /// The request. For a stream, its initial payload.
    pub(crate) request: Bytes,
}

/// What the caller's side has to do.
#[derive(Debug)]
pub(crate) enum Event {
    /// A call is over.
    Answered {
        call: u64,
        /// Its answer; of a stream, always a refusal.
        answer: Result<Message, Refusal>,
    },
    /// A stream has something to read, or room for the next chunk.
    Progress { call: u64 },
    /// The other side takes no new calls. New ones need a new connection.
    Closing,
}

/// See the module's description.
#[derive(Debug)]
pub(crate) struct Caller {
    calls: BTreeMap<u64, Call>,
    ready: Ready,
    /// The number of the last call.
    last: u64,
    /// How many calls may be in progress, not counting urgent ones.
    calls_max: usize,
    /// How many of `calls` are urgent.
    urgent: usize,
    budget: Budget,
    keepalive: Keepalive,
    events: Vec<Event>,
    /// The longest silence that is allowed even if there are no calls, while the peer is monitored.
    monitored: Option<Duration>,
    is_closing: bool,
}

/// A call in progress.
#[derive(Debug)]
struct Call {
    /// What remains to be sent to begin it.
    opening: Option<Opening>,
    deadline: Duration,
    is_urgent: bool,
    is_stream: bool,
    /// Whether nobody is waiting any more, which the other side doesn't know yet.
    is_given_up: bool,
    outgoing: Outgoing,
    incoming: Incoming,
}

impl Call {
    /// Whether the other side may do what was asked.
    fn outcome(&self) -> Outcome {
        let is_taken = self.opening.is_none() && (self.is_stream || self.outgoing.is_sent);
        if is_taken { Outcome::Unknown } else { Outcome::NotTaken }
    }
}

impl Caller {
    /// A caller on a new connection that allows `calls_max` calls at a time.
    pub(crate) fn new(now: Duration, calls_max: usize, budget: Budget) -> Self {
        Self {
            calls: BTreeMap::new(),
            ready: Ready::default(),
            last: 0,
            calls_max,
            urgent: 0,
            budget,
            keepalive: Keepalive::new(now),
            events: Vec::new(),
            monitored: None,
            is_closing: false,
        }
    }

    /// Begins a call and returns its number.
    pub(crate) fn start(&mut self, now: Duration, start: Start) -> Result<u64, CallError> {
        let Start { kind, is_urgent, is_stream, deadline, request } = start;
        let limit = if is_stream { PIECE_BYTES_MAX } else { MESSAGE_BYTES_MAX };
        if request.len() > limit {
            return Err(CallError::TooLong { bytes: request.len(), limit });
        }
        let (count, limit) =
            if is_urgent { (self.urgent, URGENT_CALLS_MAX) } else { (self.calls.len() - self.urgent, self.calls_max) };
        if count >= limit {
            return Err(CallError::Busy(format!("{limit} calls to this node are in progress, which is the limit")));
        }
        let incoming = Incoming::new(is_stream, &self.budget).map_err(|error| CallError::Busy(error.to_string()))?;
        let outgoing = if is_stream { Outgoing::new(request) } else { Outgoing::whole(request) };
        if self.silence().is_none() {
            self.keepalive.restart(now);
        }
        self.last += 1;
        self.urgent += usize::from(is_urgent);
        let opening = Some(Opening { kind, is_urgent, is_stream, time_left_ms: 0 });
        let call = Call { opening, deadline, is_urgent, is_stream, is_given_up: false, outgoing, incoming };
        self.calls.insert(self.last, call);
        self.ready.add(self.last, if is_urgent { Turn::Urgent } else { Turn::First });
        Ok(self.last)
    }

    /// Ends a call that nobody is waiting for any more. Returns whether the request may be carried out.
    pub(crate) fn give_up(&mut self, call: u64) -> Outcome {
        let Some(given_up) = self.calls.get_mut(&call) else { return Outcome::Unknown };
        let outcome = given_up.outcome();
        if given_up.opening.is_some() || given_up.incoming.is_complete() {
            // The other side knows nothing of it yet, or has finished with it.
            self.remove(call);
        } else {
            given_up.is_given_up = true;
            given_up.outgoing = Outgoing::new(Bytes::new());
            given_up.incoming = Incoming::unwanted();
            self.ready.add(call, Turn::Urgent);
        }
        outcome
    }

    /// Ends all calls, because the connection is lost. Returns each with whether its request may be carried out.
    /// Streams whose answer has arrived completely are left, as it can still be read.
    pub(crate) fn end(&mut self) -> BTreeMap<u64, Outcome> {
        let lost = self.calls.extract_if(.., |_, call| !call.incoming.is_complete());
        lost.map(|(number, call)| (number, call.outcome())).collect()
    }

    /// Sends a chunk on a stream.
    pub(crate) fn push(&mut self, call: u64, chunk: &Bytes) -> Push {
        // If the answer is complete, nobody reads the rest of the request.
        let found = self.calls.get_mut(&call).filter(|call| !call.incoming.is_complete());
        let Some(found) = found else { return Push::Over };
        if found.opening.is_some() {
            // The handler's initial payload must contain only what the call was opened with.
            return Push::Full;
        }
        let pushed = found.outgoing.push(chunk);
        if found.outgoing.is_ready() {
            self.ready.add(call, Turn::Rest);
        }
        pushed
    }

    /// Ends the request of a stream.
    pub(crate) fn finish(&mut self, call: u64) {
        if let Some(found) = self.calls.get_mut(&call) {
            found.outgoing.finish();
            self.ready.add(call, Turn::Rest);
        }
    }

    /// Reads from a stream.
    pub(crate) fn read(&mut self, call: u64) -> Read {
        let Some(found) = self.calls.get_mut(&call) else { return Read::Over };
        let read = found.incoming.read();
        if found.incoming.owes_credit() {
            self.ready.add(call, Turn::Urgent);
        }
        read
    }

    /// Keeps the connection open even without calls, and drops it after this much silence. `None` stops monitoring.
    pub(crate) fn monitor(&mut self, now: Duration, silence: Option<Duration>) {
        if self.silence().is_none() {
            self.keepalive.restart(now);
        }
        self.monitored = silence;
    }

    /// Queues a ping. A machine that has forgotten this connection responds with a reset.
    pub(crate) fn ping(&mut self) {
        self.keepalive.ping_is_due = true;
    }

    /// Takes no new calls. The connection ends once the pending calls finish.
    pub(crate) fn close(&mut self) {
        self.is_closing = true;
    }

    /// The longest silence that is allowed; `None` if nobody needs the connection.
    fn silence(&self) -> Option<Duration> {
        let in_calls = (!self.calls.is_empty()).then_some(SILENCE);
        self.monitored.into_iter().chain(in_calls).min()
    }

    /// When [`Self::check`] has something to do.
    pub(crate) fn next_check(&self) -> Duration {
        self.keepalive.next(self.silence())
    }

    /// Runs the checks that are due. All pending input must be processed first.
    pub(crate) fn check(&mut self, now: Duration) -> Result<(), Ended> {
        self.keepalive.check(now, self.silence())
    }

    /// Whether a call has something to send.
    pub(crate) fn is_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    /// Drains the pending events.
    pub(crate) fn events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }

    /// Writes the next bytes to send, if any.
    pub(crate) fn transmit(&mut self, now: Duration, out: &mut Vec<u8>) -> Result<(), Ended> {
        if std::mem::take(&mut self.keepalive.ping_is_due) {
            Frame::Ping.put(out);
        }
        while out.len() < BATCH_BYTES
            && let Some(call) = self.ready.next()
        {
            self.put_next(now, call, out);
        }
        // What has arrived can be read without the connection.
        let is_over = self.is_closing && out.is_empty() && self.calls.values().all(|call| call.incoming.is_complete());
        if is_over { Err(Ended::Finished) } else { Ok(()) }
    }

    /// Writes the next frames of one call.
    fn put_next(&mut self, now: Duration, number: u64, out: &mut Vec<u8>) {
        let Some(call) = self.calls.get_mut(&number) else { return };
        if call.is_given_up {
            Frame::Cancel { call: number }.put(out);
            self.remove(number);
            return;
        }
        let piece = call.outgoing.next();
        if call.is_stream && (piece.is_some() || call.opening.is_some()) && call.outgoing.has_room() {
            self.events.push(Event::Progress { call: number });
        }
        if let Some(opening) = call.opening.take() {
            let (piece, is_last) = piece.unwrap_or_default();
            let opening = Opening { time_left_ms: time_left_ms(now, call.deadline), ..opening };
            Frame::Open { call: number, opening, piece: &piece, is_last }.put(out);
        } else if let Some((piece, is_last)) = &piece {
            Frame::Piece { call: number, piece, is_last: *is_last }.put(out);
        }
        call.incoming.put_credit(number, out);
        if call.outgoing.is_ready() {
            self.ready.add(number, Turn::Rest);
        }
    }

    /// Processes received bytes and returns how many were consumed. The rest is the beginning of a frame.
    pub(crate) fn receive(&mut self, now: Duration, bytes: &[u8]) -> Result<usize, Ended> {
        self.keepalive.restart(now);
        let mut done = 0;
        while let Some((frame, length)) = Frame::read(&bytes[done..])? {
            self.take(frame)?;
            done += length;
        }
        Ok(done)
    }

    fn take(&mut self, frame: Frame<'_>) -> Result<(), Malformed> {
        match frame {
            Frame::Pong => {}
            Frame::Piece { call, piece, is_last } => return self.take_piece(call, piece, is_last),
            Frame::Credit { call, bytes } => {
                if let Some(found) = self.known(call)? {
                    found.outgoing.add_credit(bytes)?;
                    if found.outgoing.is_ready() {
                        self.ready.add(call, Turn::Rest);
                    }
                }
            }
            Frame::Refused { call, refusal } => {
                if self.known(call)?.is_some() {
                    self.answer(call, Err(refusal));
                }
            }
            Frame::Closing => {
                self.close();
                self.events.push(Event::Closing);
            }
            Frame::Open { .. } | Frame::Cancel { .. } | Frame::Ping => {
                return Err(Malformed("a frame that only callers send"));
            }
        }
        Ok(())
    }

    fn take_piece(&mut self, number: u64, piece: &[u8], is_last: bool) -> Result<(), Malformed> {
        self.check_made(number)?;
        let Some(call) = self.calls.get_mut(&number).filter(|call| !call.is_given_up) else { return Ok(()) };
        match call.incoming.take(piece, is_last, &self.budget)? {
            Taken::Nothing if call.incoming.owes_credit() => self.ready.add(number, Turn::Urgent),
            Taken::Nothing => {}
            Taken::Message(message) => self.answer(number, Ok(message)),
            Taken::Readable => self.events.push(Event::Progress { call: number }),
            Taken::Refused(refusal) => {
                self.give_up(number);
                let refusal = Refusal::Unanswered(format!("the answer can't be received: {refusal}"));
                self.events.push(Event::Answered { call: number, answer: Err(refusal) });
            }
        }
        Ok(())
    }

    /// The call, if somebody still waits for it. What arrives for others was sent before the other side knew.
    fn known(&mut self, call: u64) -> Result<Option<&mut Call>, Malformed> {
        self.check_made(call)?;
        Ok(self.calls.get_mut(&call).filter(|call| !call.is_given_up))
    }

    fn check_made(&self, call: u64) -> Result<(), Malformed> {
        let is_made = (1..=self.last).contains(&call);
        if is_made { Ok(()) } else { Err(Malformed("an answer to a call that was never made")) }
    }

    fn answer(&mut self, call: u64, answer: Result<Message, Refusal>) {
        self.remove(call);
        self.events.push(Event::Answered { call, answer });
    }

    fn remove(&mut self, call: u64) {
        self.ready.remove(call);
        if self.calls.remove(&call).is_some_and(|call| call.is_urgent) {
            self.urgent -= 1;
        }
    }
}

/// The time until `deadline`, rounded up, so that the other side never gives up before the caller.
fn time_left_ms(now: Duration, deadline: Duration) -> u32 {
    let left = deadline.saturating_sub(now).as_nanos().div_ceil(1_000_000);
    u32::try_from(left).unwrap_or(u32::MAX)
}
