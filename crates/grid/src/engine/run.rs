//! All that comes of one input signal, tick by tick.
//!
//! A run is a stack of frames: one for the system that it began in, and one for each inner system or nested run that is
//! under way. A frame works through the signals of its tick, and collects those of the next. Signals that it can't read
//! are its outputs, which join the next tick of the frame below when it ends.

use std::mem;

use super::Machine;
use crate::link::Turn;
use crate::reach::{Reach, Resources};
use crate::schema::{LinkKind, ROOT, UNHANDLED, find_cycle};
use crate::slots::{Signal, Slots};
use crate::system::{Built, Junction};
use crate::value::Error;

/// How many nested runs of one system may be under way inside each other. Only one that starts itself gets there.
const NESTING_MAX: usize = 1_000;

/// In place of a contact: the slot is the number of a [call](Surroundings::call) whose answer belongs here.
const AWAITED: u32 = u32::MAX;

/// What a runner decides for a run. The defaults never pause it.
#[expect(unused_variables, reason = "the names of the parameters are documentation")]
pub(crate) trait Surroundings {
    /// Whether this link may fire now. If not, the run pauses.
    fn may_fire(&mut self, link: usize) -> bool {
        true
    }

    /// Whether an inner system runs somewhere else.
    fn is_detached(&self, system: usize) -> bool {
        false
    }

    /// Takes a signal for a detached system, and returns a number for the call. With `None`, the run pauses.
    fn call(&mut self, system: usize, signal: Signal) -> Option<u32> {
        None
    }

    /// Whether the outputs of a call are known. A tick does not end before those of all its calls are.
    fn is_answered(&mut self, call: u32) -> bool {
        true
    }

    /// Ends a call, and moves its outputs to `next`.
    fn take_answer(&mut self, call: u32, next: &mut Vec<Signal>) {}

    /// Sees each signal once: when its links begin to fire, or when it leaves the outermost frame.
    fn see(&mut self, machine: &Machine, run: &Run, signal: Signal) {}
}

/// The surroundings of a run that is the only one.
pub(crate) struct Alone;

impl Surroundings for Alone {}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Progress {
    Paused,
    Finished,
}

/// It can be used again, which saves its allocations.
#[derive(Default)]
pub(crate) struct Run {
    /// Those from `depth` on are spare.
    frames: Vec<Frame>,
    depth: usize,
}

#[derive(Default)]
struct Frame {
    system: usize,
    /// The link that began it, if it is a nested run.
    nested_by: Option<usize>,
    /// How many nested runs of its system are under way, with itself. The limit, once a run in it has exceeded that.
    nesting: usize,
    tick: usize,
    signals: Vec<Signal>,
    /// The signal whose turn it is.
    position: usize,
    /// How many of that signal's links have fired.
    fired: usize,
    next: Vec<Signal>,
    /// The calls in `next`, each with its input.
    calls: Vec<(u32, u32)>,
    /// How many of the last ones are known to be answered.
    answered: usize,
    outputs: Vec<Signal>,
}

impl Frame {
    fn stops_at(&self, built: &Built, contact: u32) -> bool {
        let kind = self.nested_by.map(|link| &built.schema.links[link].kind);
        matches!(kind, Some(LinkKind::Nested { stops }) if stops.contains(&(contact as usize)))
    }

    /// Puts each answer in the place of its call. False if one is missing.
    fn take_answers(&mut self, surroundings: &mut impl Surroundings) -> bool {
        // From the end: a system answers in order, so the run wakes once for each system and not for each answer.
        let open = self.calls.iter().rev().skip(self.answered);
        self.answered += open.take_while(|it| surroundings.is_answered(it.0)).count();
        if self.answered < self.calls.len() {
            return false;
        }
        self.signals.clear();
        for signal in self.next.drain(..) {
            match signal.contact {
                AWAITED => surroundings.take_answer(signal.slot, &mut self.signals),
                _ => self.signals.push(signal),
            }
        }
        mem::swap(&mut self.signals, &mut self.next);
        self.calls.clear();
        self.answered = 0;
        true
    }
}

