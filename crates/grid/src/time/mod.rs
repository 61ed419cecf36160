//! Event time: watermarks, windows, joins and timers. [The guide](crate::guide::streams) introduces them.
//!
//! | to | see |
//! |---|---|
//! | give events a time, and make watermarks | [`Contact::event_time`], [`Clock`], [`Progress`] |
//! | merge the streams of two sources | [`Contact::merge_timed`], [`Contact::merge_sides`] |
//! | pair their events by key and time | [`Contact::join`], [`Within`] |
//! | aggregate by key and window | [`Contact::window`], [`Windows`] |
//! | keep a state and timers for each key | [`Contact::timers`], [`Context`] |
//! | spread the keys over cores or hosts | [`Contact::partition_timed`] |
//! | put results into further windows | [`Windowed::aggregate_timed`], [`Contact::through_timed`] |
//! | watch the watermarks | [`Gauges`](crate::picture::Gauges) |
//!
//! Watermarks are signals, and the verbs are ordinary links with portable states. None reads the wall clock. So all
//! runners give the same results, also after a move or a recovery.

mod clock;
mod evolution;
mod frontier;
mod idleness;
mod join;
mod marks;
mod merge;
mod open;
mod outliers;
mod schedule;
mod shape;
mod sliding;
mod timers;
mod windows;

use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub use self::clock::{Clock, Progress};
pub use self::join::{Join, Joined, Within};
pub use self::marks::END;
pub use self::merge::Side;
pub use self::timers::{Context, Timers};
pub use self::windows::{Windowed, Windows};
use crate::picture::Watermark;
pub use crate::value::Time;
use crate::{Contact, KeyHash, Value};

/// The default bound on windows, keys, timers and the events in a join. They are all in memory, and in each snapshot.
const OPEN_MAX: usize = 1_000_000;

/// What windows and timers can keep. Every type with these traits is one.
pub trait Stored: Value + Serialize + DeserializeOwned {}

impl<T: Value + Serialize + DeserializeOwned> Stored for T {}

/// The result of a window that has closed. A window without events has none.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Window<K, A> {
    /// The key of its events.
    pub key: K,
    /// Its first millisecond.
    pub start: Time,
    /// The first millisecond after it.
    pub end: Time,
    /// The aggregate of its events.
    pub value: A,
}

impl<K, A> Window<K, A> {
    /// Its last millisecond, which is its time as an event of [further windows](Contact::through_timed).
    pub fn time(&self) -> Time {
        self.end.saturating_sub(1)
    }
}

/// A signal of a stream with event time. Watermarks share a contact with the events, so neither overtakes the other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Timed<T> {
    /// An event, and when it happened.
    Event(Time, T),
    /// No more events are expected that happened before this time. It may be repeated. One that goes back is ignored,
    /// unless a clock [takes back a wrong time](crate::guide::streams#wrong-timestamps).
    Watermark(Time),
    /// Until its next event or watermark, this stream does not hold back those that it is merged with.
    Idle,
}

impl<T> Timed<T> {
    /// The event, if this is one.
    pub fn event(&self) -> Option<&T> {
        if let Self::Event(_, event) = self { Some(event) } else { None }
    }

    /// Changes an event, and keeps its time. Other signals stay as they are.
    pub fn map<U>(self, change: impl FnOnce(T) -> U) -> Timed<U> {
        match self {
            Self::Event(time, event) => Timed::Event(time, change(event)),
            Self::Watermark(time) => Timed::Watermark(time),
            Self::Idle => Timed::Idle,
        }
    }

    /// Changes or drops an event, and keeps its time. Other signals stay as they are.
    pub fn filter_map<U>(self, pick: impl FnOnce(T) -> Option<U>) -> Option<Timed<U>> {
        match self {
            Self::Event(time, event) => Some(Timed::Event(time, pick(event)?)),
            Self::Watermark(time) => Some(Timed::Watermark(time)),
            Self::Idle => Some(Timed::Idle),
        }
    }
}

/// An event that has changed no window, no join and no timer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejected<T> {
    /// The event.
    pub event: T,
    /// When it happened.
    pub time: Time,
    /// Why it was rejected.
    pub reason: Reason,
}

/// Why an event was [rejected](Rejected).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum Reason {
    /// Results that it belongs to may have left already.
    #[error("the event is late: the watermark is {watermark}")]
    Late {
        /// The watermark when it arrived.
        watermark: Time,
    },
    /// It would exceed [`Windowed::open_max`], [`Join::open_max`] or [`Timers::open_max`].
    #[error("too many windows, keys or timers are open")]
    Full,
    /// The bounds of one of its windows don't fit into a [`Time`], or its time is in microseconds or nanoseconds while the
    /// watermark is a date in milliseconds.
    #[error("the time of the event is out of range")]
    OutOfRange,
}

impl<'b, T: Value> Contact<'b, Timed<T>> {
    /// Passes the stream through an inner system, and makes a stream of its results. Each watermark follows the results
    /// that it has caused, so they can go into further windows. For a [`Window`], `time` is [`Window::time`].
    pub fn through_timed<U: Value>(
        self,
        inner: (Self, Contact<'b, U>),
        time: impl Fn(&U) -> Time + Send + Sync + 'static,
    ) -> Contact<'b, Timed<U>> {
        // Both ways take three ticks, whatever the inner system does.
        let results = self.through(inner).map(move |result| Timed::Event(time(&result), result));
        results.merge(self.filter_map(|signal| signal.filter_map(|_| None)).delay_by(2))
    }
}

impl<'b, T: Stored> Contact<'b, Timed<T>> {
    /// [Partitions](Self::partition) windows, joins or timers. Each event goes to the group of its key, and each watermark to
    /// all groups. The groups can run on different hosts. Events with one key in `wire` must have one `key` here too.
    ///
    /// The results of one watermark come group by group, and each group has its own `open_max`.
    pub fn partition_timed<U: Stored>(
        self,
        name: &str,
        groups: usize,
        key: impl Fn(&T) -> KeyHash + Send + Sync + 'static,
        mut wire: impl FnMut(Self) -> (Contact<'b, U>, Contact<'b, Rejected<T>>),
    ) -> (Contact<'b, U>, Contact<'b, Rejected<T>>) {
        let groups = self.builder().partitioned(name, groups, |group| {
            let events = group.input("events");
            let results = group.output("results");
            let rejected = group.output("rejected");
            #[cfg(feature = "hosts")]
            let (events, results, rejected) = (events.crosses(), results.crosses(), rejected.crosses());
            let wired = wire(events);
            wired.0.to(results);
            wired.1.to(rejected);
            (events, results, rejected)
        });
        groups.route_or_broadcast(self, |group| group.0, move |signal| signal.event().map(&key));
        (groups.merge(|group| group.1), groups.merge(|group| group.2))
    }
}

/// The state of a verb that has a watermark.
trait Gauged {
    fn gauge(&self) -> Watermark;
}

/// A setting in milliseconds.
fn millis(setting: &str, duration: Duration, min: Time) -> Result<Time, String> {
    let is_whole = duration.subsec_nanos().is_multiple_of(1_000_000);
    let millis = Time::try_from(duration.as_millis()).ok().filter(|millis| is_whole && *millis >= min);
    millis
        .ok_or_else(|| format!("the {setting} is {duration:?}, but must be whole milliseconds from {min} to 2^63 - 1"))
}
