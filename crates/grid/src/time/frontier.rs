//! Combines the watermarks of several partitions or streams, here called inputs, into one.
//!
//! - The watermark never goes back, unless it is [retracted](super::marks).
//! - It is the least of the inputs that are neither idle nor ended.
//! - If there are none, it is the greatest of the idle ones. So the order in which they fell idle does not matter.
//! - It is [`END`] only when all inputs have ended, because an idle one may return.

use std::collections::BTreeMap;
use std::mem;

use serde::{Deserialize, Serialize};

use super::marks::{DATES, Retracting};
use super::{END, Gauged, Time, Timed};
use crate::picture::Watermark;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Frontier {
    inputs: BTreeMap<u16, Input>,
    watermark: Time,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
struct Input {
    watermark: Time,
    is_idle: bool,
    #[serde(default)]
    retracting: Retracting,
}

const NEW: Input = Input { watermark: Time::MIN, is_idle: false, retracting: Retracting::NO };

/// The signals that announce a change.
pub(super) type Marks<T> = [Option<Timed<T>>; 2];

impl Input {
    fn is_awaited(&self) -> bool {
        self.watermark != END && !self.is_idle
    }
}

impl Frontier {
    /// It waits for so many inputs from the start. Others count from their first mention.
    pub(super) fn new(inputs: u16) -> Self {
        Self { inputs: (0..inputs).map(|input| (input, NEW)).collect(), watermark: Time::MIN }
    }

    /// Waits for this input from now on.
    pub(super) fn activate(&mut self, input: u16) {
        self.inputs.entry(input).or_insert(NEW).is_idle = false;
    }

    pub(super) fn advance<T>(&mut self, input: u16, watermark: Time) -> Marks<T> {
        let input = self.inputs.entry(input).or_insert(NEW);
        let before = *input;
        *input = Input { watermark: watermark.max(before.watermark), is_idle: false, ..before };
        if *input == before { [None, None] } else { self.combine() }
    }

    pub(super) fn idle<T>(&mut self, input: u16) -> Marks<T> {
        self.inputs.entry(input).or_insert(NEW).is_idle = true;
        self.combine()
    }

    pub(super) fn end<T>(&mut self) -> Marks<T> {
        [self.raise(END), None]
    }

    pub(super) fn has_ended(&self) -> bool {
        self.watermark == END
    }

    pub(super) fn is_idle(&self) -> bool {
        self.slowest().is_none() && !self.has_ended() && !self.inputs.is_empty()
    }

    /// `None` before the first.
    pub(super) fn watermark(&self) -> Option<Time> {
        Some(self.watermark).filter(|it| *it != Time::MIN)
    }

    /// The watermark of an input, or its own if that is further.
    pub(super) fn reached(&self, input: u16) -> Option<Time> {
        Some(self.inputs.get(&input)?.watermark.max(self.watermark)).filter(|it| *it != Time::MIN)
    }

    /// Stops waiting for the inputs from this number on.
    pub(super) fn idle_from<T>(&mut self, first: u16) -> Marks<T> {
        let mut has_changed = false;
        for (_, input) in self.inputs.range_mut(first..) {
            has_changed |= !mem::replace(&mut input.is_idle, true);
        }
        if has_changed { self.combine() } else { [None, None] }
    }

    /// Sets each input that is after `limit` back to `start`. If the watermark was after it too, it returns that.
    pub(super) fn rewind(&mut self, limit: Time, start: Time) -> Option<Time> {
        let is_wrong = |watermark: Time| limit < watermark && watermark != END;
        self.inputs.values_mut().filter(|it| is_wrong(it.watermark)).for_each(|it| it.watermark = start);
        is_wrong(self.watermark).then(|| mem::replace(&mut self.watermark, Time::MIN))
    }

    /// Takes a watermark from a stream. Returns its own if that must be retracted, and what comes after that.
    pub(super) fn follow<T>(&mut self, input: u16, watermark: Time) -> (Option<Time>, Marks<T>) {
        let was_idle = self.is_idle();
        let input = self.inputs.entry(input).or_insert(NEW);
        let before = *input;
        input.is_idle = false;
        let is_retracted = input.retracting.follow(&mut input.watermark, watermark);
        if *input == before {
            return (None, [None, None]);
        }
        let wrong = if is_retracted { self.follow_retraction() } else { None };
        match self.combine() {
            // A further merge must learn that it is awaited again.
            [None, None] if was_idle => (wrong, [self.watermark().map(Timed::Watermark), None]),
            marks => (wrong, marks),
        }
    }

    /// The watermark stays if the other inputs show that it is right.
    fn follow_retraction(&mut self) -> Option<Time> {
        let limit = self.greatest().unwrap_or(Time::MIN);
        let limit = if self.watermark >= DATES.end { limit.min(DATES.end - 1) } else { limit };
        if self.watermark > limit { self.rewind(limit, Time::MIN) } else { None }
    }

    /// The greatest watermark of the inputs that have one and have not ended.
    pub(super) fn greatest(&self) -> Option<Time> {
        self.inputs.values().map(|input| input.watermark).filter(|it| ![Time::MIN, END].contains(it)).max()
    }

    pub(super) fn combine<T>(&mut self) -> Marks<T> {
        if let Some((least, _)) = self.slowest() {
            return [self.raise(least), None];
        }
        match self.inputs.values().map(|input| input.watermark).filter(|it| *it != END).max() {
            Some(greatest) => [self.raise(greatest), Some(Timed::Idle)],
            None if self.inputs.is_empty() => [None, None],
            None => self.end(),
        }
    }

    /// The watermark and the number of the input that it waits for.
    fn slowest(&self) -> Option<(Time, u16)> {
        self.inputs.iter().filter(|(_, it)| it.is_awaited()).map(|(number, it)| (it.watermark, *number)).min()
    }

    fn raise<T>(&mut self, watermark: Time) -> Option<Timed<T>> {
        (watermark > self.watermark).then(|| {
            self.watermark = watermark;
            Timed::Watermark(watermark)
        })
    }
}

impl Gauged for Frontier {
    fn gauge(&self) -> Watermark {
        let mut gauge = Watermark::at(self.watermark);
        gauge.waits_for = self.slowest().filter(|_| !self.has_ended()).map(|(_, input)| input);
        gauge.is_idle = self.is_idle();
        gauge
    }
}