impl Run {
    /// Begins with a signal on an input of `system`.
    pub(crate) fn begin(&mut self, system: usize, signal: Signal) {
        self.depth = 0;
        self.enter(system, None).signals.push(signal);
    }

    /// Goes on where a [batch](super::Batch) has left a run: before the tick with these signals.
    pub(super) fn resume(
        &mut self,
        system: usize,
        tick: usize,
        signals: impl Iterator<Item = Signal>,
        outputs: impl Iterator<Item = Signal>,
    ) {
        self.depth = 0;
        let frame = self.enter(system, None);
        frame.outputs.extend(outputs);
        // At the end of the tick before, which is where limits are checked.
        frame.tick = tick.saturating_sub(1);
        if tick == 0 { &mut frame.signals } else { &mut frame.next }.extend(signals);
    }

    fn enter(&mut self, system: usize, nested_by: Option<usize>) -> &mut Frame {
        if self.depth == self.frames.len() {
            self.frames.push(Frame::default());
        }
        let nesting = nested_by.map_or(0, |_| self.frames[self.depth - 1].nesting + 1);
        let frame = &mut self.frames[self.depth];
        self.depth += 1;
        frame.nesting = nesting;
        frame.signals.clear();
        (frame.system, frame.nested_by, frame.tick, frame.position, frame.fired) = (system, nested_by, 0, 0, 0);
        frame
    }

    /// Takes the outputs of a run that has finished.
    pub(crate) fn outputs(&mut self) -> impl ExactSizeIterator<Item = Signal> {
        self.frames[0].outputs.drain(..)
    }

    /// The tick of each frame, from the outermost inwards.
    pub(crate) fn ticks(&self) -> Vec<usize> {
        self.frames[..self.depth].iter().map(|frame| frame.tick).collect()
    }

    /// How many ticks a run that has finished took, in the system that it began in.
    #[cfg(feature = "actors")]
    pub(crate) fn ticks_taken(&self) -> usize {
        self.frames[0].tick
    }

    /// About how many signals it has.
    pub(crate) fn width(&self) -> usize {
        self.frames[..self.depth]
            .iter()
            .map(|it| it.signals.len() - it.position + it.next.len() + it.outputs.len())
            .sum()
    }

    /// For each frame, the numbers of the calls of its tick, in their order.
    #[cfg(feature = "actors")]
    pub(super) fn calls(&self) -> impl Iterator<Item = impl Iterator<Item = u32>> {
        self.frames[..self.depth].iter().map(|frame| frame.calls.iter().map(|(call, _)| *call))
    }

    /// All that it may still touch.
    pub(crate) fn reach(&self, machine: &Machine, reach: &Reach) -> Resources {
        let mut all = 0;
        for frame in &self.frames[..self.depth] {
            let mut waiting = &frame.signals[frame.position.min(frame.signals.len())..];
            if let [current, others @ ..] = waiting
                && frame.fired > 0
            {
                let links = &machine.system.0.junctions[current.contact as usize].links[frame.fired..];
                all = links.iter().fold(all, |all, link| all | reach.of_link(*link));
                waiting = others;
            }
            let signals = waiting.iter().chain(&frame.next).chain(&frame.outputs).filter(|it| it.contact != AWAITED);
            all = signals.fold(all, |all, signal| all | reach.of_contact(signal.contact));
            all = frame.calls.iter().fold(all, |all, (_, input)| all | reach.of_answer(*input));
            all |= reach.of_excess(frame.system, frame.nested_by.is_some());
        }
        all
    }

    /// Goes on until the run has finished, or its surroundings pause it.
    #[inline]
    pub(crate) fn advance(&mut self, machine: &mut Machine, surroundings: &mut impl Surroundings) -> Progress {
        while self.depth > 0 {
            if !self.follow(machine, surroundings) {
                return Progress::Paused;
            }
            let frame = &mut self.frames[self.depth - 1];
            if let Some(&signal) = frame.signals.get(frame.position) {
                if !self.handle(machine, surroundings, signal) {
                    return Progress::Paused;
                }
            } else if frame.calls.is_empty() || frame.take_answers(surroundings) {
                self.end_tick(machine, surroundings);
            } else {
                return Progress::Paused;
            }
        }
        Progress::Finished
    }

