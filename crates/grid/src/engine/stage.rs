//! Many runs at once, for a system whose inner systems run somewhere else.
//!
//! A signal for a detached system becomes a [`Call`], and its run pauses at the end of that tick until the answer is
//! there. Later runs go on meanwhile, as far as they can without touching what an earlier run may still touch. So each
//! state and each detached system gets its signals in the order of the reference runner, and outputs leave in that
//! order too.

#[cfg(feature = "hosts")]
mod guard;
#[cfg(feature = "hosts")]
mod waves;

use std::collections::VecDeque;
use std::mem;
use std::time::Duration;

#[cfg(feature = "hosts")]
pub(crate) use self::waves::Outgoing;
use super::Machine;
use super::run::{Progress, Run, Surroundings, discard};
use crate::reach::{Reach, Resources};
use crate::slots::Signal;

/// While so many calls have no answer, only the oldest run goes on. Each could add as many as its limits allow.
const UNANSWERED_MAX: usize = 1 << 16;

/// How long an owner lets its stage [work](Stage::work) before the other tasks of its thread get their turn.
pub(crate) const TURN: Duration = Duration::from_millis(5);

pub(crate) struct Stage {
    pub(crate) machine: Machine,
    /// The system in which its runs begin.
    top: usize,
    reach: Reach,
    /// The oldest first.
    runs: VecDeque<Admitted>,
    /// How many runs those are.
    len: usize,
    spare: Vec<Run>,
    calls: Calls,
    effort: Effort,
    /// How many signals the answers since the last [`trim`](Self::trim) have had.
    untrimmed: usize,
    /// The position of the run whose links are firing. A panic leaves it set.
    pub(crate) advancing: Option<usize>,
    #[cfg(feature = "hosts")]
    guard: Option<std::sync::Arc<std::sync::Mutex<guard::Guard>>>,
    #[cfg(feature = "hosts")]
    waves: waves::Waves,
}

#[derive(Default)]
struct Effort {
    /// Those of the runs that have been taken.
    ticks: u64,
    time: Duration,
    /// Whether a run has gone on since the last [charge](Stage::charge).
    has_worked: bool,
}

/// A signal for a detached system. The outputs of the run that it starts there are its [answer](Stage::answer).
#[derive(Clone, Copy)]
pub(crate) struct Call {
    pub(crate) number: u32,
    pub(crate) system: usize,
    pub(crate) signal: Signal,
}

struct Admitted {
    runs: Runs,
    /// What it may still touch.
    reach: Resources,
    /// `None` once it has finished.
    awaits: Option<Awaited>,
}

impl Admitted {
    fn new(runs: Runs) -> Self {
        Self { runs, reach: Resources::MAX, awaits: Some(Awaited::Turn(0)) }
    }
}

enum Runs {
    One(Run),
    #[cfg(feature = "hosts")]
    Wave(Box<super::batch::StagedWave>),
    #[cfg(feature = "hosts")]
    Finished(Box<super::batch::Piece>),
}

impl Runs {
    fn single(&mut self) -> Option<&mut Run> {
        match self {
            Self::One(run) => Some(run),
            #[cfg(feature = "hosts")]
            Self::Wave(_) | Self::Finished(_) => None,
        }
    }

    #[cfg(feature = "hosts")]
    fn len(&self) -> usize {
        match self {
            Self::One(_) => 1,
            Self::Wave(wave) => wave.len(),
            Self::Finished(piece) => piece.runs.len(),
        }
    }
}

#[derive(Clone, Copy)]
enum Awaited {
    /// That no earlier run may touch these.
    Turn(Resources),
    Answer(u32),
}

/// The calls that have been made and not yet ended, by number.
#[derive(Default)]
struct Calls {
    answers: Vec<Answer>,
    free: Vec<u32>,
    /// Those that the stage's owner has not taken yet.
    new: Vec<Call>,
    unanswered: usize,
}

#[derive(Default)]
struct Answer {
    is_known: bool,
    outputs: Vec<Signal>,
}

