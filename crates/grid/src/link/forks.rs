//! Links that make one signal of each, on one of several targets.

use std::fmt::Display;
use std::sync::Arc;

use super::writer::Writer;
use super::{Blueprint, Link, Turn};
use crate::lane::{Lane, Quota};
use crate::slots::{Owner, Signal, Slots};
use crate::value::{Error, Value};

/// Makes a signal on its first target, or an error on its second.
pub(crate) fn attempt<T: Value, U: Value, E: Display>(
    step: impl Fn(T) -> Result<U, E> + Send + Sync + 'static,
) -> Blueprint {
    let step = Arc::new(step);
    Box::new(move |wiring| {
        let path = wiring.schema.contacts[wiring.link.from].path.clone();
        let step = step.clone();
        let step = move |value| step(value).map_err(|error| Error { path: path.clone(), message: error.to_string() });
        Box::new(Attempt { from: wiring.source(), to: wiring.target(0), errors: wiring.target(1), step })
    })
}

struct Attempt<T, U, F> {
    from: Arc<Slots<T>>,
    to: Arc<Slots<U>>,
    errors: Arc<Slots<Error>>,
    step: F,
}

impl<T: Value, U: Value, F: Fn(T) -> Result<U, Error> + Send> Link for Attempt<T, U, F> {
    fn fire(&self, owner: &mut Owner, slot: u32, turn: Turn, next: &mut Vec<Signal>) {
        next.push(match (self.step)(turn.value(&self.from, owner, slot)) {
            Ok(made) => self.to.put(owner, made),
            Err(error) => self.errors.put(owner, error),
        });
    }

    fn fire_lane(&self, from: &mut Lane, to: &mut [Lane], quota: &Quota<'_>) {
        divide(from, to, quota, &self.step);
    }
}

/// Sends each `Ok` to the first of two lanes, and each `Err` to the second.
#[inline]
fn divide<T: Value, U: Value, E: Value>(
    from: &mut Lane,
    to: &mut [Lane],
    quota: &Quota<'_>,
    pick: impl Fn(T) -> Result<U, E>,
) {
    let [first, second] = to else { unreachable!("the link has two targets") };
    let mut first = Writer::new(first);
    let mut second = Writer::new(second);
    for (tag, value) in from.read(quota) {
        match pick(value) {
            Ok(made) => first.push(tag, made),
            Err(made) => second.push(tag, made),
        }
    }
}

/// The question of a switch.
pub(crate) trait Condition<T>: Send + Sync {
    fn holds(&self, value: &T) -> bool;

    /// The switch that asks this first, and without an indirect call.
    fn before(self: Box<Self>, others: Vec<Box<dyn Condition<T>>>) -> Blueprint;
}

impl<T: Value, F: Fn(&T) -> bool + Send + Sync + 'static> Condition<T> for F {
    fn holds(&self, value: &T) -> bool {
        self(value)
    }

    fn before(self: Box<Self>, others: Vec<Box<dyn Condition<T>>>) -> Blueprint {
        if others.is_empty() {
            return fork::<_, _, true>(move |value| (usize::from(!self(&value)), value));
        }
        let later_side = move |value: &T| 1 + others.iter().take_while(|it| !it.holds(value)).count();
        route(move |value| (if self(&value) { 0 } else { later_side(&value) }, value))
    }
}

/// Passes each signal on to the target of the first condition that holds, or to the last.
pub(crate) fn switch<T: Value>(mut conditions: Vec<Box<dyn Condition<T>>>) -> Blueprint {
    if conditions.is_empty() { super::pass::<T>() } else { conditions.remove(0).before(conditions) }
}

/// Makes one signal of each, on the target whose position `pick` returns.
pub(crate) fn route<T: Value, U: Value>(pick: impl Fn(T) -> (usize, U) + Send + Sync + 'static) -> Blueprint {
    fork::<_, _, false>(pick)
}

/// The two sides of a condition are picked by a branch. For a hash, the processor would guess that wrong half the time.
fn fork<T: Value, U: Value, const BRANCHES: bool>(pick: impl Fn(T) -> (usize, U) + Send + Sync + 'static) -> Blueprint {
    let pick = Arc::new(pick);
    Box::new(move |wiring| {
        Box::new(Route::<_, _, _, BRANCHES> {
            from: wiring.source(),
            sides: wiring.targets().collect(),
            pick: pick.clone(),
        })
    })
}

struct Route<T, U, F, const BRANCHES: bool> {
    from: Arc<Slots<T>>,
    sides: Vec<Arc<Slots<U>>>,
    pick: Arc<F>,
}

impl<T: Value, U: Value, F: Fn(T) -> (usize, U) + Send + Sync, const BRANCHES: bool> Link for Route<T, U, F, BRANCHES> {
    fn fire(&self, owner: &mut Owner, slot: u32, turn: Turn, next: &mut Vec<Signal>) {
        let (side, made) = (self.pick)(turn.value(&self.from, owner, slot));
        next.push(self.sides[side].put(owner, made));
    }

    fn fire_lane(&self, from: &mut Lane, to: &mut [Lane], quota: &Quota<'_>) {
        let pick = &*self.pick;
        if BRANCHES {
            return divide(from, to, quota, |value| match pick(value) {
                (0, made) => Ok(made),
                (_, made) => Err(made),
            });
        }
        let mut sides = Vec::from_iter(to.iter_mut().map(Writer::new));
        for (tag, value) in from.read(quota) {
            let (side, made) = pick(value);
            sides[side].push(tag, made);
        }
    }
}
