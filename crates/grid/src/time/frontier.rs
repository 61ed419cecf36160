//! Combines the watermarks of several partitions or streams, here called inputs, into one.
//!
//! - The watermark never goes back, unless it is [rewound](REWIND).
//! - It is the least of the inputs that are neither idle nor ended.
//! - If there are none, it is the greatest of the idle ones. So the order in which they fell idle does not matter.
//! - It is [`END`] only when all inputs have ended, because an idle one may return.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::marks::{DATES, follow};
use super::{END, Gauged, REWIND, Time, Timed};
use crate::picture::Watermark;

/// How often an input must say that it is idle after another has resumed. The first may have been under way throughout
/// the pause, but its source has looked again before the second.
const CONFIRMATIONS: u8 = 2;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Frontier {
    inputs: BTreeMap<u16, Input>,
    watermark: Time,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
struct Input {
    watermark: Time,
    is_idle: bool,
    /// How often it must still say that it is idle, before that counts.
    #[serde(default)]
    unconfirmed: u8,
}

const NEW: Input = Input { watermark: Time::MIN, is_idle: false, unconfirmed: 0 };

/// The signals that announce a change.
pub(super) type Marks<T> = [Option<Timed<T>>; 2];

impl Input {
    fn is_awaited(&self) -> bool {
        self.watermark != END && (!self.is_idle || self.unconfirmed > 0)
    }
}

impl Frontier {
    /// It waits for so many inputs from the start. Others count from their first mention.
    pub(super) fn new(inputs: u16) -> Self {
        Self { inputs: (0..inputs).map(|input| (input, NEW)).collect(), watermark: Time::MIN }
    }

    /// Waits for this input from now on.
    pub(super) fn activate(&mut self, input: u16) {
        let input = self.inputs.entry(input).or_insert(NEW);
        *input = Input { watermark: input.watermark, ..NEW };
    }

    pub(super) fn advance<T>(&mut self, input: u16, watermark: Time) -> Marks<T> {
        let input = self.inputs.entry(input).or_insert(NEW);
        let before = *input;
        *input = Input { watermark: watermark.max(before.watermark), ..NEW };
        if *input == before { [None, None] } else { self.combine() }
    }

    pub(super) fn idle<T>(&mut self, input: u16) -> Marks<T> {
        let input = self.inputs.entry(input).or_insert(NEW);
        input.is_idle = true;
        input.unconfirmed = input.unconfirmed.saturating_sub(1);
        self.combine()
    }

    pub(super) fn end<T>(&mut self) -> Marks<T> {
        [self.raise(END), None]
    }

    pub(super) fn has_ended(&self) -> bool {
        self.watermark == END
    }

    /// Waits for all inputs, because this one is back after a pause.
    pub(super) fn resume(&mut self, input: u16) {
        self.inputs.values_mut().for_each(|other| other.unconfirmed = CONFIRMATIONS);
        self.activate(input);
    }

    /// Stops waiting for the inputs that have not confirmed that they are idle.
    pub(super) fn settle<T>(&mut self) -> Marks<T> {
        self.inputs.values_mut().for_each(|input| input.unconfirmed = 0);
        self.combine()
    }

    /// Sets each input that is after `limit` back to `start`. Returns whether the watermark was after it too.
    pub(super) fn rewind(&mut self, limit: Time, start: Time) -> bool {
        let is_wrong = |watermark: Time| limit < watermark && watermark != END;
        self.inputs.values_mut().filter(|it| is_wrong(it.watermark)).for_each(|it| it.watermark = start);
        let was_wrong = is_wrong(self.watermark);
        if was_wrong {
            self.watermark = Time::MIN;
        }
        was_wrong
    }

    /// Follows an input that was rewound. The watermark stays if the others show that it is right.
    pub(super) fn rewind_input<T>(&mut self, input: u16) -> Option<Timed<T>> {
        self.inputs.entry(input).and_modify(|it| it.watermark = follow(it.watermark, REWIND));
        let limit = self.greatest().unwrap_or(Time::MIN);
        let limit = if self.watermark >= DATES.end { limit.min(DATES.end - 1) } else { limit };
        (self.watermark > limit && self.rewind(limit, Time::MIN)).then_some(Timed::Watermark(REWIND))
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
        let waits_for = self.slowest().filter(|_| !self.has_ended()).map(|(_, input)| input);
        let is_idle = waits_for.is_none() && !self.has_ended() && !self.inputs.is_empty();
        Watermark { waits_for, is_idle, ..Watermark::at(self.watermark) }
    }
}
