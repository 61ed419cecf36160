//! The rules of `docs/internals/grid-semantics.md`, shown on the reference runner.

mod batches;
mod check;
mod conformance;
mod failures;
mod ticks;
mod verbs;

use quorate_grid::{Builder, Runner, Signals, StaticSystem, Value};

/// A runner that takes paths and answers in text, so that a test reads like a transcript.
struct Running {
    system: StaticSystem,
    runner: Runner,
}

impl Running {
    #[track_caller]
    fn new(system: Builder) -> Self {
        let system = system.build().unwrap();
        Self { runner: Runner::new(&system), system }
    }

    /// The outputs in order, each like `/out 1`.
    fn send<T: Value>(&mut self, path: &str, value: T) -> Vec<String> {
        let outputs = self.runner.send(self.system.port(path).unwrap(), value);
        self.lines(&outputs)
    }

    fn send_all<T: Value>(&mut self, path: &str, values: impl IntoIterator<Item = T>) -> Vec<String> {
        let outputs = self.runner.run(Signals::of(self.system.port(path).unwrap(), values));
        self.lines(&outputs)
    }

    /// The steps in order, each like `2 /out 1`.
    fn trace<T: Value>(&mut self, path: &str, value: T) -> Vec<String> {
        let (_, trace) = self.runner.trace(self.system.port(path).unwrap(), value);
        trace.to_string().lines().map(str::to_owned).collect()
    }

    fn lines(&self, signals: &Signals) -> Vec<String> {
        let contacts = &self.system.schema().contacts;
        signals.iter().map(|(contact, value)| format!("{} {value:?}", contacts[contact].path)).collect()
    }
}

const NOTHING: [&str; 0] = [];

#[track_caller]
fn faults(system: Builder) -> Vec<String> {
    system.build().unwrap_err().to_string().lines().map(str::to_owned).collect()
}