    /// A shortcut with the effect of [`fire`](Self::fire) and [`end_tick`](Self::end_tick), for the most common case:
    /// tick after tick has one signal, and that has one link. False if the run has to pause.
    #[inline]
    fn follow(&mut self, machine: &mut Machine, surroundings: &mut impl Surroundings) -> bool {
        let top = self.depth - 1;
        let limits = machine.system.0.limits;
        let Frame { system, nested_by: None, position: 0, ref signals, .. } = self.frames[top] else { return true };
        let [mut signal] = signals[..] else { return true };
        let turn = Turn { is_last: true, signals_max: limits.signals_max };
        while let Junction { reader: Some(reader), only_link: Some(link), .. } =
            machine.system.0.junctions[signal.contact as usize]
            && reader == system
        {
            if !surroundings.may_fire(link) {
                return false;
            }
            machine.counts[signal.contact as usize] += 1;
            surroundings.see(machine, self, signal);
            let frame = &mut self.frames[top];
            machine.links[link].fire(&mut machine.owner, signal.slot, turn, &mut frame.next);
            if frame.next.len() != 1 || frame.tick >= limits.ticks_max || limits.signals_max == 0 {
                frame.position = 1;
                break;
            }
            signal = frame.next[0];
            frame.next.clear();
            (frame.signals[0], frame.tick) = (signal, frame.tick + 1);
        }
        true
    }

    /// Takes one step with the signal whose turn it is. False if the run has to pause.
    #[inline]
    fn handle(&mut self, machine: &mut Machine, surroundings: &mut impl Surroundings, signal: Signal) -> bool {
        let built = &*machine.system.0;
        let frame = &mut self.frames[self.depth - 1];
        let junction = &built.junctions[signal.contact as usize];
        let stops = frame.nested_by.is_some() && frame.stops_at(built, signal.contact);
        match junction.reader {
            Some(reader) if reader == frame.system && !stops => return self.fire(machine, surroundings, signal),
            Some(inner) if junction.entered_from == Some(frame.system) && !stops => {
                if surroundings.is_detached(inner) {
                    let Some(call) = surroundings.call(inner, signal) else { return false };
                    frame.next.push(Signal { contact: AWAITED, slot: call });
                    frame.calls.push((call, signal.contact));
                    frame.position += 1;
                } else {
                    frame.position += 1;
                    self.enter(inner, None).signals.push(signal);
                }
            }
            reader => {
                frame.outputs.push(signal);
                frame.position += 1;
                if reader.is_none() && self.depth == 1 && self.frames[0].system == ROOT {
                    machine.counts[signal.contact as usize] += 1;
                    surroundings.see(machine, self, signal);
                }
            }
        }
        true
    }

    /// Fires the signal's next link, if it may.
    #[inline]
    fn fire(&mut self, machine: &mut Machine, surroundings: &mut impl Surroundings, signal: Signal) -> bool {
        let fired = self.frames[self.depth - 1].fired;
        let links = &machine.system.0.junctions[signal.contact as usize].links;
        let link = links[fired];
        let is_last = fired + 1 == links.len();
        if !surroundings.may_fire(link) {
            return false;
        }
        if fired == 0 {
            machine.counts[signal.contact as usize] += 1;
            surroundings.see(machine, self, signal);
        }
        let built = &*machine.system.0;
        let frame = &mut self.frames[self.depth - 1];
        (frame.position, frame.fired) = if is_last { (frame.position + 1, 0) } else { (frame.position, fired + 1) };
        let is_nested = matches!(built.schema.links[link].kind, LinkKind::Nested { .. });
        let system = frame.system;
        // A call is no signal, and its answer may have none.
        let signals_max = built.limits.signals_max.saturating_add(if is_nested { 0 } else { frame.calls.len() });
        let next = if is_nested { &mut self.enter(system, Some(link)).signals } else { &mut frame.next };
        let turn = Turn { is_last, signals_max };
        machine.links[link].fire(&mut machine.owner, signal.slot, turn, next);
        if is_nested && self.frames[self.depth - 1].nesting > NESTING_MAX {
            // The runs around it start no further ones. If each started two, all of them would take 2^1000 steps.
            let around = self.frames[..self.depth].iter_mut().rev().take_while(|frame| frame.nesting > 0);
            around.for_each(|frame| frame.nesting = NESTING_MAX);
            self.abandon(machine, surroundings, format!("more than {NESTING_MAX} runs are nested"));
        }
        true
    }

