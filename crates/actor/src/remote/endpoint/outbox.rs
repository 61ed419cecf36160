//! What waits to be sent to one peer, and in which order it goes. No socket, no clock, no task.
//!
//! There are four lanes: urgent packets, ordinary packets, answers and signals. Only ordinary packets need credit, and
//! only they are held back for a target that the peer has paused. Each batch takes a share from every lane, in that
//! order. So no lane starves another, and while nothing is congested, an answer follows the messages sent before it.
//!
//! A packet for which there is no room waits with a ticket. Tickets keep the order of sending, and are bounded by the
//! senders: each belongs to a `Delivery` that somebody holds.

use std::collections::BTreeMap;
use std::mem::take;

use tokio::sync::oneshot;

use super::queue::{Queue, SHARE_BYTES};
use super::signals::Signals;
use crate::remote::backlog::Followers;
use crate::remote::codec::Payload;
use crate::remote::name::Name;
use crate::remote::packet::{PACKET_COST, Packet, Signal};
use crate::remote::settings::Settings;
use crate::remote::wire::{Ask, Frame, PAUSED_MAX, WireError};

/// How many queues' worth may be held back for paused targets, before senders to all targets have to wait.
const HELD_QUEUES_MAX: usize = 32;

/// How many of the largest answers may be queued. A `Reply` can't wait, so one more is dropped. Long before that, the
/// peer gets no more credit for requests.
const LARGEST_ANSWERS_MAX: usize = 64;

/// How many signals may wait for packets. It is enough for every watch that a peer can have.
const DEFERRED_MAX: usize = 1 << 20;

/// How a packet is queued.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lane {
    /// In order, with credit.
    Ordinary,
    /// In order with the ordinary packets, but with room set aside, because its sender can't wait.
    Reserved,
    /// Before the ordinary packets, without credit.
    Urgent,
}

/// What travels in the lane of answers. It is a third of the size of a frame.
pub(crate) enum Answer {
    Value(Ask, Payload),
    /// A failure, or a notice that an ask has moved.
    Other(Box<Frame>),
}

impl Answer {
    #[inline]
    pub(crate) fn cost(&self) -> usize {
        match self {
            Self::Value(_, payload) => payload.cost(),
            Self::Other(frame) => frame.cost(),
        }
    }

    pub(crate) fn into_frame(self) -> Frame {
        match self {
            Self::Value(ask, payload) => Frame::Answer(ask, Ok(payload)),
            Self::Other(frame) => *frame,
        }
    }
}

/// What is written together, in this order. It is encoded outside of the lock.
#[derive(Default)]
pub(super) struct Batch {
    pub(super) urgent: Queue<Packet>,
    pub(super) ordinary: Queue<Packet>,
    pub(super) answers: Queue<Answer>,
    pub(super) signals: Vec<Frame>,
}

/// A packet whose sender waits for room. Dropping it tells the sender that the peer is unreachable.
struct Waiter {
    packet: Packet,
    admitted: oneshot::Sender<()>,
}

impl Waiter {
    fn enter(self, queue: &mut Queue<Packet>) {
        let cost = self.packet.cost();
        queue.push(self.packet, cost);
        self.admitted.send(()).ok();
    }
}

/// Waiters by ticket, and so oldest first.
type Waiters = BTreeMap<u64, Waiter>;

/// What has been set aside for a paused target.
#[derive(Default)]
struct Held {
    packets: Queue<Packet>,
    waiters: Waiters,
}

/// What became of a packet that was offered.
pub(super) enum Admission {
    Queued,
    /// It has this ticket and this target. The receiver completes when it is queued.
    Waiting(u64, Name, oneshot::Receiver<()>),
    /// There is no room, and its lane does not wait.
    Full(Box<Packet>),
}

