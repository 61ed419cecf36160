//! One open connection: it hands on what arrives, writes what waits, and keeps the accounts of credit.
//!
//! A message passes through no other task on its way between a mailbox and the socket.

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::io;
use std::mem::{replace, take};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};

use tokio::time::timeout;

use super::framed::Framed;
use super::machine::Event;
use super::outbox::{Answer, Batch};
use super::tells::Tells;
use super::{Peer, Stage, wake};
use crate::remote::Remote;
use crate::remote::codec::Payload;
use crate::remote::name::Name;
use crate::remote::network::Stream;
use crate::remote::packet::Packet;
use crate::remote::streak::Streak;
use crate::remote::wire::{Ask, Frame, Goodbye, Hello, WireError};
use crate::{SendError, lock};

/// How often one turn of the task reads. Then it writes, and lets other tasks run.
const READS_PER_TURN: usize = 2;

/// tokio interrupts a busy actor after some 64 messages. A write waits for it while each turn adds at least half as much,
/// until it has about 256 small messages.
const TURN_BYTES_MIN: usize = 8 << 10;
const WRITE_BYTES: usize = 64 << 10;

/// How much of the unconfirmed tells is kept, unless this node's own window needs more. Only a peer with a larger window
/// reaches it, or one that grants credit and confirms nothing.
const KEPT_BYTES_MAX: usize = 64 << 20;

pub(super) struct Connection {
    remote: Remote,
    peer: Arc<Peer>,
    framed: Framed,
    /// The highest cost that the peer takes.
    cost_max: usize,
    /// What the peer may still send.
    credit: i64,
    /// The targets that the peer has been asked to pause.
    paused: BTreeSet<Name>,
    /// Packets and answers: written, confirmed by the peer, and read.
    sent: u64,
    confirmed: u64,
    received: u64,
    tells: Tells,
    /// Whether the peer's first status has come, and the kept tells have been written again.
    has_resumed: bool,
    is_status_due: bool,
    has_heard: bool,
    /// What was queued at the last turn, if the next write has waited then.
    queued_before: Option<usize>,
    has_read_goodbye: bool,
    /// Kept for its allocation.
    batch: Batch,
}

/// What a connection leaves behind.
pub(super) struct Balance {
    /// How many packets and answers were written to it without the peer having confirmed them.
    pub(super) unconfirmed: u64,
    /// How many of those are not kept in `tells`.
    pub(super) given_up: u64,
    pub(super) tells: Tells,
}

impl Connection {
    /// `welcome` is our answer to the peer's hello, if the peer has dialled.
    pub(super) fn new(
        remote: Remote,
        peer: Arc<Peer>,
        stream: Box<dyn Stream>,
        theirs: &Hello,
        welcome: Option<Hello>,
        tells: Tells,
    ) -> Self {
        let mut framed = Framed::new(stream, remote.settings().message_bytes_max);
        if let Some(welcome) = welcome {
            framed.put(&Frame::Hello(welcome));
        }
        lock(&peer.inbox).announce_again();
        Self {
            remote,
            peer,
            framed,
            cost_max: theirs.message_bytes_max.try_into().unwrap_or(usize::MAX),
            credit: 0,
            paused: BTreeSet::new(),
            sent: 0,
            confirmed: 0,
            received: 0,
            tells,
            has_resumed: false,
            is_status_due: true,
            has_heard: false,
            queued_before: None,
            has_read_goodbye: false,
            batch: Batch::default(),
        }
    }

    pub(super) fn heartbeat(&mut self) {
        self.is_status_due = true;
    }

    /// Whether bytes have arrived since the last call.
    pub(super) fn take_heard(&mut self) -> bool {
        take(&mut self.has_heard)
    }

    pub(super) fn has_read_goodbye(&self) -> bool {
        self.has_read_goodbye
    }

    /// Whether a user's tell would have to be sent again if it broke now.
    pub(super) fn awaits_confirmation(&self) -> bool {
        self.tells.has_users()
    }

    /// Closes its accounts.
    pub(super) fn settle(&mut self) -> Balance {
        let mut tells = self.tells.hand_over();
        tells.credit_owed += self.credit;
        let unconfirmed = self.sent - self.confirmed;
        let kept = if self.has_resumed { tells.kept().items.len() as u64 } else { 0 };
        Balance { unconfirmed, given_up: unconfirmed.saturating_sub(kept), tells }
    }

