//! Several steps that the compiler joins into one link.

use std::fmt;

use super::Contact;
use crate::link;
use crate::schema::LinkKind;
use crate::value::Value;

/// Steps that become one link, which takes one tick. There are no contacts between them, and no indirect calls.
///
/// ```
/// # let system = quorate_grid::Builder::new("lengths");
/// let lines = system.input::<String>("lines");
/// let long = lines.fuse().map(|line| line.len()).filter(|length| *length > 120).link();
/// ```
#[must_use = "it does nothing until `link` or `to` is called"]
pub struct Fused<'b, T, F> {
    from: Contact<'b, T>,
    steps: F,
}

/// The steps so far.
pub trait Steps<T, U>: Fn(T) -> Option<U> + Send + Sync + 'static {}

impl<T, U, F: Fn(T) -> Option<U> + Send + Sync + 'static> Steps<T, U> for F {}

impl<'b, T: Value> Contact<'b, T> {
    /// Starts a link of [several steps](Fused).
    pub fn fuse(self) -> Fused<'b, T, impl Steps<T, T> + use<T>> {
        Fused { from: self, steps: Some }
    }
}

impl<'b, T: Value, U, F: Fn(T) -> Option<U> + Send + Sync + 'static> Fused<'b, T, F> {
    /// Goes on with what `pick` returns, if anything.
    pub fn filter_map<V>(
        self,
        pick: impl Fn(U) -> Option<V> + Send + Sync + 'static,
    ) -> Fused<'b, T, impl Steps<T, V>> {
        let steps = self.steps;
        Fused { from: self.from, steps: move |value| steps(value).and_then(&pick) }
    }

    /// Goes on with what `map` returns.
    pub fn map<V>(self, map: impl Fn(U) -> V + Send + Sync + 'static) -> Fused<'b, T, impl Steps<T, V>> {
        self.filter_map(move |value| Some(map(value)))
    }

    /// Goes on if `keeps` holds.
    pub fn filter(self, keeps: impl Fn(&U) -> bool + Send + Sync + 'static) -> Fused<'b, T, impl Steps<T, U>> {
        self.filter_map(move |value| Some(value).filter(&keeps))
    }

    /// Adds the link, and returns the contact that it leads to.
    pub fn link(self) -> Contact<'b, U>
    where
        U: Value,
    {
        self.from.stateless("fused", LinkKind::Map, self.steps)
    }

    /// Adds the link, and leads it to `target`. So `a.fuse().map(f).to(b)` takes one tick, where `a.map(f).to(b)` takes
    /// two.
    pub fn to(self, target: Contact<'b, U>)
    where
        U: Value,
    {
        let Self { from, steps } = self;
        let code = link::flat_map::<(), T, _>(move |(), value| steps(value));
        from.link_to("fused", LinkKind::Map, Some(target), None, code);
    }
}

impl<T: Value, F> fmt::Debug for Fused<'_, T, F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Fused").field(&self.from).finish()
    }
}