#[derive(Default)]
pub(super) struct Outbox {
    queue_bytes: usize,
    answer_bytes_max: usize,
    urgent: Queue<Packet>,
    ordinary: Queue<Packet>,
    answers: Queue<Answer>,
    pub(super) signals: Signals,
    /// The signals that wait for the ordinary packets of a target to be written.
    deferred: BTreeMap<Name, Followers<Signal>>,
    deferred_len: usize,
    urgent_waiters: Waiters,
    ordinary_waiters: Waiters,
    last_ticket: u64,
    /// The paused targets.
    held: BTreeMap<Name, Held>,
    held_bytes: usize,
    /// A packet may go while this is positive, so a packet larger than the window goes too.
    credit: i64,
    /// Whether [tells](super::tells) from a broken connection have yet to be sent again. Signals must follow them.
    pub(super) is_resend_due: bool,
}

impl Outbox {
    pub(super) fn new(settings: &Settings) -> Self {
        Self {
            queue_bytes: settings.queue_bytes,
            answer_bytes_max: settings.message_bytes_max.max(settings.queue_bytes).saturating_mul(LARGEST_ANSWERS_MAX),
            ..Self::default()
        }
    }

    fn has_room(&self, lane: Lane) -> bool {
        let held_bytes_max = self.queue_bytes.saturating_mul(HELD_QUEUES_MAX);
        match lane {
            Lane::Urgent => self.urgent.bytes < self.queue_bytes,
            Lane::Reserved => (self.ordinary.bytes + self.held_bytes) / 2 < held_bytes_max,
            Lane::Ordinary => self.ordinary.bytes < self.queue_bytes && self.held_bytes < held_bytes_max,
        }
    }

    /// A lane that has room has no waiters, except for paused targets. So nothing overtakes a waiter here.
    #[inline(always)]
    pub(super) fn offer(&mut self, lane: Lane, packet: Packet, cost: usize) -> Admission {
        let has_room = self.has_room(lane);
        if lane == Lane::Reserved && has_room {
            self.admit_all_for(&packet.target);
        }
        let (queue, waiters) = match (lane, self.held.get_mut(&packet.target)) {
            (Lane::Reserved, _) if !has_room => return Admission::Full(Box::new(packet)),
            (Lane::Urgent, _) => (Some(&mut self.urgent), &mut self.urgent_waiters),
            (Lane::Ordinary, Some(held)) => (None, &mut held.waiters),
            (Lane::Ordinary | Lane::Reserved, _) => (Some(&mut self.ordinary), &mut self.ordinary_waiters),
        };
        if let Some(queue) = queue.filter(|_| has_room) {
            queue.push(packet, cost);
            return Admission::Queued;
        }
        let (admitted, admission) = oneshot::channel();
        let target = packet.target.clone();
        self.last_ticket += 1;
        waiters.insert(self.last_ticket, Waiter { packet, admitted });
        Admission::Waiting(self.last_ticket, target, admission)
    }

    /// Takes a packet back, if it still waits.
    pub(super) fn withdraw(&mut self, ticket: u64, target: &Name) -> Option<Packet> {
        let held = self.held.get_mut(target).map(|held| &mut held.waiters);
        let mut places = [&mut self.ordinary_waiters, &mut self.urgent_waiters].into_iter().chain(held);
        places.find_map(|waiters| waiters.remove(&ticket)).map(|waiter| waiter.packet)
    }

    /// Queues the ordinary waiters for one target, room or not, because a packet that can't wait has to follow them.
    fn admit_all_for(&mut self, target: &Name) {
        let mut waiters = self.held.get_mut(target).map(|held| take(&mut held.waiters)).unwrap_or_default();
        waiters.extend(self.ordinary_waiters.extract_if(.., |_, waiter| waiter.packet.target == *target));
        waiters.into_values().for_each(|waiter| waiter.enter(&mut self.ordinary));
    }

