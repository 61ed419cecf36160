//! The real inbox on shuttle's lock and threads, under thousands of schedules.
//!
//! Shuttle fails a run in which all threads wait, so a lost wake-up is found as a deadlock. Each run also checks that
//! every message ends in exactly one place, that its sender learns the truth, and that the bound holds.

#[path = "inbox.rs"]
#[expect(clippy::duplicate_mod, dead_code, reason = "the same code with a different lock")]
mod inbox;

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::task::{Poll, Waker};

use shuttle::future::block_on;
use shuttle::sync::atomic::AtomicBool;
use shuttle::sync::{Mutex, MutexGuard};
use shuttle::thread;

use self::inbox::{Batch, Inbox, Letter, Next, Offer};
use super::{Mailbox, Overflow};
use crate::envelope::Envelope;
use crate::pid::Signal;

/// The schedules of each scenario, for each of two schedulers.
const SCHEDULES: usize = 150;
/// The second scheduler aims at faults that need so many switches at the right places.
const SWITCHES: usize = 3;

const SENDERS: u32 = 2;
const MESSAGES_EACH: u32 = 3;
/// The numbers of one sender's messages start at a multiple of this.
const STRIDE: u32 = 100;

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap()
}

#[derive(Clone, Copy)]
struct Scenario {
    mailbox: Mailbox<u32>,
    /// How many messages are there at the start.
    backlog: u32,
    /// What a sender does without room. Returns whether the message got in.
    wait: fn(&Inbox<u32>, u64, &mut Outcomes) -> bool,
    end: End,
}

#[derive(Clone, Copy, PartialEq)]
enum End {
    /// The actor must get everything by being woken for it.
    AfterAll,
    Poison,
    Stop,
    /// The actor leaves at the first moment when it has nothing to do.
    Passivation,
}

/// What the threads of a run share.
struct Shared {
    inbox: Inbox<u32>,
    /// The messages that were accepted, less those that the actor has asked for. It is never more than the mailbox
    /// holds.
    held: AtomicI64,
}

#[derive(Default)]
struct Outcomes {
    accepted: Vec<u32>,
    handled: Vec<u32>,
    dropped: Vec<u32>,
}

fn wait_for_room(inbox: &Inbox<u32>, ticket: u64, _: &mut Outcomes) -> bool {
    block_on(poll_fn(|task| inbox.poll_admitted(ticket, task.waker())))
}

fn give_up(inbox: &Inbox<u32>, ticket: u64, outcomes: &mut Outcomes) -> bool {
    let withdrawn = inbox.withdraw(ticket).map(|envelope| outcomes.dropped.push(envelope.message));
    withdrawn.is_none() && inbox.poll_admitted(ticket, Waker::noop()) == Poll::Ready(true)
}

impl Scenario {
    fn check(self) {
        shuttle::check_random(move || self.run(), SCHEDULES);
        shuttle::check_pct(move || self.run(), SCHEDULES, SWITCHES);
    }

    fn run(self) {
        let shared = Arc::new(Shared { inbox: Inbox::new(self.mailbox), held: AtomicI64::new(0) });
        let mut all = self.send(&shared, 0..self.backlog);
        let numbers = |sender| sender * STRIDE..sender * STRIDE + MESSAGES_EACH;
        let senders = (1..=SENDERS).map(|sender| on_thread(&shared, move |shared| self.send(shared, numbers(sender))));
        let threads = Vec::from_iter(senders.chain([on_thread(&shared, move |shared| self.receive(shared))]));
        match self.end {
            End::Poison => shared.inbox.drain(),
            End::Stop => shared.inbox.signal(Signal::Stop),
            End::AfterAll | End::Passivation => {}
        }
        for Outcomes { accepted, handled, dropped } in threads.into_iter().map(|thread| thread.join().unwrap()) {
            all.accepted.extend(accepted);
            all.handled.extend(handled);
            all.dropped.extend(dropped);
        }
        self.judge(all, (0..self.backlog).chain((1..=SENDERS).flat_map(numbers)).collect());
    }

    fn send(self, Shared { inbox, held }: &Shared, numbers: std::ops::Range<u32>) -> Outcomes {
        let mut outcomes = Outcomes::default();
        for number in numbers {
            let (is_accepted, dropped) = match inbox.offer(Envelope::new(number)) {
                Offer::Accepted => (true, None),
                Offer::Displaced(older) => (true, Some(older)),
                Offer::Waiting(ticket) => ((self.wait)(inbox, ticket, &mut outcomes), None),
                Offer::Full(own) | Offer::Closed(own) => (false, Some(own)),
            };
            if is_accepted && dropped.is_none() {
                // Poison lets all waiting senders in.
                let surplus = if self.end == End::Poison { SENDERS } else { 0 };
                assert!(held.fetch_add(1, Relaxed) < (self.mailbox.capacity + surplus).into(), "the bound was broken");
            }
            outcomes.accepted.extend(is_accepted.then_some(number));
            outcomes.dropped.extend(dropped.map(|envelope| envelope.message));
        }
        outcomes
    }

