//! The windows that are open. Nothing remains of one that has closed, not even its key.
//!
//! Each window has its own bounds, so it still closes after a new build has changed the size or the gap.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;

use serde::{Deserialize, Serialize};

use super::{Reason, Time, Window};

/// Valid [`Windows`](super::Windows): `0 <= offset < step <= size`, and `0 < gap`.
#[derive(Clone, Copy, Debug)]
pub(super) enum Shape {
    Fixed { size: Time, step: Time, offset: Time },
    Session { gap: Time },
}

/// They sort by their end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Bounds {
    end: Time,
    start: Time,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct OpenWindows<K: Ord, A> {
    watermark: Time,
    values: BTreeMap<(K, Bounds), A>,
    /// The same windows in the order in which they close: by end, key and start.
    due: BTreeSet<(Time, K, Time)>,
}

/// Where an event goes.
pub(super) struct Admitted<K> {
    key: K,
    /// Its first window, or the session that it would be alone.
    first: Bounds,
    count: Time,
}

impl Shape {
    /// The first window of an event, and how many it has. `None` if the bounds of any overflow.
    fn windows(self, time: Time) -> Option<(Bounds, Time)> {
        match self {
            Self::Session { gap } => Some((Bounds { start: time, end: time.checked_add(gap)? }, 1)),
            Self::Fixed { size, step, offset } => {
                let into_last = (time.rem_euclid(step) - offset).rem_euclid(step);
                let (last, earlier) = (time.checked_sub(into_last)?, (size - into_last - 1) / step);
                let shift = earlier * step;
                let start = last.checked_sub(shift)?;
                Some((Bounds { start, end: last.checked_add(size)? - shift }, earlier + 1))
            }
        }
    }
}

impl Bounds {
    fn repeat(self, step: Time, count: Time) -> impl Iterator<Item = Self> {
        (0..count).map(move |steps| Self { start: self.start + steps * step, end: self.end + steps * step })
    }

    fn union(self, other: Self) -> Self {
        Self { start: self.start.min(other.start), end: self.end.max(other.end) }
    }
}

impl<K: Ord + Clone, A: Clone> OpenWindows<K, A> {
    pub(super) fn new() -> Self {
        Self { watermark: Time::MIN, values: BTreeMap::new(), due: BTreeSet::new() }
    }

    pub(super) fn admit(&self, shape: Shape, key: K, time: Time, open_max: usize) -> Result<Admitted<K>, Reason> {
        let (first, count) = shape.windows(time).ok_or(Reason::OutOfRange)?;
        let is_late = match shape {
            Shape::Fixed { .. } => first.end <= self.watermark,
            Shape::Session { .. } => {
                time < self.watermark && self.overlapping(&key, first).is_none_or(|session| time < session.start)
            }
        };
        if is_late {
            return Err(Reason::Late { watermark: self.watermark });
        }
        let opened = || match shape {
            Shape::Fixed { step, .. } => {
                first.repeat(step, count).filter(|bounds| !self.values.contains_key(&(key.clone(), *bounds))).count()
            }
            Shape::Session { .. } => usize::from(self.overlapping(&key, first).is_none()),
        };
        let room = open_max.saturating_sub(self.values.len());
        if count as usize > room && opened() > room { Err(Reason::Full) } else { Ok(Admitted { key, first, count }) }
    }

    pub(super) fn add(&mut self, shape: Shape, admitted: Admitted<K>, value: A, merge: impl Fn(&mut A, A)) {
        let Admitted { key, first, count } = admitted;
        let Shape::Fixed { step, .. } = shape else { return self.add_to_session(key, first, value, merge) };
        let mut window = (key, first);
        for (bounds, value) in first.repeat(step, count).zip(iter::repeat_n(value, count as usize)) {
            window.1 = bounds;
            match self.values.get_mut(&window) {
                Some(aggregate) => merge(aggregate, value),
                None => self.insert(window.0.clone(), bounds, value),
            }
        }
    }

    /// Takes out the windows that this watermark closes.
    pub(super) fn close(&mut self, watermark: Time) -> impl Iterator<Item = Window<K, A>> {
        self.watermark = self.watermark.max(watermark);
        iter::from_fn(move || {
            self.due.first().filter(|(end, ..)| *end <= watermark)?;
            let (end, key, start) = self.due.pop_first()?;
            let ((key, _), value) = self.values.remove_entry(&(key, Bounds { start, end }))?;
            Some(Window { key, start, end, value })
        })
    }

    fn add_to_session(&mut self, key: K, alone: Bounds, value: A, merge: impl Fn(&mut A, A)) {
        let Some(first) = self.overlapping(&key, alone) else { return self.insert(key, alone, value) };
        // In place, so that the session is still there if the event makes `merge` panic.
        let window = (key, first);
        merge(self.values.get_mut(&window).expect("it was just found"), value);
        let (key, mut joined) = (window.0, first.union(alone));
        if joined != first {
            let mut aggregate = self.remove(&key, first);
            while let Some(next) = self.overlapping(&key, joined) {
                merge(&mut aggregate, self.remove(&key, next));
                joined = joined.union(next);
            }
            self.insert(key, joined, aggregate);
        }
    }

    /// The first session of this key that overlaps these bounds.
    fn overlapping(&self, key: &K, Bounds { start, end }: Bounds) -> Option<Bounds> {
        let least = Bounds { start: Time::MIN, end: start + 1 };
        let ((found, bounds), _) = self.values.range((key.clone(), least)..).next()?;
        (found == key && bounds.start < end).then_some(*bounds)
    }

    fn insert(&mut self, key: K, bounds: Bounds, value: A) {
        self.due.insert((bounds.end, key.clone(), bounds.start));
        self.values.insert((key, bounds), value);
    }

    fn remove(&mut self, key: &K, bounds: Bounds) -> A {
        let due = (bounds.end, key.clone(), bounds.start);
        self.due.remove(&due);
        self.values.remove(&(due.1, bounds)).expect("it was just found")
    }
}
