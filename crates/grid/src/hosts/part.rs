//! One start of a subsystem: a stage, with a channel to its caller and one to each of its callees. It is pure.
//!
//! A subsystem is deterministic, and has one caller. So the same calls lead to the same answers and to the same calls of
//! its own, with the same numbers. That is all that recovery needs: it starts from an [`Image`], its caller sends the
//! calls since then again, and both neighbours skip what they have already.

use std::collections::{BTreeMap, VecDeque};
use std::iter::once;
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::channel::{Caller, Channel, Ledger, Outbox};
use super::items::{Items, error_at};
use super::layout::Layout;
use super::messages::{Body, Frame, GATEWAY, Generation, Lineage, Open, Progress, Route, Routers, SessionId};
use super::readings::Reading;
use crate::codec::from_message_pack;
use crate::engine::{Machine, Stage};
use crate::link::AnyState;
use crate::schema::UNHANDLED;

/// How many runs may be under way. At a million per second, that covers a round trip of four milliseconds.
const RUNS_MAX: usize = 4_096;

/// How many bytes the runs under way may make, if they are like the last ones. Their number starts at one and doubles.
const RUN_BYTES_MAX: usize = 4 << 20;

/// After so many bytes of calls and answers a snapshot is due. At twice as many, no runs are admitted until it is stored.
const UNSAVED_BYTES_MAX: usize = 8 << 20;

/// The format of images.
const FORMAT: u32 = 1;

/// All that a subsystem is while no run is under way. It is what moves, and what a snapshot holds.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Image {
    format: u32,
    generation: Generation,
    /// Whether a start that is handed this image has to store it before it takes calls.
    needs_storing: bool,
    /// By path, each with its type.
    states: BTreeMap<String, (String, Bytes)>,
    upstream: Ledger,
    /// By the callee's path.
    downstream: BTreeMap<String, Ledger>,
}

impl Image {
    pub(super) fn decode(bytes: &[u8]) -> Result<Self, String> {
        let image: Self = from_message_pack(bytes)?;
        let format = image.format;
        (format == FORMAT)
            .then_some(image)
            .ok_or_else(|| format!("it has format {format}; this release reads {FORMAT}"))
    }

    /// The image that a start goes on from. That of a move is the newer, unless a later start has stored a snapshot.
    pub(super) fn newest(moved: Option<Self>, stored: Option<Self>) -> Option<Self> {
        let Some(mut stored) = stored else { return moved };
        stored.needs_storing = false;
        once(&mut stored.upstream).chain(stored.downstream.values_mut()).for_each(|it| it.released = it.read);
        moved.filter(|moved| moved.generation >= stored.generation).or(Some(stored))
    }
}

pub(super) struct Part {
    layout: Arc<Layout>,
    subsystem: usize,
    generation: Generation,
    states: Vec<AnyState>,
    stage: Stage,
    items: Items,
    upstream: Channel,
    /// The highest session that a caller has asked for.
    newest_session: SessionId,
    /// That request, until it is answered.
    opening: Option<(Route, Open)>,
    callees: Vec<Callee>,
    last_lineage: u64,
    /// How many runs may be under way, by the size of the last ones.
    runs_max: usize,
    saves: Saves,
    is_leaving: bool,
    outbox: Outbox,
}

struct Callee {
    subsystem: usize,
    caller: Caller,
    /// The stage's numbers of the calls without an answer.
    waiting: VecDeque<u32>,
}

#[derive(Default)]
struct Saves {
    /// How many ticks lie between snapshots; `None` if there are none.
    every_ticks: Option<u64>,
    ticks: u64,
    /// The bytes since the last image, and those before it that are not stored yet.
    bytes: usize,
    bytes_under_way: usize,
    /// What each channel had read in the image that is being stored.
    under_way: Option<Vec<(Lineage, u64)>>,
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
    /// A state that the image has under the same path and type is carried over. The error is for one that can't be read.
    pub(super) fn new(
        layout: Arc<Layout>,
        subsystem: usize,
        generation: Generation,
        image: Option<Image>,
    ) -> Result<Self, String> {
        let (mut image, schema, system) = (image.unwrap_or_default(), layout.schema(), &layout.system);
        let mut states = system.initial_states();
        for position in layout.states(subsystem) {
            let state = &schema.states[position];
            if let Some((_, bytes)) = image.states.get(&state.path).filter(|(name, _)| *name == state.type_name) {
                let read = (system.0.code.codecs.states[&position].read)(bytes);
                states[position] =
                    read.map_err(|problem| format!("can't decode the state {}: {problem}", state.path))?;
            }
        }
        let (path, machine) = (layout.path(subsystem), Machine::new(system, &states));
        let callee = |callee: usize| {
            let theirs = layout.path(callee);
            let ledger = image.downstream.remove(theirs).unwrap_or_else(|| Ledger::new((generation, 0)));
            let channel = Channel::new(schema, ledger, [path, theirs], &layout.inputs(callee), &layout.outputs(callee));
            Callee { subsystem: callee, caller: Caller::new(channel, generation), waiting: VecDeque::new() }
        };
        let callees = layout.callees(subsystem).map(callee).collect();
        let ends = [path, layout.caller(subsystem).map_or(GATEWAY, |caller| layout.path(caller))];
        Ok(Self {
            upstream: Channel::new(schema, image.upstream, ends, &layout.outputs(subsystem), &layout.inputs(subsystem)),
            items: Items::new(&machine),
            stage: Stage::new(machine, subsystem, &layout.subsystems),
            layout,
            subsystem,
            generation,
            states,
            callees,
            newest_session: SessionId::default(),
            opening: None,
            last_lineage: 0,
            saves: Saves { is_uncovered: image.needs_storing, is_required: image.needs_storing, ..Saves::default() },
            runs_max: 1,
            is_leaving: false,
            outbox: Outbox::new(),
        })
    }