    /// Does what an actor's task does.
    fn receive(self, Shared { inbox, held }: &Shared) -> Outcomes {
        let mut outcomes = Outcomes::default();
        let mut batch = Batch::new();
        let enough = (self.end == End::AfterAll).then_some((self.backlog + SENDERS * MESSAGES_EACH) as usize);
        while enough != Some(outcomes.handled.len()) && !inbox.has_signal() {
            if self.end == End::Passivation && batch.is_empty() && inbox.drain_if_empty() {
                break;
            }
            held.fetch_sub(1, Relaxed);
            let next = batch.pop().map(Next::Letter);
            let next = next.unwrap_or_else(|| block_on(poll_fn(|task| inbox.poll_next(task.waker(), &mut batch))));
            let Next::Letter(letter) = next else { break };
            outcomes.handled.push(number(letter));
        }
        outcomes.dropped.extend(std::iter::from_fn(|| batch.pop()).chain(inbox.close()).map(number));
        outcomes
    }

    fn judge(self, Outcomes { mut accepted, mut handled, dropped }: Outcomes, sent: Vec<u32>) {
        for sender in 0..=SENDERS {
            assert!(handled.iter().filter(|number| *number / STRIDE == sender).is_sorted(), "{handled:?}");
        }
        let mut ended = [handled.clone(), dropped].concat();
        [&mut ended, &mut accepted, &mut handled].into_iter().for_each(|numbers| numbers.sort_unstable());
        assert_eq!(ended, sent, "each message ends in exactly one place");
        assert!(handled.iter().all(|number| accepted.contains(number)), "a refused message was handled");
        if self.end != End::Stop && self.mailbox.overflow != Overflow::DropOldest {
            assert_eq!(handled, accepted, "an accepted message was lost");
        }
    }
}

fn on_thread(
    shared: &Arc<Shared>,
    work: impl FnOnce(&Shared) -> Outcomes + Send + 'static,
) -> thread::JoinHandle<Outcomes> {
    let shared = shared.clone();
    thread::spawn(move || work(&shared))
}

fn number(letter: Letter<u32>) -> u32 {
    match letter {
        Letter::Message(envelope) => envelope.message,
        Letter::Terminated(_) => unreachable!("nobody is watched"),
    }
}

/// A mailbox of one, and a full one that is large enough for batches.
fn sizes(overflow: Overflow, wait: fn(&Inbox<u32>, u64, &mut Outcomes) -> bool, end: End) {
    for (capacity, backlog) in [(1, 0), (32, 0), (32, 31)] {
        Scenario { mailbox: Mailbox::bounded(capacity, overflow), backlog, wait, end }.check();
    }
}

#[test]
fn no_wake_up_is_lost() {
    sizes(Overflow::Wait, wait_for_room, End::AfterAll);
}

#[test]
fn waiting_senders_race_each_end() {
    for end in [End::Poison, End::Stop, End::Passivation] {
        sizes(Overflow::Wait, wait_for_room, end);
    }
}

#[test]
fn senders_that_give_up_race_the_actor_and_its_end() {
    for end in [End::Poison, End::Stop] {
        sizes(Overflow::Wait, give_up, end);
    }
}

#[test]
fn each_drop_is_accounted_for() {
    for overflow in [Overflow::Fail, Overflow::DropOldest] {
        sizes(overflow, wait_for_room, End::Poison);
    }
}

#[test]
fn an_actor_that_waits_for_a_signal_is_woken_by_it() {
    let run = || {
        let inbox = Arc::new(Inbox::new(Mailbox::default()));
        let parent = inbox.clone();
        thread::spawn(move || {
            parent.signal(Signal::Resume);
            assert!(matches!(parent.offer(Envelope::new(1)), Offer::Accepted));
            parent.signal(Signal::Stop);
        });
        block_on(poll_fn(|task| inbox.poll_signal(task.waker(), |signal| matches!(signal, Signal::Stop))));
        assert!(inbox.has_signal(), "the signal that was not wanted is still there");
    };
    shuttle::check_dfs(run, None);
}
