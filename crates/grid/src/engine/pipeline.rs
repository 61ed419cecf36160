//! Lists that go through a [pipeline](crate::StaticSystem::pipeline) link by link.
//!
//! A [`Batch`](super::Batch) would give the same results. But a line keeps the order by itself, and no run in it can
//! exceed a limit. So it needs neither tags nor checks, and pays even for one value.

use std::panic::{self, AssertUnwindSafe};

use super::Machine;
use crate::lane::Lane;
use crate::signals::Signals;

/// How many values go together. Small ones stay in the first-level cache.
const CHUNK_LEN: usize = 256;

/// Links in a line, and an empty lane for each contact on it.
pub(crate) struct Pipeline {
    links: Vec<usize>,
    lanes: Vec<Lane>,
}

impl Pipeline {
    /// The one that begins at this input, if there is one.
    pub(crate) fn new(machine: &Machine, input: usize) -> Option<Self> {
        let links = machine.system.pipeline(input)?;
        let contacts = [input].into_iter().chain(links.iter().map(|link| machine.system.schema().links[*link].to[0]));
        Some(Self { lanes: contacts.map(|contact| machine.slots[contact].new_lane()).collect(), links })
    }

    /// Runs the next `count` values that were loaded for its input, and [gathers](Machine::gather) what comes out.
    pub(crate) fn run(&mut self, machine: &mut Machine, mut count: usize, outputs: &mut Signals) {
        while let len @ 1.. = count.min(CHUNK_LEN) {
            count -= len;
            let end = self.pour(machine, len);
            let slots = &machine.slots[end.contact as usize];
            let made = end.values_len();
            outputs.note(end.contact, made);
            // If the rest is like this chunk, the outputs need not be copied again as they grow.
            slots.reserve_batch(&mut machine.owner, made * (1 + count.div_ceil(CHUNK_LEN)));
            slots.gather_lane(&mut machine.owner, end);
        }
    }

    /// Takes one chunk to the last lane.
    fn pour(&mut self, machine: &mut Machine, len: usize) -> &mut Lane {
        let (mut from, others) = self.lanes.split_first_mut().expect("a pipeline has an input");
        machine.slots[from.contact as usize].admit_lane(&mut machine.owner, len, from);
        machine.count_batched(from.contact, len);
        let mut earliest_panic = None;
        for (link, to) in self.links.iter().zip(others) {
            // The values before a panic go on, because one of them may panic too.
            if let Err(payload) = panic::catch_unwind(AssertUnwindSafe(|| machine.links[*link].pour(from, to))) {
                earliest_panic = Some(payload);
            }
            machine.count_batched(to.contact, to.values_len());
            from = to;
        }
        earliest_panic.map_or(from, |payload| panic::resume_unwind(payload))
    }
}
