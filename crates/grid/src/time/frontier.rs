//! Combines the watermarks of several partitions or streams, here called inputs, into one.
//!
//! - The watermark never goes back.
//! - It is the least of the inputs that are neither idle nor ended.
//! - If there are none, it is the greatest of the idle ones. So the order in which they fell idle does not matter.
//! - It is [`END`] only when all inputs have ended, because an idle one may return.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{END, Time, Timed};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Frontier {
    inputs: BTreeMap<u16, Input>,
    watermark: Time,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
struct Input {
    watermark: Time,
    is_idle: bool,
}

const NEW: Input = Input { watermark: Time::MIN, is_idle: false };

/// The signals that announce a change.
pub(super) type Marks<T> = [Option<Timed<T>>; 2];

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
        *input = Input { watermark: watermark.max(before.watermark), is_idle: false };
        if *input == before { [None, None] } else { self.combine() }
    }

    pub(super) fn idle<T>(&mut self, input: u16) -> Marks<T> {
        self.inputs.entry(input).or_insert(NEW).is_idle = true;
        self.combine()
    }

    pub(super) fn end<T>(&mut self) -> Marks<T> {
        [self.raise(END), None]
    }

    fn combine<T>(&mut self) -> Marks<T> {
        let open = self.inputs.values().filter(|input| input.watermark != END);
        if let Some(least) = open.clone().filter(|input| !input.is_idle).map(|input| input.watermark).min() {
            return [self.raise(least), None];
        }
        match open.map(|input| input.watermark).max() {
            Some(greatest) => [self.raise(greatest), Some(Timed::Idle)],
            None => self.end(),
        }
    }

    fn raise<T>(&mut self, watermark: Time) -> Option<Timed<T>> {
        (watermark > self.watermark).then(|| {
            self.watermark = watermark;
            Timed::Watermark(watermark)
        })
    }
}
