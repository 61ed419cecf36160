//! What a tick still has to do with one lane. It is done piece by piece, so that a wave can split in between.

use std::mem;
use std::ops::Range;

use super::list::List;
use super::{Batch, PIECE_LEN, Piece};
use crate::engine::Machine;
use crate::engine::lanes::Payload;
use crate::lane::{Lane, Quota};

pub(super) enum Job {
    /// Fire these of its contact's links.
    Fire(Lane, Range<usize>),
    /// Run each signal in this inner system.
    Enter(Lane, usize),
    /// Go on in an inner system. For each run there, this has the tag out here.
    Inside(Batch, Vec<u32>),
}

/// The jobs of a tick.
#[derive(Default)]
pub(super) struct Jobs {
    /// The last is the next.
    pub(super) stack: Vec<Job>,
    /// Empty between pieces. It saves an allocation for each.
    targets: Vec<Lane>,
}

/// How a piece of a job has ended.
pub(super) enum Outcome {
    /// The link or the inner system has had all signals.
    Done,
    /// It will go on at a signal with this tag.
    Paused(u32),
    Panicked(u32, Payload),
}

impl Jobs {
    /// Does a piece of the next job, if there is one. What it makes of tags below `wanted_from` may be dropped.
    #[inline]
    pub(super) fn work(&mut self, machine: &mut Machine, wanted_from: u32, next: &mut List) -> Option<Outcome> {
        let (mut batch, tags) = match self.stack.pop()? {
            Job::Fire(lane, links) => return Some(self.fire(machine, lane, links, wanted_from, next)),
            Job::Enter(mut lane, inner) => {
                let numbers = (0..lane.len() as u32).collect();
                let tags = mem::replace(&mut lane.tags, numbers);
                (Batch::new(machine, inner, lane), tags)
            }
            Job::Inside(batch, tags) => (batch, tags),
        };
        let Piece { runs, mut outputs } = match batch.advance(machine).expect("it has runs left") {
            Ok(piece) => piece,
            Err(panic) => return Some(Outcome::Panicked(tags[panic.run as usize], panic.payload)),
        };
        outputs.retag(|run| tags[run as usize]);
        if wanted_from > 0 {
            outputs = outputs.split_off(machine, wanted_from);
        }
        next.append(machine, outputs);
        let Some(&tag) = tags.get(runs.end as usize) else { return Some(Outcome::Done) };
        self.stack.push(Job::Inside(batch, tags));
        Some(Outcome::Paused(tag))
    }

    #[inline]
    fn fire(
        &mut self,
        machine: &mut Machine,
        mut lane: Lane,
        links: Range<usize>,
        wanted_from: u32,
        next: &mut List,
    ) -> Outcome {
        let first = links.start..links.start + 1;
        if links != first {
            let mut clone = machine.lane(lane.contact);
            if let Err((tag, payload)) = lane.copy_to(&mut clone) {
                self.stack.push(Job::Fire(lane, links));
                return Outcome::Panicked(tag, payload);
            }
            self.stack.push(Job::Fire(mem::replace(&mut lane, clone), first.end..links.end));
        }
        let link = machine.system.0.junctions[lane.contact as usize].links[first.start];
        for position in 0..machine.system.schema().links[link].to.len() {
            self.targets.push(machine.lane(machine.system.schema().links[link].to[position] as u32));
        }
        let signals_max = machine.system.0.limits.signals_max;
        // A pause moves the rest of the lane, so a piece is no shorter than that.
        let quota = Quota {
            piece_len: PIECE_LEN.min(signals_max).max(lane.len()),
            signals_max,
            wanted_from,
            is_late: machine.is_late.as_deref(),
        };
        let fired = machine.fire_lane(link, &mut lane, &mut self.targets, &quota);
        self.targets.drain(..).for_each(|made| next.push(machine, made));
        let outcome = lane.tags.first().map_or(Outcome::Done, |tag| Outcome::Paused(*tag));
        self.keep(machine, lane, |lane| Job::Fire(lane, first));
        fired.map_or_else(|(tag, payload)| Outcome::Panicked(tag, payload), |()| outcome)
    }

    #[inline]
    fn keep(&mut self, machine: &mut Machine, lane: Lane, job: impl FnOnce(Lane) -> Job) {
        if lane.is_empty() { machine.recycle(lane) } else { self.stack.push(job(lane)) }
    }

    /// Takes out the work on this tag and higher ones. A job that has paused must be done with the lower ones.
    pub(super) fn split_off(&mut self, machine: &mut Machine, tag: u32) -> Self {
        let mut later = Self::default();
        for job in mem::take(&mut self.stack) {
            let mut split = |mut lane, job: &dyn Fn(Lane) -> Job| {
                let rest = machine.split_lane(&mut lane, tag);
                self.keep(machine, lane, job);
                later.keep(machine, rest, job);
            };
            match job {
                Job::Fire(lane, links) => split(lane, &|lane| Job::Fire(lane, links.clone())),
                Job::Enter(lane, inner) => split(lane, &|lane| Job::Enter(lane, inner)),
                Job::Inside(..) => later.stack.push(job),
            }
        }
        later
    }

    pub(super) fn width(&self) -> usize {
        let width = |job: &Job| match job {
            Job::Fire(lane, _) | Job::Enter(lane, _) => lane.len(),
            Job::Inside(batch, _) => batch.width(),
        };
        self.stack.iter().map(width).sum()
    }
}
