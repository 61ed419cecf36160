//! Links as they run. Each is compiled for its closure and its types, so a signal costs one indirect call per link.

use std::any::Any;
use std::fmt::Display;
use std::sync::{Arc, Mutex};

use crate::lock;
use crate::schema::{self, Schema};
use crate::slots::{AnySlots, Owner, Signal, Slots};
use crate::value::{Error, Value};

/// A `Mutex` with the value of a state.
pub(crate) type AnyState = Arc<dyn Any + Send + Sync>;

/// Makes a link for one runner.
pub(crate) type Blueprint = Box<dyn Fn(&Wiring<'_>) -> Box<dyn Link> + Send + Sync>;

/// The question of a switch.
pub(crate) type Condition<T> = Box<dyn Fn(&T) -> bool + Send + Sync>;

pub(crate) trait Link: Send {
    /// Handles a signal on its contact, and adds what it makes to `next`.
    fn fire(&self, owner: &mut Owner, slot: u32, turn: Turn, next: &mut Vec<Signal>);

    /// Handles the whole batch of its contact. Only links that can be part of a pipeline are asked to.
    fn fire_batch(&self, _: &mut Owner) {
        unreachable!("a pipeline has only links with one target");
    }
}

/// What a link has to know about its place among the links of a contact.
#[derive(Clone, Copy)]
pub(crate) struct Turn {
    /// The last link takes the value, and the others clone it.
    pub(crate) is_last: bool,
    /// The link stops when the next tick has more signals than this. So an endless iterator ends too.
    pub(crate) signals_max: usize,
}

impl Turn {
    #[inline]
    fn value<T: Value>(self, from: &Slots<T>, owner: &mut Owner, slot: u32) -> T {
        if self.is_last { from.take(owner, slot) } else { from.get(owner, slot).clone() }
    }
}

/// Gives a new link its ends. Here, and only here, types are checked at run time.
pub(crate) struct Wiring<'a> {
    pub(crate) schema: &'a Schema,
    pub(crate) link: &'a schema::Link,
    pub(crate) slots: &'a [Arc<dyn AnySlots>],
    pub(crate) states: &'a [AnyState],
}

impl Wiring<'_> {
    fn source<T: Value>(&self) -> Arc<Slots<T>> {
        Slots::of(&self.slots[self.link.from])
    }

    fn targets<T: Value>(&self) -> impl Iterator<Item = Arc<Slots<T>>> {
        self.link.to.iter().map(|to| Slots::of(&self.slots[*to]))
    }

    fn target<T: Value>(&self, position: usize) -> Arc<Slots<T>> {
        Slots::of(&self.slots[self.link.to[position]])
    }
}

/// The state of a link, or `()` if it has none.
pub(crate) trait Cell: Send + 'static {
    type State;

    fn wired(wiring: &Wiring<'_>) -> Self;
    fn with(&self, work: impl FnOnce(&mut Self::State));
}

impl Cell for () {
    type State = ();

    fn wired(_: &Wiring<'_>) {}

    #[inline]
    fn with(&self, work: impl FnOnce(&mut ())) {
        work(&mut ());
    }
}

impl<S: Send + 'static> Cell for Arc<Mutex<S>> {
    type State = S;

    fn wired(wiring: &Wiring<'_>) -> Self {
        let state = wiring.link.state.and_then(|state| wiring.states[state].clone().downcast().ok());
        state.expect("the builder's types rule out a wrong one")
    }

    #[inline]
    fn with(&self, work: impl FnOnce(&mut S)) {
        work(&mut lock(self));
    }
}

/// Makes any number of signals of each. Most verbs are one of these.
pub(crate) fn flat_map<C: Cell, T: Value, I: IntoIterator<Item: Value>>(
    step: impl Fn(&mut C::State, T) -> I + Send + Sync + 'static,
) -> Blueprint {
    let step = Arc::new(step);
    Box::new(move |wiring| {
        let (from, to) = (wiring.source::<T>(), wiring.target::<I::Item>(0));
        Box::new(FlatMap { from, to, cell: C::wired(wiring), step: step.clone() })
    })
}

struct FlatMap<C, T, U, F> {
    from: Arc<Slots<T>>,
    to: Arc<Slots<U>>,
    cell: C,
    step: Arc<F>,
}

