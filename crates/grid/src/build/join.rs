//! Verbs that join two contacts through a state. Each takes one tick from either contact.
//!
//! The caller makes the state: its path must not change when the graph around it does, and on hosts it needs a mark.

use std::mem;
use std::sync::{Arc, Mutex};

use super::{Contact, State};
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
        let joined = self.builder.unnamed_contact::<Vec<T>>();
        self.join_side("collect", list, joined, move |list, value| {
            list.push(value);
            (list.len() >= len_max).then(|| mem::take(list))
        });
        trigger.join_side("until", list, joined, |list, _| Some(mem::take(list)));
        joined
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
        let joined = self.builder.unnamed_contact::<(T, U)>();
        self.join_side("combine_latest", latest, joined, |(left, right), value| {
            *left = Some(value);
            left.clone().zip(right.clone())
        });
        other.join_side("combine_latest", latest, joined, |(left, right), value| {
            *right = Some(value);
            left.clone().zip(right.clone())
        });
        joined
    }

    /// Adds one side of a join: a link from this contact to `joined`.
    fn join_side<S: Value, U: Value>(
        self,
        label: &str,
        state: State<'b, S>,
        joined: Contact<'b, U>,
        step: impl Fn(&mut S, T) -> Option<U> + Send + Sync + 'static,
    ) {
        if self.position_in(joined.builder).is_some() {
            let code = link::flat_map::<Arc<Mutex<S>>, T, _>(step);
            self.link_to(label, LinkKind::Map, Some(joined), Some(state.untyped()), code);
        }
    }
}
