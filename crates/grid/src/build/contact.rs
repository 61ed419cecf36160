//! A contact while its system is being wired, and the links that all other verbs are made of.

use std::fmt::{self, Display};
use std::marker::PhantomData;
use std::sync::{Arc, Mutex};

use super::{Builder, State};
use crate::link::{self, Blueprint};
use crate::schema::LinkKind;
use crate::signals::Port;
use crate::value::Value;

/// A typed point of a system. Each verb adds a link out of it, and most return the contact that the link leads to.
///
/// A link takes one tick. Several links out of one contact each get every signal, in the order in which they were made.
/// Closures must give the same result for the same arguments, and keep all that changes in a [`State`]. Otherwise
/// runners can differ.
///
/// The compiler refuses to link contacts of different types:
///
/// ```compile_fail,E0308
/// let system = quorate_grid::Builder::new("wrong");
/// system.input::<u32>("in").to(system.output::<String>("out"));
/// ```
pub struct Contact<'b, T> {
    pub(super) builder: &'b Builder,
    pub(super) position: usize,
    value: PhantomData<fn(T) -> T>,
}

impl<'b, T: Value> Contact<'b, T> {
    pub(super) fn new(builder: &'b Builder, position: usize) -> Self {
        Self { builder, position, value: PhantomData }
    }

