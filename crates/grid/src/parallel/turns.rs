//! Makes the runs of several threads use each state in the order of their numbers.
//!
//! Each thread publishes the number of its run, and what that may still touch. A run waits for those with lower
//! numbers only, so the lowest never waits. All atomics are sequentially consistent, which the comments here rely on.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Condvar, Mutex};
use std::{hint, thread};

use crate::lock;
use crate::reach::Resources;

/// How often a thread checks in a tight loop before it yields. This takes a few microseconds, less than waking it.
const SPINS_MAX: usize = 200;

/// How often it then yields its core before it sleeps.
const YIELDS_MAX: usize = 50;

pub(super) struct Turns {
    /// One for each thread.
    notices: Vec<Notice>,
    /// The lowest number of a run that has panicked, or `usize::MAX`.
    failed: AtomicUsize,
    /// How many threads sleep or are about to. Mostly none does, and then publishing takes no lock.
    sleepers: AtomicUsize,
    bed: Mutex<()>,
    changed: Condvar,
}

/// Aligned so that no two threads write to one cache line, or to a pair that is fetched together.
#[derive(Default)]
#[repr(align(128))]
struct Notice {
    run: AtomicUsize,
    reach: AtomicU64,
}

impl Turns {
    pub(super) fn new(threads: usize) -> Self {
        let (sleepers, bed, changed) = Default::default();
        let notices = (0..threads).map(|_| Notice::default()).collect();
        Self { notices, failed: AtomicUsize::new(usize::MAX), sleepers, bed, changed }
    }

    pub(super) fn seat(&self, thread: usize) -> Seat<'_> {
        Seat { turns: self, notice: &self.notices[thread], run: 0 }
    }

    fn wait_until(&self, holds: impl Fn() -> bool) {
        for attempt in 0..SPINS_MAX + YIELDS_MAX {
            if holds() {
                return;
            }
            if attempt < SPINS_MAX { hint::spin_loop() } else { thread::yield_now() }
        }
        // Either a publisher sees this sleeper, or the next check sees what it has published.
        self.sleepers.fetch_add(1, SeqCst);
        drop(self.changed.wait_while(lock(&self.bed), |()| !holds()));
        self.sleepers.fetch_sub(1, SeqCst);
    }

    fn wake(&self) {
        if self.sleepers.load(SeqCst) > 0 {
            // With the lock, no sleeper is between its check and its sleep.
            drop(lock(&self.bed));
            self.changed.notify_all();
        }
    }
}

/// One thread's part in the turns.
pub(super) struct Seat<'a> {
    turns: &'a Turns,
    notice: &'a Notice,
    run: usize,
}

impl Seat<'_> {
    /// The number of its run.
    pub(super) fn run(&self) -> usize {
        self.run
    }

    /// Begins a run that may touch everything. No higher number may be given out before this returns.
    pub(super) fn begin(&mut self, run: usize) {
        self.run = run;
        self.notice.run.store(run, SeqCst);
        self.notice.reach.store(Resources::MAX, SeqCst);
    }

    /// Says what the run may still touch: nothing, once it has finished.
    pub(super) fn publish(&self, reach: Resources) {
        if self.notice.reach.swap(reach, SeqCst) != reach {
            self.turns.wake();
        }
    }

    /// Whether no earlier run may touch any of these. Once that is so, it stays so.
    pub(super) fn may_use(&self, needed: Resources) -> bool {
        // The opposite order of `begin`, so that the reach of a later run is never taken for that of an earlier one.
        self.turns.notices.iter().all(|it| it.reach.load(SeqCst) & needed == 0 || it.run.load(SeqCst) >= self.run)
    }

    /// Waits until the run [may use](Self::may_use) these. False if it has to give up, because an earlier one panicked.
    pub(super) fn wait_for(&self, needed: Resources) -> bool {
        self.turns.wait_until(|| self.may_use(needed) || self.follows_panic());
        !self.follows_panic()
    }

    pub(super) fn follows_panic(&self) -> bool {
        self.turns.failed.load(SeqCst) < self.run
    }

    /// Says that the run has panicked. Its reach stays, so no later run sees a state that it has left half changed.
    pub(super) fn fail(&self) {
        self.turns.failed.fetch_min(self.run, SeqCst);
        self.turns.wake();
    }
}
