//! The one implementation of the rules in `docs/internals/grid-semantics.md`. Every runner drives it.
//!
//! A [`Machine`] has the slots and links of one thread. A [`Run`] is all that comes of one input signal. A run can be
//! paused before any link, so runners can overlap runs. They decide when through [`Surroundings`], and keep the results
//! of the reference runner by one rule: a run does not touch what an earlier run [may still touch](crate::reach::Reach).
//! A [`Batch`] takes many runs through their ticks together, as far as that rule allows.

mod batch;
mod lanes;
mod pipeline;
mod run;
#[cfg(feature = "actors")]
mod stage;

use std::sync::Arc;

#[cfg(feature = "hosts")]
pub(crate) use self::batch::BATCH_LEN;
pub(crate) use self::batch::{BATCH_LEN_MIN, Batch};
#[cfg(feature = "hosts")]
pub(crate) use self::batch::{List, Piece, Row};
pub(crate) use self::pipeline::Pipeline;
pub(crate) use self::run::{Alone, Progress, Run, Surroundings};
#[cfg(feature = "hosts")]
pub(crate) use self::stage::Outgoing;
#[cfg(feature = "actors")]
pub(crate) use self::stage::{Call, Stage, TURN};
use crate::lane::{IsLate, Lane};
use crate::link::{AnyState, Link, Wiring};
use crate::picture::Watermark;
use crate::signals::Signals;
use crate::slots::{AnySlots, Owner, Signal};
use crate::system::StaticSystem;

pub(crate) struct Machine {
    system: StaticSystem,
    pub(crate) owner: Owner,
    pub(crate) slots: Vec<Arc<dyn AnySlots>>,
    links: Vec<Box<dyn Link>>,
    states: Vec<AnyState>,
    /// For each contact, how many signals it has had.
    counts: Vec<u64>,
    /// How many of those were in lanes.
    batched: u64,
    /// Empty lanes by contact, and a finished run. Batches use their allocations again.
    spare_lanes: Vec<Vec<Lane>>,
    spare_run: Run,
    /// Once this returns true, batches go on in small pieces, so that their owner can stop soon.
    pub(crate) is_late: Option<Box<IsLate>>,
    /// Why results were dropped that must not be lost. A subsystem then stops before that has any effect.
    #[cfg(feature = "hosts")]
    pub(crate) overflow: Option<String>,
}

impl Machine {
    /// Machines that are given the same `states` share them.
    pub(crate) fn new(system: &StaticSystem, states: &[AnyState]) -> Self {
        let owner = Owner::new();
        let schema = system.schema();
        let code = &system.0.code;
        let slots: Vec<_> = code.contacts.iter().enumerate().map(|(contact, (_, new))| new(&owner, contact)).collect();
        let links = schema.links.iter().zip(&code.links);
        let links = links.map(|(link, new)| new(&Wiring { schema, link, slots: &slots, states })).collect();
        let (counts, spare_lanes) = slots.iter().map(|_| (0, Vec::new())).unzip();
        Self {
            system: system.clone(),
            owner,
            counts,
            batched: 0,
            spare_lanes,
            spare_run: Run::default(),
            is_late: None,
            #[cfg(feature = "hosts")]
            overflow: None,
            states: states.to_vec(),
            slots,
            links,
        }
    }

    pub(crate) fn system(&self) -> &StaticSystem {
        &self.system
    }

    pub(crate) fn counts(&self) -> &[u64] {
        &self.counts
    }

    /// The watermarks in the systems that it runs, by the paths of their states.
    pub(crate) fn watermarks(&self, runs: impl Fn(usize) -> bool) -> impl Iterator<Item = (String, Watermark)> {
        self.system.0.code.gauges.iter().filter_map(move |(position, read)| {
            let state = &self.system.schema().states[*position];
            runs(state.system).then(|| (state.path.clone(), read(&self.states[*position])))
        })
    }

    pub(crate) fn batched(&self) -> u64 {
        self.batched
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

    /// The value of a signal as `Debug` prints it.
    pub(crate) fn show(&self, signal: Signal) -> String {
        self.slots[signal.contact as usize].show(&self.owner, signal.slot)
    }
}
