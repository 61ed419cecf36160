//! The reference runner: the results of one signal after the other, on the caller's thread.

mod throttle;

use std::{fmt, mem, panic};

use self::throttle::Throttle;
use crate::engine::{Alone, BATCH_LEN_MIN, Batch, Machine, Pipeline, Run, Surroundings};
use crate::picture::Gauges;
use crate::schema::ROOT;
use crate::signals::{FOREIGN_PORT, Port, Signals};
use crate::slots::Signal;
use crate::system::StaticSystem;
use crate::value::{Error, Value};

/// Runs a system on the caller's thread. Its results define those of all other runners.
///
/// Outputs and states are as if each input signal ran to completion before the next began. Where that allows it, the
/// signals of a list go in [batches](Self::batched). Whenever a method returns, the system is quiescent.
///
/// # Panics
/// A panic in a link reaches the caller, and each later call panics too. So does a call with a port that is not an
/// input of this system.
pub struct Runner {
    pub(crate) machine: Machine,
    run: Run,
    /// One for each contact. Only those of inputs are used.
    ways: Vec<Way>,
    is_busy: bool,
}

/// How the signals of an input are run.
enum Way {
    Pipeline(Pipeline),
    Batches(Throttle),
    OneByOne,
}

impl Runner {
    /// A runner whose states have their initial values.
    pub fn new(system: &StaticSystem) -> Self {
        Self::on(Machine::new(system, &system.initial_states()))
    }

    pub(crate) fn on(machine: Machine) -> Self {
        let system = machine.system();
        let schema = machine.system().schema();
        let way = |contact| match schema.writer(contact) {
            None if let Some(pipeline) = Pipeline::new(&machine, contact) => Way::Pipeline(pipeline),
            None if system.0.plan.allows(ROOT, [contact as u32]) => Way::Batches(Throttle::new(&machine)),
            _ => Way::OneByOne,
        };
        let ways = (0..schema.contacts.len()).map(way).collect();
        Self { machine, run: Run::default(), ways, is_busy: false }
    }

    /// Runs these signals in order, and returns all outputs in order. Many at a time cost less than one each.
    pub fn run(&mut self, inputs: Signals) -> Signals {
        let mut outputs = Signals::new();
        for (contact, count) in self.load(inputs) {
            self.run_loaded(contact, count, &mut outputs);
        }
        self.unload(outputs)
    }

    /// Runs the next `count` values that were loaded for a contact.
    pub(crate) fn run_loaded(&mut self, contact: u32, mut count: usize, outputs: &mut Signals) {
        match &mut self.ways[contact as usize] {
            Way::Pipeline(pipeline) => return pipeline.run(&mut self.machine, count, outputs),
            Way::Batches(throttle) => {
                while count >= BATCH_LEN_MIN {
                    count -= throttle.run(count, |len| run_batch(&mut self.machine, contact, len, outputs));
                }
            }
            Way::OneByOne => {}
        }
        (0..count).for_each(|_| self.run_next(contact, &mut Alone, outputs));
    }

    /// Runs one signal.
    pub fn send<T: Value>(&mut self, input: Port<T>, value: T) -> Signals {
        self.run(Signals::of(input, [value]))
    }

    /// Sends values to one input, and returns those that come out of one output. Other outputs are dropped.
    ///
    /// # Errors
    /// The first error that no system has handled. All values have been run.
    ///
    /// # Panics
    /// If `output` is not an output of this system.
    pub fn transduce<T: Value, U: Value>(
        &mut self,
        input: Port<T>,
        output: Port<U>,
        values: impl IntoIterator<Item = T>,
    ) -> Result<Vec<U>, Error> {
        self.machine.system().assert_output(output);
        self.run(Signals::of(input, values)).into_result(output)
    }

