//! One start of a subsystem: a stage, with a channel to its caller and one to each of its callees. It is pure.
//!
//! A subsystem is deterministic, and has one caller. So the same calls lead to the same answers and to the same calls
//! of its own, with the same numbers. That is all that recovery needs: it starts from an [`Image`], its caller sends
//! the calls since then again, and both neighbours skip what they have already.

mod moves;
mod poison;
mod recovery;
mod replay;
mod sampling;
mod saves;
mod sessions;
#[cfg(test)]
mod tests;
mod turn;

use std::collections::BTreeSet;
use std::iter::once;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use self::poison::Poison;
use self::recovery::Recovery;
use self::sampling::Sampling;
use self::saves::Saves;
pub(super) use self::saves::Snapshot;
use super::callee::Callee;
use super::caller::Caller;
use super::channel::{Channel, Ledger, Outbox};
use super::image::{Image, States};
use super::items::Items;
use super::layers::Baseline;
use super::messages::{FEEDERS, FEEDERS_SERIES, GATEWAY, Generation, Open, Route, SessionId};
use super::readings::Reading;
use super::restore::{accept, restore};
#[cfg(feature = "sabotage")]
use super::sabotage::Sabotage;
use super::samples::Samples;
use crate::deployment::{BuildId, Discards, Layout, shape};
use crate::engine::{Machine, Stage};
use crate::system::StaticSystem;

pub(super) struct Part {
    layout: Arc<Layout>,
    subsystem: usize,
    generation: Generation,
    /// The [`shape`] of the subsystem in the build that has made its last calls, and in this build.
    shape: u64,
    own_shape: u64,
    states: States,
    baseline: Baseline,
    stage: Stage,
    items: Items,
    upstream: Channel,
    /// The highest session that a caller has asked for.
    newest_session: SessionId,
    /// That request, until it is answered.
    opening: Option<(Route, Open)>,
    /// The newest start of the caller that this subsystem has let in, and the one that its router points to.
    last_caller: Generation,
    routed_caller: Generation,
    callees: Vec<Callee>,
    /// The callees of earlier builds whose states were discarded, until their snapshots are.
    discarded_callees: BTreeSet<String>,
    samples: Samples,
    samplings: Vec<Sampling>,
    /// How many runs may be under way, by the size and the speed of the last ones.
    runs_max: usize,
    /// How many of them may begin as one wave, by the speed of the last ones.
    wave_len_max: usize,
    /// Whether its links and callees allow waves.
    suits_waves: bool,
    /// Whether the last turn has ended before its work did.
    is_cut_short: bool,
    saves: Saves,
    poison: Poison,
    recovery: Recovery,
    /// It has no states and no callees.
    is_plain_function: bool,
    /// For how many more ticks no image is taken, because a state could not be encoded.
    pause_ticks: u32,
    is_leaving: bool,
    outbox: Outbox,
}

impl Part {
    /// The error is for a stored state that would be lost.
    pub(super) fn new(
        (system, layout): (&StaticSystem, Arc<Layout>),
        (subsystem, instance): (usize, &str),
        generation: Generation,
        image: Option<Image>,
        discards: &Discards,
    ) -> Result<Self, String> {
        let schema = layout.schema();
        let own_shape = shape(&layout, subsystem);
        let mut image = image.unwrap_or_else(|| Image::new(generation, own_shape));
        let (states, baseline, outcomes) = restore(&mut image, (system, &layout), subsystem, discards);
        accept(&outcomes)?;
        let machine = Machine::new(system, &states.values);
        let callee = |callee: usize| {
            let theirs = layout.path(callee);
            let ledger = image.downstream.remove(theirs).unwrap_or_else(|| Ledger::new((generation, 0)));
            let channel =
                Channel::new(schema, ledger, [instance, theirs], &layout.inputs(callee), &layout.outputs(callee));
            Callee::new(callee, channel, generation)
        };
        let callees = layout.callees(subsystem).map(callee).collect();
        let outside = if image.upstream.lineage.1 == FEEDERS_SERIES { FEEDERS } else { GATEWAY };
        let ends = [instance, layout.caller(subsystem).map_or(outside, |caller| layout.path(caller))];
        let is_plain_function = layout.states(subsystem).chain(layout.callees(subsystem)).next().is_none();
        Ok(Self {
            upstream: Channel::new(schema, image.upstream, ends, &layout.outputs(subsystem), &layout.inputs(subsystem)),
            items: Items::new(&machine),
            stage: Stage::new(machine, subsystem, &layout.subsystems),
            poison: Poison::default(),
            recovery: Recovery::new(image.author, BuildId::of(schema), image.is_recovering),
            is_plain_function,
            suits_waves: turn::suits_waves(system, &layout, subsystem),
            samplings: Sampling::all(&layout, subsystem, |input| system.0.code.codecs.group_keys.contains_key(&input)),
            samples: image.samples,
            discarded_callees: image.discarded_callees,
            layout,
            subsystem,
            generation,
            shape: image.shape,
            own_shape,
            states,
            baseline,
            callees,
            newest_session: SessionId::default(),
            opening: None,
            last_caller: image.caller,
            routed_caller: Generation::default(),
            saves: Saves { is_uncovered: image.needs_storing, is_required: image.needs_storing, ..Saves::default() },
            runs_max: 1,
            wave_len_max: 1,
            is_cut_short: false,
            pause_ticks: 0,
            is_leaving: false,
            outbox: Outbox::new(),
        })
    }

