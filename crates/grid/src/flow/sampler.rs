//! Estimates the size of values that declare none, from the length of their `Debug` output.
//!
//! Printing is slow, so only some values are measured, and those in between count as much as the last one. The gaps
//! grow while sizes are steady, and close when the size jumps.

use std::fmt::{self, Debug, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The longest gap between two samples. The mean is half of it.
const GAP_MAX: usize = 64;

/// Up to this size, a default window of values is far from filling a queue.
const SMALL_BYTES_MAX: usize = 4 << 10;

/// Printing stops here. Four such values fill a queue.
const PRINTED_BYTES_MAX: usize = 4 << 20;

/// How much may be printed per sample on average. A larger value is paid off by the samples after it.
const BYTES_PER_SAMPLE: usize = 32 << 10;

/// Printing also stops at this depth of the stack, since a value can contain itself.
const STACK_BYTES_MAX: usize = 64 << 10;

/// Follows the values on one contact.
#[derive(Default)]
pub(super) struct Sampler {
    /// The size of the last sample, and how many more values it stands for.
    bytes: usize,
    gap: usize,
    /// How many samples in a row have had a similar size.
    streak: usize,
    /// The size of the last large value that was printed in full.
    large_bytes: usize,
    /// How many more samples only check whether their value is large.
    debt: usize,
}

impl Sampler {
    /// The estimated size of the next `len` values.
    #[inline]
    pub(super) fn weigh<'a>(&mut self, len: usize, value: impl Fn(usize) -> &'a dyn Debug) -> usize {
        let mut position = 0;
        let mut sum = 0;
        while position < len {
            if self.gap == 0 {
                self.sample(value(position));
            }
            let count = self.gap.min(len - position);
            (self.gap, position, sum) = (self.gap - count, position + count, sum + count * self.bytes);
        }
        sum
    }

    fn sample(&mut self, value: &dyn Debug) {
        let limit = if self.debt == 0 { PRINTED_BYTES_MAX } else { SMALL_BYTES_MAX };
        let Some(mut bytes) = printed_len(value, limit) else {
            // One panic in the log is enough.
            (self.bytes, self.gap) = (0, usize::MAX);
            return;
        };
        if self.debt == 0 {
            (self.large_bytes, self.debt) = (bytes, bytes / BYTES_PER_SAMPLE);
        } else {
            self.debt -= 1;
            bytes = if bytes > SMALL_BYTES_MAX { bytes.max(self.large_bytes) } else { bytes };
        }
        let has_jumped = bytes.max(self.bytes) > SMALL_BYTES_MAX.max(2 * bytes.min(self.bytes));
        self.streak = if has_jumped { 0 } else { self.streak.wrapping_add(1) };
        // Gaps vary, so that no periodic pattern hides its large values. The factor is that of Fibonacci hashing.
        let scattered = (self.streak as u32).wrapping_mul(0x9e37_79b9) as usize >> 16;
        (self.bytes, self.gap) = (bytes, 1 + scattered % (self.streak / 2).clamp(1, GAP_MAX));
    }
}

/// It stops soon after `limit`. `None` if the value's `Debug` panics.
fn printed_len(value: &dyn Debug, limit: usize) -> Option<usize> {
    let mut counter = Counter { len: 0, limit };
    let outcome = catch_unwind(AssertUnwindSafe(|| write!(counter, "{value:?}")));
    // It may only have unwrapped the error that stops it.
    (outcome.is_ok() || counter.len > limit).then_some(counter.len.min(PRINTED_BYTES_MAX))
}

/// It must be on the stack, where its address marks the depth at which printing began.
struct Counter {
    len: usize,
    limit: usize,
}

impl Write for Counter {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.len += text.len();
        let depth = (&raw const text).addr().abs_diff((&raw const *self).addr());
        if self.len > self.limit || depth > STACK_BYTES_MAX { Err(fmt::Error) } else { Ok(()) }
    }
}
