//! The kinds of windows, and the verb that aggregates events in them.

use std::fmt;
use std::time::Duration;

use super::evolution::{self, Evolution};
use super::open::{OpenWindows, Settings};
use super::shape::{Fixed, Shape};
use super::{OPEN_MAX, Rejected, Stored, Time, Timed, Window, millis};
use crate::{Contact, Value};

/// How many sliding windows an event may be in. It is added to each, so more is almost surely a wrong unit.
const OVERLAP_MAX: Time = 10_000;

/// The default bound on sliding windows grows with their overlap, up to this factor. Their results must fit into memory.
const OVERLAP_ROOM_MAX: usize = 32;

#[cfg(feature = "hosts")]
const RESHAPED: &str = "its windows were stored with a different kind, size, step or offset, so the next results \
                        would be partial; to accept that, give it a new `version` and `migrate`";

#[cfg(feature = "hosts")]
const OVERLAPPING: &str = "its stored windows overlap, so they can't go on as sessions: they were sliding windows, or two \
                           keys have become equal; give the sessions a different name";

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
    /// An event enters those of its windows that are still open. It is late if all have closed.
    pub fn sliding(size: Duration, step: Duration) -> Self {
        Self(millis("size", size, 1).and_then(|size| match millis("step", step, 1)? {
            step if (step..=step.saturating_mul(OVERLAP_MAX)).contains(&size) => {
                Ok(Shape::Fixed(Fixed { size, step, offset: 0 }))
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
            Shape::Fixed(fixed) => {
                Ok(Shape::Fixed(Fixed { offset: millis("offset", offset, 0)? % fixed.step, ..fixed }))
            }
            Shape::Session { .. } => Err("sessions can't have an offset".into()),
        }))
    }
}

type Results<'b, K, A> = Contact<'b, Timed<Window<K, A>>>;

/// A stream in [windows](Contact::window) that still need an aggregate.
#[must_use = "windows need an aggregate"]
pub struct Windowed<'b, T, K> {
    stream: Contact<'b, Timed<T>>,
    name: String,
    evolution: Evolution,
    windows: Windows,
    key: Box<dyn Fn(&T) -> K + Send + Sync>,
    open_max: Option<usize>,
    lateness: Duration,
}

impl<'b, T: Value> Contact<'b, Timed<T>> {
    /// Groups events by key and window. `name` is that of its state.
    ///
    /// A window closes when the watermark reaches its end. Those that close together are in the order of their
    /// ends, and then of their keys.
    pub fn window<K: Stored + Ord>(
        self,
        name: &str,
        windows: Windows,
        key: impl Fn(&T) -> K + Send + Sync + 'static,
    ) -> Windowed<'b, T, K> {
        Windowed {
            stream: self,
            evolution: Evolution::NONE,
            name: name.to_owned(),
            windows,
            key: Box::new(key),
            open_max: None,
            lateness: Duration::ZERO,
        }
    }
}

impl<'b, T: Value, K: Stored + Ord> Windowed<'b, T, K> {
    /// How many windows may be open, over all keys. An event that would open more is rejected. The default is 1,000,000
    /// for each window that an event is in, and 32,000,000 at most: room for 530,000 keys in "the last hour, once a minute".
    ///
    /// They may all close in one tick, so the system's [limit](crate::Limits::signals_max) grows with this.
    pub fn open_max(self, open_max: usize) -> Self {
        Self { open_max: Some(open_max), ..self }
    }

    /// Keeps each window for this long after it has closed, in event time. An event that arrives meanwhile is not
    /// rejected: it is added, and its window has a further result at once. Kept windows count as [open](Self::open_max).
    ///
    /// A further result has the whole aggregate. It **replaces** the earlier ones of its key within its bounds, which
    /// can be several if it has joined sessions. So store results by key and start, and don't add them up.
    pub fn allowed_lateness(self, lateness: Duration) -> Self {
        Self { lateness, ..self }
    }

    evolution::methods!();

    /// Converts the aggregates that were stored with this [version](Self::version). It also lets this build change
    /// the size or the step, which makes [some results partial](crate::guide::states#windows-joins-and-timers).
    #[cfg(feature = "hosts")]
    pub fn migrate<Old: Stored, New: Stored>(
        mut self,
        from_version: u16,
        convert: impl Fn(Old) -> New + Send + Sync + 'static,
    ) -> Self {
        self.evolution.add(from_version, move |old: OpenWindows<K, Old>| old.map(&convert));
        self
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
        self.link(value, merge, |window| window, |_| None)
    }

