//! The queues between many senders and one actor: the mailbox, the senders that wait for room, and the system lane.
//!
//! One lock guards them all, and the actor takes letters in batches so that it rarely competes for it.
//!
//! Invariants:
//! - Senders wait only while the mailbox is full, and their messages enter it in order.
//! - No message is dropped and no task is woken under the lock. Whatever is refused goes back to the caller.
//! - An actor that waits is woken by exactly what it waits for.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;
use std::task::{Poll, Waker};

// The parent supplies the lock and the flag, so that the model can put its own in their place.
use super::{AtomicBool, Mailbox, Mutex, Overflow, lock};
use crate::envelope::Envelope;
use crate::failure::caught;
use crate::pid::{Signal, Terminated};

/// The most letters that the actor takes at a time. More would save nothing that can be measured.
const BATCH_MAX: usize = 64;
/// An idle actor keeps room for so many letters, and gives back what a burst needed beyond that.
const IDLE_ROOM_MAX: usize = 16;
/// An actor is busy when it has had so many letters. It keeps room for a default mailbox, but gives that back about once
/// in so many pauses. Growing anew for each burst would cost more than the letters do.
const BUSY_AFTER: u64 = 16_384;
const BUSY_ROOM_MAX: usize = 1_024;
const BUSY_PAUSES: u64 = 61;
/// By how many letters a mailbox may grow to resolve a [deadlock](crate::deadlock), and by what factor at each step.
const STRETCH_MAX: usize = 65_536;
const STRETCH_FACTOR: usize = 4;

/// What waits in a mailbox.
pub(crate) enum Letter<M> {
    Message(Envelope<M>),
    /// It comes after the messages that the ended actor has sent. It enters even a full mailbox, and is never
    /// displaced.
    Terminated(Box<Terminated>),
}

/// What became of a message.
pub(crate) enum Offer<M> {
    Accepted,
    /// It is in, and this older one is out.
    Displaced(Envelope<M>),
    /// It waits for room under this ticket.
    Waiting(u64),
    Full(Envelope<M>),
    Closed(Envelope<M>),
}

/// What the actor gets.
pub(crate) enum Next<M> {
    Letter(Letter<M>),
    /// The system lane has something.
    Signal,
    /// It was poisoned, and nothing is left.
    Drained,
}

pub(crate) struct Inbox<M> {
    /// Lets the actor look at the system lane between the letters of a batch without the lock.
    has_signal: AtomicBool,
    // The fields of a `Mailbox`. Apart, they leave room for the flag in their padding.
    capacity: u32,
    overflow: Overflow,
    priority: Option<fn(&M) -> u8>,
    state: Mutex<State<M>>,
}

struct State<M> {
    letters: VecDeque<Letter<M>>,
    /// How many letters the actor holds in its batch. They count against the capacity.
    taken: u32,
    received: u64,
    door: Door,
    is_poisoned: bool,
    /// The actor waits for its children to stop.
    is_outliving: bool,
    /// The actor, while it waits.
    waker: Option<Waker>,
    wants_letters: bool,
    rare: Option<Box<Rare<M>>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Door {
    Open,
    Draining,
    Closed,
}

/// What most actors never need.
struct Rare<M> {
    signals: VecDeque<Signal>,
    is_stop_sent: bool,
    is_restart_queued: bool,
    /// Sorted by ticket.
    waiting: VecDeque<Waiting<M>>,
    last_ticket: u64,
    /// The first ticket that was still waiting when the mailbox closed.
    refused_from: u64,
    /// How many letters it holds beyond its capacity, until it is no longer full.
    stretch: usize,
}

struct Waiting<M> {
    ticket: u64,
    envelope: Envelope<M>,
    waker: Option<Waker>,
}

impl<M> State<M> {
    fn rare(&mut self) -> &mut Rare<M> {
        self.rare.get_or_insert_with(|| {
            Box::new(Rare {
                signals: VecDeque::new(),
                is_stop_sent: false,
                is_restart_queued: false,
                waiting: VecDeque::new(),
                last_ticket: 0,
                refused_from: u64::MAX,
                stretch: 0,
            })
        })
    }

