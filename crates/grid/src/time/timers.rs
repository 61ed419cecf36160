//! A state and timers for each key, for what windows can't express.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

use serde::{Deserialize, Serialize};

use super::evolution::{self, Evolution};
use super::marks::{Retracting, check_unit};
use super::{END, Gauged, OPEN_MAX, Reason, Rejected, Stored, Time, Timed};
use crate::link::parts::{self, Part};
use crate::picture::Watermark;
use crate::{Contact, Value, distinct};

/// A stream with [timers](Contact::timers) that still needs its handlers.
#[must_use = "timers need handlers"]
pub struct Timers<'b, T, K> {
    stream: Contact<'b, Timed<T>>,
    name: String,
    evolution: Evolution,
    key: Box<dyn Fn(&T) -> K + Send + Sync>,
    open_max: usize,
}

impl<'b, T: Value> Contact<'b, Timed<T>> {
    /// Gives each key a state and timers in event time. `name` is that of the state which holds them all.
    /// [The guide](crate::guide::streams#timers) has an example.
    pub fn timers<K: Stored + Ord>(
        self,
        name: &str,
        key: impl Fn(&T) -> K + Send + Sync + 'static,
    ) -> Timers<'b, T, K> {
        Timers {
            stream: self,
            evolution: Evolution::NONE,
            name: name.to_owned(),
            key: Box::new(key),
            open_max: OPEN_MAX,
        }
    }
}

impl<'b, T: Value, K: Stored + Ord> Timers<'b, T, K> {
    /// Bounds the keys that have a state, and the timers; the default is 1,000,000. With so many keys, events of new
    /// keys are rejected. With so many timers, all events are.
    ///
    /// It also bounds how many more timers one signal fires than were set before it. Beyond that there is an
    /// [`Error`](crate::Error), and the rest wait for the next signal.
    pub fn open_max(self, open_max: usize) -> Self {
        Self { open_max, ..self }
    }

    evolution::methods!();

    /// Converts the keys' states that were stored with this [version](Self::version).
    #[cfg(feature = "hosts")]
    pub fn migrate<Old: Stored, New: Stored>(
        mut self,
        from_version: u16,
        convert: impl Fn(Old) -> New + Send + Sync + 'static,
    ) -> Self {
        self.evolution.add(from_version, move |old: TimerState<K, Old>| {
            let TimerState { watermark, retracting, states, timers } = old;
            let states = states.into_iter().map(|(key, state)| (key, convert(state))).collect();
            TimerState { watermark, retracting, states, timers }
        });
        self
    }

