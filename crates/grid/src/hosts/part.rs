//! One start of a subsystem: a stage, with a channel to its caller and one to each of its callees. It is pure.
//!
//! A subsystem is deterministic, and has one caller. So the same calls lead to the same answers and to the same calls
//! of its own, with the same numbers. That is all that recovery needs: it starts from an [`Image`], its caller sends
//! the calls since then again, and both neighbours skip what they have already.

use std::collections::BTreeMap;
use std::iter::once;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use super::callee::Callee;
use super::caller::Caller;
use super::channel::{Channel, FIRST_ITEM_MAX, Ledger, Outbox};
use super::image::Image;
use super::items::{Items, error_at};
use super::messages::{Body, Frame, GATEWAY, Generation, Lineage, Open, Progress, Route, Routers, SessionId};
use super::readings::Reading;
#[cfg(feature = "sabotage")]
use super::sabotage::Sabotage;
use crate::deployment::{Layout, Place, Spread, shape};
use crate::engine::{Machine, Stage};
use crate::link::AnyState;
use crate::schema::UNHANDLED;
use crate::system::StaticSystem;

/// How many runs may be under way. At a million per second, that covers a round trip of four milliseconds.
const RUNS_MAX: usize = 4_096;

/// How many bytes the runs under way may make, if they are like the last ones. Their number starts at one and doubles.
const RUN_BYTES_MAX: usize = 4 << 20;

/// If links are slow, the runs under way must be done after so many turns. A move and a snapshot wait for them.
const TURNS_MAX: usize = 16;

/// For how many ticks no image is taken after a state could not be encoded. Signals may mend the state meanwhile.
const ENCODING_PAUSE_TICKS: u32 = 10;

/// After so many bytes of calls and answers a snapshot is due. At twice as many, no runs are admitted until it is
/// stored.
const UNSAVED_BYTES_MAX: usize = 8 << 20;

pub(super) struct Part {
    layout: Arc<Layout>,
    subsystem: usize,
    generation: Generation,
    /// The [`shape`] of the subsystem in the build that has made its last calls, and in this build.
    shape: u64,
    own_shape: u64,
    states: Vec<AnyState>,
    stage: Stage,
    items: Items,
    upstream: Channel,
    /// The highest session that a caller has asked for.
    newest_session: SessionId,
    /// That request, until it is answered.
    opening: Option<(Route, Open)>,
    callees: Vec<Callee>,
    /// How many runs may be under way, by the size and the speed of the last ones.
    runs_max: usize,
    /// Whether the last turn has ended before its work did.
    is_cut_short: bool,
    saves: Saves,
    /// What is left of [`ENCODING_PAUSE_TICKS`].
    pause_ticks: u32,
    is_leaving: bool,
    outbox: Outbox,
}

#[derive(Default)]
struct Saves {
    /// How many ticks lie between snapshots; `None` if there are none.
    every_ticks: Option<u64>,
    ticks: u64,
    /// The bytes since the last image, and those before it that are not stored yet.
    bytes: usize,
    bytes_under_way: usize,
    /// What each channel had read in the image that is being stored, by the name of its other end.
    under_way: Option<BTreeMap<String, (Lineage, u64)>>,
    /// No image has been taken since [`require`](Self::require) was called.
    is_uncovered: bool,
    /// None has been stored since. No caller is let in meanwhile.
    is_required: bool,
}

impl Saves {
    /// Notes that the last snapshot and the calls since then would no longer lead to this state.
    fn require(&mut self) {
        (self.is_uncovered, self.is_required) = (true, true);
    }
}

