//! What a machine does with [lanes](Lane).

use std::any::Any;
use std::panic::{self, AssertUnwindSafe};

use super::Machine;
use crate::lane::{Lane, Quota};

/// How many empty lanes a contact keeps: one each for this tick, the next, and the runs that wait.
const SPARES_MAX: usize = 3;

/// A batch with more signals than this takes no further tick with several runs.
pub(super) const WIDTH_MAX: usize = 1 << 15;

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
        self.count_batched(lane.contact, lane.len());
    }

    #[inline]
    pub(super) fn count_batched(&mut self, contact: u32, signals: usize) {
        self.counts[contact as usize] += signals as u64;
        self.batched += signals as u64;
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
}