    /// Does one turn of work. Ready when the connection has ended.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Event> {
        if let Poll::Ready(end) = self.poll_input(cx) {
            return Poll::Ready(end);
        }
        match self.poll_output(cx) {
            Poll::Ready(Err(error)) => Poll::Ready(Event::Broken(error.to_string())),
            _ => Poll::Pending,
        }
    }

    fn poll_input(&mut self, cx: &mut Context<'_>) -> Poll<Event> {
        for _ in 0..READS_PER_TURN {
            if let Err(error) = ready!(self.framed.poll_read(cx)) {
                return Poll::Ready(Event::Broken(error.to_string()));
            }
            self.has_heard = true;
            let before = self.received;
            let outcome = self.handle_frames();
            self.remote.0.counters.received.fetch_add(self.received - before, Ordering::Relaxed);
            match outcome {
                Ok(None) => {}
                Ok(Some(goodbye)) => return Poll::Ready(Event::Dismissed(goodbye)),
                // After this, the accounts of the session can't be trusted either.
                Err(error) => return Poll::Ready(Event::Dismiss(Goodbye::Other(error.to_string()))),
            }
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }

    fn handle_frames(&mut self) -> Result<Option<Goodbye>, WireError> {
        let mut streak = None;
        while let Some(frame) = self.framed.next_frame()? {
            self.received += u64::from(frame.is_message());
            match frame {
                Frame::Message(_) if self.credit <= 0 => return Err(WireError::Violation("it sent without credit")),
                Frame::Message(packet) => self.handle_messages(packet, &mut streak),
                Frame::Urgent(packet) => self.peer.receive_urgent(&self.remote, packet, &mut streak),
                Frame::Answer(ask, Ok(payload)) => self.handle_answers(ask, payload),
                Frame::Answer(ask, Err(error)) => self.remote.answered_by_peer(ask, Err(error)),
                Frame::Moved(ask, node) => self.remote.moved(ask, &self.peer.node, &node),
                Frame::Status { credit, signals, messages, tells } => {
                    self.confirm(messages, tells)?;
                    if !replace(&mut self.has_resumed, true) {
                        self.resend(tells.unwrap_or(0));
                    }
                    let mut shared = lock(&self.peer.shared);
                    shared.outbox.grant(credit);
                    shared.outbox.signals.acknowledge(signals)?;
                    if shared.stage == Stage::Draining {
                        wake(shared);
                    }
                }
                Frame::Signal { number, signal } => {
                    self.is_status_due = true;
                    let is_new = lock(&self.peer.shared).outbox.signals.receive(number)?;
                    if is_new {
                        self.remote.signalled(&self.peer.node, signal);
                    }
                }
                Frame::Pause(target) => lock(&self.peer.shared).outbox.pause(target)?,
                Frame::Resume(target) => lock(&self.peer.shared).outbox.resume(&target),
                Frame::Hello(_) => return Err(WireError::Violation("it sent a second hello")),
                Frame::Goodbye(goodbye) => {
                    self.has_read_goodbye = true;
                    return Ok(Some(goodbye));
                }
            }
        }
        Ok(None)
    }

    /// Handles a message, and those that follow it and are like it.
    #[inline(always)]
    fn handle_messages(&mut self, mut packet: Packet, streak: &mut Option<Streak>) {
        let cost_without_body = packet.cost() - packet.payload.body.len();
        loop {
            let cost = cost_without_body + packet.payload.body.len();
            self.credit -= cost as i64;
            self.tells.received += u64::from(packet.reply_to.is_none());
            if !self.peer.continue_streak(&self.remote, &packet, cost, streak) {
                return self.peer.receive(&self.remote, packet, cost, streak);
            }
            if self.credit <= 0 || !self.framed.next_message_over(&mut packet, cost) {
                return;
            }
            self.received += 1;
        }
    }

    /// Handles an answer, and those that follow it and are like it.
    fn handle_answers(&mut self, mut ask: Ask, mut payload: Payload) {
        loop {
            self.remote.answered_by_peer(ask, Ok(&payload));
            let Some(next) = self.framed.next_answer_over(&mut payload) else { return };
            (ask, self.received) = (next, self.received + 1);
        }
    }

    fn confirm(&mut self, messages: u64, tells: Option<u64>) -> Result<(), WireError> {
        if messages > self.sent {
            return Err(WireError::Violation("it confirmed more than was sent"));
        }
        self.confirmed = messages;
        tells.map_or(Ok(()), |tells| self.tells.confirm(tells))
    }

    /// Writes the tells that the peer has missed. No other tell can overtake them, since there has been no credit yet.
    fn resend(&mut self, received: u64) {
        self.tells.resume_after(received);
        let missed = self.tells.kept();
        missed.items.iter().for_each(|(packet, _)| self.framed.put_message(packet));
        self.sent += missed.items.len() as u64;
        lock(&self.peer.shared).outbox.note_resent(missed.bytes);
    }

    /// A new batch is made only when the last one has been written. So the buffer is bounded by one batch.
    fn poll_output(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.framed.poll_flush(cx))?;
        if !self.has_output() {
            return Poll::Pending;
        }
        if self.waits_for_more() {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        self.put_batch();
        ready!(self.framed.poll_flush(cx))?;
        if self.has_output() {
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }

    /// The first message has woken this task. It lets the other tasks that are ready add theirs: one write for all.
    fn waits_for_more(&mut self) -> bool {
        let queued = lock(&self.peer.shared).outbox.bytes();
        let waits = self.queued_before.is_none_or(|before| (before + TURN_BYTES_MIN..WRITE_BYTES).contains(&queued));
        self.queued_before = waits.then_some(queued);
        waits
    }

    fn has_output(&self) -> bool {
        let is_ready = self.is_status_due || lock(&self.peer.shared).outbox.is_ready();
        is_ready || lock(&self.peer.inbox).have_pauses_changed() || self.credit_due() > 0
    }

    /// Credit is topped up when half of it is used, unless the peer has given us too much to do.
    fn credit_due(&self) -> i64 {
        let window = self.remote.settings().window_bytes as i64;
        if self.credit > window / 2 || !lock(&self.peer.inbox).has_room() {
            return 0;
        }
        if lock(&self.peer.shared).outbox.is_behind_with_answers() { 0 } else { window - self.credit }
    }

    fn put_batch(&mut self) {
        // Pauses go before credit, so that the credit is not spent on a target that is stuck.
        self.put_pauses();
        let credit = self.credit_due();
        if credit > 0 || self.is_status_due {
            self.put_status(credit);
        }
        lock(&self.peer.shared).outbox.fill(&mut self.batch, self.cost_max);
        let settings = self.remote.settings();
        self.tells.shrink_to(KEPT_BYTES_MAX.max(settings.window_bytes + settings.message_bytes_max));
        let before = self.sent;
        let oversized = self.encode_batch();
        self.remote.0.counters.sent.fetch_add(self.sent - before, Ordering::Relaxed);
        for frame in oversized {
            self.remote.refuse_frame(&self.peer.node, frame, SendError::TooLarge);
        }
    }

    /// Returns what is too large for the peer.
    fn encode_batch(&mut self) -> Vec<Frame> {
        let Self { batch, framed, sent, cost_max, tells, .. } = self;
        let urgent = batch.urgent.consume(*cost_max, |packet| {
            *sent += 1;
            framed.put(&Frame::Urgent(packet.clone()));
        });
        let mut ordinary = Vec::new();
        let mut has_rest = false;
        for (packet, cost) in &batch.ordinary.items {
            if *cost <= *cost_max {
                *sent += 1;
                framed.put_message(packet);
            }
            has_rest |= *cost > *cost_max || packet.reply_to.is_none();
        }
        if !has_rest {
            // Requests are not kept, and dropping them in place spares a copy of each.
            batch.ordinary.items.clear();
        }
        for (packet, cost) in batch.ordinary.drain() {
            if cost > *cost_max { ordinary.push(packet) } else { tells.keep(packet, cost) }
        }
        let answers = batch.answers.consume(*cost_max, |answer| match answer {
            Answer::Value(ask, payload) => {
                *sent += 1;
                framed.put_answer(*ask, payload);
            }
            Answer::Other(frame) => {
                *sent += u64::from(frame.is_message());
                framed.put(frame);
            }
        });
        batch.signals.drain(..).for_each(|signal| framed.put(&signal));
        urgent
            .into_iter()
            .chain(ordinary)
            .map(Frame::Message)
            .chain(answers.into_iter().map(Answer::into_frame))
            .collect()
    }

    fn put_pauses(&mut self) {
        let Some(paused) = lock(&self.peer.inbox).changed_pauses().cloned() else { return };
        self.paused.difference(&paused).for_each(|target| self.framed.put(&Frame::Resume(target.clone())));
        paused.difference(&self.paused).for_each(|target| self.framed.put(&Frame::Pause(target.clone())));
        self.paused = paused;
    }

    fn put_status(&mut self, credit: i64) {
        let credit = credit.max(take(&mut self.tells.credit_owed));
        self.credit += credit;
        self.is_status_due = false;
        let signals = lock(&self.peer.shared).outbox.signals.received();
        let messages = self.received;
        let tells = Some(self.tells.received);
        self.framed.put(&Frame::Status { credit: credit as u64, signals, messages, tells });
    }

    /// Puts the last frames: a status, so that the peer knows what has arrived, and our goodbye if we have one.
    pub(super) fn put_farewell(&mut self, goodbye: Option<Goodbye>) {
        self.put_status(0);
        if let Some(goodbye) = goodbye {
            self.framed.put(&Frame::Goodbye(goodbye));
        }
    }

    /// Writes what has been put, and reads until the peer closes. Closing a socket with unread bytes resets the
    /// connection, and that could destroy the goodbye. The peer counts the messages that are skipped here.
    pub(super) async fn linger(&mut self) {
        let limit = self.remote.settings().connect_timeout;
        timeout(limit, poll_fn(|cx| self.poll_linger(cx))).await.ok();
    }

    fn poll_linger(&mut self, cx: &mut Context<'_>) -> Poll<Option<()>> {
        let flushed = self.framed.poll_flush(cx);
        if self.has_read_goodbye {
            return flushed.map(Result::ok);
        }
        loop {
            match self.framed.next_frame() {
                Ok(Some(Frame::Status { messages, tells, .. })) if self.confirm(messages, tells).is_ok() => {}
                Ok(Some(Frame::Status { .. } | Frame::Goodbye(_))) | Err(_) => return flushed.map(Result::ok),
                Ok(Some(_)) => {}
                Ok(None) if ready!(self.framed.poll_read(cx)).is_ok() => {}
                Ok(None) => return Poll::Ready(None),
            }
        }
    }
}
