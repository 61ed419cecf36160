//! Makes watermarks from the times of events.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::evolution::Evolution;
use super::frontier::Frontier;
use super::idleness::Idleness;
use super::marks::retraction;
use super::outliers::{Outliers, Verdict};
use super::{END, Gauged, Time, Timed, millis};
use crate::picture::Watermark;
use crate::{Contact, Value};

/// The default of [`Clock::jump_max`]. Few busy streams pause that long.
const JUMP_MAX: Duration = Duration::from_secs(24 * 60 * 60);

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
    /// Moves the watermark as if this partition had an event at this time. It may [jump](Clock::jump_max) any distance,
    /// but not from milliseconds to microseconds.
    Heartbeat(u16, Time),
    /// The source has ended for good. All windows close, and further events are late.
    End,
    /// Takes the clock back to this time, if it has believed a later one. The merges, windows, joins and timers
    /// that follow it go back too.
    ///
    /// Windows that have closed since that time can open again, and then have a second result with only the new events.
    Rewind(Time),
    /// A *different* source is back after a pause, so this one may have gained a backlog too. The streams that it is
    /// [merged](Contact::merge_timed) with wait for it again, until it has had an event or has said twice that it is idle.
    /// For that, an idle clock repeats its watermark; one that has none yet says 0.
    ///
    /// A pipeline sends this to the system's other inputs of this type. A feeder of your own can do the same.
    Resumed,
    /// Ends the wait after [`Resumed`](Self::Resumed), even if this source has said nothing since.
    Settled,
    /// This partition is [idle](Self::Idle) if the clock has believed none of its events since it last heard this: links
    /// before the clock have dropped them all, or their times are wrong.
    IdleIfSilent(u16),
    /// The source has only so many partitions. Further ones, which an earlier source had, are [idle](Self::Idle).
    Partitions(u16),
}

/// Says when events happened, and how long to wait for those that are out of order. Each source needs its own.
pub struct Clock<T> {
    time: Box<dyn Fn(&T) -> Time + Send + Sync>,
    lag: Duration,
    resolution: Duration,
    jump_max: Option<Duration>,
}

impl<T> Clock<T> {
    /// The watermark stays `lag` behind the latest event. More lag makes fewer events late, and delays all results.
    pub fn new(time: impl Fn(&T) -> Time + Send + Sync + 'static, lag: Duration) -> Self {
        Self { time: Box::new(time), lag, resolution: Duration::from_millis(1), jump_max: Some(JUMP_MAX) }
    }

    /// Rounds watermarks down to a multiple of this; the default is 1 ms. Results then wait up to that much longer, but
    /// there are fewer watermarks. A second is typical before a partitioned subsystem, where each goes to all keys.
    #[must_use]
    pub fn resolution(self, resolution: Duration) -> Self {
        Self { resolution, ..self }
    }

    /// How far one event may move the clock; the default is a day. An event that is further ahead is passed on, but the
    /// watermark waits until [the next events confirm it](crate::guide::streams#wrong-timestamps).
    ///
    /// A wrong timestamp within this bound makes events late for as long as it is ahead. With a lower bound, results are
    /// delayed after shorter pauses. A few minutes suit a stream that never pauses.
    #[must_use]
    pub fn jump_max(self, jump_max: Duration) -> Self {
        Self { jump_max: Some(jump_max), ..self }
    }

    /// Lets each event move the watermark, however far. Use it for times that you have checked, or that are no dates.
    #[must_use]
    pub fn trust_all_times(self) -> Self {
        Self { jump_max: None, ..self }
    }
}

/// The valid settings of a [`Clock`].
#[derive(Clone, Copy)]
struct Settings {
    lag: Time,
    resolution: Time,
    jump_max: Option<Time>,
}

