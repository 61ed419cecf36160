//! Runs that have taken their first ticks together, and take the others one by one.

use std::ops::Range;
use std::panic::{self, AssertUnwindSafe};
use std::{mem, vec};

use super::list::List;
use super::{Batch, PIECE_LEN, Panic, Part, Piece};
use crate::engine::{Alone, Machine, Run};
use crate::lane::STRIDE_MIN;
use crate::slots::Signal;

/// Signals in order, each with the number of its run.
type Numbered = vec::IntoIter<(u32, Signal)>;

pub(super) struct Spill {
    system: usize,
    runs: Range<u32>,
    next_tick: usize,
    next: Numbered,
    outputs: Numbered,
}

impl Spill {
    /// `next` must be sorted, and tagged with the numbers of the runs.
    pub(super) fn new(machine: &mut Machine, system: usize, next_tick: usize, next: List, so_far: Piece) -> Self {
        let [next, outputs] = [next, so_far.outputs].map(|list| list.into_slots(machine).into_iter());
        Self { system, runs: so_far.runs, next_tick, next, outputs }
    }

    pub(super) fn width(&self) -> usize {
        self.next.len() + self.outputs.len()
    }

    /// Leaves its runs to a stage.
    #[cfg(feature = "hosts")]
    pub(super) fn into_runs(mut self, spare: &mut Vec<Run>) -> impl Iterator<Item = Run> {
        self.runs.clone().map(move |number| {
            let mut run = spare.pop().unwrap_or_default();
            self.resume(&mut run, number);
            run
        })
    }

    #[inline]
    fn resume(&mut self, run: &mut Run, number: u32) {
        run.resume(self.system, self.next_tick, take(&mut self.next, number), take(&mut self.outputs, number));
    }

    /// Finishes runs until they have made a piece, and leaves that and the rest to its batch.
    pub(super) fn advance(mut self, machine: &mut Machine, batch: &mut Batch) {
        let mut run = mem::take(&mut machine.spare_run);
        let mut outputs = Vec::with_capacity(self.runs.len().min(PIECE_LEN));
        let mut finished = self.runs.start..self.runs.start;
        let outcome = panic::catch_unwind(AssertUnwindSafe(|| {
            while outputs.len() < PIECE_LEN
                && let Some(number) = self.runs.next()
            {
                self.resume(&mut run, number);
                run.advance(machine, &mut Alone);
                outputs.extend(run.outputs().map(|signal| (number, signal)));
                finished.end += 1;
                if machine
                    .is_late
                    .as_ref()
                    .is_some_and(|is_late| finished.len().is_multiple_of(STRIDE_MIN) && is_late())
                {
                    break;
                }
            }
        }));
        if !self.runs.is_empty() {
            batch.parts.push(Part::Spill(self));
        }
        match outcome {
            Ok(()) => machine.spare_run = run,
            Err(payload) => batch.parts.push(Part::Panicked(Panic { run: finished.end, payload })),
        }
        batch.parts.push(Part::Finished(Piece { runs: finished, outputs: List::from_slots(machine, &outputs) }));
    }
}

/// Takes the signals of one run from the front.
fn take(signals: &mut Numbered, run: u32) -> impl Iterator<Item = Signal> {
    let count = signals.as_slice().iter().take_while(|(it, _)| *it == run).count();
    signals.take(count).map(|(_, signal)| signal)
}