    /// Whether it has more [`work`](Self::work) even if no frame comes.
    pub(super) fn has_backlog(&self) -> bool {
        if self.is_halted() {
            return false;
        }
        // After a restore, answers are here before their calls are made again.
        self.is_cut_short
            || self.callees.iter().any(Callee::has_answer)
            || (self.upstream.has_item() && self.room() > 0)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.stage.len() == 0
    }

    pub(super) fn reading(&self) -> Reading {
        Reading {
            subsystem: self.subsystem,
            counts: self.stage.machine.counts().to_vec(),
            queue_len: self.stage.len() + self.upstream.items_len(),
            mean_tick_seconds: self.stage.mean_tick_seconds(),
            watermarks: self.stage.machine.watermarks(|it| self.layout.around(it) == self.subsystem).collect(),
            needed_build: self.needed_build(),
        }
    }

    /// Notes how long [`work`](Self::work) has just taken.
    pub(super) fn charge(&mut self, time: Duration) {
        self.stage.charge(time);
    }

    pub(super) fn tick(&mut self) {
        self.saves.ticks += 1;
        self.recovery.ticks = self.recovery.ticks.saturating_add(1);
        self.poison.panic.iter_mut().for_each(|panic| panic.ticks = panic.ticks.saturating_add(1));
        self.pause_ticks = self.pause_ticks.saturating_sub(1);
        self.samplings.iter_mut().for_each(|sampling| sampling.looks = 0);
        self.upstream.announce_release();
        self.callees.iter_mut().flat_map(Callee::callers_mut).for_each(Caller::tick);
    }

    /// Works until there is nothing to do for the stage, or it is late. Returns the frames to send.
    pub(super) fn work(&mut self, is_late: impl Fn() -> bool + Copy + Send + 'static) -> Outbox {
        self.stage.machine.is_late = Some(Box::new(is_late));
        if !self.is_halted() {
            self.keep_digests();
            self.answer_opening();
            self.careful_turn(is_late);
            self.answer_opening();
        }
        self.review_replay();
        if self.is_halted() {
            self.outbox.clear();
            return Outbox::new();
        }
        if self.saves.every_ticks.is_none() {
            self.channels().for_each(|channel| channel.ledger.released = channel.ledger.read);
            self.saves.bytes = 0;
            self.saves.require();
        }
        #[cfg(feature = "sabotage")]
        if Sabotage::ReleasesEarly.is_on() {
            self.channels().for_each(|channel| channel.ledger.released = channel.ledger.read);
        }
        self.upstream.flush(self.progress(), &mut self.outbox);
        for caller in self.callees.iter_mut().flat_map(Callee::callers_mut) {
            caller.channel.is_closing = self.upstream.is_caller_closing();
            caller.channel.is_caller_recovering = self.recovery.is_recovering;
            caller.flush(&mut self.outbox);
        }
        self.bound_recording();
        mem::take(&mut self.outbox)
    }

    fn callers(&self) -> impl Iterator<Item = &Caller> {
        self.callees.iter().flat_map(Callee::callers)
    }

    /// Those that are part of its image.
    fn channels(&mut self) -> impl Iterator<Item = &mut Channel> {
        once(&mut self.upstream).chain(self.callees.iter_mut().filter_map(Callee::lasting_channel))
    }
}
