//! Links with at most one target.

use std::sync::Arc;

use super::writer::Writer;
use super::{Blueprint, Cell, Link, Turn, Wiring};
use crate::lane::{Lane, Quota};
use crate::slots::{Owner, Signal, Slots};
use crate::value::Value;

/// A closure between two contacts.
struct Step<C, T, U, F> {
    from: Arc<Slots<T>>,
    to: Arc<Slots<U>>,
    cell: C,
    step: Arc<F>,
}

impl<C: Cell, T: Value, U: Value, F> Step<C, T, U, F> {
    fn wired(wiring: &Wiring<'_>, step: &Arc<F>) -> Self {
        Self { from: wiring.source(), to: wiring.target(0), cell: C::wired(wiring), step: step.clone() }
    }
}

/// Makes one signal of each.
pub(crate) fn map<C: Cell, T: Value, U: Value>(
    step: impl Fn(&mut C::State, T) -> U + Send + Sync + 'static,
) -> Blueprint {
    let step = Arc::new(step);
    Box::new(move |wiring| Box::new(Map::<C, T, U, _>(Step::wired(wiring, &step))))
}

struct Map<C, T, U, F>(Step<C, T, U, F>);

impl<C: Cell, T: Value, U: Value, F: Fn(&mut C::State, T) -> U + Send + Sync> Link for Map<C, T, U, F> {
    fn fire(&self, owner: &mut Owner, slot: u32, turn: Turn, next: &mut Vec<Signal>) {
        let Step { from, to, cell, step } = &self.0;
        let value = turn.value(from, owner, slot);
        cell.with(|state| next.push(to.put(owner, step(state, value))));
    }

    fn fire_lane(&self, from: &mut Lane, to: &mut [Lane], quota: &Quota<'_>) {
        let step = &*self.0.step;
        let (_, made) = to[0].open::<U>();
        self.0.cell.with(|state| {
            let mut from = from.read(quota);
            while let len @ 1.. = from.tags.len() {
                made.extend((0..len).map(|_| step(state, from.values.next().expect("it was counted"))));
                from.next_stride();
            }
        });
    }

    fn pour(&self, from: &mut Lane, to: &mut Lane) {
        let step = &*self.0.step;
        let (_, from) = from.open();
        let (_, to) = to.open::<U>();
        self.0.cell.with(|state| to.extend(from.drain(..).map(|value| step(state, value))));
    }
}

/// Makes any number of signals of each. Most verbs are one of these.
pub(crate) fn flat_map<C: Cell, T: Value, I: IntoIterator<Item: Value>>(
    step: impl Fn(&mut C::State, T) -> I + Send + Sync + 'static,
) -> Blueprint {
    let step = Arc::new(step);
    Box::new(move |wiring| Box::new(FlatMap::<C, T, I::Item, _>(Step::wired(wiring, &step))))
}

struct FlatMap<C, T, U, F>(Step<C, T, U, F>);

impl<C: Cell, T: Value, I: IntoIterator<Item: Value>, F> Link for FlatMap<C, T, I::Item, F>
where
    F: Fn(&mut C::State, T) -> I + Send + Sync,
{
    fn fire(&self, owner: &mut Owner, slot: u32, turn: Turn, next: &mut Vec<Signal>) {
        let Step { from, to, cell, step } = &self.0;
        let value = turn.value(from, owner, slot);
        cell.with(|state| {
            for made in step(state, value) {
                next.push(to.put(owner, made));
                if next.len() > turn.signals_max {
                    break;
                }
            }
        });
    }

    fn fire_lane(&self, from: &mut Lane, to: &mut [Lane], quota: &Quota<'_>) {
        let step = &*self.0.step;
        let &Quota { piece_len, signals_max, wanted_from, .. } = quota;
        self.0.cell.with(|state| {
            let mut to = Writer::new(&mut to[0]);
            for (tag, value) in from.read(quota) {
                let mut room = if tag < wanted_from { 0 } else { signals_max };
                for made in step(state, value) {
                    to.push(tag, made);
                    let Some(less) = room.checked_sub(1) else { break };
                    room = less;
                }
                if to.len() > piece_len {
                    break;
                }
            }
        });
    }

    fn pour(&self, from: &mut Lane, to: &mut Lane) {
        let step = &*self.0.step;
        let (_, from) = from.open();
        let (_, to) = to.open::<I::Item>();
        self.0.cell.with(|state| to.extend(from.drain(..).flat_map(|value| step(state, value))));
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

    fn fire_lane(&self, from: &mut Lane, to: &mut [Lane], _: &Quota<'_>) {
        from.swap(&mut to[0]);
    }

    fn pour(&self, from: &mut Lane, to: &mut Lane) {
        from.swap(to);
    }
}

/// Makes no signal.
pub(crate) fn sink<C: Cell, T: Value>(step: impl Fn(&mut C::State, T) + Send + Sync + 'static) -> Blueprint {
    let step = Arc::new(step);
    Box::new(move |wiring| Box::new(Sink { from: wiring.source::<T>(), cell: C::wired(wiring), step: step.clone() }))
}

struct Sink<C, T, F> {
    from: Arc<Slots<T>>,
    cell: C,
    step: Arc<F>,
}

impl<C: Cell, T: Value, F: Fn(&mut C::State, T) + Send + Sync> Link for Sink<C, T, F> {
    fn fire(&self, owner: &mut Owner, slot: u32, turn: Turn, _: &mut Vec<Signal>) {
        let value = turn.value(&self.from, owner, slot);
        self.cell.with(|state| (self.step)(state, value));
    }

    fn fire_lane(&self, from: &mut Lane, _: &mut [Lane], quota: &Quota<'_>) {
        self.cell.with(|state| {
            for (_, value) in from.read(quota) {
                (self.step)(state, value);
            }
        });
    }
}
