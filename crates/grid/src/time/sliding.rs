//! Sliding windows that are open. Tumbling ones are those whose step is their size.
//!
//! Windows in a row that have had the same events share one aggregate, as a *run*. So a key with one event has one
//! aggregate, and none has more than it has windows. Unlike with panes, no two aggregates are ever merged: each window
//! gets its values in the order of their arrival, and closing it calls none of the user's closures.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::schedule::Schedule;
use super::shape::{Bounds, Ends, Fixed};
use super::{Time, Window};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Sliding<K: Ord + Clone, A> {
    pub(super) shape: Fixed,
    /// The runs of a key are in order, and don't overlap. It is due when the first of its windows ends.
    keys: Schedule<K, VecDeque<Run<A>>>,
    /// How many windows the runs have.
    pub(super) len: usize,
}

/// The ends of its first and its last window, and their aggregate. As a tuple, it is stored without names.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Run<A>(Time, Time, A);

impl<K: Ord + Clone + Serialize, A: Clone> Sliding<K, A> {
    pub(super) fn new(shape: Fixed) -> Self {
        Self { shape, keys: Schedule::new(), len: 0 }
    }

    /// How many of these windows the key does not have.
    pub(super) fn missing(&mut self, key: &K, ends: Ends) -> usize {
        let shape = self.shape;
        let runs = self.keys.find(key).map(|slot| &*self.keys.get(slot).1).into_iter().flatten();
        let shared = runs.map(|Run(first, last, _)| Ends { first: ends.first.max(*first), last: ends.last.min(*last) });
        shape.count(ends) - shared.filter(|it| it.first <= it.last).map(|it| shape.count(it)).sum::<usize>()
    }

    /// The aggregate of exactly these windows, if they are the latest run of a recent key. That is true of most events.
    #[inline]
    pub(super) fn latest(&mut self, key: &K, ends: Ends) -> Option<&mut A> {
        let Run(first, last, aggregate) = self.keys.recent(key)?.back_mut()?;
        (*first == ends.first && *last == ends.last).then_some(aggregate)
    }

    pub(super) fn add(&mut self, key: K, ends: Ends, value: A, merge: impl Fn(&mut A, A)) {
        let slot = self.keys.find_or_insert(key, || VecDeque::with_capacity(1));
        self.keys.wake(slot, ends.first);
        let step = self.shape.step;
        let runs = self.keys.get(slot).1;
        let mut position = runs.partition_point(|Run(_, last, _)| *last < ends.first);
        if let Some(Run(first, ..)) = runs.get(position)
            && *first < ends.first
        {
            split(runs, position, ends.first, step);
            position += 1;
        }
        let mut next = ends.first;
        loop {
            let last = match runs.get_mut(position) {
                Some(Run(first, last, aggregate)) if *first == next => {
                    if *last == ends.last {
                        return merge(aggregate, value);
                    } else if *last > ends.last {
                        split(runs, position, ends.last + step, step);
                        continue;
                    }
                    merge(aggregate, value.clone());
                    *last
                }
                later => {
                    let last = later.map_or(ends.last, |Run(first, ..)| ends.last.min(*first - step));
                    self.len += self.shape.count(Ends { first: next, last });
                    if last == ends.last {
                        return runs.insert(position, Run(next, last, value));
                    }
                    runs.insert(position, Run(next, last, value.clone()));
                    last
                }
            };
            next = last + step;
            position += 1;
        }
    }

    /// Takes out the windows that this watermark closes, in the order of their ends and keys.
    #[inline]
    pub(super) fn close(&mut self, watermark: Time, closed: &mut Vec<Window<K, A>>) {
        while let Some((end, slots)) = self.keys.pop_due(watermark) {
            let start = self.shape.ending(end).start;
            closed.reserve(slots.len());
            for slot in slots {
                let (key, runs) = self.keys.get(slot);
                let value = match runs.front_mut() {
                    Some(Run(first, last, aggregate)) if *first < *last => {
                        *first += self.shape.step;
                        Some(aggregate.clone())
                    }
                    _ => runs.pop_front().map(|Run(.., aggregate)| aggregate),
                };
                closed.extend(value.map(|value| Window { key: key.clone(), start, end, value }));
                self.len = self.len.saturating_sub(1);
                match runs.front() {
                    Some(&Run(first, ..)) => self.keys.wake(slot, first),
                    None => self.keys.remove(slot),
                }
            }
        }
    }

    #[cfg(feature = "hosts")]
    pub(super) fn map<B>(self, convert: impl Fn(A) -> B) -> Sliding<K, B> {
        let run = |Run(first, last, aggregate)| Run(first, last, convert(aggregate));
        Sliding { shape: self.shape, keys: self.keys.map(|runs| runs.into_iter().map(run).collect()), len: self.len }
    }

    pub(super) fn into_windows(self) -> impl Iterator<Item = (K, Bounds, A)> {
        let runs = self.keys.into_entries().flat_map(|(key, runs)| runs.into_iter().map(move |run| (key.clone(), run)));
        runs.flat_map(move |(key, Run(first, last, value))| {
            self.shape.each(Ends { first, last }).map(move |bounds| (key.clone(), bounds, value.clone()))
        })
    }
}

/// Divides a run, so that its second part begins with the window that ends at `end`.
fn split<A: Clone>(runs: &mut VecDeque<Run<A>>, position: usize, end: Time, step: Time) {
    let Run(_, last, aggregate) = &mut runs[position];
    let second = Run(end, *last, aggregate.clone());
    *last = end - step;
    runs.insert(position + 1, second);
}
