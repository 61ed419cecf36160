//! Systems that are partitioned by key.
//!
//! This is only wiring. Each key group is an ordinary inner system, and a switch in front of them picks one by the
//! hash of the key. So every runner gives the same outputs, and hosts move and restore groups like any subsystem.

use std::iter::repeat_n;
use std::sync::Arc;

use super::{Builder, Contact};
use crate::check::{Fault, Problem};
use crate::codec::GroupKey;
use crate::key::KeyHash;
use crate::link;
use crate::schema::{GROUPS_MAX, KeyGroup, LinkKind};
use crate::slots::Slots;
use crate::value::Value;

/// The key groups of a [partitioned](Builder::partitioned) system. `R` is what wiring one has returned. Each method
/// takes a closure that picks a contact from that.
#[derive(Debug)]
#[must_use = "its inputs and outputs have to be linked"]
pub struct Partitioned<R> {
    /// Never empty.
    groups: Vec<R>,
}

impl<'b, T: Value> Contact<'b, T> {
    /// Passes each signal through one of several copies of an inner system, chosen by its key. Each copy is a *key
    /// group*, and has its own states. Outputs keep the order of the signals.
    ///
    /// ```
    /// use std::collections::HashMap;
    /// use quorate_grid::{Builder, KeyHash, Runner};
    ///
    /// let system = Builder::new("visits");
    /// let (users, visits) = (system.input::<String>("users"), system.output("visits"));
    /// let counted = users.partition("count", 8, KeyHash::of, |group| {
    ///     let (input, output) = (group.input("in"), group.output("out"));
    ///     let counts = group.state("counts", HashMap::<String, u32>::new());
    ///     input.map_with(counts, |counts, user| *counts.entry(user).and_modify(|it| *it += 1).or_insert(1)).to(output);
    ///     (input, output)
    /// });
    /// counted.to(visits);
    ///
    /// let (users, visits, names) = (users.port(), visits.port(), ["ann", "bob", "ann"].map(String::from));
    /// assert_eq!(Runner::new(&system.build()?).transduce(users, visits, names)?, [1, 1, 2]);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// For a key that is part of a signal, write `|click| KeyHash::of(&click.user)`. To spread the groups over hosts,
    /// mark their contacts with `crosses` and their states with `portable`, and use `Descriptor::partition`. The hosts
    /// can change while the system runs, and the outputs don't depend on them.
    ///
    /// There can be 1 to 64 `groups`. Choose as many as the cores that you may ever want to use for this system.
    /// **Keep that number and the key for as long as you keep the states.** Hosts [refuse a build](crate::guide::states#keys)
    /// that changes either.
    ///
    /// For several inputs or outputs, use [`Builder::partitioned`].
    pub fn partition<U: Value>(
        self,
        name: &str,
        groups: usize,
        key: impl Fn(&T) -> KeyHash + Send + Sync + 'static,
        wire: impl FnMut(&'b Builder) -> (Self, Contact<'b, U>),
    ) -> Contact<'b, U> {
        let groups = self.builder.partitioned(name, groups, wire);
        groups.route(self, |group| group.0, key);
        groups.merge(|group| group.1)
    }
}

impl Builder {
    /// Like [`Contact::partition`], with any inputs and outputs. It calls `wire` once for each key group, as
    /// [`inner`](Self::inner) would. Four groups named `sum` have the paths `/sum@0of4` to `/sum@3of4`.
    ///
    /// ```
    /// # use quorate_grid::{Builder, KeyHash};
    /// # let system = Builder::new("accounts");
    /// let groups = system.partitioned("sum", 4, |group| {
    ///     let (payments, reports) = (group.input::<(String, u64)>("payments"), group.input::<()>("reports"));
    ///     let (sum, sums) = (group.state("sum", 0), group.output("sums"));
    ///     payments.update(sum, |sum, (_, amount)| *sum += amount);
    ///     reports.read(sum).to(sums);
    ///     (payments, reports, sums)
    /// });
    /// groups.route(system.input("payments"), |group| group.0, |(account, _)| KeyHash::of(account));
    /// groups.broadcast(system.input("reports"), |group| group.1);
    /// groups.merge(|group| group.2).to(system.output("sums"));
    /// # system.build().unwrap();
    /// ```
    pub fn partitioned<'b, R>(
        &'b self,
        name: &str,
        groups: usize,
        mut wire: impl FnMut(&'b Self) -> R,
    ) -> Partitioned<R> {
        let whole = self.path_of(name);
        let count = groups.clamp(1, GROUPS_MAX);
        if count != groups {
            self.0.borrow_mut().faults.push(Fault { path: whole.clone(), problem: Problem::GroupCount(groups) });
        }
        let group = |number| self.inner_at(KeyGroup::new(&whole, number, count).to_string(), &mut wire);
        Partitioned { groups: (0..count).map(group).collect() }
    }
}