impl Part {
    /// The error is for a state that can't be read.
    pub(super) fn new(
        (system, layout): (&StaticSystem, Arc<Layout>),
        (subsystem, instance): (usize, &str),
        generation: Generation,
        image: Option<Image>,
    ) -> Result<Self, String> {
        let (schema, own_shape) = (layout.schema(), shape(&layout, subsystem));
        let mut image = image.unwrap_or_else(|| Image::new(generation, own_shape));
        let states = image.restore(system, layout.states(subsystem))?;
        let machine = Machine::new(system, &states);
        let callee = |callee: usize| {
            let theirs = layout.path(callee);
            let ledger = image.downstream.remove(theirs).unwrap_or_else(|| Ledger::new((generation, 0)));
            let channel =
                Channel::new(schema, ledger, [instance, theirs], &layout.inputs(callee), &layout.outputs(callee));
            Callee::new(callee, channel, generation)
        };
        let callees = layout.callees(subsystem).map(callee).collect();
        let ends = [instance, layout.caller(subsystem).map_or(GATEWAY, |caller| layout.path(caller))];
        Ok(Self {
            upstream: Channel::new(schema, image.upstream, ends, &layout.outputs(subsystem), &layout.inputs(subsystem)),
            items: Items::new(&machine),
            stage: Stage::new(machine, subsystem, &layout.subsystems),
            layout,
            subsystem,
            generation,
            shape: image.shape,
            own_shape,
            states,
            callees,
            newest_session: SessionId::default(),
            opening: None,
            saves: Saves { is_uncovered: image.needs_storing, is_required: image.needs_storing, ..Saves::default() },
            runs_max: 1,
            is_cut_short: false,
            pause_ticks: 0,
            is_leaving: false,
            outbox: Outbox::new(),
        })
    }

