//! The one implementation of the rules in `docs/internals/grid-semantics.md`. Every runner drives it.
//!
//! A [`Machine`] has the slots and links of one thread. A [`Run`] is all that comes of one input signal. A run can be
//! paused before any link, so runners can overlap runs. They decide when through [`Surroundings`], and keep the results
//! of the reference runner by one rule: a run does not touch what an earlier run [may still touch](Reach).

mod reach;
mod run;
#[cfg(feature = "actors")]
mod stage;

use std::sync::Arc;

pub(crate) use self::reach::{Reach, Resources};
pub(crate) use self::run::{Alone, Progress, Run, Surroundings};
#[cfg(feature = "actors")]
pub(crate) use self::stage::{Call, Stage, TURN};
use crate::link::{AnyState, Link, Wiring};
use crate::signals::Signals;
use crate::slots::{AnySlots, Owner, Signal};
use crate::system::StaticSystem;

/// How many values go through a pipeline together. With small ones, all its batches fit into the first-level cache.
const BATCH_LEN: usize = 256;

pub(crate) struct Machine {
    system: StaticSystem,
    pub(crate) owner: Owner,
    pub(crate) slots: Vec<Arc<dyn AnySlots>>,
    links: Vec<Box<dyn Link>>,
    /// For each contact, how many signals it has had.
    counts: Vec<u64>,
}

impl Machine {
    /// Machines that are given the same `states` share them.
    pub(crate) fn new(system: &StaticSystem, states: &[AnyState]) -> Self {
        let (owner, schema, code) = (Owner::new(), system.schema(), &system.0.code);
        let slots: Vec<_> = code.contacts.iter().enumerate().map(|(contact, (_, new))| new(&owner, contact)).collect();
        let links = schema.links.iter().zip(&code.links);
        let links = links.map(|(link, new)| new(&Wiring { schema, link, slots: &slots, states })).collect();
        Self { system: system.clone(), owner, counts: vec![0; slots.len()], slots, links }
    }

    pub(crate) fn system(&self) -> &StaticSystem {
        &self.system
    }

    pub(crate) fn counts(&self) -> &[u64] {
        &self.counts
    }

    /// Takes the values of a list. Returns its order, in which they must all be admitted before the next list comes.
    pub(crate) fn load(&mut self, signals: Signals) -> Vec<(u32, usize)> {
        for (contact, column) in signals.columns {
            self.slots[contact as usize].load(&mut self.owner, column);
        }
        signals.order
    }

    /// Makes a signal of the next value that was loaded for a contact.
    pub(crate) fn admit(&mut self, contact: u32) -> Signal {
        self.slots[contact as usize].admit(&mut self.owner)
    }

    /// Like [`admit`](Self::admit), but the signal is one of a different machine for the same system.
    pub(crate) fn admit_to(&mut self, contact: u32, other: &mut Self) -> Signal {
        let slot = self.admit(contact).slot;
        self.slots[contact as usize].move_to(&mut self.owner, slot, &*other.slots[contact as usize], &mut other.owner)
    }

    /// Adds its counts to those of a different machine for the same system, and begins again at zero.
    pub(crate) fn move_counts(&mut self, other: &mut Self) {
        other.counts.iter_mut().zip(&mut self.counts).for_each(|(total, count)| *total += std::mem::take(count));
    }

    /// Adds a signal to a list. Its value stays here until [`unload`](Self::unload), so only one list can be made at a
    /// time.
    pub(crate) fn gather(&mut self, signal: Signal, list: &mut Signals) {
        self.slots[signal.contact as usize].gather(&mut self.owner, signal.slot);
        list.note(signal.contact, 1);
    }

    /// Completes a list with its values.
    pub(crate) fn unload(&mut self, mut list: Signals) -> Signals {
        for &(contact, _) in &list.order {
            if list.columns.iter().all(|(it, _)| *it != contact) {
                list.columns.push((contact, self.slots[contact as usize].unload(&mut self.owner)));
            }
        }
        list
    }

    /// Sends the next `count` loaded values through a [pipeline](StaticSystem::pipeline), and gathers what comes out.
    pub(crate) fn pour(&mut self, pipeline: &[usize], mut count: usize, list: &mut Signals) {
        while count > 0 {
            let (output, made) = self.send_batch(pipeline, &mut count);
            // If the rest is like this batch, the outputs need not be copied again as they grow.
            self.slots[output as usize].reserve_batch(&mut self.owner, made * count.div_ceil(BATCH_LEN));
            self.counts[output as usize] += made as u64;
            list.note(output, made);
        }
    }

    /// Sends some of the next `count` loaded values through a [head](StaticSystem::head), and takes them off `count`.
    /// Returns the contact at its end, and how many values must now be [admitted](Self::admit) there.
    pub(crate) fn pour_ahead(&mut self, head: &[usize], count: &mut usize) -> (u32, usize) {
        let (end, made) = self.send_batch(head, count);
        self.slots[end as usize].load_batch(&mut self.owner);
        (end, made)
    }

    /// Returns the contact at the end of the line, and by how many values its batch has grown.
    fn send_batch(&mut self, line: &[usize], count: &mut usize) -> (u32, usize) {
        let (links, len) = (&self.system.schema().links, BATCH_LEN.min(*count));
        let (input, end) = (links[line[0]].from, links[line[line.len() - 1]].to[0]);
        let before = self.slots[end].batch_len(&self.owner);
        self.slots[input].admit_batch(&mut self.owner, len);
        *count -= len;
        for &link in line {
            self.counts[links[link].from] += self.slots[links[link].from].batch_len(&self.owner) as u64;
            self.links[link].fire_batch(&mut self.owner);
        }
        (end as u32, self.slots[end].batch_len(&self.owner) - before)
    }

    /// The value of a signal as `Debug` prints it.
    pub(crate) fn show(&self, signal: Signal) -> String {
        self.slots[signal.contact as usize].show(&self.owner, signal.slot)
    }
}
