//! Runs that go through a stage together, as [waves](StagedWave). A wave has one place in the queue, and follows the
//! rule of a single run. Its calls and outputs are those that its runs would have one by one.

use std::mem;
use std::panic::resume_unwind;

use super::{Admitted, Call, Runs, Stage};
use crate::engine::Machine;
use crate::engine::batch::{Context, Fragment, List, Piece, Row, Rows, StagedWave};
use crate::lane::Lane;
use crate::reach::{Reach, Resources};
use crate::system::Plan;

pub(super) struct Waves {
    plan: Plan,
    rows: Rows,
    /// For each new row, how many of the new single calls come before it.
    calls_before: Vec<usize>,
}

/// What a stage has for a detached system.
pub(crate) enum Outgoing {
    Call(Call),
    Row(Row),
}

impl Waves {
    pub(super) fn new(machine: &Machine, reach: &Reach) -> Self {
        let plan = Plan::for_stage(machine.system.schema(), &machine.system.0.junctions, reach);
        Self { plan, rows: Rows::default(), calls_before: Vec::new() }
    }
}

impl Stage {
    /// Adds a run for each signal of a lane. The tags must count from 0.
    pub(crate) fn admit_wave(&mut self, inputs: Lane) {
        self.len += inputs.len();
        self.runs.push_back(Admitted::new(Runs::Wave(StagedWave::new(&mut self.machine, self.top, inputs))));
    }

    pub(crate) fn is_mostly_waves(&self) -> bool {
        self.len > 2 * self.runs.len()
    }

    /// Whether no wave is in the middle of a tick.
    pub(super) fn is_between_ticks(&self) -> bool {
        !self.runs.iter().any(|it| matches!(&it.runs, Runs::Wave(wave) if wave.has_jobs()))
    }

    /// Lets the wave at this position go as far as it can, unless it is late. What splits off is queued after it.
    /// Returns how many runs have gone on.
    pub(super) fn advance_wave(
        &mut self,
        position: usize,
        (blocked, is_oldest): (Resources, bool),
        is_late: &impl Fn() -> bool,
    ) -> usize {
        let mut gone_on = 0;
        while let Admitted { runs: Runs::Wave(wave), reach, .. } = &mut self.runs[position] {
            if !wave.is_ready(&self.waves.plan, &self.waves.rows, blocked, is_oldest) || (gone_on > 0 && is_late()) {
                *reach = wave.reach(&self.reach, &self.waves.rows);
                break;
            }
            self.step_wave(position);
            gone_on = self.runs[position].runs.len();
        }
        gone_on
    }

    fn step_wave(&mut self, mut position: usize) {
        let Some(Admitted { runs: Runs::Wave(wave), .. }) = self.runs.remove(position) else { unreachable!() };
        (self.effort.has_worked, self.advancing) = (true, Some(position));
        let Waves { plan, rows, calls_before } = &mut self.waves;
        let plan = self.guard.is_none().then_some(&*plan);
        let fragments =
            wave.step(&mut self.machine, Context { plan, reach: &self.reach, rows, spare: &mut self.spare });
        self.calls.unanswered += rows.new[calls_before.len()..].iter().map(|row| row.calls.len()).sum::<usize>();
        calls_before.resize(rows.new.len(), self.calls.new.len());

        let mut later = self.runs.split_off(position);
        for fragment in fragments {
            self.runs.push_back(match fragment {
                Fragment::Wave(wave) => Admitted::new(Runs::Wave(wave)),
                Fragment::Run(run) => Admitted::new(Runs::One(run)),
                Fragment::Finished(piece, ticks) => {
                    self.effort.ticks += (piece.runs.len() * ticks) as u64;
                    Admitted { runs: Runs::Finished(Box::new(piece)), reach: 0, awaits: None }
                }
                Fragment::Panicked(payload) => resume_unwind(payload),
            });
            position += 1;
            self.advancing = Some(position);
        }
        self.runs.append(&mut later);
        self.advancing = None;
    }

    /// Like [`take_calls`](Self::take_calls), for an owner that admits waves.
    pub(crate) fn take_outgoing(&mut self, mut take: impl FnMut(&mut Machine, Outgoing)) {
        let calls = self.take_calls();
        let mut start = 0;
        for (end, row) in self.waves.calls_before.drain(..).zip(self.waves.rows.new.drain(..)) {
            let before = &calls[mem::replace(&mut start, end)..end];
            before.iter().for_each(|call| take(&mut self.machine, Outgoing::Call(*call)));
            take(&mut self.machine, Outgoing::Row(row));
        }
        calls[start..].iter().for_each(|call| take(&mut self.machine, Outgoing::Call(*call)));
    }

    /// Answers the next `count` calls of a row. The tags of the signals count those calls from 0.
    pub(crate) fn answer_row(&mut self, row: u32, count: usize, outputs: List) {
        self.waves.rows.answer(&mut self.machine, row, count, outputs);
        self.calls.unanswered -= count;
    }

    /// Takes the oldest runs, if they have finished as a wave. [`take_finished`](Self::take_finished) stops at those.
    pub(crate) fn take_finished_wave(&mut self) -> Option<Piece> {
        let first = self.runs.pop_front_if(|first| matches!(first.runs, Runs::Finished(_)))?;
        let Runs::Finished(piece) = first.runs else { return None };
        self.len -= piece.runs.len();
        Some(*piece)
    }
}
