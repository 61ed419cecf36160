//! Links as they run. Each is compiled for its closure and its types, so a signal or a lane costs one indirect call.

mod forks;
pub(crate) mod parts;
mod steps;
mod writer;

use std::any::Any;
use std::sync::{Arc, Mutex};

pub(crate) use self::forks::{Condition, attempt, route, switch};
pub(crate) use self::steps::{flat_map, map, pass, sink};
use crate::lane::{Lane, Quota};
use crate::lock;
use crate::schema::{self, Schema};
use crate::slots::{AnySlots, Owner, Signal, Slots};
use crate::value::Value;

/// A `Mutex` with the value of a state.
pub(crate) type AnyState = Arc<dyn Any + Send + Sync>;

/// Makes a link for one runner.
pub(crate) type Blueprint = Box<dyn Fn(&Wiring<'_>) -> Box<dyn Link> + Send + Sync>;

/// The label of the links that act on the world outside. They have no target, so nothing can change it.
pub(crate) const FOR_EACH: &str = "for_each";

pub(crate) trait Link: Send {
    /// Handles a signal on its contact, and adds what it makes to `next`.
    fn fire(&self, owner: &mut Owner, slot: u32, turn: Turn, next: &mut Vec<Signal>);

    /// Handles signals from the front of a lane, and adds what it makes to `to`, which has an empty lane for each
    /// target. A link that makes one signal of each on its only target may leave the tags to [`Lane::finish_reading`].
    fn fire_lane(&self, from: &mut Lane, to: &mut [Lane], quota: &Quota<'_>);

    /// Handles all values of a lane in a [pipeline](crate::engine::Pipeline), where they have no tags.
    fn pour(&self, _from: &mut Lane, _to: &mut Lane) {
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
