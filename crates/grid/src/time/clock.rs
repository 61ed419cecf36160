//! Makes watermarks from the times of events, and merges streams that have them.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::frontier::{Frontier, Marks};
use super::{END, Time, Timed, millis, state};
use crate::{Contact, Value};

/// What a source reports to its [`Clock`] besides events. A source has one or more *partitions*, each roughly in the order
/// of time. The watermark follows the slowest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Progress {
    /// The next events are from this partition, and the watermark waits for it. A source with several partitions names
    /// them all before its first event. Without this, events are from partition 0.
    Partition(u16),
    /// The watermark does not wait for this partition, until it has an event again.
    Idle(u16),
    /// Moves the watermark as if this partition had an event at this time.
    Heartbeat(u16, Time),
    /// The source has ended for good. All windows close, and further events are late.
    End,
}

/// Says when events happened, and how long to wait for those that are out of order. Each source needs its own.
pub struct Clock<T> {
    time: Box<dyn Fn(&T) -> Time + Send + Sync>,
    lag: Duration,
    resolution: Duration,
}

impl<T> Clock<T> {
    /// The watermark stays `lag` behind the latest event. More lag makes fewer events late, and delays all results.
    pub fn new(time: impl Fn(&T) -> Time + Send + Sync + 'static, lag: Duration) -> Self {
        Self { time: Box::new(time), lag, resolution: Duration::from_millis(1) }
    }

    /// Rounds watermarks down to a multiple of this; the default is 1 ms. Results then wait up to that much longer, but
    /// there are fewer watermarks. A second is typical before a partitioned subsystem, where each goes to all keys.
    #[must_use]
    pub fn resolution(self, resolution: Duration) -> Self {
        Self { resolution, ..self }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct ClockState {
    frontier: Frontier,
    /// Where the next event is from.
    partition: u16,
}

impl<'b, T: Value> Contact<'b, T> {
    /// Gives each signal its time, and adds watermarks. `name` is that of its state, and `progress` is usually an input.
    pub fn event_time(self, name: &str, clock: Clock<T>, progress: Contact<'b, Progress>) -> Contact<'b, Timed<T>> {
        let builder = self.builder();
        let lag = builder.setting(name, millis("lag", clock.lag, 0)).unwrap_or(0);
        let resolution = builder.setting(name, millis("resolution", clock.resolution, 1)).unwrap_or(1);
        let watermark = move |time: Time| {
            // No event may pass for the end of the stream.
            let exact = time.saturating_sub(lag).min(END - 1);
            exact.saturating_sub(exact.rem_euclid(resolution))
        };

        let state = state(builder, name, ClockState { frontier: Frontier::new(0), partition: 0 });
        let events = self.flat_map_with(state, move |state, event| {
            let time = (clock.time)(&event);
            let marks = state.frontier.advance(state.partition, watermark(time));
            [Timed::Event(time, event)].into_iter().chain(signals(marks))
        });
        let marks = progress.flat_map_with(state, move |state, progress| {
            signals(match progress {
                Progress::Partition(partition) => {
                    state.partition = partition;
                    state.frontier.activate(partition);
                    [None, None]
                }
                Progress::Idle(partition) => state.frontier.idle(partition),
                Progress::Heartbeat(partition, time) => state.frontier.advance(partition, watermark(time)),
                Progress::End => state.frontier.end(),
            })
        });
        events.labelled("event_time").merge(marks.labelled("progress"))
    }
}

impl<T: Value> Contact<'_, Timed<T>> {
    /// Merges two streams. The watermark follows the slower one, unless that is idle. `name` is that of its state.
    ///
    /// With a plain [`merge`](Self::merge), the faster stream would make the events of the slower one late.
    pub fn merge_timed(self, name: &str, other: Self) -> Self {
        let frontier = state(self.builder(), name, Frontier::new(2));
        let side = |side, stream: Self| {
            stream.flat_map_with(frontier, move |frontier, signal| {
                signals(match signal {
                    Timed::Event(..) => {
                        frontier.activate(side);
                        [Some(signal), None]
                    }
                    Timed::Watermark(time) => frontier.advance(side, time),
                    Timed::Idle => frontier.idle(side),
                })
            })
        };
        side(0, self).labelled("merge_timed").merge(side(1, other).labelled("merge_timed"))
    }
}

fn signals<T>(marks: Marks<T>) -> impl Iterator<Item = Timed<T>> {
    marks.into_iter().flatten()
}

impl<T> fmt::Debug for Clock<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Clock").field("lag", &self.lag).field("resolution", &self.resolution).finish_non_exhaustive()
    }
}