    fn len(&self) -> usize {
        self.letters.len() + self.taken as usize
    }

    fn keeps_room(&self) -> bool {
        let is_busy = self.received >= BUSY_AFTER && !self.received.is_multiple_of(BUSY_PAUSES);
        is_busy && self.letters.capacity() <= BUSY_ROOM_MAX
    }

    fn reader(&mut self) -> Option<Waker> {
        self.waker.take_if(|_| self.wants_letters)
    }

    fn wait(&mut self, waker: &Waker) {
        if !self.waker.as_ref().is_some_and(|it| it.will_wake(waker)) {
            self.waker = Some(waker.clone());
        }
    }
}

impl<M> Inbox<M> {
    pub(crate) fn new(Mailbox { capacity, overflow, priority }: Mailbox<M>) -> Self {
        let state = State {
            letters: VecDeque::new(),
            taken: 0,
            received: 0,
            door: Door::Open,
            is_poisoned: false,
            is_outliving: false,
            waker: None,
            wants_letters: false,
            rare: None,
        };
        Self { has_signal: AtomicBool::new(false), capacity, overflow, priority, state: Mutex::new(state) }
    }

    pub(crate) fn overflow(&self) -> Overflow {
        self.overflow
    }

    pub(crate) fn is_open(&self) -> bool {
        lock(&self.state).door == Door::Open
    }

    /// Whether the actor was poisoned, and not stopped as well.
    pub(crate) fn is_poisoned(&self) -> bool {
        let state = lock(&self.state);
        state.is_poisoned && !state.rare.as_ref().is_some_and(|rare| rare.is_stop_sent)
    }

    /// Whether somebody may be waiting for the actor: for room, or for its end.
    pub(crate) fn is_awaited(&self) -> bool {
        let state = lock(&self.state);
        state.is_poisoned || state.rare.as_ref().is_some_and(|rare| !rare.waiting.is_empty())
    }

    /// Whether the actor has found its mailbox empty, and nothing has arrived since.
    pub(crate) fn awaits_letters(&self) -> bool {
        let state = lock(&self.state);
        state.wants_letters && state.waker.is_some()
    }

    pub(crate) fn is_outliving(&self) -> bool {
        lock(&self.state).is_outliving
    }

    pub(crate) fn set_outliving(&self, is_outliving: bool) {
        lock(&self.state).is_outliving = is_outliving;
    }

    /// How many letters wait, and how many the actor has taken.
    pub(crate) fn counts(&self) -> (usize, u64) {
        let state = lock(&self.state);
        (state.len(), state.received)
    }

    #[inline]
    pub(crate) fn offer(&self, envelope: Envelope<M>) -> Offer<M> {
        let mut state = lock(&self.state);
        if state.door != Door::Open {
            return Offer::Closed(envelope);
        }
        let offer = if state.len() < self.capacity as usize {
            self.insert(&mut state.letters, envelope);
            Offer::Accepted
        } else {
            self.offer_to_full(&mut state, envelope)
        };
        let reader = state.reader();
        drop(state);
        wake(reader);
        offer
    }

    #[cold]
    fn offer_to_full(&self, state: &mut State<M>, envelope: Envelope<M>) -> Offer<M> {
        match self.overflow {
            Overflow::Wait if state.len() < self.limit(state) => {
                self.insert(&mut state.letters, envelope);
                Offer::Accepted
            }
            Overflow::Wait => {
                let rare = state.rare();
                rare.last_ticket += 1;
                rare.waiting.push_back(Waiting { ticket: rare.last_ticket, envelope, waker: None });
                Offer::Waiting(rare.last_ticket)
            }
            Overflow::Fail | Overflow::DropNewest => Offer::Full(envelope),
            Overflow::DropOldest => {
                self.insert(&mut state.letters, envelope);
                let is_message = |letter: &Letter<M>| matches!(letter, Letter::Message(_));
                let lowest = state.letters.iter().rfind(|it| is_message(it)).map(|it| self.priority_of(it));
                let oldest = state.letters.iter().position(|it| is_message(it) && Some(self.priority_of(it)) == lowest);
                match oldest.and_then(|position| state.letters.remove(position)) {
                    Some(Letter::Message(displaced)) => Offer::Displaced(displaced),
                    _ => Offer::Accepted,
                }
            }
        }
    }

