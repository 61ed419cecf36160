//! A wave among the runs of a [stage](crate::engine::Stage). It waits for earlier runs, and for detached systems.
//!
//! A lane for a detached system becomes a [row](super::rows) of calls, as the last work of its tick. The tags put the
//! answers in their places, whenever they come.

use std::mem;

use super::Wave;
use super::rows::Rows;
use crate::engine::batch::job::Job;
use crate::engine::batch::{Batch, Part, Piece};
use crate::engine::lanes::Payload;
use crate::engine::{Machine, Run};
use crate::lane::Lane;
use crate::reach::{Reach, Resources};
use crate::system::Plan;

pub(in crate::engine) struct StagedWave {
    wave: Wave,
    /// What the jobs of its tick may touch, and lead to.
    tick_reach: Resources,
    /// The calls that end its tick, each lane with its system.
    unsent: Vec<(Lane, usize)>,
    /// The numbers of those rows, once they are sent.
    awaited: Vec<u32>,
}

/// What a wave has to know about its stage.
pub(in crate::engine) struct Context<'a> {
    /// `None` if all runs must go on one by one.
    pub(in crate::engine) plan: Option<&'a Plan>,
    pub(in crate::engine) reach: &'a Reach,
    pub(in crate::engine) rows: &'a mut Rows,
    pub(in crate::engine) spare: &'a mut Vec<Run>,
}

/// What has become of some runs of a wave.
pub(in crate::engine) enum Fragment {
    Wave(Box<StagedWave>),
    /// It goes on by itself.
    Run(Run),
    /// With the ticks of the longest run.
    Finished(Piece, usize),
    Panicked(Payload),
}

impl StagedWave {
    /// The tags of `inputs` must count from 0.
    pub(in crate::engine) fn new(machine: &mut Machine, system: usize, inputs: Lane) -> Box<Self> {
        Self::around(Wave::new(machine, system, inputs))
    }

    fn around(wave: Wave) -> Box<Self> {
        Box::new(Self { wave, tick_reach: 0, unsent: Vec::new(), awaited: Vec::new() })
    }

    /// How many runs it has.
    pub(in crate::engine) fn len(&self) -> usize {
        self.wave.runs.len()
    }

    /// Whether it was split off in the middle of a tick.
    pub(in crate::engine) fn has_jobs(&self) -> bool {
        !self.wave.jobs.stack.is_empty() || !self.unsent.is_empty()
    }

    fn contacts(&self) -> impl Iterator<Item = u32> {
        self.wave.next.lanes().iter().map(|lane| lane.contact)
    }

    /// All that it may still touch.
    pub(in crate::engine) fn reach(&self, reach: &Reach, rows: &Rows) -> Resources {
        let answers = self.awaited.iter().map(|row| reach.of_answer(rows.input(*row)));
        self.contacts()
            .map(|contact| reach.of_contact(contact))
            .chain(answers)
            .fold(self.tick_reach, |all, it| all | it)
    }

    /// Whether it can take a [step](Self::step), while earlier runs may still touch `blocked`.
    pub(in crate::engine) fn is_ready(&self, plan: &Plan, rows: &Rows, blocked: Resources, is_oldest: bool) -> bool {
        if self.awaited.is_empty() {
            return self.has_jobs() || plan.uses(self.wave.system, self.contacts()) & blocked == 0;
        }
        // The oldest must not hold outputs back: the next answer may never come.
        let answered = (self.first_unanswered(rows) - self.wave.runs.start) as usize;
        answered >= if is_oldest { 1 } else { self.len().div_ceil(2) }
    }

    /// The first run that lacks an answer, or the end of its runs.
    fn first_unanswered(&self, rows: &Rows) -> u32 {
        let tag = self.awaited.iter().filter_map(|row| rows.first_unanswered(*row)).min();
        tag.map_or(self.wave.runs.end, |tag| self.wave.origins.run(tag))
    }