    /// Begins the next tick, or ends the frame.
    #[inline]
    fn end_tick(&mut self, machine: &mut Machine, surroundings: &mut impl Surroundings) {
        let limits = machine.system.0.limits;
        let frame = &mut self.frames[self.depth - 1];
        frame.signals.clear();
        mem::swap(&mut frame.signals, &mut frame.next);
        (frame.tick, frame.position) = (frame.tick + 1, 0);
        if frame.signals.is_empty() {
            self.leave(machine);
        } else if frame.tick > limits.ticks_max {
            self.abandon(machine, surroundings, format!("a run has taken more than {} ticks", limits.ticks_max));
        } else if frame.signals.len().max(frame.outputs.len()) > limits.signals_max {
            self.abandon_as_too_wide(machine, surroundings);
        }
    }

    #[cold]
    fn abandon_as_too_wide(&mut self, machine: &mut Machine, surroundings: &mut impl Surroundings) {
        let message = format!("a run has made more than {} signals at once", machine.system.0.limits.signals_max);
        #[cfg(feature = "hosts")]
        if machine.system.0.code.open_max > 0 {
            machine.overflow = Some(format!("{message}; raise `Limits::signals_max`"));
        }
        self.abandon(machine, surroundings, message);
    }

    #[inline]
    fn leave(&mut self, machine: &mut Machine) {
        self.depth -= 1;
        if let [.., below, ended] = &mut self.frames[..=self.depth] {
            // A frame with too many signals is abandoned when its tick ends. Until then, they must not pile up.
            if below.next.len() - below.calls.len() > machine.system.0.limits.signals_max {
                discard(machine, &mut ended.outputs);
            }
            below.next.append(&mut ended.outputs);
        }
    }

    /// Ends a frame that has exceeded a limit. The outputs that it has so far are kept, and an error follows them.
    #[cold]
    fn abandon(&mut self, machine: &mut Machine, surroundings: &mut impl Surroundings, mut message: String) {
        let whole = machine.system.clone();
        let frame = &mut self.frames[self.depth - 1];
        let built = &*whole.0;
        let schema = whole.schema();
        let system = &schema.systems[frame.system];
        // Runners differ in which signals they keep beyond the limit, but their messages must not.
        let certain = frame.signals.iter().take(built.limits.signals_max.saturating_add(1));
        if let Some(cycle) = find_cycle(&schema.successors(|_| true), certain.map(|it| it.contact as usize)) {
            message += &format!(", in or before the cycle {}", schema.way(&cycle));
        }
        discard(machine, &mut frame.signals);
        let around = if frame.nested_by.is_some() { Some(frame.system) } else { system.parent };
        let handler = around.map_or(UNHANDLED, |around| built.handlers[around]);
        let error = Error { path: system.path.clone(), message };
        let signal = Slots::of(&machine.slots[handler]).put(&mut machine.owner, error);
        frame.outputs.push(signal);
        if around.is_none() {
            machine.counts[UNHANDLED] += 1;
            surroundings.see(machine, self, signal);
        }
        self.leave(machine);
    }
}

#[cold]
pub(super) fn discard(machine: &mut Machine, signals: &mut Vec<Signal>) {
    for signal in signals.drain(..) {
        machine.slots[signal.contact as usize].discard(&mut machine.owner, signal.slot);
    }
}
