//! What one thread of a parallel runner does.

use std::any::Any;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Mutex;

use super::turns::Seat;
use crate::engine::{Machine, Progress, Run, Surroundings};
use crate::lock;
use crate::reach::{Reach, Resources};
use crate::schema::ROOT;
use crate::signals::{Signals, each_contact};
use crate::slots::Signal;

/// To work out its reach, a run looks at all its signals. For each so many, it fires a link before it does so again.
/// Otherwise, the time for a wide tick would grow with the square of its width.
const SIGNALS_PER_LINK: usize = 16;

/// The inputs that no thread has taken yet.
pub(super) struct Feed<'a> {
    /// Has their values loaded.
    machine: &'a mut Machine,
    /// The number of each, and its contact.
    inputs: Box<dyn Iterator<Item = (usize, u32)> + Send>,
}

impl<'a> Feed<'a> {
    pub(super) fn new(machine: &'a mut Machine, order: Vec<(u32, usize)>) -> Self {
        Self { machine, inputs: Box::new(each_contact(order).enumerate()) }
    }
}

/// What one thread has made in one call.
#[derive(Default)]
pub(super) struct Share {
    /// Their values are still in the worker's machine.
    pub(super) outputs: Signals,
    /// The number of each run that had outputs, and how many.
    pub(super) runs: Vec<(usize, usize)>,
}

pub(super) struct Panic {
    pub(super) run: usize,
    pub(super) payload: Box<dyn Any + Send>,
}

/// Aligned so that no two threads write to one cache line.
#[repr(align(128))]
pub(super) struct Worker {
    pub(super) machine: Machine,
    run: Run,
}

impl Worker {
    pub(super) fn new(machine: Machine) -> Self {
        Self { machine, run: Run::default() }
    }

    /// Runs inputs until none is left, or a link has panicked on any thread.
    pub(super) fn work(&mut self, feed: &Mutex<Feed<'_>>, mut seat: Seat<'_>, reach: &Reach) -> Result<Share, Panic> {
        // After a panic, the runner refuses all calls, so nobody sees what it has left behind.
        let work = AssertUnwindSafe(|| {
            let mut share = Share::default();
            while let Some(input) = self.take(feed, &mut seat)
                && self.finish(input, &seat, reach)
            {
                let outputs = self.run.outputs();
                share.runs.extend((outputs.len() > 0).then_some((seat.run(), outputs.len())));
                outputs.for_each(|signal| self.machine.gather(signal, &mut share.outputs));
            }
            share
        });
        panic::catch_unwind(work).map_err(|payload| {
            seat.fail();
            Panic { run: seat.run(), payload }
        })
    }

    fn take(&mut self, feed: &Mutex<Feed<'_>>, seat: &mut Seat<'_>) -> Option<Signal> {
        let mut feed = lock(feed);
        let (number, contact) = feed.inputs.next()?;
        seat.begin(number);
        (!seat.follows_panic()).then(|| feed.machine.admit_to(contact, &mut self.machine))
    }

    /// Runs one input. False if it has to give up.
    fn finish(&mut self, input: Signal, seat: &Seat<'_>, reach: &Reach) -> bool {
        self.run.begin(ROOT, input);
        let mut needed = 0;
        loop {
            seat.publish(self.run.reach(&self.machine, reach));
            if needed != 0 && !seat.wait_for(needed) {
                return false;
            }
            let links_owed = self.run.width() / SIGNALS_PER_LINK;
            let mut in_turn = InTurn { seat, reach, needed: 0, has_used_state: false, links_owed };
            if self.run.advance(&mut self.machine, &mut in_turn) == Progress::Finished {
                seat.publish(0);
                return true;
            }
            needed = in_turn.needed;
        }
    }
}

/// Pauses a run before a state that is not yet its turn, and after a state, which later runs may be waiting for.
struct InTurn<'a> {
    seat: &'a Seat<'a>,
    reach: &'a Reach,
    /// What it has to wait for, if it has paused.
    needed: Resources,
    has_used_state: bool,
    /// See [`SIGNALS_PER_LINK`].
    links_owed: usize,
}

impl Surroundings for InTurn<'_> {
    fn may_fire(&mut self, link: usize) -> bool {
        if self.has_used_state && self.links_owed == 0 {
            return false;
        }
        let used = self.reach.used_by_link(link);
        if used != 0 && !self.seat.may_use(used) {
            self.needed = used;
            return false;
        }
        self.has_used_state |= used != 0;
        self.links_owed = self.links_owed.saturating_sub(1);
        true
    }
}
