//! Runs that take their ticks together.
//!
//! At first, a signal's tag is the number of its run. That tells the order of a tick as long as each run has one signal,
//! or all signals are in one lane. Otherwise, the signals are renumbered before the tick, and a table tells their runs.

#[cfg(feature = "hosts")]
pub(super) mod rows;
#[cfg(feature = "hosts")]
pub(super) mod staged;

use std::ops::Range;
use std::sync::Arc;

use super::job::{Job, Jobs, Outcome};
use super::list::List;
use super::spill::Spill;
use super::{Batch, Panic, Part, Piece};
use crate::engine::Machine;
use crate::engine::lanes::WIDTH_MAX;
use crate::lane::Lane;
use crate::schema::ROOT;
use crate::system::Plan;

/// A lane costs about as much as so many signals do tick by tick.
const LANE_COST: usize = 5;

/// A spill costs about as much as so many signals, and one more for each output so far.
const SPILL_COST: usize = 32;

#[derive(Default)]
pub(super) struct Wave {
    system: usize,
    runs: Range<u32>,
    origins: Origins,
    jobs: Jobs,
    /// How many signals the job under way has made for the first run, at least.
    made_for_first: usize,
    next: List,
    next_tick: usize,
    /// Whether two signals in `next` may have the same tag.
    has_ties: bool,
    /// Tagged with the numbers of their runs.
    outputs: List,
    /// What the latest ticks have lost by having too few signals in their lanes. See [`LANE_COST`].
    loss: usize,
}

/// The run of each tag, in ascending order. `None` while they are the same.
#[derive(Clone, Default)]
struct Origins(Option<Arc<[u32]>>);

impl Origins {
    fn run(&self, tag: u32) -> u32 {
        self.0.as_ref().map_or(tag, |runs| runs[tag as usize])
    }

    fn first_tag(&self, run: u32) -> u32 {
        self.0.as_ref().map_or(run, |runs| runs.partition_point(|it| *it < run) as u32)
    }
}

impl Wave {
    pub(super) fn new(machine: &mut Machine, system: usize, inputs: Lane) -> Self {
        let mut wave = Self { system, runs: 0..inputs.len() as u32, ..Self::default() };
        wave.next.push(machine, inputs);
        wave
    }

    pub(super) fn width(&self) -> usize {
        self.jobs.width() + self.next.len() + self.outputs.len()
    }

    /// Takes as many ticks as it can, and leaves what becomes of it to its batch.
    pub(super) fn advance(mut self, machine: &mut Machine, batch: &mut Batch) {
        self.finish_tick(machine, batch);
        while self.goes_on(machine, &machine.system.0.plan, batch) {
            self.restore_order(machine);
            self.begin_tick(machine);
            self.finish_tick(machine, batch);
        }
        self.end(machine, batch);
    }

    /// Whether its runs take the next tick together.
    #[inline]
    fn goes_on(&mut self, machine: &Machine, plan: &Plan, batch: &Batch) -> bool {
        self.next.len() > 0 && self.is_economical(batch) && self.may_tick(machine, plan)
    }

    fn end(self, machine: &mut Machine, batch: &mut Batch) {
        let Self { system, runs, origins, mut next, next_tick, mut outputs, .. } = self;
        outputs.sort();
        if next.len() > 0 {
            next.sort();
            next.retag(|tag| origins.run(tag));
            batch.parts.push(Part::Spill(Spill::new(machine, system, next_tick, next, Piece { runs, outputs })));
        } else if !runs.is_empty() {
            batch.parts.push(Part::Finished(Piece { runs, outputs }));
        }
    }

    /// Whether the next tick is neither too narrow to save time, nor so wide that it wastes memory.
    fn is_economical(&mut self, batch: &Batch) -> bool {
        self.loss = (self.loss + LANE_COST * self.next.lanes().len()).saturating_sub(self.next.len());
        self.loss <= SPILL_COST + self.outputs.len()
            && (self.runs.len() == 1 || self.width() + batch.width() <= WIDTH_MAX)
    }