    #[inline]
    fn insert(&self, letters: &mut VecDeque<Letter<M>>, envelope: Envelope<M>) {
        let letter = Letter::Message(envelope);
        if self.priority.is_none() {
            return letters.push_back(letter);
        }
        let own = self.priority_of(&letter);
        letters.insert(letters.partition_point(|it| self.priority_of(it) >= own), letter);
    }

    fn priority_of(&self, letter: &Letter<M>) -> u8 {
        match (letter, self.priority) {
            (Letter::Message(envelope), Some(priority)) => caught(|| priority(&envelope.message)).unwrap_or(0),
            _ => 0,
        }
    }

    /// Whether a waiting message has entered the mailbox. False if the mailbox closed first.
    pub(crate) fn poll_admitted(&self, ticket: u64, waker: &Waker) -> Poll<bool> {
        let mut state = lock(&self.state);
        let rare = state.rare();
        match rare.waiting.binary_search_by_key(&ticket, |it| it.ticket) {
            Ok(position) => {
                rare.waiting[position].waker = Some(waker.clone());
                Poll::Pending
            }
            Err(_) => Poll::Ready(ticket < rare.refused_from),
        }
    }

    /// Takes a message back, if it still waits.
    pub(crate) fn withdraw(&self, ticket: u64) -> Option<Envelope<M>> {
        let mut state = lock(&self.state);
        let waiting = &mut state.rare().waiting;
        waiting.remove(waiting.binary_search_by_key(&ticket, |it| it.ticket).ok()?).map(|it| it.envelope)
    }

    /// Lets waiting messages in until the mailbox holds `limit`. Returns their senders.
    fn admit(&self, state: &mut State<M>, limit: usize) -> Vec<Waker> {
        let mut senders = Vec::new();
        while state.len() < limit
            && let Some(Waiting { envelope, waker, .. }) = state.rare.as_mut().and_then(|it| it.waiting.pop_front())
        {
            self.insert(&mut state.letters, envelope);
            senders.extend(waker);
        }
        senders
    }

    fn limit(&self, state: &State<M>) -> usize {
        (self.capacity as usize).saturating_add(state.rare.as_ref().map_or(0, |rare| rare.stretch))
    }

    /// Lets waiting messages in after the actor has made room, and ends a stretch that is no longer needed.
    fn admit_after_turn(&self, state: &mut State<M>) -> Vec<Waker> {
        let senders = self.admit(state, self.limit(state));
        if state.len() < self.capacity as usize {
            state.rare().stretch = 0;
        }
        senders
    }

    /// Stops counting the letters of the batch that the actor is done with. Otherwise that waits for the next batch.
    pub(crate) fn recount(&self, batch: &Batch<M>) {
        let mut state = lock(&self.state);
        state.taken = batch.len() as u32;
        let senders = if state.rare.is_some() { self.admit_after_turn(&mut state) } else { Vec::new() };
        drop(state);
        senders.into_iter().for_each(Waker::wake);
    }

