//! What a machine does with [lanes](Lane).

use std::any::Any;
use std::panic::{self, AssertUnwindSafe};
use std::slice;

use super::Machine;
use super::batch::{BATCH_LEN, WIDTH_MAX};
use crate::link::Quota;
use crate::link::lane::Lane;
use crate::signals::Signals;

/// How many empty lanes a contact keeps: one each for this tick, the next, and the runs that wait.
const SPARES_MAX: usize = 3;

/// What a link has panicked with.
pub(crate) type Payload = Box<dyn Any + Send>;

impl Machine {
    /// An empty lane.
    #[inline]
    pub(crate) fn lane(&mut self, contact: u32) -> Lane {
        self.spare_lanes[contact as usize].pop().unwrap_or_else(|| self.slots[contact as usize].new_lane())
    }

    /// Keeps the allocations of an empty lane.
    #[inline]
    pub(super) fn recycle(&mut self, lane: Lane) {
        debug_assert!(lane.is_empty());
        let spares = &mut self.spare_lanes[lane.contact as usize];
        if spares.len() < SPARES_MAX && lane.tags.capacity() <= WIDTH_MAX {
            spares.push(lane);
        }
    }

    /// The next `count` values that were loaded for a contact, with tags from 0.
    pub(crate) fn admit_lane(&mut self, contact: u32, count: usize) -> Lane {
        let mut lane = self.lane(contact);
        self.slots[contact as usize].admit_lane(&mut self.owner, count, &mut lane);
        lane.tags.extend(0..count as u32);
        lane
    }

    /// Keeps the values of a lane for [`unload`](Self::unload).
    pub(super) fn gather_lane(&mut self, mut lane: Lane) {
        self.slots[lane.contact as usize].gather_lane(&mut self.owner, &mut lane);
        lane.tags.clear();
        self.recycle(lane);
    }

    /// Takes the signals with this tag or a higher one out of a sorted lane.
    pub(super) fn split_lane(&mut self, lane: &mut Lane, tag: u32) -> Lane {
        let mut later = self.lane(lane.contact);
        lane.move_to(lane.tags.partition_point(|it| *it < tag), &mut later);
        later
    }

    #[inline]
    pub(super) fn count_lane(&mut self, lane: &Lane) {
        self.counts[lane.contact as usize] += lane.len() as u64;
        self.batched += lane.len() as u64;
    }

    /// See [`Link::fire_lane`](crate::link::Link::fire_lane). A panic comes with the tag of its signal.
    #[inline]
    pub(super) fn fire_lane(
        &self,
        link: usize,
        from: &mut Lane,
        to: &mut [Lane],
        quota: &Quota<'_>,
    ) -> Result<(), (u32, Payload)> {
        let outcome = panic::catch_unwind(AssertUnwindSafe(|| self.links[link].fire_lane(from, to, quota)));
        let last = from.finish_reading(to.first_mut());
        outcome.map_err(|payload| (last.expect("a link panics only on a signal"), payload))
    }

    /// Sends the next `count` loaded values through a [pipeline](crate::StaticSystem::pipeline), and gathers what comes
    /// out. A [`Batch`](super::Batch) would do the same, but this has nothing to check, so it pays even for one value.
    pub(crate) fn pour(&mut self, pipeline: &mut Pipeline, mut count: usize, list: &mut Signals) {
        let Pipeline { links, lanes } = pipeline;
        while count > 0 {
            let len = count.min(BATCH_LEN);
            count -= len;
            let (mut from, others) = lanes.split_first_mut().expect("a pipeline has an input");
            self.slots[from.contact as usize].admit_lane(&mut self.owner, len, from);
            from.tags.resize(len, 0);
            let mut earliest_panic = None;
            for (link, to) in links.iter().zip(others) {
                self.count_lane(from);
                // The values before a panic go on, because one of them may panic too.
                if let Err((_, payload)) = self.fire_lane(*link, from, slice::from_mut(to), &Quota::UNLIMITED) {
                    earliest_panic = Some(payload);
                }
                from = to;
            }
            if let Some(payload) = earliest_panic {
                panic::resume_unwind(payload);
            }
            self.count_lane(from);
            list.note(from.contact, from.len());
            let output = &self.slots[from.contact as usize];
            // If the rest is like this batch, the outputs need not be copied again as they grow.
            output.reserve_batch(&mut self.owner, from.len() * (1 + count.div_ceil(BATCH_LEN)));
            output.gather_lane(&mut self.owner, from);
            from.tags.clear();
        }
    }

    /// The pipeline that begins at this input, if there is one.
    pub(crate) fn pipeline(&self, input: usize) -> Option<Pipeline> {
        let links = self.system.pipeline(input)?;
        let contacts = [input].into_iter().chain(links.iter().map(|link| self.system.schema().links[*link].to[0]));
        Some(Pipeline { lanes: contacts.map(|contact| self.slots[contact].new_lane()).collect(), links })
    }
}

/// Links in a line, and an empty lane for each contact on it.
pub(crate) struct Pipeline {
    links: Vec<usize>,
    lanes: Vec<Lane>,
}
