//! The side that accepted the connection: it answers calls.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use quorate_base::account::Charge;

use super::message::{Incoming, Message, Outgoing, Taken};
use super::ready::{Ready, Turn};
use super::{BATCH_BYTES, Budget, CALLER_SILENCE, Ended, IDLE_MAX, Push, Read};
use crate::error::Refusal;
use crate::wire::{Frame, MESSAGE_BYTES_MAX, Malformed, Opening, URGENT_CALLS_MAX};

/// A request that has arrived.
#[derive(Debug)]
pub(crate) struct Requested {
    pub(crate) call: u64,
    pub(crate) opening: Opening,
    /// When the caller stops waiting.
    pub(crate) deadline: Duration,
    /// The request. For a stream, its initial payload.
    pub(crate) message: Message,
}

/// What the answering side has to do.
#[derive(Debug)]
pub(crate) enum Event {
    /// Carry out a request.
    Requested(Requested),
    /// A stream has something to read, or room for the next chunk.
    Progress { call: u64 },
    /// Stop working on a call: nobody is waiting for it any more.
    Cancelled { call: u64 },
}

/// See the module's description.
#[derive(Debug)]
pub(crate) struct Answerer {
    calls: BTreeMap<u64, Call>,
    ready: Ready,
    /// How many calls the caller may have in progress, urgent ones included.
    calls_max: usize,
    budget: Budget,
    /// When something last arrived.
    heard_at: Duration,
    pong_is_due: bool,
    /// Why new calls are refused, if they are.
    closing: Option<&'static str>,
    closing_is_due: bool,
    events: Vec<Event>,
}

/// A call in progress.
#[derive(Debug)]
struct Call {
    opening: Opening,
    deadline: Duration,
    incoming: Incoming,
    outgoing: Outgoing,
    /// What the answer is charged while it is being sent.
    charge: Option<Charge>,
    /// Replaces the answer.
    refusal: Option<Refusal>,
}

impl Answerer {
    /// The answering side of a new connection that allows `calls_max` calls at a time.
    pub(crate) fn new(now: Duration, calls_max: usize, budget: Budget) -> Self {
        Self {
            calls: BTreeMap::new(),
            ready: Ready::default(),
            calls_max: calls_max.saturating_add(URGENT_CALLS_MAX),
            budget,
            heard_at: now,
            pong_is_due: false,
            closing: None,
            closing_is_due: false,
            events: Vec::new(),
        }
    }

    /// Answers a call. The answer is dropped if nobody is waiting for it any more.
    pub(crate) fn answer(&mut self, call: u64, answer: Result<Bytes, Refusal>) {
        let Some(found) = self.calls.get_mut(&call) else { return };
        match answer.and_then(|answer| charged(answer, &self.budget)) {
            Ok((answer, charge)) => {
                found.outgoing = Outgoing::whole(answer);
                found.charge = charge;
            }
            Err(refusal) => found.refusal = Some(refusal),
        }
        self.ready.add(call, if found.opening.is_urgent { Turn::Urgent } else { Turn::First });
    }

    /// Ends the answer of a stream.
    pub(crate) fn finish(&mut self, call: u64) {
        let Some(found) = self.calls.get_mut(&call) else { return };
        found.outgoing.finish();
        self.ready.add(call, Turn::Rest);
    }

    /// Sends a chunk on a stream.
    pub(crate) fn push(&mut self, call: u64, chunk: &Bytes) -> Push {
        let Some(found) = self.calls.get_mut(&call) else { return Push::Over };
        let pushed = found.outgoing.push(chunk);
        if found.outgoing.is_ready() {
            self.ready.add(call, Turn::Rest);
        }
        pushed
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

    /// Refuses new calls for a reason. The caller closes the connection once the pending calls finish.
    pub(crate) fn close(&mut self, reason: &'static str) {
        self.closing_is_due |= self.closing.is_none();
        self.closing = Some(reason);
    }

    /// Whether there is something to send.
    pub(crate) fn is_ready(&self) -> bool {
        !self.ready.is_empty() || self.closing_is_due
    }

    /// When [`Self::check`] has something to do.
    pub(crate) fn next_check(&self) -> Duration {
        // The caller closes an idle connection first.
        self.heard_at + if self.calls.is_empty() { 2 * IDLE_MAX } else { CALLER_SILENCE }
    }

    /// Notices that the caller is gone. All pending input must be processed first.
    pub(crate) fn check(&self, now: Duration) -> Result<(), Ended> {
        if now >= self.next_check() { Err(Ended::Silent) } else { Ok(()) }
    }

    /// Drains the pending events.
    pub(crate) fn events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }

    /// Writes the next bytes to send, if any.
    pub(crate) fn transmit(&mut self, out: &mut Vec<u8>) {
        if std::mem::take(&mut self.pong_is_due) {
            Frame::Pong.put(out);
        }
        if std::mem::take(&mut self.closing_is_due) {
            Frame::Closing.put(out);
        }
        while out.len() < BATCH_BYTES
            && let Some(call) = self.ready.next()
        {
            self.put_next(call, out);
        }
    }