    /// Takes answers or a tick, or ends. Returns its runs in their order, up to the first that has panicked at least.
    pub(in crate::engine) fn step(mut self: Box<Self>, machine: &mut Machine, context: Context<'_>) -> Vec<Fragment> {
        if !self.awaited.is_empty() {
            return self.take_answers(machine, context.rows);
        }
        if !self.has_jobs() {
            match context.plan.filter(|plan| self.wave.goes_on(machine, plan, &Batch::default())) {
                Some(plan) => self.begin_tick(machine, plan, &context),
                None => return self.end(machine, context.spare),
            }
        }
        self.finish_tick(machine, context.rows)
    }

    fn begin_tick(&mut self, machine: &mut Machine, plan: &Plan, context: &Context<'_>) {
        self.tick_reach = self.reach(context.reach, context.rows);
        self.wave.restore_order(machine);
        // Whether a call multiplies is known when its answer is.
        let multiplies = |contact| plan.step(self.wave.system, contact).is_some_and(|step| step.multiplies);
        let has_ties = self.wave.has_ties || self.contacts().any(multiplies);
        self.wave.begin_tick(machine);
        self.wave.has_ties = has_ties;
        for job in mem::take(&mut self.wave.jobs.stack) {
            match job {
                Job::Enter(lane, inner) if context.reach.used_by_call(inner) != 0 => self.unsent.push((lane, inner)),
                job => self.wave.jobs.stack.push(job),
            }
        }
    }

    fn finish_tick(mut self: Box<Self>, machine: &mut Machine, rows: &mut Rows) -> Vec<Fragment> {
        let mut later = Batch::default();
        let mut fragments = Vec::new();
        self.wave.finish_tick(machine, &mut later);
        for part in later.parts {
            fragments.push(match part {
                Part::Wave(wave) => {
                    let mut rest = Self::around(wave);
                    (rest.tick_reach, rest.unsent) =
                        (self.tick_reach, self.split_unsent(machine, rest.wave.runs.start));
                    Fragment::Wave(rest)
                }
                Part::Panicked(panic) => {
                    self.split_unsent(machine, panic.run);
                    Fragment::Panicked(panic.payload)
                }
                Part::Spill(_) | Part::Finished(_) => unreachable!("a tick only splits a wave"),
            });
        }
        self.awaited.extend(self.unsent.drain(..).map(|(lane, system)| rows.call(system, lane, &self.wave.origins)));
        self.tick_reach = 0;
        fragments.extend((self.len() > 0).then_some(Fragment::Wave(self)));
        fragments.reverse();
        fragments
    }

    /// Takes out the calls of this run and the later ones.
    fn split_unsent(&mut self, machine: &mut Machine, run: u32) -> Vec<(Lane, usize)> {
        let tag = self.wave.origins.first_tag(run);
        let later = self.unsent.iter_mut().map(|(lane, system)| (machine.split_lane(lane, tag), *system));
        let later = later.filter(|(lane, _)| !lane.is_empty()).collect();
        self.unsent.retain(|(lane, _)| !lane.is_empty());
        later
    }

    /// Lets the runs before the first missing answer go on. The others keep the rows.
    fn take_answers(mut self: Box<Self>, machine: &mut Machine, rows: &mut Rows) -> Vec<Fragment> {
        let run = self.first_unanswered(rows);
        let awaited = mem::take(&mut self.awaited);
        let mut rest = (run < self.wave.runs.end).then(|| Self::around(self.wave.split_off(machine, run)));
        for &row in &awaited {
            self.wave.has_ties |= rows.has_ties(row);
            let answers = match rest {
                Some(_) => rows.take_before(machine, row, self.wave.origins.first_tag(run)),
                None => rows.end(row),
            };
            self.wave.next.append(machine, answers);
        }
        if let Some(rest) = &mut rest {
            rest.awaited = awaited;
        }
        [self].into_iter().chain(rest).map(Fragment::Wave).collect()
    }

    fn end(self, machine: &mut Machine, spare: &mut Vec<Run>) -> Vec<Fragment> {
        let ticks = self.wave.next_tick;
        let mut ended = Batch::default();
        self.wave.end(machine, &mut ended);
        match ended.parts.pop() {
            Some(Part::Finished(piece)) => vec![Fragment::Finished(piece, ticks)],
            Some(Part::Spill(spill)) => spill.into_runs(spare).map(Fragment::Run).collect(),
            _ => unreachable!("a wave with runs finishes or spills"),
        }
    }
}