impl<R> Partitioned<R> {
    /// Passes each signal on to an input of the group that has its key. It takes one tick.
    pub fn route<'b, T: Value>(
        &self,
        from: Contact<'b, T>,
        input: impl Fn(&R) -> Contact<'b, T>,
        key: impl Fn(&T) -> KeyHash + Send + Sync + 'static,
    ) {
        let count = self.groups.len();
        let key = Arc::new(key);
        let shared = key.clone();
        self.note_key(&input, move |value| Some(shared(value)));
        self.switch(from, input, move |value| (key(&value).group(count), value));
    }

    /// Passes each signal on to an input of every group, in the order of the groups. It takes one tick.
    pub fn broadcast<'b, T: Value>(&self, from: Contact<'b, T>, input: impl Fn(&R) -> Contact<'b, T>) {
        self.iter().for_each(|group| from.to(input(group)));
    }

    /// [Routes](Self::route) the signals that have a key, and [broadcasts](Self::broadcast) the others, such as
    /// watermarks. Each group gets both kinds in their order. It takes two ticks.
    pub fn route_or_broadcast<'b, T: Value>(
        &self,
        from: Contact<'b, T>,
        input: impl Fn(&R) -> Contact<'b, T>,
        key: impl Fn(&T) -> Option<KeyHash> + Send + Sync + 'static,
    ) {
        let count = self.groups.len();
        let key = Arc::new(key);
        let shared = key.clone();
        self.note_key(&input, move |value| shared(value));
        let addressed = from.stateless("address", LinkKind::FlatMap, move |value| {
            let (first, copies) = key(&value).map_or((0, count), |key| (key.group(count), 1));
            (first..).zip(repeat_n(value, copies))
        });
        self.switch(addressed, input, |addressed| addressed);
    }

    /// Joins an output of all groups in one contact. It takes one tick.
    pub fn merge<'b, T: Value>(&self, output: impl Fn(&R) -> Contact<'b, T>) -> Contact<'b, T> {
        let merged = output(&self.groups[0]).builder.unnamed_contact();
        self.iter().for_each(|group| output(group).to(merged));
        merged
    }

    /// What wiring each group has returned.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &R> {
        self.groups.iter()
    }

    /// Hosts try it on stored signals, to notice a build whose key has changed.
    fn note_key<'b, T: Value>(
        &self,
        input: impl Fn(&R) -> Contact<'b, T>,
        key: impl Fn(&T) -> Option<KeyHash> + Send + Sync + 'static,
    ) {
        let key: GroupKey = Arc::new(move |slots, owner, slot| key(&Slots::<T>::of(slots).take(owner, slot)));
        for input in self.iter().map(input) {
            input.builder.0.borrow_mut().code.codecs.group_keys.insert(input.position, key.clone());
        }
    }

    fn switch<'b, T: Value, U: Value>(
        &self,
        from: Contact<'b, T>,
        input: impl Fn(&R) -> Contact<'b, U>,
        pick: impl Fn(T) -> (usize, U) + Send + Sync + 'static,
    ) {
        let kind = LinkKind::Switch { has_otherwise: true };
        from.link_to("by key", kind, self.iter().map(input), None, link::route(pick));
    }
}