    /// Raises the limit if senders wait. Returns whether it could still grow, or `None` if there was no need.
    pub(crate) fn stretch(&self) -> Option<bool> {
        let mut state = lock(&self.state);
        let rare = state.rare.as_mut().filter(|it| !it.waiting.is_empty())?;
        if rare.stretch >= STRETCH_MAX {
            return Some(false);
        }
        rare.stretch = (STRETCH_FACTOR * rare.stretch).max(self.capacity as usize).min(STRETCH_MAX);
        let limit = self.limit(&state);
        let senders = self.admit(&mut state, limit);
        drop(state);
        senders.into_iter().for_each(Waker::wake);
        Some(true)
    }

    pub(crate) fn notify(&self, terminated: Terminated) {
        let mut state = lock(&self.state);
        if state.door != Door::Closed {
            state.letters.push_back(Letter::Terminated(Box::new(terminated)));
            let reader = state.reader();
            drop(state);
            wake(reader);
        }
    }

    pub(crate) fn signal(&self, signal: Signal) {
        let mut state = lock(&self.state);
        let rare = state.rare();
        match signal {
            Signal::Stop if std::mem::replace(&mut rare.is_stop_sent, true) => return,
            Signal::Restart(_) if std::mem::replace(&mut rare.is_restart_queued, true) => return,
            Signal::RestartSiblings(child, _)
                if rare.signals.iter().any(|it| matches!(it, Signal::RestartSiblings(same, _) if *same == child)) =>
            {
                return;
            }
            signal => rare.signals.push_back(signal),
        }
        self.has_signal.store(true, Ordering::Relaxed);
        let actor = state.waker.take();
        drop(state);
        wake(actor);
    }

    #[inline]
    pub(crate) fn has_signal(&self) -> bool {
        self.has_signal.load(Ordering::Relaxed)
    }

    /// Takes the first signal that `is_wanted`, and leaves the others. Letters don't end the wait.
    pub(crate) fn poll_signal(&self, waker: &Waker, is_wanted: impl Fn(&Signal) -> bool) -> Poll<Signal> {
        let mut state = lock(&self.state);
        let rare = state.rare();
        let Some(signal) = rare.signals.iter().position(is_wanted).and_then(|it| rare.signals.remove(it)) else {
            state.wants_letters = false;
            state.wait(waker);
            return Poll::Pending;
        };
        rare.is_restart_queued &= !matches!(signal, Signal::Restart(_));
        self.has_signal.store(!rare.signals.is_empty(), Ordering::Relaxed);
        Poll::Ready(signal)
    }

    /// Takes the next letter. If more are there, it moves some into `batch`, which the actor must have emptied.
    #[inline]
    pub(crate) fn poll_next(&self, waker: &Waker, batch: &mut Batch<M>) -> Poll<Next<M>> {
        let mut state = lock(&self.state);
        if self.has_signal() {
            return Poll::Ready(Next::Signal);
        }
        state.taken = 0;
        let first = state.letters.pop_front();
        let senders = if state.rare.is_some() { self.admit_after_turn(&mut state) } else { Vec::new() };
        let next = match first.or_else(|| state.letters.pop_front()) {
            Some(letter) => {
                let more = state.letters.len().min(self.batch_max());
                if more > 0 {
                    batch.letters().extend(state.letters.drain(..more));
                }
                state.taken = more as u32;
                state.received += 1 + more as u64;
                Poll::Ready(Next::Letter(letter))
            }
            None => {
                if !state.keeps_room() {
                    if state.letters.capacity() > IDLE_ROOM_MAX {
                        state.letters = VecDeque::new();
                    }
                    batch.0 = None;
                }
                state.wants_letters = true;
                state.wait(waker);
                if state.door == Door::Open { Poll::Pending } else { Poll::Ready(Next::Drained) }
            }
        };
        drop(state);
        senders.into_iter().for_each(Waker::wake);
        next
    }

    /// A letter in a batch can be neither overtaken nor displaced.
    fn batch_max(&self) -> usize {
        let Self { capacity, overflow, priority, .. } = *self;
        if priority.is_some() || overflow == Overflow::DropOldest { 0 } else { (capacity as usize / 16).min(BATCH_MAX) }
    }