    pub(super) fn configure(&mut self, routers: &Routers, snapshot_every_ticks: Option<u64>) {
        self.callees.iter_mut().for_each(|it| it.caller.route(routers.get(&it.caller.channel.theirs)));
        self.saves.every_ticks = snapshot_every_ticks;
    }

    /// It takes no more calls.
    pub(super) fn leave(&mut self) {
        self.is_leaving = true;
    }

    pub(super) fn is_idle(&self) -> bool {
        self.stage.len() == 0
    }

    pub(super) fn reading(&self) -> Reading {
        let (counts, mean_tick_seconds) = (self.stage.machine.counts().to_vec(), self.stage.mean_tick_seconds());
        Reading { subsystem: self.subsystem, counts, runs: self.stage.len(), mean_tick_seconds }
    }

    /// Notes how long [`work`](Self::work) has just taken.
    pub(super) fn charge(&mut self, time: Duration) {
        self.stage.charge(time);
    }

    pub(super) fn tick(&mut self) {
        self.saves.ticks += 1;
        self.upstream.announce_release();
        self.callees.iter_mut().for_each(|callee| callee.caller.tick());
    }

    pub(super) fn receive(&mut self, node: String, frame: Frame) {
        if let Some(callee) = self.callees.iter_mut().find(|it| it.caller.channel.theirs == frame.from) {
            return callee.caller.receive(frame);
        }
        let (caller, session) = (Route { generation: frame.session.caller, node }, frame.session);
        match frame.body {
            _ if frame.from != self.upstream.theirs || session < self.newest_session => {}
            Body::Open(open) if session > self.newest_session => {
                self.upstream.end_session();
                (self.newest_session, self.opening) = (session, Some((caller, open)));
            }
            Body::Data(data) if self.upstream.is_in(session) && self.upstream.receive(&data) => {
                self.upstream.drop_before(data.released);
            }
            _ => self.outbox.push(self.upstream.frame(&caller, session, Body::Lost)),
        }
    }

    /// Does all that it can, and returns the frames to send.
    pub(super) fn work(&mut self) -> Outbox {
        self.answer_opening();
        while self.turn() {}
        self.answer_opening();
        if self.saves.every_ticks.is_none() {
            self.channels().for_each(|channel| channel.ledger.released = channel.ledger.read);
            self.saves.bytes = 0;
            self.saves.require();
        }
        self.upstream.flush(self.progress(), &mut self.outbox);
        self.callees.iter_mut().for_each(|callee| callee.caller.flush(&mut self.outbox));
        mem::take(&mut self.outbox)
    }

    /// Takes answers and calls, and runs them. Returns whether there were any.
    fn turn(&mut self) -> bool {
        let (mut bytes, mut signals) = (0, Vec::new());
        for Callee { caller, waiting, .. } in &mut self.callees {
            while let Some(call) = waiting.pop_front_if(|_| caller.channel.has_item()) {
                self.stage.answer(call, |machine, made| bytes += caller.channel.read(&self.items, machine, made));
            }
        }
        let room = if self.admits() { self.runs_max.saturating_sub(self.stage.len()) } else { 0 };
        for _ in 0..room {
            if !self.upstream.has_item() {
                break;
            }
            bytes += self.upstream.read(&self.items, &mut self.stage.machine, &mut signals);
            let damaged =
                || error_at(&mut self.stage.machine, UNHANDLED as u32, "a host has sent an empty call".into());
            let signal = signals.drain(..).next().unwrap_or_else(damaged);
            self.stage.admit(signal);
        }
        if bytes == 0 {
            return false;
        }
        self.stage.work();
        for call in self.stage.take_calls() {
            let callee = self.callees.iter_mut().find(|it| it.subsystem == call.system);
            let Callee { caller, waiting, .. } = callee.expect("only callees are detached");
            bytes += caller.channel.write(&self.items, &mut self.stage.machine, once(call.signal));
            waiting.push_back(call.number);
        }
        let before = self.stage.len();
        self.stage.take_finished(|machine, outputs| bytes += self.upstream.write(&self.items, machine, outputs));
        if let finished @ 1.. = before - self.stage.len() {
            self.runs_max = (RUN_BYTES_MAX * finished / bytes).min(self.runs_max + finished).clamp(1, RUNS_MAX);
        }
        self.saves.bytes += bytes;
        true
    }

