//! The usual ways to read and change a state. Each is one link.

use std::mem;
use std::sync::Mutex;

use super::{Builder, Contact, State};
use crate::check::{Fault, Problem};
use crate::link::AnyState;
use crate::lock;
use crate::picture::Watermark;
use crate::value::Value;

impl<'b, T: Value> Contact<'b, T> {
    /// Replaces a state with each signal, and makes none.
    pub fn save_to(self, state: State<'b, T>) {
        self.update(state, |state, value| *state = value);
    }

    /// Makes a clone of a state for each signal, whose own value is dropped.
    pub fn read<S: Value>(self, state: State<'b, S>) -> Contact<'b, S> {
        self.map_with(state, |state, _| state.clone()).labelled("read")
    }

    /// Passes on the signals for which `keeps` holds. It may change the state.
    ///
    /// ```
    /// # let system = quorate_grid::Builder::new("gate");
    /// let is_open = system.state("is open", false);
    /// system.input("open").save_to(is_open);
    /// system.input::<String>("requests").filter_with(is_open, |is_open, _| *is_open).to(system.output("admitted"));
    /// # system.build().unwrap();
    /// ```
    pub fn filter_with<S: Send + 'static>(
        self,
        state: State<'b, S>,
        keeps: impl Fn(&mut S, &T) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.filter_map_with(state, move |state, value| keeps(state, &value).then_some(value)).labelled("filter_with")
    }

    /// Drives an automaton: `next` returns the state that a signal leads to. If that is a different one, this makes a
    /// signal with the old state and the new.
    ///
    /// ```
    /// # use quorate_grid::{Builder, Runner};
    /// #[derive(Clone, Copy, Debug, PartialEq)]
    /// enum Heater { Off, On }
    /// use Heater::{Off, On};
    ///
    /// let system = Builder::new("thermostat");
    /// let (degrees, switched) = (system.input::<i32>("degrees"), system.output("switched"));
    /// let next = |heater: &Heater, degrees| match (heater, degrees) {
    ///     (Off, ..19) => On,
    ///     (On, 22..) => Off,
    ///     _ => *heater,
    /// };
    /// degrees.transitions(system.state("heater", Off), next).to(switched);
    ///
    /// let (degrees, switched) = (degrees.port(), switched.port());
    /// let changes = Runner::new(&system.build()?).transduce(degrees, switched, [20, 18, 20, 22])?;
    /// assert_eq!(changes, [(Off, On), (On, Off)]);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn transitions<S: Value + PartialEq>(
        self,
        state: State<'b, S>,
        next: impl Fn(&S, T) -> S + Send + Sync + 'static,
    ) -> Contact<'b, (S, S)> {
        let step = move |state: &mut S, value| {
            let new = next(state, value);
            (new != *state).then(|| (mem::replace(state, new.clone()), new))
        };
        self.filter_map_with(state, step).labelled("transitions")
    }
}

impl<S: 'static> State<'_, S> {
    /// Makes its watermark part of the [gauges](crate::picture::Gauges).
    pub(crate) fn gauged(self, gauge: fn(&S) -> Watermark) -> Self {
        let read =
            move |state: &AnyState| gauge(&lock(state.downcast_ref::<Mutex<S>>().expect("a state has one type")));
        self.builder.0.borrow_mut().code.gauges.push((self.position, Box::new(read)));
        self
    }
}

impl Builder {
    /// Makes room in each tick for the results of so many more windows or timers.
    pub(crate) fn reserve_results(&self, open_max: usize) {
        let code = &mut self.0.borrow_mut().code;
        code.open_max = code.open_max.saturating_add(open_max);
    }

    /// A setting of the verb whose state has this name. One that is not valid is a fault.
    pub(crate) fn setting<T>(&self, name: &str, setting: Result<T, String>) -> Option<T> {
        let draft = &mut *self.0.borrow_mut();
        let path = draft.path_here(name);
        setting.map_err(|problem| draft.faults.push(Fault { path, problem: Problem::BadSetting(problem) })).ok()
    }
}