impl<C: Cell, T: Value, I: IntoIterator<Item: Value>, F> Link for FlatMap<C, T, I::Item, F>
where
    F: Fn(&mut C::State, T) -> I + Send + Sync,
{
    fn fire(&self, owner: &mut Owner, slot: u32, turn: Turn, next: &mut Vec<Signal>) {
        let value = turn.value(&self.from, owner, slot);
        self.cell.with(|state| {
            for made in (self.step)(state, value) {
                next.push(self.to.put(owner, made));
                if next.len() > turn.signals_max {
                    break;
                }
            }
        });
    }

    fn fire_batch(&self, owner: &mut Owner) {
        let ((from, to), step) = (self.from.batches(owner, &self.to), &*self.step);
        self.cell.with(|state| to.extend(from.drain(..).flat_map(|value| step(state, value))));
    }
}

/// Passes each signal on as it is.
pub(crate) fn pass<T: Value>() -> Blueprint {
    Box::new(|wiring| Box::new(Pass::<T> { from: wiring.source(), to: wiring.target(0) }))
}

struct Pass<T> {
    from: Arc<Slots<T>>,
    to: Arc<Slots<T>>,
}

impl<T: Value> Link for Pass<T> {
    fn fire(&self, owner: &mut Owner, slot: u32, turn: Turn, next: &mut Vec<Signal>) {
        let value = turn.value(&self.from, owner, slot);
        next.push(self.to.put(owner, value));
    }

    fn fire_batch(&self, owner: &mut Owner) {
        let (from, to) = self.from.batches(owner, &self.to);
        to.append(from);
    }
}

/// Makes no signal.
pub(crate) fn sink<C: Cell, T: Value>(step: impl Fn(&mut C::State, T) + Send + Sync + 'static) -> Blueprint {
    let step = Arc::new(step);
    Box::new(move |wiring| {
        let (from, cell, step) = (wiring.source::<T>(), C::wired(wiring), step.clone());
        Box::new(move |owner: &mut Owner, slot, turn: Turn, _: &mut Vec<Signal>| {
            let value = turn.value(&from, owner, slot);
            cell.with(|state| step(state, value));
        })
    })
}

/// Makes a signal on its first target, or an error on its second.
pub(crate) fn attempt<T: Value, U: Value, E: Display>(
    step: impl Fn(T) -> Result<U, E> + Send + Sync + 'static,
) -> Blueprint {
    let step = Arc::new(step);
    Box::new(move |wiring| {
        let (from, to, errors) = (wiring.source::<T>(), wiring.target::<U>(0), wiring.target::<Error>(1));
        let (path, step) = (wiring.schema.contacts[wiring.link.from].path.clone(), step.clone());
        Box::new(move |owner: &mut Owner, slot, turn: Turn, next: &mut Vec<Signal>| {
            next.push(match step(turn.value(&from, owner, slot)) {
                Ok(made) => to.put(owner, made),
                Err(error) => errors.put(owner, Error { path: path.clone(), message: error.to_string() }),
            });
        })
    })
}

/// Passes each signal on to the target of the first condition that holds, or to the last.
pub(crate) fn switch<T: Value>(conditions: Vec<Condition<T>>) -> Blueprint {
    route(move |value| (conditions.iter().position(|holds| holds(&value)).unwrap_or(conditions.len()), value))
}

/// Makes one signal of each, on the target whose position `pick` returns.
pub(crate) fn route<T: Value, U: Value>(pick: impl Fn(T) -> (usize, U) + Send + Sync + 'static) -> Blueprint {
    let pick = Arc::new(pick);
    Box::new(move |wiring| {
        let (from, sides, pick) = (wiring.source::<T>(), Vec::from_iter(wiring.targets()), pick.clone());
        Box::new(move |owner: &mut Owner, slot, turn: Turn, next: &mut Vec<Signal>| {
            let (side, value) = pick(turn.value(&from, owner, slot));
            next.push(sides[side].put(owner, value));
        })
    })
}

impl<F: Fn(&mut Owner, u32, Turn, &mut Vec<Signal>) + Send> Link for F {
    fn fire(&self, owner: &mut Owner, slot: u32, turn: Turn, next: &mut Vec<Signal>) {
        self(owner, slot, turn, next);
    }
}
