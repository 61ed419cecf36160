//! Decides which inputs get threads, from how long the earlier ones took. It is pure.
//!
//! A list is run in *stretches*. The caller's thread works alone until threads promise to pay, and again for a moment
//! after each stretch on threads, to see whether they did. If not, it stays alone until the loss is a small part of the
//! whole time. That covers what no estimate can know: busy cores, and runs that wait for each other's states.

use std::time::Duration;

/// About what it costs to start a thread and to end it.
const THREAD_NS: f64 = 50_000.0;

/// About what threads add to each input, by taking turns and merging outputs.
const INPUT_NS: f64 = 500.0;

/// About what they add to each signal, by going tick by tick.
const SIGNAL_NS: f64 = 40.0;

/// A shorter time says more about the clock and the caches than about the links.
const SAMPLE_NS_MIN: f64 = 50_000.0;

/// How long a stretch on threads should take. Starting them is then a small part of it.
const STRETCH_NS: f64 = 20_000_000.0;

/// The longest stretch alone. After links have become slow, two of them go without threads.
const ALONE_LEN_MAX: usize = 1_024;

/// How many inputs each thread gets at least before one is timed alone. The other threads are idle meanwhile.
const SHARE_MIN: usize = 64;

/// A first list with fewer inputs for each thread is not timed alone: they may be slow, and one would be a large part.
const SHORT_SHARE: usize = 8;

/// After threads have lost time, the caller's works alone so many times as long.
const BACKOFF: f64 = 16.0;

/// The next inputs.
#[derive(Clone, Copy)]
pub(super) struct Stretch {
    pub(super) len: usize,
    pub(super) threads: usize,
}

#[derive(Default)]
pub(super) struct Pace {
    /// The stretches alone since the last one on threads. Each counts twice as much as the one before.
    alone: Work,
    /// Their whole time.
    alone_ns: f64,
    /// Whether the last of them was too quick for threads.
    was_quick: bool,
    /// The stretches on threads before those.
    together: Work,
    /// Whether the last of these took so long that the cost of threads can't have mattered.
    was_slow: bool,
}

#[derive(Clone, Copy, Default)]
struct Work {
    inputs: f64,
    signals: f64,
    ns: f64,
}

impl Work {
    fn plus(self, weight: f64, other: Self) -> Self {
        Self {
            inputs: self.inputs + weight * other.inputs,
            signals: self.signals + weight * other.signals,
            ns: self.ns + weight * other.ns,
        }
    }

    /// Whether two threads would add more time than they save.
    fn is_quick(self) -> bool {
        self.ns <= 2.0 * self.overhead_ns()
    }

    fn overhead_ns(self) -> f64 {
        self.inputs * INPUT_NS + self.signals * SIGNAL_NS
    }
}

impl Pace {
    /// How to go on with so many inputs left.
    pub(super) fn next(&self, left: usize, threads_max: usize) -> Stretch {
        let len_min = SHARE_MIN * threads_max;
        if self.alone.inputs == 0.0 {
            let is_first_and_short = self.together.inputs == 0.0 && left < SHORT_SHARE * threads_max;
            if is_first_and_short || self.was_slow && self.together.inputs < len_min as f64 {
                return Stretch { len: left.min(len_min), threads: threads_max.min(left) };
            }
        } else if self.alone_ns >= SAMPLE_NS_MIN && !self.alone.is_quick() {
            let input_ns = self.alone.ns / self.alone.inputs;
            let loss_ns = self.together.ns - self.together.inputs * input_ns;
            let len = ((STRETCH_NS * threads_max as f64 / input_ns) as usize).max(len_min).min(left);
            let threads = ((len as f64 * input_ns / (2.0 * THREAD_NS)) as usize).min(threads_max).min(len);
            if threads > 1 && self.alone_ns >= BACKOFF * loss_ns {
                return Stretch { len, threads };
            }
        }
        Stretch { len: (2 * self.alone.inputs as usize).clamp(1, ALONE_LEN_MAX).min(left), threads: 1 }
    }

    /// Notes how many signals a stretch has had, and how long it took.
    pub(super) fn record(&mut self, stretch: Stretch, signals: u64, time: Duration) {
        let work = Work { inputs: stretch.len as f64, signals: signals as f64, ns: time.as_secs_f64() * 1e9 };
        if stretch.threads == 1 {
            // One slow stretch after quick ones may only have lost its core for a moment.
            if !self.was_quick || work.is_quick() {
                self.alone = work.plus(0.5, self.alone);
            }
            self.was_quick = work.is_quick();
            self.alone_ns += work.ns;
        } else {
            let together = if self.alone.inputs == 0.0 { work.plus(1.0, self.together) } else { work };
            let was_slow = work.ns > 4.0 * (work.overhead_ns() + (stretch.threads - 1) as f64 * THREAD_NS);
            *self = Self { together, was_slow, ..Self::default() };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The time for 100,000 inputs in lists of `len` on four threads, divided by that on one. An input has five signals.
    fn ratio(pace: &mut Pace, len: usize, alone_ns: u64, together_ns: u64) -> f64 {
        let mut total_ns = 0;
        for _ in 0..100_000 / len {
            let mut left = len;
            while left > 0 {
                let stretch = pace.next(left, 4);
                let input_ns = if stretch.threads == 1 { alone_ns } else { together_ns };
                let ns = stretch.len as u64 * input_ns + (stretch.threads as u64 - 1) * 50_000;
                pace.record(stretch, 5 * stretch.len as u64, Duration::from_nanos(ns));
                (left, total_ns) = (left - stretch.len, total_ns + ns);
            }
        }
        total_ns as f64 / (100_000 * alone_ns) as f64
    }

    #[test]
    fn threads_are_used_where_they_pay_and_hardly_anywhere_else() {
        let quick = (20, 700, 1.1);
        let slow = (1_000_000, 250_000, 0.33);
        let contended = (100_000, 400_000, 1.15);
        for (alone_ns, together_ns, ratio_max) in [quick, slow, contended] {
            for len in [4, 100, 100_000] {
                let ratio = ratio(&mut Pace::default(), len, alone_ns, together_ns);
                assert!(ratio < ratio_max, "{ratio} with lists of {len} inputs of {alone_ns} ns");
            }
        }
    }

    #[test]
    fn one_interruption_starts_no_threads() {
        let mut pace = Pace::default();
        let threads = [1, 4_000, 1, 4_000, 4_000].map(|micros| {
            pace.record(Stretch { len: 2, threads: 1 }, 10, Duration::from_micros(micros));
            pace.next(2, 2).threads
        });
        assert_eq!(threads, [1, 1, 1, 1, 2]);
    }

    #[test]
    fn it_follows_links_whose_speed_changes() {
        let mut pace = Pace::default();
        for _ in 0..3 {
            assert!(ratio(&mut pace, 10_000, 1_000_000, 250_000) < 0.3);
            assert!(ratio(&mut pace, 10_000, 20, 700) < 1.5);
        }
    }
}