    /// Queues the waiters for which there is room now.
    fn admit(&mut self) {
        while self.has_room(Lane::Urgent)
            && let Some((_, waiter)) = self.urgent_waiters.pop_first()
        {
            waiter.enter(&mut self.urgent);
        }
        while self.has_room(Lane::Ordinary)
            && let Some((ticket, waiter)) = self.ordinary_waiters.pop_first()
        {
            match self.held.get_mut(&waiter.packet.target) {
                Some(held) => drop(held.waiters.insert(ticket, waiter)),
                None => waiter.enter(&mut self.ordinary),
            }
        }
    }

    /// Gives the frame back if there is no room.
    #[inline(always)]
    pub(super) fn push_answer(&mut self, answer: Answer) -> Result<(), Box<Frame>> {
        if self.answers.bytes >= self.answer_bytes_max {
            return Err(Box::new(answer.into_frame()));
        }
        let cost = answer.cost();
        self.answers.push(answer, cost);
        Ok(())
    }

    /// Queues a signal once the packets that are queued for `target` have been written.
    pub(super) fn push_signal_after(&mut self, target: Name, signal: Signal) -> Result<(), Signal> {
        let held = self.held.get(&target).map_or(0, |held| held.packets.items.len());
        let ahead = held + self.ordinary.items.iter().filter(|(packet, _)| packet.target == target).count();
        if ahead == 0 || self.deferred_len == DEFERRED_MAX {
            return self.signals.push(signal);
        }
        self.deferred_len += 1;
        self.deferred.entry(target).or_default().push(ahead, signal);
        Ok(())
    }

    /// So many packets for the target have left.
    fn release_signals(&mut self, target: &Name, packets: usize) {
        let Some(deferred) = self.deferred.get_mut(target) else { return };
        for signal in deferred.advance(packets) {
            self.deferred_len -= 1;
            // Without room the session ends, and that fires the watch.
            self.signals.push(signal).ok();
        }
        if deferred.is_empty() {
            self.deferred.remove(target);
        }
    }

    /// Whether it holds ordinary packets or answers. Urgent packets, such as heartbeats, never stop coming.
    pub(super) fn has_messages(&self) -> bool {
        self.bytes() > self.urgent.bytes || self.is_resend_due
    }

    /// Whether the peer asks faster than it reads the answers.
    pub(super) fn is_behind_with_answers(&self) -> bool {
        self.answers.bytes > self.queue_bytes
    }

    pub(super) fn bytes(&self) -> usize {
        self.urgent.bytes + self.ordinary.bytes + self.held_bytes + self.answers.bytes
    }

    pub(super) fn is_empty(&self) -> bool {
        let has_waiters = self.held.values().any(|held| !held.waiters.is_empty());
        self.bytes() == 0 && self.signals.is_empty() && !has_waiters && !self.is_resend_due
    }

    /// Whether [`Self::fill`] has anything to do.
    pub(super) fn is_ready(&self) -> bool {
        let has_ordinary = self.ordinary.bytes > 0 && self.credit > 0;
        let has_signals = self.signals.has_unwritten() && !self.is_resend_due;
        has_ordinary || self.urgent.bytes > 0 || self.answers.bytes > 0 || has_signals
    }

    /// Fills an empty batch. Packets that cost more than `cost_max` will be refused, and use no credit.
    pub(super) fn fill(&mut self, batch: &mut Batch, cost_max: usize) {
        self.urgent.share(&mut batch.urgent);
        let do_all_fit = self.ordinary.bytes <= cost_max && self.ordinary.bytes as i64 <= self.credit;
        if do_all_fit && self.held.is_empty() && self.deferred.is_empty() {
            self.ordinary.share(&mut batch.ordinary);
            self.credit -= batch.ordinary.bytes as i64;
        } else {
            self.share_one_by_one(&mut batch.ordinary, cost_max);
        }
        self.answers.share(&mut batch.answers);
        if !self.is_resend_due {
            batch.signals.extend(std::iter::from_fn(|| self.signals.next_frame()).take(SHARE_BYTES / PACKET_COST));
        }
        self.admit();
    }

