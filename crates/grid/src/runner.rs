//! The reference runner: one signal after the other, on the caller's thread.

use std::{fmt, mem};

use crate::engine::{Alone, Machine, Run, Surroundings};
use crate::signals::{FOREIGN_PORT, Port, Signals};
use crate::slots::Signal;
use crate::system::StaticSystem;
use crate::value::{Error, Value};

/// Runs a system on the caller's thread. Its results define those of all other runners.
///
/// Each input signal runs to completion before the next begins. So whenever a method returns, the system is quiescent.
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

/// The links that take the signals of an input in batches, which costs far less than tick by tick.
enum Way {
    Pipeline(Vec<usize>),
    /// It may be empty.
    Head(Vec<usize>),
}

/// Fewer signals in a row go through a head tick by tick, because a batch costs an allocation.
const AHEAD_MIN: usize = 4;

impl Runner {
    /// A runner whose states have their initial values.
    pub fn new(system: &StaticSystem) -> Self {
        Self::on(Machine::new(system, &system.initial_states()))
    }

    pub(crate) fn on(machine: Machine) -> Self {
        let (system, schema) = (machine.system(), machine.system().schema());
        let way = |contact| match schema.writer(contact) {
            Some(_) => Way::Head(Vec::new()),
            None => system.pipeline(contact).map_or_else(|| Way::Head(system.head(contact)), Way::Pipeline),
        };
        let ways = (0..schema.contacts.len()).map(way).collect();
        Self { machine, run: Run::default(), ways, is_busy: false }
    }

    /// Runs these signals in order, and returns all outputs in order. Many at a time cost less than one each.
    pub fn run(&mut self, inputs: Signals) -> Signals {
        let mut outputs = Signals::new();
        for (contact, mut count) in self.load(inputs) {
            while count > 0 {
                let (ticks, (from, runs)) = match &self.ways[contact as usize] {
                    Way::Pipeline(links) => {
                        self.machine.pour(links, count, &mut outputs);
                        break;
                    }
                    Way::Head(links) if !links.is_empty() && count >= AHEAD_MIN => {
                        (links.len(), self.machine.pour_ahead(links, &mut count))
                    }
                    Way::Head(_) => (0, (contact, mem::take(&mut count))),
                };
                (0..runs).for_each(|_| self.run_next(from, ticks, &mut Alone, &mut outputs));
            }
        }
        self.unload(outputs)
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
        let (mut outputs, mut trace) = (Signals::new(), Trace::default());
        self.load(Signals::of(input, [value]));
        self.run_next(input.contact, 0, &mut trace, &mut outputs);
        (self.unload(outputs), trace)
    }

    /// How many signals each contact has had, in the order of the [schema](crate::schema::Schema::contacts).
    pub fn counts(&self) -> &[u64] {
        self.machine.counts()
    }

    pub(crate) fn load(&mut self, inputs: Signals) -> Vec<(u32, usize)> {
        assert!(self.machine.system().takes(&inputs), "{FOREIGN_PORT}");
        assert!(!mem::replace(&mut self.is_busy, true), "a link of this runner has panicked");
        self.machine.load(inputs)
    }

    #[inline]
    fn run_next(&mut self, contact: u32, ticks: usize, surroundings: &mut impl Surroundings, outputs: &mut Signals) {
        self.run.begin_after(ticks, self.machine.admit(contact));
        self.run.advance(&mut self.machine, surroundings);
        self.run.outputs().for_each(|signal| self.machine.gather(signal, outputs));
    }

    pub(crate) fn unload(&mut self, outputs: Signals) -> Signals {
        self.is_busy = false;
        self.machine.unload(outputs)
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