    /// Writes the next frames of one call.
    fn put_next(&mut self, number: u64, out: &mut Vec<u8>) {
        let Some(call) = self.calls.get_mut(&number) else { return };
        if let Some(refusal) = call.refusal.take() {
            Frame::Refused { call: number, refusal }.put(out);
            self.remove(number);
            return;
        }
        call.incoming.put_credit(number, out);
        if let Some((piece, is_last)) = call.outgoing.next() {
            Frame::Piece { call: number, piece: &piece, is_last }.put(out);
            if is_last {
                self.remove(number);
                return;
            }
            if call.opening.is_stream && call.outgoing.has_room() {
                self.events.push(Event::Progress { call: number });
            }
        }
        if call.outgoing.is_ready() {
            self.ready.add(number, Turn::Rest);
        }
    }

    /// Processes received bytes and returns how many were consumed. The rest is the beginning of a frame.
    pub(crate) fn receive(&mut self, now: Duration, bytes: &[u8]) -> Result<usize, Ended> {
        self.heard_at = now;
        let mut done = 0;
        while let Some((frame, length)) = Frame::read(&bytes[done..])? {
            self.take(now, frame)?;
            done += length;
        }
        Ok(done)
    }

    fn take(&mut self, now: Duration, frame: Frame<'_>) -> Result<(), Malformed> {
        match frame {
            Frame::Ping => self.pong_is_due = true,
            Frame::Open { call, opening, piece, is_last } => return self.open(now, call, opening, piece, is_last),
            Frame::Piece { call, piece, is_last } => return self.take_piece(call, piece, is_last),
            Frame::Credit { call, bytes } => {
                if let Some(found) = self.calls.get_mut(&call) {
                    found.outgoing.add_credit(bytes)?;
                    if found.outgoing.is_ready() {
                        self.ready.add(call, Turn::Rest);
                    }
                }
            }
            Frame::Cancel { call } => {
                if self.calls.contains_key(&call) {
                    self.remove(call);
                    self.events.push(Event::Cancelled { call });
                }
            }
            Frame::Pong | Frame::Refused { .. } | Frame::Closing => {
                return Err(Malformed("a frame that only the answering side sends"));
            }
        }
        Ok(())
    }

    fn open(
        &mut self,
        now: Duration,
        number: u64,
        opening: Opening,
        piece: &[u8],
        is_last: bool,
    ) -> Result<(), Malformed> {
        if number == 0 || self.calls.contains_key(&number) {
            return Err(Malformed("a call with a number that is in use"));
        }
        if self.calls.len() >= self.calls_max {
            return Err(Malformed("more calls than it may have in progress"));
        }
        let deadline = now + Duration::from_millis(opening.time_left_ms.into());
        self.budget.set_calls(self.calls.len() + 1);
        let (incoming, refusal) = match self.admit(opening.is_stream) {
            Ok(incoming) => (incoming, None),
            Err(refusal) => (Incoming::unwanted(), Some(refusal)),
        };
        let is_refused = refusal.is_some();
        let outgoing = Outgoing::new(Bytes::new());
        self.calls.insert(number, Call { opening, deadline, incoming, outgoing, charge: None, refusal });
        if is_refused {
            self.ready.add(number, Turn::First);
            return Ok(());
        }
        self.take_piece(number, piece, is_last)?;
        if opening.is_stream {
            let head = match self.read(number) {
                Read::Bytes(head) => head,
                _ => Bytes::new(),
            };
            let message = Message { bytes: head, charge: None };
            self.events.push(Event::Requested(Requested { call: number, opening, deadline, message }));
        }
        Ok(())
    }

    /// Makes room for a new call.
    fn admit(&self, is_stream: bool) -> Result<Incoming, Refusal> {
        match self.closing {
            Some(reason) => Err(Refusal::Refused(reason.to_owned())),
            None => Incoming::new(is_stream, &self.budget).map_err(Refusal::from),
        }
    }

    /// Adds to a request. What arrives for other calls was sent before the caller knew that they are over.
    fn take_piece(&mut self, number: u64, piece: &[u8], is_last: bool) -> Result<(), Malformed> {
        let Some(call) = self.calls.get_mut(&number).filter(|call| call.refusal.is_none()) else { return Ok(()) };
        match call.incoming.take(piece, is_last, &self.budget)? {
            Taken::Nothing if call.incoming.owes_credit() => self.ready.add(number, Turn::Urgent),
            Taken::Nothing => {}
            Taken::Message(message) => {
                let opening = call.opening;
                let deadline = call.deadline;
                self.events.push(Event::Requested(Requested { call: number, opening, deadline, message }));
            }
            Taken::Readable => self.events.push(Event::Progress { call: number }),
            Taken::Refused(refusal) => {
                call.refusal = Some(refusal);
                call.incoming = Incoming::unwanted();
                self.ready.add(number, Turn::First);
            }
        }
        Ok(())
    }

    fn remove(&mut self, call: u64) {
        self.ready.remove(call);
        self.calls.remove(&call);
    }
}

/// The answer and its memory charge, held until the caller has read it.
fn charged(answer: Bytes, budget: &Budget) -> Result<(Bytes, Option<Charge>), Refusal> {
    let bytes = answer.len();
    if bytes > MESSAGE_BYTES_MAX {
        let text = format!("the answer has {bytes} bytes, and the limit is {MESSAGE_BYTES_MAX}");
        return Err(Refusal::Unanswered(text));
    }
    let mut charge = None;
    match budget.pay(&mut charge, bytes) {
        Ok(()) => Ok((answer, charge)),
        Err(error) => Err(Refusal::Unanswered(format!("the answer can't be sent: {error}"))),
    }
}
