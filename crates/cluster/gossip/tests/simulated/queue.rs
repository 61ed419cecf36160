//! Everything that is going to happen, by time.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

/// The heap has only times and places, as it moves them around a lot. What happens at the same time does so in the
/// order of places, which is any, but the same in each run.
pub(crate) struct Queue<T> {
    heap: BinaryHeap<Reverse<(u64, u32)>>,
    items: Vec<Option<T>>,
    free: Vec<u32>,
}

impl<T> Queue<T> {
    pub(crate) fn new() -> Self {
        Self { heap: BinaryHeap::new(), items: Vec::new(), free: Vec::new() }
    }

    pub(crate) fn add(&mut self, at: Duration, item: T) {
        let place = self.free.pop().unwrap_or_else(|| {
            self.items.push(None);
            self.items.len() as u32 - 1
        });
        self.items[place as usize] = Some(item);
        self.heap.push(Reverse((at.as_nanos() as u64, place)));
    }

    /// Takes the next item, unless it comes after `end`.
    pub(crate) fn next(&mut self, end: Duration) -> Option<(Duration, T)> {
        self.heap.peek().filter(|Reverse((at, _))| Duration::from_nanos(*at) <= end)?;
        let Reverse((at, place)) = self.heap.pop()?;
        self.free.push(place);
        Some((Duration::from_nanos(at), self.items[place as usize].take()?))
    }
}