    fn may_tick(&self, machine: &Machine, plan: &Plan) -> bool {
        let limits = machine.system.0.limits;
        let fits =
            |list: &List, origins| list.len() <= limits.signals_max || self.widest(list, origins) <= limits.signals_max;
        self.next_tick <= limits.ticks_max
            && fits(&self.next, &self.origins)
            && fits(&self.outputs, &Origins(None))
            && plan.allows(self.system, self.next.lanes().iter().map(|lane| lane.contact))
    }

    /// The most signals that one run has in a list.
    #[cold]
    fn widest(&self, list: &List, origins: &Origins) -> usize {
        let mut counts = vec![0; self.runs.len()];
        for tag in list.lanes().iter().flat_map(|lane| &lane.tags) {
            counts[(origins.run(*tag) - self.runs.start) as usize] += 1;
        }
        counts.into_iter().max().unwrap_or(0)
    }

    /// Makes sure that each lane is in order, and that the tags will tell the order of the next tick.
    fn restore_order(&mut self, machine: &Machine) {
        let forks = |lane: &Lane| machine.system.0.plan.step(self.system, lane.contact).is_some_and(|step| step.forks);
        if self.has_ties && !matches!(self.next.lanes(), [only] if !forks(only)) {
            self.origins = Origins(Some(self.next.renumber().into_iter().map(|old| self.origins.run(old)).collect()));
            self.has_ties = false;
        }
        self.next.sort_lanes();
    }

    /// Makes a job of each lane, or adds it to the outputs.
    fn begin_tick(&mut self, machine: &mut Machine) {
        let mut leaving = List::default();
        for lane in self.next.drain() {
            let Some(step) = machine.system.0.plan.step(self.system, lane.contact) else {
                // The outputs of an inner system count where they are read.
                if self.system == ROOT {
                    machine.count_lane(&lane);
                }
                leaving.push(machine, lane);
                continue;
            };
            self.has_ties |= step.multiplies;
            if let Some(inner) = step.enters {
                self.jobs.stack.push(Job::Enter(lane, inner));
            } else {
                machine.count_lane(&lane);
                let links = 0..machine.system.0.junctions[lane.contact as usize].links.len();
                self.jobs.stack.push(Job::Fire(lane, links));
            }
        }
        self.next_tick += 1;
        if leaving.len() > 0 {
            leaving.sort();
            leaving.retag(|tag| self.origins.run(tag));
            self.outputs.append(machine, leaving);
        }
    }

    /// Does all jobs. Later runs may be left to the batch on the way.
    fn finish_tick(&mut self, machine: &mut Machine, batch: &mut Batch) {
        while !self.jobs.stack.is_empty() {
            // Such a run ends after this tick, and its error depends only on its first signals.
            let is_doomed = self.made_for_first > machine.system.0.limits.signals_max;
            let wanted_from = if is_doomed { self.origins.first_tag(self.runs.start + 1) } else { 0 };
            let before = self.next.len();
            match self.jobs.work(machine, wanted_from, &mut self.next) {
                None | Some(Outcome::Done) => {}
                Some(Outcome::Paused(tag)) if self.origins.run(tag) == self.runs.start => {
                    self.made_for_first += self.next.len() - before;
                    continue;
                }
                Some(Outcome::Paused(tag)) => {
                    batch.parts.push(Part::Wave(self.split_off(machine, self.origins.run(tag))))
                }
                Some(Outcome::Panicked(tag, payload)) => {
                    let run = self.origins.run(tag);
                    batch
                        .parts
                        .extend([Part::Wave(self.split_off(machine, run + 1)), Part::Panicked(Panic { run, payload })]);
                    drop(self.split_off(machine, run));
                }
            }
            self.made_for_first = 0;
        }
    }

    /// Takes out this run and the later ones.
    fn split_off(&mut self, machine: &mut Machine, run: u32) -> Self {
        let tag = self.origins.first_tag(run);
        let runs = run..self.runs.end;
        self.runs.end = run;
        Self {
            runs,
            origins: self.origins.clone(),
            jobs: self.jobs.split_off(machine, tag),
            made_for_first: 0,
            next: self.next.split_off(machine, tag),
            outputs: self.outputs.split_off(machine, run),
            ..*self
        }
    }
}