    pub(super) fn configure<'a>(
        &mut self,
        routers: &Routers,
        place_of: impl Fn(&str) -> Option<&'a Place>,
        snapshot_every_ticks: Option<u64>,
    ) {
        for callee in &mut self.callees {
            // The descriptor may have been checked by a host of a different build.
            let place = place_of(self.layout.path(callee.subsystem));
            let place = place.filter(|it| it.hosts.len() > 1 && self.layout.why_single(callee.subsystem).is_none());
            let (instances, spread) = place.map_or((1, Spread::default()), |it| (it.hosts.len(), it.spread));
            // The last snapshot lacks this channel, and a later build may give the callee a state.
            self.saves.is_uncovered |= callee.is_spread() && instances == 1;
            callee.configure(routers, instances, spread);
        }
        self.saves.every_ticks = snapshot_every_ticks;
    }

    /// It takes no more calls, unless its image can't be encoded at present. Returns whether it leaves.
    pub(super) fn leave(&mut self) -> bool {
        self.is_leaving = self.pause_ticks == 0;
        self.is_leaving
    }

    /// Whether it has more [`work`](Self::work) even if no frame comes.
    pub(super) fn has_backlog(&self) -> bool {
        // After a restore, answers are here before their calls are made again.
        self.is_cut_short
            || self.callees.iter().any(Callee::has_answer)
            || (self.upstream.has_item() && self.room() > 0)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.stage.len() == 0
    }

    pub(super) fn reading(&self) -> Reading {
        let (counts, mean_tick_seconds) = (self.stage.machine.counts().to_vec(), self.stage.mean_tick_seconds());
        Reading {
            subsystem: self.subsystem,
            counts,
            queue_len: self.stage.len() + self.upstream.items_len(),
            mean_tick_seconds,
        }
    }

    /// Notes how long [`work`](Self::work) has just taken.
    pub(super) fn charge(&mut self, time: Duration) {
        self.stage.charge(time);
    }

    pub(super) fn tick(&mut self) {
        self.saves.ticks += 1;
        self.pause_ticks = self.pause_ticks.saturating_sub(1);
        self.upstream.announce_release();
        self.callees.iter_mut().flat_map(Callee::callers_mut).for_each(Caller::tick);
    }

    pub(super) fn receive(&mut self, node: String, frame: Frame) {
        let mut callers = self.callees.iter_mut().flat_map(Callee::callers_mut);
        if let Some(caller) = callers.find(|it| it.channel.theirs == frame.from) {
            return caller.receive(frame);
        }
        let (caller, session) = (Route { generation: frame.session.caller, node }, frame.session);
        match frame.body {
            _ if frame.from != self.upstream.theirs || session < self.newest_session => {}
            Body::Open(open) if session > self.newest_session && open.oldest <= FIRST_ITEM_MAX => {
                self.upstream.end_session();
                (self.newest_session, self.opening) = (session, Some((caller, open)));
            }
            Body::Data(data) if self.upstream.is_in(session) && self.upstream.receive(&data) => {
                self.upstream.drop_before(data.released);
            }
            _ => self.outbox.push(self.upstream.frame(&caller, session, Body::Lost)),
        }
    }

    /// Works until there is nothing to do for the stage, or it is late. Returns the frames to send.
    pub(super) fn work(&mut self, is_late: impl Fn() -> bool) -> Outbox {
        self.answer_opening();
        self.turn(is_late);
        self.answer_opening();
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
            caller.flush(&mut self.outbox);
        }
        mem::take(&mut self.outbox)
    }

    /// Takes answers and calls, and runs them.
    fn turn(&mut self, is_late: impl Fn() -> bool) {
        let mut bytes: usize = self.callees.iter_mut().map(|callee| callee.answer(&self.items, &mut self.stage)).sum();
        let mut signals = Vec::new();
        for _ in 0..self.room() {
            if !self.upstream.has_item() {
                break;
            }
            bytes += self.upstream.read(&self.items, &mut self.stage.machine, &mut signals);
            let problem = "a signal has come for an input that this build does not have";
            let unknown = || error_at(&mut self.stage.machine, UNHANDLED as u32, problem.into());
            let signal = signals.drain(..).next().unwrap_or_else(unknown);
            self.stage.admit(signal);
        }
        if bytes == 0 && !self.is_cut_short {
            return;
        }
        #[cfg(feature = "sabotage")]
        let is_late = || is_late() || Sabotage::Hurries.is_on();
        let gone_on = self.stage.work(is_late);
        self.is_cut_short = gone_on.is_some();
        for call in self.stage.take_calls() {
            let callee = self.callees.iter_mut().find(|it| it.subsystem == call.system);
            bytes += callee.expect("only callees are detached").call(&self.items, &mut self.stage.machine, call);
        }
        let before = self.stage.len();
        self.stage.take_finished(|machine, outputs| bytes += self.upstream.write(&self.items, machine, outputs));
        if let finished @ 1.. = before - self.stage.len() {
            // It grows only while it is used, or the first burst after a quiet time would be let in at once.
            let grown = (self.runs_max + finished).min(2 * before).max(self.runs_max);
            self.runs_max = (RUN_BYTES_MAX * finished / bytes).min(grown).clamp(1, RUNS_MAX);
        }
        if let Some(runs) = gone_on {
            // By half at most, because a turn is also late if the thread was kept waiting.
            self.runs_max = (TURNS_MAX * runs).clamp(self.runs_max / 2, self.runs_max);
        }
        self.saves.bytes += bytes;
    }

    /// How many more runs it admits now.
    fn room(&self) -> usize {
        let is_far_ahead = self.saves.bytes + self.saves.bytes_under_way > 2 * UNSAVED_BYTES_MAX;
        let is_held = self.is_leaving || self.is_snapshot_due() || is_far_ahead;
        let has_room = self.upstream.has_room() && self.callers().all(|caller| caller.channel.has_room());
        if has_room && !is_held { self.runs_max.saturating_sub(self.stage.len()) } else { 0 }
    }

    fn progress(&self) -> Progress {
        let Ledger { read, released, .. } = self.upstream.ledger;
        let is_saved = || read == released && !self.saves.is_required && self.callers().all(Caller::is_saved);
        Progress {
            read,
            is_settled: self.is_idle() && self.callers().all(Caller::is_settled),
            is_replaying: self.callers().any(Caller::is_replaying),
            is_saved: self.saves.every_ticks.is_some() && is_saved(),
        }
    }

    /// A caller is let in only when all callees have been reached. So no signal enters before all subsystems exist.
    fn answer_opening(&mut self) {
        if self.is_leaving || !self.has_met_all() || !self.reconcile() {
            return;
        }
        let is_ready = self.has_met_all() && (!self.saves.is_required || self.saves.every_ticks.is_none());
        let Some((caller, open)) = self.opening.take_if(|_| is_ready) else { return };
        let opened = Body::Opened { progress: self.progress(), contacts: self.upstream.contacts() };
        self.outbox.push(self.upstream.frame(&caller, self.newest_session, opened));
        self.upstream.begin_session(self.newest_session, caller, open.read, &open.contacts);
    }

    fn has_met_all(&self) -> bool {
        self.callers().all(Caller::has_met)
    }

    /// Prepares for the caller that wants a session. Returns false if there is none, or it is too early.
    ///
    /// If one of the two ends has lost its memory, different calls come from now on. If the build has changed this
    /// subsystem, they have a different effect. Either way, its own calls won't repeat any earlier ones.
    fn reconcile(&mut self) -> bool {
        let (Some((_, open)), ours) = (&self.opening, &self.upstream.ledger) else { return false };
        let is_sequel = open.lineage == ours.lineage && open.oldest <= ours.read && ours.oldest <= open.read;
        #[cfg(feature = "sabotage")]
        let is_sequel =
            is_sequel || (Sabotage::IgnoresLineage.is_on() && open.lineage != ours.lineage && ours.read > 0);
        if is_sequel && self.shape == self.own_shape {
            return true;
        }
        // Until then a callee may seem to be ahead, though it only waits for calls that we still have.
        if !self.progress().is_settled {
            return false;
        }
        if !is_sequel {
            self.upstream.restart(open.lineage, open.oldest);
        }
        self.shape = self.own_shape;
        self.saves.require();
        self.callees.iter_mut().for_each(Callee::give_up_replay);
        true
    }

    fn callers(&self) -> impl Iterator<Item = &Caller> {
        self.callees.iter().flat_map(Callee::callers)
    }

    /// Those that are part of its image.
    fn channels(&mut self) -> impl Iterator<Item = &mut Channel> {
        once(&mut self.upstream).chain(self.callees.iter_mut().filter_map(Callee::lasting_channel))
    }

    fn is_snapshot_due(&self) -> bool {
        let Saves { every_ticks: Some(every), under_way: None, ticks, bytes, is_uncovered, .. } = self.saves else {
            return false;
        };
        let Ledger { read, released, .. } = self.upstream.ledger;
        let is_time = read > released && (ticks >= every || self.upstream.is_caller_closing());
        self.pause_ticks == 0 && (is_uncovered || bytes > UNSAVED_BYTES_MAX || is_time)
    }

    /// The snapshot to store, if it is time for one.
    pub(super) fn take_snapshot(&mut self) -> Result<Option<Vec<u8>>, String> {
        if self.is_leaving || !self.is_idle() || !self.is_snapshot_due() {
            return Ok(None);
        }
        let image = self.image()?;
        let positions = self.channels().map(|it| (it.theirs.clone(), (it.ledger.lineage, it.ledger.read))).collect();
        let saves = &mut self.saves;
        (saves.under_way, saves.ticks, saves.is_uncovered) = (Some(positions), 0, false);
        saves.bytes_under_way = mem::take(&mut saves.bytes);
        Ok(Some(image))
    }

    /// That snapshot is stored, so the neighbours may drop what it covers.
    pub(super) fn saved(&mut self) {
        let positions = self.saves.under_way.take().unwrap_or_default();
        (self.saves.is_required, self.saves.bytes_under_way) = (self.saves.is_uncovered, 0);
        for channel in self.channels() {
            let position = positions.get(&channel.theirs).filter(|(lineage, _)| *lineage == channel.ledger.lineage);
            let Some(&(_, read)) = position else { continue };
            channel.ledger.released = channel.ledger.released.max(read.min(channel.ledger.read));
            channel.announce_release();
        }
    }

    /// It must be [idle](Self::is_idle). After an error it is the only copy of its states, and so it stays.
    pub(super) fn image(&mut self) -> Result<Vec<u8>, String> {
        self.encode().inspect_err(|_| (self.is_leaving, self.pause_ticks) = (false, ENCODING_PAUSE_TICKS))
    }

    fn encode(&mut self) -> Result<Vec<u8>, String> {
        let mut image = Image::new(self.generation, self.shape);
        image.needs_storing = self.saves.is_required;
        image.keep(self.stage.machine.system(), self.layout.states(self.subsystem), &self.states)?;
        image.upstream = self.upstream.sealed();
        image.downstream = self.channels().skip(1).map(|channel| (channel.theirs.clone(), channel.sealed())).collect();
        image.encode()
    }
}