impl Stage {
    /// `detached` may list systems anywhere; only those within `top` matter. None of them may share a state with a
    /// system around it.
    pub(crate) fn new(machine: Machine, top: usize, detached: &[usize]) -> Self {
        let detached: Vec<_> = detached.iter().copied().filter(|system| *system != top).collect();
        let reach = Reach::new(machine.system().schema(), top, &detached);
        Self {
            #[cfg(feature = "hosts")]
            waves: waves::Waves::new(&machine, &reach),
            machine,
            len: 0,
            top,
            reach,
            runs: VecDeque::new(),
            spare: Vec::new(),
            calls: Calls::default(),
            effort: Effort::default(),
            untrimmed: 0,
            advancing: None,
            #[cfg(feature = "hosts")]
            guard: None,
        }
    }

    /// How many runs have been admitted, and not taken by [`take_finished`](Self::take_finished).
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Adds a run for a signal on an input of its system. The owner limits how many there are.
    pub(crate) fn admit(&mut self, signal: Signal) {
        let mut run = self.spare.pop().unwrap_or_default();
        run.begin(self.top, signal);
        self.runs.push_back(Admitted::new(Runs::One(run)));
        self.len += 1;
    }

    /// Lets each run go as far as it can. If it has stopped because it was late, it returns how many have gone on, and
    /// must be called again.
    pub(crate) fn work(&mut self, is_late: impl Fn() -> bool) -> Option<usize> {
        let mut blocked = 0;
        let mut gone_on = 0_usize;
        let mut is_oldest = true;
        let mut position = 0;
        while position < self.runs.len() && (is_oldest || self.calls.unanswered < UNANSWERED_MAX) {
            #[cfg(feature = "hosts")]
            if matches!(self.runs[position].runs, Runs::Wave(_)) {
                let runs = self.advance_wave(position, (blocked, is_oldest), &is_late);
                gone_on += runs;
                if runs > 0 && is_late() {
                    return Some(gone_on);
                }
            }
            let admitted = &mut self.runs[position];
            let may_go_on = match admitted.awaits {
                Some(Awaited::Turn(needed)) => needed & blocked == 0,
                Some(Awaited::Answer(call)) => self.calls.answers[call as usize].is_known,
                None => false,
            };
            if may_go_on && let Some(run) = admitted.runs.single() {
                (self.effort.has_worked, self.advancing) = (true, Some(position));
                let mut order = InOrder { reach: &self.reach, blocked, calls: &mut self.calls, awaits: None };
                (admitted.awaits, admitted.reach) = match run.advance(&mut self.machine, &mut order) {
                    Progress::Paused => (order.awaits, run.reach(&self.machine, &self.reach)),
                    Progress::Finished => (None, 0),
                };
                self.advancing = None;
                gone_on += 1;
                // Reading a clock costs as much as a short run.
                if (gone_on.is_power_of_two() || gone_on.is_multiple_of(8)) && is_late() {
                    return Some(gone_on);
                }
            }
            blocked |= admitted.reach;
            is_oldest &= admitted.awaits.is_none();
            position += 1;
        }
        None
    }

    /// Takes the new calls. Those for one system are in the order in which it must run them.
    pub(crate) fn take_calls(&mut self) -> Vec<Call> {
        mem::take(&mut self.calls.new)
    }

    /// Answers a call. `make` adds the outputs, as signals of this machine.
    pub(crate) fn answer(&mut self, call: u32, make: impl FnOnce(&mut Machine, &mut Vec<Signal>)) {
        let answer = &mut self.calls.answers[call as usize];
        make(&mut self.machine, &mut answer.outputs);
        answer.is_known = true;
        self.calls.unanswered -= 1;
        self.untrimmed += answer.outputs.len();
        // A trim looks at each run and each call, so it waits for at least as many signals.
        if self.untrimmed > self.machine.system.0.limits.signals_max.max(self.runs.len() + self.calls.answers.len()) {
            self.trim();
        }
    }

    /// Drops each answer that has too many signals before it in its tick. Such a tick is abandoned when it ends, and
    /// its error depends only on its first signals. Until then, the others must not pile up.
    #[cold]
    fn trim(&mut self) {
        self.untrimmed = 0;
        for calls in self.runs.iter_mut().filter_map(|admitted| admitted.runs.single()).flat_map(|run| run.calls()) {
            let mut before = 0;
            for call in calls {
                let outputs = &mut self.calls.answers[call as usize].outputs;
                if before > self.machine.system.0.limits.signals_max {
                    discard(&mut self.machine, &mut std::mem::take(outputs));
                }
                before += outputs.len();
            }
        }
    }