    /// Like [`send`](Self::send), and notes each signal that comes of it.
    pub fn trace<T: Value>(&mut self, input: Port<T>, value: T) -> (Signals, Trace) {
        let mut outputs = Signals::new();
        let mut trace = Trace::default();
        self.load(Signals::of(input, [value]));
        self.run_next(input.contact, &mut trace, &mut outputs);
        (self.unload(outputs), trace)
    }

    /// How many signals each contact has had, in the order of the [schema](crate::schema::Schema::contacts).
    pub fn counts(&self) -> &[u64] {
        self.machine.counts()
    }

    /// Its watermarks.
    pub fn gauges(&self) -> Gauges {
        Gauges::of(self.machine.watermarks(|_| true).collect(), Default::default())
    }

    /// How many of the [counted](Self::counts) signals went in batches, where each costs a fraction.
    ///
    /// A dozen or more inputs in a row on one port take their ticks together. They go on one by one from a nested run,
    /// from a state that one input can reach through two links or in two ticks, and from a
    /// [`for_each`](crate::Contact::for_each) that is not all that is left to do.
    ///
    /// A batch holds the values of all its inputs at once. Where values may own memory, batches grow only while they
    /// are quick, so this number can vary. [`send`](Self::send) holds the values of one input only.
    pub fn batched(&self) -> u64 {
        self.machine.batched()
    }

    pub(crate) fn load(&mut self, inputs: Signals) -> Vec<(u32, usize)> {
        assert!(self.machine.system().takes(&inputs), "{FOREIGN_PORT}");
        assert!(!mem::replace(&mut self.is_busy, true), "a link of this runner has panicked");
        self.machine.load(inputs)
    }

    #[inline]
    fn run_next(&mut self, contact: u32, surroundings: &mut impl Surroundings, outputs: &mut Signals) {
        self.run.begin(ROOT, self.machine.admit(contact));
        self.run.advance(&mut self.machine, surroundings);
        self.run.outputs().for_each(|signal| self.machine.gather(signal, outputs));
    }

    pub(crate) fn unload(&mut self, outputs: Signals) -> Signals {
        self.is_busy = false;
        self.machine.unload(outputs)
    }
}

fn run_batch(machine: &mut Machine, contact: u32, len: usize, outputs: &mut Signals) {
    let inputs = machine.admit_lane(contact, len);
    let mut batch = Batch::new(machine, ROOT, inputs);
    while let Some(piece) = batch.advance(machine) {
        piece.unwrap_or_else(|it| panic::resume_unwind(it.payload)).outputs.gather(machine, outputs);
    }
}

impl fmt::Debug for Runner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Runner").field(self.machine.system()).finish()
    }
}

/// How many steps a trace keeps. Nobody reads more, and an endless cycle would fill the memory.
const STEPS_MAX: usize = 100_000;

/// The way of one signal through a system. It prints one step per line: `1.0 /parser/lines "a b"`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trace {
    /// The first 100,000 signals, in the order in which they were handled.
    pub steps: Vec<Step>,
    /// How many more there were.
    pub omitted: u64,
}

/// One signal of a [`Trace`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The tick of the outermost system, and then that of each inner system or nested run that was under way.
    pub ticks: Vec<usize>,
    /// The path of its contact.
    pub path: String,
    /// Its value, as `Debug` prints it.
    pub value: String,
}

impl Surroundings for Trace {
    fn see(&mut self, machine: &Machine, run: &Run, signal: Signal) {
        if self.steps.len() == STEPS_MAX {
            self.omitted += 1;
            return;
        }
        let path = machine.system().schema().contacts[signal.contact as usize].path.clone();
        self.steps.push(Step { ticks: run.ticks(), path, value: machine.show(signal) });
    }
}

impl fmt::Display for Trace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Step { ticks, path, value } in &self.steps {
            writeln!(f, "{} {path} {value}", ticks.iter().map(usize::to_string).collect::<Vec<_>>().join("."))?;
        }
        if self.omitted > 0 { writeln!(f, "and {} more", self.omitted) } else { Ok(()) }
    }
}