    /// Refuses new messages. Those that wait for room were sent before, and get in.
    pub(crate) fn drain(&self) {
        let mut state = lock(&self.state);
        if state.door == Door::Open {
            (state.door, state.is_poisoned) = (Door::Draining, true);
            let senders = self.admit(&mut state, usize::MAX);
            let reader = state.reader();
            drop(state);
            senders.into_iter().chain(reader).for_each(Waker::wake);
        }
    }

    /// Refuses new messages if there are none now. Returns whether it does.
    pub(crate) fn drain_if_empty(&self) -> bool {
        let mut state = lock(&self.state);
        let is_empty = state.letters.is_empty() && state.door == Door::Open;
        if is_empty {
            state.door = Door::Draining;
        }
        is_empty
    }

    /// Refuses all messages, and returns those that were not taken.
    pub(crate) fn close(&self) -> VecDeque<Letter<M>> {
        let mut state = lock(&self.state);
        (state.door, state.taken, state.waker) = (Door::Closed, 0, None);
        let mut letters = std::mem::take(&mut state.letters);
        let mut senders = Vec::new();
        if let Some(rare) = &mut state.rare {
            for Waiting { ticket, envelope, waker } in rare.waiting.drain(..) {
                rare.refused_from = rare.refused_from.min(ticket);
                letters.push_back(Letter::Message(envelope));
                senders.extend(waker);
            }
        }
        drop(state);
        senders.into_iter().for_each(Waker::wake);
        letters
    }

    /// Empties the system lane of an actor that has ended. Signals hold pids, which would hold this inbox in a circle.
    pub(crate) fn forget_signals(&self) {
        let signals = lock(&self.state).rare.as_mut().map(|rare| std::mem::take(&mut rare.signals));
        drop(signals);
    }
}

/// For mailboxes that move with their actors.
#[cfg(feature = "cluster")]
impl<M> Inbox<M> {
    /// Whether it would refuse a message as full, and holds less than `extra` more than its capacity.
    pub(crate) fn fails_within(&self, extra: usize) -> bool {
        self.overflow == Overflow::Fail
            && self.counts().0.checked_sub(self.capacity as usize).is_some_and(|it| it < extra)
    }

    /// Adds messages whatever the capacity. Gives them back if the mailbox has closed.
    pub(crate) fn refill(&self, messages: Vec<Envelope<M>>) -> Result<(), Vec<Envelope<M>>> {
        let mut state = lock(&self.state);
        if state.door != Door::Open {
            return Err(messages);
        }
        messages.into_iter().for_each(|envelope| self.insert(&mut state.letters, envelope));
        let reader = state.reader();
        drop(state);
        wake(reader);
        Ok(())
    }

    /// Lets waiting messages in, until the mailbox holds `extra` more than its capacity.
    pub(crate) fn overfill(&self, extra: usize) {
        let senders = self.admit(&mut lock(&self.state), (self.capacity as usize).saturating_add(extra));
        senders.into_iter().for_each(Waker::wake);
    }
}

#[inline]
fn wake(waker: Option<Waker>) {
    if let Some(waker) = waker {
        waker.wake();
    }
}

/// The letters that the actor handles before it looks at its mailbox again. It is one word while there are none.
#[expect(clippy::box_collection, reason = "every idle actor has one")]
pub(crate) struct Batch<M>(Option<Box<VecDeque<Letter<M>>>>);

impl<M> Batch<M> {
    fn len(&self) -> usize {
        self.0.as_ref().map_or(0, |letters| letters.len())
    }

    pub(crate) fn new() -> Self {
        Self(None)
    }

    pub(crate) fn letters(&mut self) -> &mut VecDeque<Letter<M>> {
        self.0.get_or_insert_default()
    }

    #[inline]
    pub(crate) fn pop(&mut self) -> Option<Letter<M>> {
        self.0.as_mut()?.pop_front()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.as_ref().is_none_or(|letters| letters.is_empty())
    }
}