    fn share_one_by_one(&mut self, share: &mut Queue<Packet>, cost_max: usize) {
        let bytes_left_min = self.ordinary.bytes.saturating_sub(SHARE_BYTES);
        while self.credit > 0
            && self.ordinary.bytes > bytes_left_min
            && let Some((packet, cost)) = self.ordinary.pop()
        {
            if let Some(held) = self.held.get_mut(&packet.target) {
                self.held_bytes += cost;
                held.packets.push(packet, cost);
            } else {
                self.credit -= if cost > cost_max { 0 } else { cost as i64 };
                self.release_signals(&packet.target, 1);
                share.push(packet, cost);
            }
        }
    }

    pub(super) fn grant(&mut self, credit: u64) {
        self.credit = self.credit.saturating_add_unsigned(credit);
    }

    /// The tells from the last connection have been written again, at this cost.
    pub(super) fn note_resent(&mut self, cost: usize) {
        self.credit -= cost as i64;
        self.is_resend_due = false;
    }

    pub(super) fn pause(&mut self, target: Name) -> Result<(), WireError> {
        if self.held.len() == PAUSED_MAX {
            return Err(WireError::Violation("it paused too many targets"));
        }
        self.held.entry(target).or_default();
        Ok(())
    }

    pub(super) fn resume(&mut self, target: &Name) {
        if let Some(held) = self.held.remove(target) {
            self.put_back(held);
        }
    }

    /// What was held is older than what is queued for the same target, so it goes to the front.
    fn put_back(&mut self, Held { packets, waiters }: Held) {
        self.held_bytes -= packets.bytes;
        self.ordinary.bytes += packets.bytes;
        packets.items.into_iter().rev().for_each(|item| self.ordinary.items.push_front(item));
        self.ordinary_waiters.extend(waiters);
        self.admit();
    }

    /// Credit and pauses end with their connection. The packets stay for the next one.
    pub(super) fn disconnect(&mut self) {
        self.credit = 0;
        self.signals.rewind();
        while let Some((_, held)) = self.held.pop_first() {
            self.put_back(held);
        }
    }

    /// The packets that have not been written. There must be no connection.
    pub(super) fn packets(&self) -> impl Iterator<Item = &Packet> {
        let waiters = self.urgent_waiters.values().chain(self.ordinary_waiters.values());
        let queued = self.urgent.items.iter().chain(&self.ordinary.items).map(|(packet, _)| packet);
        queued.chain(waiters.map(|waiter| &waiter.packet))
    }

    /// Takes everything but the signals. There must be no connection.
    pub(super) fn flush(&mut self) -> Vec<Frame> {
        while let Some(target) = self.deferred.keys().next().cloned() {
            self.release_signals(&target, usize::MAX);
        }
        self.flush_except(|_| false, false)
    }

    /// Empties the outbox, except for the ordinary packets that `is_kept` selects or that a signal waits for.
    pub(super) fn flush_except(&mut self, is_kept: impl Fn(&Packet) -> bool, may_senders_wait: bool) -> Vec<Frame> {
        let mut packets: Vec<Packet> = self.urgent.take().collect();
        for (packet, cost) in take(&mut self.ordinary).items {
            if is_kept(&packet) || self.deferred.contains_key(&packet.target) {
                self.ordinary.push(packet, cost);
            } else {
                packets.push(packet);
            }
        }
        let waiters = self.ordinary_waiters.extract_if(.., |_, waiter| !(may_senders_wait && is_kept(&waiter.packet)));
        packets.extend(take(&mut self.urgent_waiters).into_iter().chain(waiters).map(|(_, waiter)| waiter.packet));
        self.admit();
        packets.into_iter().map(Frame::Message).chain(self.answers.take().map(Answer::into_frame)).collect()
    }
}