    /// Calls `on_event` for each event as it arrives, and `on_timer` for each timer when the watermark reaches it.
    /// Timers fire in the order of their times, and then of their keys. An event before the watermark is late.
    ///
    /// Returns what the handlers [emit](Context::emit), and the events that were not handled.
    ///
    /// On hosts that set signals aside, a timer whose handler panics is set aside alone. It is gone, its key's state and
    /// other timers are as they were, and the rest fire.
    pub fn handle<S: Stored, U: Value>(
        self,
        on_event: impl Fn(&mut Context<'_, K, S, U>, T) + Send + Sync + 'static,
        on_timer: impl Fn(&mut Context<'_, K, S, U>) + Send + Sync + 'static,
    ) -> (Contact<'b, U>, Contact<'b, Rejected<T>>) {
        let Self { stream, name, evolution, key, open_max } = self;
        stream.builder().reserve_results(open_max);
        let empty = TimerState {
            watermark: Time::MIN,
            retracting: Retracting::NO,
            states: BTreeMap::new(),
            timers: BTreeSet::new(),
        };
        let outcomes = stream.flat_map_with(evolution.state(stream.builder(), &name, empty), move |all, signal| {
            let mut outputs = Vec::new();
            let mut rejected = None;
            match signal {
                Timed::Event(time, event) => match all.admit(key(&event), time, open_max) {
                    Ok(key) => on_event(&mut Context { key, time, all, outputs: &mut outputs, changes: None }, event),
                    Err(reason) => rejected = Some(Rejected { event, time, reason }),
                },
                Timed::Watermark(time) => _ = all.retracting.follow(&mut all.watermark, time),
                Timed::Idle => {}
            }
            for _ in 0..all.timers.len().saturating_add(open_max) {
                let Some((time, key)) = all.pop_due() else { break };
                let mut context = Context { key, time, all, outputs: &mut outputs, changes: None };
                if parts::is_guarded() { context.call_guarded(&on_timer) } else { on_timer(&mut context) }
            }
            let endless =
                all.is_due().then(|| format!("the timers of {name} have set more than {open_max} that were due"));
            outputs.into_iter().map(Ok).chain(rejected.map(Err)).map(Ok).chain(endless.map(Err))
        });
        outcomes.labelled("timers").try_map(|outcome| outcome).split()
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(bound(deserialize = "K: Deserialize<'de>, S: Deserialize<'de>"))]
struct TimerState<K: Ord, S> {
    watermark: Time,
    #[serde(default)]
    retracting: Retracting,
    #[serde(deserialize_with = "distinct::map")]
    states: BTreeMap<K, S>,
    #[serde(deserialize_with = "distinct::list")]
    timers: BTreeSet<(Time, K)>,
}

impl<K: Ord, S> TimerState<K, S> {
    fn admit(&self, key: K, time: Time, open_max: usize) -> Result<K, Reason> {
        check_unit(time, self.watermark)?;
        if time < self.watermark || self.watermark == END {
            return Err(Reason::Late { watermark: self.watermark });
        }
        let has_room = self.states.len() < open_max || self.states.contains_key(&key);
        if has_room && self.timers.len() < open_max { Ok(key) } else { Err(Reason::Full) }
    }

    fn is_due(&self) -> bool {
        self.timers.first().is_some_and(|(time, _)| *time <= self.watermark)
    }

    fn pop_due(&mut self) -> Option<(Time, K)> {
        if self.is_due() { self.timers.pop_first() } else { None }
    }
}

impl<K: Ord, S> Gauged for TimerState<K, S> {
    fn gauge(&self) -> Watermark {
        Watermark::at(self.watermark).with_open(self.timers.len().max(self.states.len()))
    }
}

/// What a [handler](Timers::handle) can do for one key `K`, with its state `S` and the outputs `U`.
pub struct Context<'a, K: Ord, S, U> {
    key: K,
    time: Time,
    all: &'a mut TimerState<K, S>,
    outputs: &'a mut Vec<U>,
    /// If the handler may have to be undone, the times of the timers that it has set or cancelled.
    changes: Option<Vec<Time>>,
}

impl<K: Ord + Clone + fmt::Debug, S: Clone, U> Context<'_, K, S, U> {
    /// Calls the handler of a timer. If that panics, all that it has done is undone, and the timer is set aside.
    fn call_guarded(mut self, on_timer: impl FnOnce(&mut Self)) {
        let state = self.state().cloned();
        let outputs_len = self.outputs.len();
        self.changes = Some(Vec::new());
        let Err(panic) = catch_unwind(AssertUnwindSafe(|| on_timer(&mut self))) else { return };
        self.outputs.truncate(outputs_len);
        match state {
            Some(state) => self.set_state(state),
            None => self.take_state(),
        };
        // Each change has toggled a timer, so their order does not matter.
        for timer in self.changes.into_iter().flatten().map(|time| (time, self.key.clone())) {
            if !self.all.timers.remove(&timer) {
                self.all.timers.insert(timer);
            }
        }
        parts::set_aside(Part { name: format!("the timer of the key {:?} at {}", self.key, self.time), panic });
    }
}

impl<K: Ord + Clone, S, U> Context<'_, K, S, U> {
    /// The key of the event or the timer.
    pub fn key(&self) -> &K {
        &self.key
    }

    /// The time of the event or the timer.
    pub fn time(&self) -> Time {
        self.time
    }

    /// The watermark. At [`END`], every timer is due, so a periodic one must not be set again.
    pub fn watermark(&self) -> Time {
        self.all.watermark
    }

    /// The key's state, if it has one.
    pub fn state(&mut self) -> Option<&mut S> {
        self.all.states.get_mut(&self.key)
    }

    /// Sets the key's state, and returns the one before. It stays until it is [taken](Self::take_state).
    pub fn set_state(&mut self, state: S) -> Option<S> {
        self.all.states.insert(self.key.clone(), state)
    }

    /// Removes the key's state. Its timers stay.
    pub fn take_state(&mut self) -> Option<S> {
        self.all.states.remove(&self.key)
    }

    /// Sets a timer, unless the key has one at this time. One that is due already fires after this handler.
    pub fn set_timer(&mut self, time: Time) {
        if self.all.timers.insert((time, self.key.clone())) {
            self.note_change(time);
        }
    }

    /// Cancels the key's timer at this time, if it has one.
    pub fn cancel_timer(&mut self, time: Time) {
        if self.all.timers.remove(&(time, self.key.clone())) {
            self.note_change(time);
        }
    }

    /// Makes a signal.
    pub fn emit(&mut self, output: U) {
        self.outputs.push(output);
    }

    fn note_change(&mut self, time: Time) {
        self.changes.iter_mut().for_each(|changes| changes.push(time));
    }
}

impl<T, K> fmt::Debug for Timers<'_, T, K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Timers").field("name", &self.name).finish_non_exhaustive()
    }
}

impl<K: Ord + fmt::Debug, S, U> fmt::Debug for Context<'_, K, S, U> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Context").field("key", &self.key).field("time", &self.time).finish_non_exhaustive()
    }
}
