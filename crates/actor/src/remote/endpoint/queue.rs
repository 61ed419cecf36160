//! A queue that knows what its items cost.

use std::collections::VecDeque;
use std::mem::{swap, take};

/// How much one batch takes from one lane. More would delay the other lanes, and save no system calls worth having.
pub(super) const SHARE_BYTES: usize = 256 << 10;

pub(super) struct Queue<T> {
    pub(super) items: VecDeque<(T, usize)>,
    pub(super) bytes: usize,
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Self { items: VecDeque::new(), bytes: 0 }
    }
}

impl<T> Queue<T> {
    #[inline(always)]
    pub(super) fn push(&mut self, item: T, cost: usize) {
        self.bytes += cost;
        self.items.push_back((item, cost));
    }

    pub(super) fn pop(&mut self) -> Option<(T, usize)> {
        self.items.pop_front().inspect(|(_, cost)| self.bytes -= cost)
    }

    /// Moves a share into an empty queue. If that is most of the items, it moves the others instead.
    pub(super) fn share(&mut self, share: &mut Self) {
        if self.bytes <= 2 * SHARE_BYTES {
            swap(self, share);
            while let Some((item, cost)) = share.items.pop_back_if(|(_, cost)| share.bytes - *cost >= SHARE_BYTES) {
                (share.bytes, self.bytes) = (share.bytes - cost, self.bytes + cost);
                self.items.push_front((item, cost));
            }
        }
        while share.bytes < SHARE_BYTES
            && let Some((item, cost)) = self.pop()
        {
            share.push(item, cost);
        }
    }

    /// Empties it. Shows `put` the items that cost at most `cost_max`, and returns the others.
    pub(super) fn consume(&mut self, cost_max: usize, mut put: impl FnMut(&T)) -> Vec<T> {
        self.items.iter().filter(|(_, cost)| *cost <= cost_max).for_each(|(item, _)| put(item));
        if take(&mut self.bytes) <= cost_max {
            self.items.clear();
        }
        self.items.drain(..).filter_map(|(item, cost)| (cost > cost_max).then_some(item)).collect()
    }

    /// Empties it, and keeps its allocation.
    pub(super) fn drain(&mut self) -> impl Iterator<Item = (T, usize)> {
        self.bytes = 0;
        self.items.drain(..)
    }

    pub(super) fn take(&mut self) -> impl Iterator<Item = T> + use<T> {
        take(self).items.into_iter().map(|(item, _)| item)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_are_bounded_and_keep_the_order() {
        let mut queue = Queue::default();
        let mut share = Queue::default();
        let mut shares = Vec::new();
        (0..8).for_each(|item| queue.push(item, SHARE_BYTES / 3 + 1));
        while queue.bytes > 0 {
            queue.share(&mut share);
            shares.push(share.take().collect::<Vec<_>>());
        }
        assert_eq!(shares, [&[0, 1, 2][..], &[3, 4, 5], &[6, 7]]);
    }
}
