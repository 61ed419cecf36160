//! Verbs that join two contacts through a state. Each takes one tick from either contact.
//!
//! The caller makes the state: its path must not change when the graph around it does, and on hosts it needs a mark.

use std::mem;
use std::sync::{Arc, Mutex};

use super::{Builder, Contact, State};
use crate::link;
use crate::schema::LinkKind;
use crate::value::Value;

impl<'b, T: Value> Contact<'b, T> {
    /// Collects signals in a list. Each signal on `trigger` takes the list out, even an empty one.
    /// A list that reaches `len_max` leaves at once, so that a missing trigger can't fill the memory.
    ///
    /// ```
    /// # let system = quorate_grid::Builder::new("batches");
    /// let (rows, flush) = (system.input::<String>("rows"), system.input::<()>("flush"));
    /// let batch = system.state("batch", Vec::new());
    /// rows.collect_until(batch, flush, 1_000).to(system.output::<Vec<String>>("batches"));
    /// # system.build().unwrap();
    /// ```
    pub fn collect_until<U: Value>(
        self,
        list: State<'b, Vec<T>>,
        trigger: Contact<'b, U>,
        len_max: usize,
    ) -> Contact<'b, Vec<T>> {
        let join = Join::new(self.builder, list);
        join.side("collect", self, move |list, value| {
            list.push(value);
            (list.len() >= len_max).then(|| mem::take(list))
        });
        join.side("until", trigger, |list, _| Some(mem::take(list)));
        join.joined
    }

    /// Pairs each signal with the latest one on `other`, which `latest` keeps. Until there has been one, that is its
    /// initial value. A signal on `other` makes none.
    ///
    /// ```
    /// # let system = quorate_grid::Builder::new("prices");
    /// let (amounts, rates) = (system.input::<f64>("amounts"), system.input::<f64>("rates"));
    /// let rate = system.state("rate", None);
    /// let converted = amounts.with_latest(rate, rates).filter_map(|(amount, rate)| Some(amount * rate?));
    /// ```
    pub fn with_latest<U: Value>(
        self,
        latest: State<'b, Option<U>>,
        other: Contact<'b, U>,
    ) -> Contact<'b, (T, Option<U>)> {
        if other.position_in(self.builder).is_some() {
            other.update(latest, |latest, value| *latest = Some(value));
        }
        self.map_with(latest, |latest, value| (value, latest.clone())).labelled("with_latest")
    }

    /// Makes a pair of the latest signals on both contacts whenever either gets one, once `latest` has both.
    ///
    /// With a [`map`](Self::map) after it, this is a cell of a spreadsheet. If one signal leads to both contacts, there
    /// are two pairs, and the first is half old.
    ///
    /// ```
    /// # let system = quorate_grid::Builder::new("rectangle");
    /// let (width, height) = (system.input::<u32>("width"), system.input::<u32>("height"));
    /// let sides = system.state("sides", (None, None));
    /// let area = width.combine_latest(sides, height).map(|(width, height)| width * height);
    /// ```
    pub fn combine_latest<U: Value>(
        self,
        latest: State<'b, (Option<T>, Option<U>)>,
        other: Contact<'b, U>,
    ) -> Contact<'b, (T, U)> {
        let join = Join::new(self.builder, latest);
        join.side("combine_latest", self, |(left, right), value| {
            *left = Some(value);
            left.clone().zip(right.clone())
        });
        join.side("combine_latest", other, |(left, right), value| {
            *right = Some(value);
            left.clone().zip(right.clone())
        });
        join.joined
    }
}

/// A state, and the contact that the links which use it lead to.
struct Join<'b, S, U> {
    state: State<'b, S>,
    joined: Contact<'b, U>,
}

impl<'b, S: Value, U: Value> Join<'b, S, U> {
    fn new(builder: &'b Builder, state: State<'b, S>) -> Self {
        Self { state, joined: builder.unnamed_contact() }
    }

    fn side<T: Value>(
        &self,
        label: &str,
        from: Contact<'b, T>,
        step: impl Fn(&mut S, T) -> Option<U> + Send + Sync + 'static,
    ) {
        if from.position_in(self.joined.builder).is_some() {
            let code = link::flat_map::<Arc<Mutex<S>>, T, _>(step);
            from.link_to(label, LinkKind::Map, Some(self.joined), Some(self.state.untyped()), code);
        }
    }
}
