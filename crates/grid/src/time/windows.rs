//! The kinds of windows, and the verb that aggregates events in them.

use std::fmt;
use std::time::Duration;

use super::open::{OpenWindows, Shape};
use super::{OPEN_MAX, Rejected, Stored, Time, Timed, Window, millis, state};
use crate::{Contact, Value};

/// How many sliding windows an event may be in. It is added to each, so more is almost surely a wrong unit.
const OVERLAP_MAX: Time = 10_000;

/// How time is divided. Durations are whole milliseconds; [`build`](crate::Builder::build) reports those that are not.
#[derive(Clone, Debug)]
pub struct Windows(Result<Shape, String>);

impl Windows {
    /// One window after the other, each starting at a multiple of `size`. An event is late if its window has closed.
    pub fn tumbling(size: Duration) -> Self {
        Self::sliding(size, size)
    }

    /// Overlapping windows, one starting at each multiple of `step`. The size is from 1 to 10,000 steps.
    ///
    /// An event is in all of its windows or in none: it is late if the first of them has closed.
    pub fn sliding(size: Duration, step: Duration) -> Self {
        Self(millis("size", size, 1).and_then(|size| match millis("step", step, 1)? {
            step if (step..=step.saturating_mul(OVERLAP_MAX)).contains(&size) => {
                Ok(Shape::Fixed { size, step, offset: 0 })
            }
            step => Err(format!("the size is {size} ms, but must be from 1 to {OVERLAP_MAX} steps of {step} ms")),
        }))
    }

    /// Events of one key that are less than `gap` apart. A session ends `gap` after its last event, and an event that
    /// arrives out of order can join two sessions.
    ///
    /// An event before the watermark is late, unless it lies within an open session. So sessions never overlap.
    pub fn session(gap: Duration) -> Self {
        Self(millis("gap", gap, 1).map(|gap| Shape::Session { gap }))
    }

    /// Starts tumbling or sliding windows this much later. With five hours, days begin at midnight in UTC−5.
    #[must_use]
    pub fn offset(self, offset: Duration) -> Self {
        Self(self.0.and_then(|shape| match shape {
            Shape::Fixed { size, step, .. } => {
                Ok(Shape::Fixed { size, step, offset: millis("offset", offset, 0)? % step })
            }
            Shape::Session { .. } => Err("sessions can't have an offset".into()),
        }))
    }
}

/// A stream in [windows](Contact::window) that still need an aggregate.
#[must_use = "windows need an aggregate"]
pub struct Windowed<'b, T, K> {
    stream: Contact<'b, Timed<T>>,
    name: String,
    windows: Windows,
    key: Box<dyn Fn(&T) -> K + Send + Sync>,
    open_max: usize,
}

impl<'b, T: Value> Contact<'b, Timed<T>> {
    /// Groups events by key and window. `name` is that of its state.
    ///
    /// A window closes once, when the watermark reaches its end. Those that close together are in the order of their
    /// ends, and then of their keys.
    pub fn window<K: Stored + Ord>(
        self,
        name: &str,
        windows: Windows,
        key: impl Fn(&T) -> K + Send + Sync + 'static,
    ) -> Windowed<'b, T, K> {
        Windowed { stream: self, name: name.to_owned(), windows, key: Box::new(key), open_max: OPEN_MAX }
    }
}

impl<'b, T: Value, K: Stored + Ord> Windowed<'b, T, K> {
    /// How many windows may be open, over all keys; the default is 1,000,000. An event that would open more is rejected.
    /// They may all close in one tick, so the system's [limit](crate::Limits::signals_max) grows with this.
    pub fn open_max(self, open_max: usize) -> Self {
        Self { open_max, ..self }
    }

    /// Counts the events of each window. Returns the results, and the events that are in none.
    pub fn count(self) -> (Contact<'b, Window<K, u64>>, Contact<'b, Rejected<T>>) {
        self.aggregate(|_| 1, |count, more| *count += more)
    }

    /// Makes a `value` of each event, and merges the values of each window. Only that aggregate is kept, and not the
    /// events. Returns the results, and the events that are in none.
    ///
    /// Values are merged as they arrive. An event that joins two sessions comes after the first and before the second.
    pub fn aggregate<A: Stored>(
        self,
        value: impl Fn(T) -> A + Send + Sync + 'static,
        merge: impl Fn(&mut A, A) + Send + Sync + 'static,
    ) -> (Contact<'b, Window<K, A>>, Contact<'b, Rejected<T>>) {
        let Self { stream, name, windows, key, open_max } = self;
        stream.builder().reserve_results(open_max);
        // After a fault, any shape will do: the system never runs.
        let shape = stream.builder().setting(&name, windows.0).unwrap_or(Shape::Session { gap: 1 });
        let step = move |open: &mut OpenWindows<K, A>, signal| match signal {
            Timed::Event(time, event) => match open.admit(shape, key(&event), time, open_max) {
                Ok(admitted) => {
                    open.add(shape, admitted, value(event), &merge);
                    Vec::new()
                }
                Err(reason) => vec![Err(Rejected { event, time, reason })],
            },
            Timed::Watermark(time) => open.close(time).map(Ok).collect(),
            Timed::Idle => Vec::new(),
        };
        stream.flat_map_with(state(stream.builder(), &name, OpenWindows::new()), step).labelled("window").split()
    }
}

impl<T, K> fmt::Debug for Windowed<'_, T, K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Windowed").field("name", &self.name).field("windows", &self.windows).finish_non_exhaustive()
    }
}