    /// Its builder, for verbs of your own that need contacts or states.
    pub fn builder(self) -> &'b Builder {
        self.builder
    }

    /// Its path.
    pub fn path(self) -> String {
        self.builder.0.borrow().schema.contacts[self.position].path.clone()
    }

    /// What names this input or output of the outermost system once that is built.
    pub fn port(self) -> Port<T> {
        Port::new(self.position)
    }

    /// Gives it a name. Without one, its path changes when a contact is added before it.
    #[must_use]
    pub fn named(self, name: &str) -> Self {
        let draft = &mut *self.builder.0.borrow_mut();
        let path = draft.checked_path(draft.schema.contacts[self.position].system, name);
        draft.schema.contacts[self.position].path = path;
        self
    }

    /// Labels the last link that was made to it, for pictures.
    #[must_use]
    pub fn labelled(self, label: &str) -> Self {
        let links = &mut self.builder.0.borrow_mut().schema.links;
        if let Some(link) = links.iter_mut().rfind(|link| link.to.contains(&self.position)) {
            label.clone_into(&mut link.label);
        }
        self
    }

    /// Passes each signal on to `target`. Like every link, this takes a tick.
    pub fn to(self, target: Self) {
        self.link_to("to", LinkKind::Map, Some(target), None, link::pass::<T>());
    }

    /// Passes each signal on to the input of an inner system, and returns the output.
    pub fn through<U: Value>(self, (input, output): (Self, Contact<'b, U>)) -> Contact<'b, U> {
        self.to(input);
        output
    }

    /// Passes each signal on unchanged, one tick later.
    pub fn delay(self) -> Self {
        self.link("delay", LinkKind::Delay, None, link::pass::<T>())
    }

    /// Passes each signal on to an earlier contact, one tick later. Each cycle needs this or a [`delay`](Self::delay).
    pub fn feed_back(self, target: Self) {
        self.link_to("feed_back", LinkKind::Delay, Some(target), None, link::pass::<T>());
    }

    /// Makes one signal of each.
    pub fn map<U: Value>(self, map: impl Fn(T) -> U + Send + Sync + 'static) -> Contact<'b, U> {
        self.link("map", LinkKind::Map, None, link::map::<(), T, U>(move |(), value| map(value)))
    }

    /// Makes a signal of those for which `pick` returns one.
    pub fn filter_map<U: Value>(self, pick: impl Fn(T) -> Option<U> + Send + Sync + 'static) -> Contact<'b, U> {
        self.stateless("filter_map", LinkKind::Map, pick)
    }

    /// Passes on the signals for which `keeps` holds.
    pub fn filter(self, keeps: impl Fn(&T) -> bool + Send + Sync + 'static) -> Self {
        self.stateless("filter", LinkKind::Map, move |value| Some(value).filter(&keeps))
    }

    /// Makes any number of signals of each, all in the same tick.
    pub fn flat_map<I>(self, map: impl Fn(T) -> I + Send + Sync + 'static) -> Contact<'b, I::Item>
    where
        I: IntoIterator<Item: Value>,
    {
        self.stateless("flat_map", LinkKind::FlatMap, map)
    }

    /// Makes one signal of each, or an [`Error`](crate::Error) with the text of the closure's.
    pub fn try_map<U: Value, E: Display>(
        self,
        map: impl Fn(T) -> Result<U, E> + Send + Sync + 'static,
    ) -> Contact<'b, U> {
        self.link("try_map", LinkKind::Try, None, link::attempt(map))
    }

    /// Calls `take` for each signal. A runner with several threads may call it in a different order.
    pub fn for_each(self, take: impl Fn(T) + Send + Sync + 'static) {
        let blueprint = link::sink::<(), T>(move |(), value| take(value));
        self.link_to(link::FOR_EACH, LinkKind::Map, None::<Self>, None, blueprint);
        self.note_effect();
    }

    /// Notes that the link that was just made exists for its side effect.
    pub(super) fn note_effect(self) {
        let draft = &mut *self.builder.0.borrow_mut();
        draft.code.systems_with_effects.extend(draft.schema.links.last().map(|link| link.system));
    }

    /// Drops its signals. Without this, a contact that leads nowhere is a fault.
    pub fn discard(self) {
        self.link_to("discard", LinkKind::Map, None::<Self>, None, link::sink::<(), T>(|(), _| ()));
    }

    /// Makes one signal of each, and may change a state.
    pub fn map_with<S: Send + 'static, U: Value>(
        self,
        state: State<'b, S>,
        map: impl Fn(&mut S, T) -> U + Send + Sync + 'static,
    ) -> Contact<'b, U> {
        self.link("map_with", LinkKind::Map, Some(state.untyped()), link::map::<Arc<Mutex<S>>, T, U>(map))
    }

    /// Makes at most one signal of each, and may change a state.
    pub fn filter_map_with<S: Send + 'static, U: Value>(
        self,
        state: State<'b, S>,
        pick: impl Fn(&mut S, T) -> Option<U> + Send + Sync + 'static,
    ) -> Contact<'b, U> {
        self.stateful("filter_map_with", LinkKind::Map, state, pick)
    }

    /// Makes any number of signals of each, and may change a state.
    pub fn flat_map_with<S: Send + 'static, I: IntoIterator<Item: Value>>(
        self,
        state: State<'b, S>,
        map: impl Fn(&mut S, T) -> I + Send + Sync + 'static,
    ) -> Contact<'b, I::Item> {
        self.stateful("flat_map_with", LinkKind::FlatMap, state, map)
    }

    /// Pairs each signal with a clone of a state.
    pub fn zip_with<S: Value>(self, state: State<'b, S>) -> Contact<'b, (S, T)> {
        self.stateful("zip_with", LinkKind::Map, state, |state, value| [(state.clone(), value)])
    }

    /// Changes a state for each signal, and makes none.
    pub fn update<S: Send + 'static>(self, state: State<'b, S>, change: impl Fn(&mut S, T) + Send + Sync + 'static) {
        self.link_to(
            "update",
            LinkKind::Map,
            None::<Self>,
            Some(state.untyped()),
            link::sink::<Arc<Mutex<S>>, T>(change),
        );
    }

    /// Starts a nested run for each signal: it is put on `start`, and all that comes of it is followed to `stop` or to
    /// an output. However long that way is, those signals arrive in the next tick. Returns `stop`.
    ///
    /// Other signals wait meanwhile, so the run sees and changes states as one step. If `start` is `stop`, nothing
    /// runs.
    pub fn nested<U: Value>(self, start: Self, stop: Contact<'b, U>) -> Contact<'b, U> {
        self.nested_until(start, [stop.into()]);
        stop
    }

    pub(super) fn stateless<I: IntoIterator<Item: Value>>(
        self,
        label: &str,
        kind: LinkKind,
        step: impl Fn(T) -> I + Send + Sync + 'static,
    ) -> Contact<'b, I::Item> {
        self.link(label, kind, None, link::flat_map::<(), T, I>(move |(), value| step(value)))
    }

    fn stateful<S: Send + 'static, I: IntoIterator<Item: Value>>(
        self,
        label: &str,
        kind: LinkKind,
        state: State<'b, S>,
        step: impl Fn(&mut S, T) -> I + Send + Sync + 'static,
    ) -> Contact<'b, I::Item> {
        self.link(label, kind, Some(state.untyped()), link::flat_map::<Arc<Mutex<S>>, T, I>(step))
    }

    /// Adds a link to a new contact.
    fn link<U: Value>(self, label: &str, kind: LinkKind, state: Option<Uses<'b>>, code: Blueprint) -> Contact<'b, U> {
        let target = self.builder.unnamed_contact();
        self.link_to(label, kind, Some(target), state, code);
        target
    }

    /// Adds a link, unless one of its ends belongs to a different builder. That is a fault.
    pub(super) fn link_to<U: Value>(
        self,
        label: &str,
        kind: LinkKind,
        targets: impl IntoIterator<Item = Contact<'b, U>>,
        state: Option<Uses<'b>>,
        code: Blueprint,
    ) {
        // A loop, because `collect` would compile a dozen adapters for each pair of types.
        let mut to = Vec::new();
        for target in targets {
            let Some(position) = target.position_in(self.builder) else { return };
            to.push(position);
        }
        self.builder.add_link(label, kind, self.position, to, state, code);
    }

    pub(super) fn position_in(self, builder: &Builder) -> Option<usize> {
        builder.own(self.builder, self.position, |schema, contact| &schema.contacts[contact].path)
    }
}

/// The state that a link uses, without its type.
type Uses<'b> = State<'b, ()>;

impl<T> Clone for Contact<'_, T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Contact<'_, T> {}

impl<T: Value> fmt::Debug for Contact<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Contact({})", self.path())
    }
}
