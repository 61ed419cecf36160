//! Keeps batches short where their values may be large.
//!
//! A batch holds the values of all its runs at once, and it is unknown how much memory a value owns. But it takes time
//! to fill memory, and slow links gain nothing from a long batch. So batches grow only while they are quick.

use std::time::{Duration, Instant};

use crate::engine::Machine;

/// The longest batch. With small values, the lanes of a tick fit into the second-level cache.
const LEN_MAX: usize = 1_024;

/// The length before anything has been timed.
const FIRST_LEN: usize = 16;

/// How long a batch may take. That is enough to fill about ten megabytes.
const TIME_MAX: Duration = Duration::from_millis(2);

/// Chooses the length of the batches for one input.
pub(super) struct Throttle {
    len: usize,
    is_timed: bool,
}

impl Throttle {
    pub(super) fn new(machine: &Machine) -> Self {
        if machine.slots.iter().all(|slots| slots.has_small_values()) {
            return Self { len: LEN_MAX, is_timed: false };
        }
        // WebAssembly may have no clock.
        Self { len: FIRST_LEN, is_timed: !cfg!(target_family = "wasm") }
    }

    /// Calls `run` with the length of the next batch, which is at most `left`, and returns that length.
    #[expect(clippy::disallowed_methods, reason = "links take real time, and no result depends on it")]
    pub(super) fn run(&mut self, left: usize, run: impl FnOnce(usize)) -> usize {
        let len = self.len.min(left);
        let start = self.is_timed.then(Instant::now);
        run(len);
        if let Some(start) = start {
            self.record(len, start.elapsed());
        }
        len
    }

    fn record(&mut self, len: usize, time: Duration) {
        let affordable = len as f64 * TIME_MAX.div_duration_f64(time);
        self.len = (affordable as usize).clamp(1, LEN_MAX.min(2 * self.len));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_grow_step_by_step_and_shrink_at_once() {
        let mut throttle = Throttle { len: 256, is_timed: true };
        let lens = [0, 1, 1, 64, 1_000, 0].map(|millis| {
            throttle.record(throttle.len, Duration::from_millis(millis));
            throttle.len
        });
        assert_eq!(lens, [512, 1_024, 1_024, 32, 1, 2]);
    }
}