impl Settings {
    fn watermark(self, time: Time) -> Time {
        // No event may pass for the end of the stream.
        let exact = time.saturating_sub(self.lag).min(END - 1);
        exact.saturating_sub(exact.rem_euclid(self.resolution))
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct ClockState {
    frontier: Frontier,
    /// Where the next event is from.
    partition: u16,
    /// Release 0.1.2 stores none, and needs none.
    #[serde(default)]
    outliers: Option<Outliers>,
    #[serde(default)]
    idleness: Idleness,
    /// The partitions that have had no believable event since their last [`Progress::IdleIfSilent`].
    #[serde(default)]
    silent: BTreeSet<u16>,
    /// An event before this time is believed, and changes neither the frontier nor the idleness. That is true of most.
    #[serde(skip)]
    ordinary_before: Option<Time>,
}

impl ClockState {
    #[inline]
    fn outliers(&mut self, settings: Settings) -> &mut Outliers {
        let latest = || self.frontier.greatest().map(|watermark| watermark.saturating_add(settings.lag));
        self.outliers.get_or_insert_with(|| Outliers::after(latest()))
    }

    /// Does what [`stamp`](Self::stamp) would do for an ordinary event. Returns false for any other.
    #[inline]
    fn takes_quickly(&mut self, time: Time) -> bool {
        let is_ordinary = self.ordinary_before.is_some_and(|limit| time < limit);
        if is_ordinary && let Some(outliers) = &mut self.outliers {
            outliers.believe(time);
        }
        is_ordinary
    }

    fn stamp(&mut self, settings: Settings, time: Time) -> Moves {
        let partition = self.partition;
        let margin = settings.lag.saturating_add(settings.resolution);
        let reached = self.frontier.reached(partition).map(|watermark| watermark.saturating_add(margin));
        let verdict = match settings.jump_max {
            Some(jump_max) => self.outliers(settings).judge(partition, reached, time, jump_max),
            None => {
                self.outliers.iter_mut().for_each(|outliers| _ = outliers.believe(time));
                Verdict::Believe(time)
            }
        };
        let (wrong, believed) = match verdict {
            Verdict::Believe(time) => (None, time),
            Verdict::Doubt => (None, Time::MIN),
            Verdict::Rewind { limit } => (self.frontier.rewind(settings.watermark(limit), Time::MIN), time),
        };
        if believed != Time::MIN {
            self.silent.remove(&partition);
        }
        let watermark = settings.watermark(believed);
        let [mark, _] = self.frontier.advance::<()>(partition, watermark);
        self.idleness.end();
        let next = watermark.checked_add(settings.resolution).and_then(|next| next.checked_add(settings.lag));
        let calm_before = settings.jump_max.map_or(END, |jump_max| self.outliers(settings).calm_before(jump_max));
        self.ordinary_before = next.filter(|_| watermark != Time::MIN).map(|next| next.min(calm_before));
        let watermark = if let Some(Timed::Watermark(time)) = mark { Some(time) } else { None };
        Moves { wrong, retracted: 0, watermark }
    }

    fn report<T>(&mut self, settings: Settings, progress: Progress) -> impl Iterator<Item = Timed<T>> + use<T> {
        self.ordinary_before = None;
        let mut wrong = None;
        let marks = match progress {
            Progress::Partition(partition) => {
                self.partition = partition;
                self.frontier.activate(partition);
                self.idleness.trust();
                [None, None]
            }
            Progress::Idle(partition) => self.frontier.idle(partition),
            Progress::Heartbeat(partition, time) => {
                let outliers = self.outliers(settings);
                // A heartbeat at the end of time can only be meant.
                let is_believed = time == END || outliers.vouch(partition, time) || settings.jump_max.is_none();
                self.frontier.advance(partition, settings.watermark(if is_believed { time } else { Time::MIN }))
            }
            Progress::IdleIfSilent(partition) => {
                if self.silent.insert(partition) {
                    [None, None]
                } else {
                    self.frontier.idle(partition)
                }
            }
            Progress::Partitions(count) => self.frontier.idle_from(count),
            Progress::End => self.frontier.end(),
            Progress::Rewind(time) => {
                self.outliers(settings).rewind(time);
                let watermark = settings.watermark(time);
                wrong = self.frontier.rewind(watermark, watermark);
                self.frontier.combine()
            }
            Progress::Resumed => self.idleness.doubt(&self.frontier),
            Progress::Settled => self.idleness.settle(&self.frontier),
        };
        let marks = self.idleness.filter(marks);
        wrong.into_iter().flat_map(retraction).map(Timed::Watermark).chain(marks.into_iter().flatten())
    }
}

impl Gauged for ClockState {
    fn gauge(&self) -> Watermark {
        let mut gauge = self.frontier.gauge();
        gauge.outliers = Some(self.outliers.as_ref().map_or(0, |it| it.total));
        gauge
    }
}

/// What an event does to the watermark.
#[derive(Clone, Copy)]
struct Moves {
    /// The one that is retracted before the event, and how many watermarks have been sent for that.
    wrong: Option<Time>,
    retracted: usize,
    /// The one after the event.
    watermark: Option<Time>,
}

/// An event between the watermarks that it causes.
struct Stamped<T> {
    event: Option<(Time, T)>,
    moves: Option<Moves>,
}

impl<T> Iterator for Stamped<T> {
    type Item = Timed<T>;

    #[inline(always)]
    fn next(&mut self) -> Option<Timed<T>> {
        if let Some(Moves { wrong: Some(wrong), retracted, .. }) = &mut self.moves
            && let Some(time) = retraction(*wrong).get(*retracted)
        {
            *retracted += 1;
            return Some(Timed::Watermark(*time));
        }
        match self.event.take() {
            Some((time, event)) => Some(Timed::Event(time, event)),
            None => self.moves.take()?.watermark.map(Timed::Watermark),
        }
    }
}

impl<'b, T: Value> Contact<'b, T> {
    /// Gives each signal its time, and adds watermarks. `name` is that of its state, and `progress` is usually an input.
    pub fn event_time(self, name: &str, clock: Clock<T>, progress: Contact<'b, Progress>) -> Contact<'b, Timed<T>> {
        let builder = self.builder();
        let setting = |setting, duration, min| builder.setting(name, millis(setting, duration, min)).unwrap_or(min);
        let settings = Settings {
            lag: setting("lag", clock.lag, 0),
            resolution: setting("resolution", clock.resolution, 1),
            jump_max: clock.jump_max.map(|jump_max| setting("longest jump", jump_max, 1)),
        };
        let (partition, outliers, idleness, silent, ordinary_before) = Default::default();
        let initial = ClockState { frontier: Frontier::new(0), partition, outliers, idleness, silent, ordinary_before };
        let state = Evolution::NONE.state(builder, name, initial);
        let events = self.flat_map_with(
            state,
            #[inline(always)]
            move |state, event| {
                let time = (clock.time)(&event);
                let moves = if state.takes_quickly(time) { None } else { Some(state.stamp(settings, time)) };
                Stamped { event: Some((time, event)), moves }
            },
        );
        let marks = progress.flat_map_with(state, move |state, progress| state.report(settings, progress));
        events.labelled("event_time").merge(marks.labelled("progress"))
    }
}

impl<T> fmt::Debug for Clock<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Clock").field("lag", &self.lag).field("resolution", &self.resolution).finish_non_exhaustive()
    }
}