    fn admits(&self) -> bool {
        let is_far_ahead = self.saves.bytes + self.saves.bytes_under_way > 2 * UNSAVED_BYTES_MAX;
        let is_held = self.is_leaving || self.is_snapshot_due() || is_far_ahead;
        !is_held && self.upstream.has_room() && self.callees.iter().all(|callee| callee.caller.channel.has_room())
    }

    fn progress(&self) -> Progress {
        let callers = || self.callees.iter().map(|callee| &callee.caller);
        let is_settled = self.is_idle() && callers().all(Caller::is_settled);
        Progress { read: self.upstream.ledger.read, is_settled, is_replaying: callers().any(Caller::is_replaying) }
    }

    /// A caller is let in only when all callees have been reached. So no signal enters before all subsystems exist.
    fn answer_opening(&mut self) {
        let has_met_all = |callees: &[Callee]| callees.iter().all(|callee| callee.caller.has_met());
        let Some((_, open)) = self.opening.as_ref().filter(|_| !self.is_leaving && has_met_all(&self.callees)) else {
            return;
        };
        let ours = &self.upstream.ledger;
        if open.lineage != ours.lineage || open.oldest > ours.read || ours.oldest > open.read {
            // Until then a callee may seem to be ahead, though it only waits for calls that we still have.
            if !self.progress().is_settled {
                return;
            }
            self.change_caller(open.lineage, open.oldest);
        }
        let is_stored = !self.saves.is_required || self.saves.every_ticks.is_none();
        let Some((caller, open)) = self.opening.take_if(|_| is_stored && has_met_all(&self.callees)) else { return };
        let opened = Body::Opened { progress: self.progress(), contacts: self.upstream.contacts() };
        self.outbox.push(self.upstream.frame(&caller, self.newest_session, opened));
        self.upstream.begin_session(self.newest_session, caller, open.read, &open.contacts);
    }

    /// The calls that come now are not the sequel to those that it has had: one of the two ends has lost its memory.
    fn change_caller(&mut self, lineage: Lineage, first: u64) {
        self.upstream.restart(lineage, first);
        self.saves.require();
        // These would take our next calls for the ones that they have had, and give the old answers.
        for callee in self.callees.iter_mut().filter(|callee| callee.caller.is_replaying()) {
            self.last_lineage += 1;
            callee.caller.restart((self.generation, self.last_lineage));
        }
    }

    fn channels(&mut self) -> impl Iterator<Item = &mut Channel> {
        once(&mut self.upstream).chain(self.callees.iter_mut().map(|callee| &mut callee.caller.channel))
    }

    fn is_snapshot_due(&self) -> bool {
        let Saves { every_ticks: Some(every), under_way: None, ticks, bytes, is_uncovered, .. } = self.saves else {
            return false;
        };
        let Ledger { read, released, .. } = self.upstream.ledger;
        is_uncovered || bytes > UNSAVED_BYTES_MAX || (read > released && ticks >= every)
    }

    /// The snapshot to store, if it is time for one.
    pub(super) fn take_snapshot(&mut self) -> Result<Option<Vec<u8>>, String> {
        if self.is_leaving || !self.is_idle() || !self.is_snapshot_due() {
            return Ok(None);
        }
        let positions = self.channels().map(|channel| (channel.ledger.lineage, channel.ledger.read)).collect();
        let saves = &mut self.saves;
        (saves.under_way, saves.ticks, saves.is_uncovered) = (Some(positions), 0, false);
        saves.bytes_under_way = mem::take(&mut saves.bytes);
        self.image().map(Some)
    }

    /// That snapshot is stored, so the neighbours may drop what it covers.
    pub(super) fn saved(&mut self) {
        let positions = self.saves.under_way.take().unwrap_or_default();
        (self.saves.is_required, self.saves.bytes_under_way) = (self.saves.is_uncovered, 0);
        for (channel, (_, read)) in self.channels().zip(positions).filter(|(it, (of, _))| it.ledger.lineage == *of) {
            channel.ledger.released = channel.ledger.released.max(read.min(channel.ledger.read));
            channel.announce_release();
        }
    }

    /// It must be [idle](Self::is_idle).
    pub(super) fn image(&mut self) -> Result<Vec<u8>, String> {
        let mut image = Image {
            format: FORMAT,
            generation: self.generation,
            needs_storing: self.saves.is_required,
            ..Image::default()
        };
        for position in self.layout.states(self.subsystem) {
            let state = &self.layout.schema().states[position];
            let bytes = (self.layout.system.0.code.codecs.states[&position].write)(&self.states[position]);
            let bytes = bytes.map_err(|problem| format!("can't encode the state {}: {problem}", state.path))?;
            image.states.insert(state.path.clone(), (state.type_name.clone(), bytes.into()));
        }
        image.upstream = self.upstream.sealed();
        image.downstream = self.channels().skip(1).map(|channel| (channel.theirs.clone(), channel.sealed())).collect();
        rmp_serde::to_vec_named(&image).map_err(|error| error.to_string())
    }
}