    /// Hands over the outputs of each run that has finished and has no unfinished one before it. `take` must take the
    /// value of each signal.
    pub(crate) fn take_finished(
        &mut self,
        mut take: impl FnMut(&mut Machine, &mut dyn ExactSizeIterator<Item = Signal>),
    ) {
        let is_finished = |first: &mut Admitted| first.awaits.is_none() && matches!(first.runs, Runs::One(_));
        while let Some(Admitted { runs: Runs::One(mut run), .. }) = self.runs.pop_front_if(is_finished) {
            self.len -= 1;
            take(&mut self.machine, &mut run.outputs());
            self.effort.ticks += run.ticks_taken() as u64;
            self.spare.push(run);
        }
    }

    /// Notes how long its owner has just worked. That counts only if a run went on, so an idle stage keeps its mean.
    pub(crate) fn charge(&mut self, time: Duration) {
        if mem::take(&mut self.effort.has_worked) {
            self.effort.time += time;
        }
    }

    /// All that was charged, divided by the ticks of its system. `None` until a run has finished.
    pub(crate) fn mean_tick_seconds(&self) -> Option<f64> {
        (self.effort.ticks > 0).then(|| self.effort.time.as_secs_f64() / self.effort.ticks as f64)
    }
}

/// The surroundings of a run that comes after others.
struct InOrder<'a> {
    reach: &'a Reach,
    /// What the earlier runs may still touch.
    blocked: Resources,
    calls: &'a mut Calls,
    /// What the run would wait for, if it paused now.
    awaits: Option<Awaited>,
}

impl InOrder<'_> {
    fn may_use(&mut self, needed: Resources) -> bool {
        self.awaits = Some(Awaited::Turn(needed));
        needed & self.blocked == 0
    }
}

impl Surroundings for InOrder<'_> {
    fn may_fire(&mut self, link: usize) -> bool {
        self.may_use(self.reach.used_by_link(link))
    }

    fn is_detached(&self, system: usize) -> bool {
        self.reach.used_by_call(system) != 0
    }

    fn call(&mut self, system: usize, signal: Signal) -> Option<u32> {
        if !self.may_use(self.reach.used_by_call(system)) {
            return None;
        }
        let Calls { answers, free, new, unanswered } = self.calls;
        *unanswered += 1;
        let number = free.pop().unwrap_or_else(|| {
            answers.push(Answer::default());
            answers.len() as u32 - 1
        });
        new.push(Call { number, system, signal });
        Some(number)
    }

    fn is_answered(&mut self, call: u32) -> bool {
        self.awaits = Some(Awaited::Answer(call));
        self.calls.answers[call as usize].is_known
    }

    fn take_answer(&mut self, call: u32, next: &mut Vec<Signal>) {
        let answer = &mut self.calls.answers[call as usize];
        answer.is_known = false;
        next.append(&mut answer.outputs);
        self.calls.free.push(call);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::ROOT;
    use crate::{Builder, Signals};

    /// It used to wake for each answer, and look through all its calls each time.
    #[test]
    fn a_run_with_many_calls_sleeps_until_the_last_answer() {
        let system = Builder::new("wide");
        let inner = system.inner("inner", |system| {
            let input = system.input::<u32>("in");
            let output = system.output("out");
            input.to(output);
            (input, output)
        });
        let input = system.input::<u32>("in");
        input.flat_map(|count| 0..count).through(inner).discard();
        let input = input.port();
        let system = system.build().unwrap();
        let detached = [system.schema().system("/inner").unwrap()];
        let mut stage = Stage::new(Machine::new(&system, &system.initial_states()), ROOT, &detached);
        let (contact, _) = stage.machine.load(Signals::of(input, [10]))[0];
        let signal = stage.machine.admit(contact);
        stage.admit(signal);
        stage.work(|| false);
        let calls = stage.take_calls();
        for call in &calls {
            assert!(matches!(stage.runs[0].awaits, Some(Awaited::Answer(number)) if number == calls[9].number));
            stage.answer(call.number, |_, _| ());
            stage.work(|| false);
        }
        assert!(stage.runs[0].awaits.is_none());
    }
}