    /// Like [`aggregate`](Self::aggregate), but the results are a stream that can go into further windows or a join. Each
    /// has the [time of its window](Window::time), and comes before the watermark that has closed that.
    ///
    /// A result in a stream can't be replaced, so this rules out [allowed lateness](Self::allowed_lateness).
    pub fn aggregate_timed<A: Stored>(
        self,
        value: impl Fn(T) -> A + Send + Sync + 'static,
        merge: impl Fn(&mut A, A) + Send + Sync + 'static,
    ) -> (Results<'b, K, A>, Contact<'b, Rejected<T>>) {
        if !self.lateness.is_zero() {
            let problem = "with allowed lateness, what follows would count a window twice; give the clock more lag";
            self.stream.builder().setting::<()>(&self.name, Err(problem.into()));
        }
        self.link(value, merge, |window| Timed::Event(window.time(), window), |mark| mark.filter_map(|()| None))
    }

    /// `result` makes a signal of each window, and `pass` may make one of each signal that is no event.
    fn link<A: Stored, U: Value>(
        self,
        value: impl Fn(T) -> A + Send + Sync + 'static,
        merge: impl Fn(&mut A, A) + Send + Sync + 'static,
        result: impl Fn(Window<K, A>) -> U + Send + Sync + 'static,
        pass: fn(Timed<()>) -> Option<U>,
    ) -> (Contact<'b, U>, Contact<'b, Rejected<T>>) {
        let Self { stream, name, evolution, windows, key, open_max, lateness } = self;
        let builder = stream.builder();
        // After a fault, any settings will do: the system never runs.
        let shape = builder.setting(&name, windows.0).unwrap_or(Shape::Session { gap: 1 });
        let lateness = builder.setting(&name, millis("allowed lateness", lateness, 0)).unwrap_or(0);
        let settings = Settings { shape, lateness, open_max: open_max.unwrap_or_else(|| default_open_max(shape)) };
        builder.reserve_results(settings.open_max);
        let steps = Steps { settings, value, merge, result, pass };
        #[cfg(feature = "hosts")]
        let is_migrated = evolution.is_migrated();
        let state = evolution.state(builder, &name, OpenWindows::new());
        #[cfg(feature = "hosts")]
        let state = state.refitted(move |open, version| {
            let is_reshaped = open.refit(shape);
            if shape.fixed().is_none() && open.clear_if_overlapping() {
                return Some(OVERLAPPING.to_owned());
            }
            (is_reshaped && !is_migrated(version)).then(|| RESHAPED.to_owned())
        });
        let outcomes = stream.flat_map_with(
            state,
            // Only the shortcut is part of the link's loop. With the rest, each event would be copied several times.
            #[inline(always)]
            move |open, signal| match signal {
                Timed::Event(time, event) => {
                    let key = key(&event);
                    let Some(aggregate) = open.shortcut(&key, time) else { return steps.add(open, key, time, event) };
                    (steps.merge)(aggregate, (steps.value)(event));
                    Vec::new()
                }
                Timed::Watermark(time) => steps.follow(open, Timed::Watermark(time)),
                Timed::Idle => steps.follow(open, Timed::Idle),
            },
        );
        outcomes.labelled("window").split()
    }
}

/// The closures of a window's link.
struct Steps<V, M, R, U> {
    settings: Settings,
    value: V,
    merge: M,
    result: R,
    pass: fn(Timed<()>) -> Option<U>,
}

type Outcomes<U, T> = Vec<Result<U, Rejected<T>>>;

impl<V, M, R, U> Steps<V, M, R, U> {
    #[inline(never)]
    fn add<T, K, A>(&self, open: &mut OpenWindows<K, A>, key: K, time: Time, event: T) -> Outcomes<U, T>
    where
        K: Stored + Ord,
        A: Stored,
        V: Fn(T) -> A,
        M: Fn(&mut A, A),
        R: Fn(Window<K, A>) -> U,
    {
        open.adapt(self.settings);
        let may_close = match open.admit(self.settings, &key, time) {
            Ok(admitted) => open.add(admitted, key, (self.value)(event), &self.merge),
            Err(reason) => return vec![Err(Rejected { event, time, reason })],
        };
        if may_close { open.close(self.settings).into_iter().map(&self.result).map(Ok).collect() } else { Vec::new() }
    }

    #[inline(never)]
    fn follow<T, K: Stored + Ord, A: Stored>(&self, open: &mut OpenWindows<K, A>, mark: Timed<()>) -> Outcomes<U, T>
    where
        R: Fn(Window<K, A>) -> U,
    {
        open.adapt(self.settings);
        let mut closed = Vec::new();
        if let Timed::Watermark(time) = mark {
            open.follow(time);
            closed = open.close(self.settings);
        }
        closed.into_iter().map(&self.result).chain((self.pass)(mark)).map(Ok).collect()
    }
}

fn default_open_max(shape: Shape) -> usize {
    let overlap = shape.fixed().map_or(1, |it| (it.size as u64).div_ceil(it.step as u64) as usize);
    OPEN_MAX * overlap.min(OVERLAP_ROOM_MAX)
}

impl<T, K> fmt::Debug for Windowed<'_, T, K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Windowed").field("name", &self.name).field("windows", &self.windows).finish_non_exhaustive()
    }
}
