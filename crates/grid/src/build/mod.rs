//! Wiring a system.

mod contact;
mod fused;
mod join;
#[cfg(feature = "hosts")]
mod marks;
mod partition;
mod plain;
#[cfg(feature = "hosts")]
mod portable;
mod stateful;
mod stop;
mod switch;
#[cfg(feature = "actors")]
mod weights;

use std::any::TypeId;
use std::cell::RefCell;
use std::fmt;
use std::marker::PhantomData;
use std::sync::{Arc, Mutex};

pub use self::contact::Contact;
pub use self::fused::Fused;
pub use self::partition::Partitioned;
pub use self::stop::Stop;
pub use self::switch::Switch;
use crate::check::{Fault, Faults, Problem, check};
use crate::codec::{clone_signal, copy_state};
use crate::link::Blueprint;
use crate::schema::{self, LinkKind, ROOT, Role, Schema, path_in, type_name};
use crate::slots::Slots;
use crate::system::{Code, Limits, StaticSystem};
use crate::value::{Error, Value};

/// Wires a system. No method fails: [`build`](Self::build) reports all faults at once.
///
/// A reusable system is a function that takes the builder, and returns the contacts of its boundary.
///
/// ```
/// use quorate_grid::{Builder, Contact, Runner};
///
/// fn doubler(system: &Builder) -> (Contact<'_, u32>, Contact<'_, u32>) {
///     let (input, output) = (system.input("in"), system.output("out"));
///     input.map(|number: u32| 2 * number).to(output);
///     (input, output)
/// }
///
/// let system = Builder::new("quadrupler");
/// let (input, output) = (system.input("in"), system.output("out"));
/// input.through(system.inner("first", doubler)).through(system.inner("second", doubler)).to(output);
///
/// let (input, output) = (input.port(), output.port());
/// assert_eq!(Runner::new(&system.build()?).transduce(input, output, [1, 2])?, [4, 8]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Builder(RefCell<Draft>);

struct Draft {
    schema: Schema,
    code: Code,
    limits: Limits,
    /// The system that is being wired.
    current: usize,
    /// For each system, how many contacts without a name it has.
    unnamed: Vec<usize>,
    faults: Vec<Fault>,
}

/// A cell that links read and change. Each runner has its own value of it.
pub struct State<'b, S> {
    builder: &'b Builder,
    position: usize,
    value: PhantomData<fn(S) -> S>,
}

impl Builder {
    /// Starts a system.
    pub fn new(name: &str) -> Self {
        let systems = vec![schema::System { path: "/".into(), parent: None }];
        let (contacts, links, states, code, limits, faults) = Default::default();
        let schema = Schema { name: name.to_owned(), systems, contacts, links, states };
        let builder = Self(RefCell::new(Draft { schema, code, limits, current: ROOT, unnamed: vec![0], faults }));
        builder.add_contact::<Error>("/$unhandled".into(), Role::Output);
        builder
    }

    /// A contact at which signals enter the system.
    pub fn input<T: Value>(&self, name: &str) -> Contact<'_, T> {
        self.add_contact(self.path_of(name), Role::Input)
    }

    /// A contact at which signals leave it.
    pub fn output<T: Value>(&self, name: &str) -> Contact<'_, T> {
        self.add_contact(self.path_of(name), Role::Output)
    }

    /// A contact inside it. Most verbs make their own; this one is for where links meet.
    pub fn contact<T: Value>(&self, name: &str) -> Contact<'_, T> {
        self.add_contact(self.path_of(name), Role::Internal)
    }

    /// The contact that gets the [errors](Error) of this system, and of inner systems that have no such contact. Each
    /// call in one system returns the same one.
    pub fn errors(&self) -> Contact<'_, Error> {
        let draft = self.0.borrow();
        let known = draft.schema.contacts.iter().position(|it| (it.system, it.role) == (draft.current, Role::Errors));
        let path = draft.path_here("$errors");
        drop(draft);
        known.map_or_else(|| self.add_contact(path, Role::Errors), |position| Contact::new(self, position))
    }

    /// A state with its initial value. Only this system's links may use it, unless it is [shared](State::shared_with).
    pub fn state<S: Clone + Send + Sync + 'static>(&self, name: &str, initial: S) -> State<'_, S> {
        let path = self.path_of(name);
        let draft = &mut *self.0.borrow_mut();
        let state = schema::State {
            path,
            system: draft.current,
            type_name: type_name::<S>(),
            shared_with: Vec::new(),
            is_portable: false,
        };
        draft.schema.states.push(state);
        draft.code.codecs.state_copiers.push(copy_state::<S>);
        draft.code.states.push(Box::new(move || Arc::new(Mutex::new(initial.clone()))));
        State { builder: self, position: draft.schema.states.len() - 1, value: PhantomData }
    }

    /// An inner system. All that is made while `wire` runs belongs to it. Return its inputs and outputs, to link them
    /// afterwards.
    ///
    /// It runs each signal to completion within one tick of this system.
    pub fn inner<'b, R>(&'b self, name: &str, wire: impl FnOnce(&'b Self) -> R) -> R {
        self.inner_at(self.path_of(name), wire)
    }

    fn inner_at<'b, R>(&'b self, path: String, wire: impl FnOnce(&'b Self) -> R) -> R {
        let mut draft = self.0.borrow_mut();
        let parent = draft.current;
        draft.current = draft.schema.systems.len();
        draft.schema.systems.push(schema::System { path, parent: Some(parent) });
        draft.unnamed.push(0);
        drop(draft);
        let boundary = wire(self);
        self.0.borrow_mut().current = parent;
        boundary
    }

    /// Lowers the limit on the results of one signal between hosts, so that a test can reach it. It is not a stable API.
    #[cfg(feature = "hosts")]
    #[doc(hidden)]
    pub fn item_bytes_max(&self, bytes: usize) {
        self.0.borrow_mut().code.item_bytes_max = Some(bytes);
    }

    /// Sets the limits of all runs, in all systems. Only the outermost may do that.
    pub fn limits(&self, limits: Limits) {
        let draft = &mut *self.0.borrow_mut();
        draft.limits = limits;
        if draft.current != ROOT {
            let path = draft.schema.systems[draft.current].path.clone();
            draft.faults.push(Fault { path, problem: Problem::LimitsInside });
        }
    }

    /// Checks the system.
    ///
    /// # Errors
    /// Each [`Problem`] that it has.
    pub fn build(self) -> Result<StaticSystem, Faults> {
        let Draft { mut schema, code, limits, mut faults, .. } = self.0.into_inner();
        // A handler may be made after the links that it serves.
        let handlers = schema.handlers();
        for link in schema.links.iter_mut().filter(|link| link.kind == LinkKind::Try) {
            link.to.push(handlers[link.system]);
        }
        faults.extend(check(&schema));
        #[cfg(feature = "hosts")]
        faults.extend(portable::faults(&schema, &code.codecs));
        if faults.is_empty() { Ok(StaticSystem::new(schema, code, limits)) } else { Err(Faults(faults)) }
    }

    fn path_of(&self, name: &str) -> String {
        let draft = &mut *self.0.borrow_mut();
        draft.checked_path(draft.current, name)
    }

    fn unnamed_contact<T: Value>(&self) -> Contact<'_, T> {
        self.add_contact(self.next_unnamed_path(), Role::Internal)
    }

    fn next_unnamed_path(&self) -> String {
        let mut draft = self.0.borrow_mut();
        let system = draft.current;
        draft.unnamed[system] += 1;
        draft.path_here(&format!("#{}", draft.unnamed[system]))
    }

    fn add_contact<T: Value>(&self, path: String, role: Role) -> Contact<'_, T> {
        let draft = &mut *self.0.borrow_mut();
        draft.schema.contacts.push(schema::Contact {
            path,
            system: draft.current,
            role,
            type_name: type_name::<T>(),
            crosses: false,
            is_protobuf: false,
            is_keyed: false,
        });
        #[cfg(feature = "actors")]
        if let Some(weight) = weights::container_weight(TypeId::of::<T>()) {
            let position = draft.code.contacts.len();
            draft.code.codecs.weights.insert(position, weight);
        }
        draft.code.codecs.signal_cloners.push(clone_signal::<T>);
        draft.code.contacts.push((TypeId::of::<T>(), |owner, contact| Arc::new(Slots::<T>::new(owner, contact))));
        Contact::new(self, draft.schema.contacts.len() - 1)
    }

    fn add_link(
        &self,
        label: &str,
        kind: LinkKind,
        from: usize,
        to: Vec<usize>,
        state: Option<State<'_, ()>>,
        code: Blueprint,
    ) {
        let Some(state) = state.map_or(Some(None), |it| it.position_in(self).map(Some)) else { return };
        let draft = &mut *self.0.borrow_mut();
        draft.schema.links.push(schema::Link { label: label.to_owned(), system: draft.current, kind, from, to, state });
        draft.code.links.push(code);
    }

    /// The position of an item, if its `owner` is this builder.
    fn own(&self, owner: &Self, position: usize, path: fn(&Schema, usize) -> &String) -> Option<usize> {
        if std::ptr::eq(self, owner) {
            return Some(position);
        }
        let path = path(&owner.0.borrow().schema, position).clone();
        self.0.borrow_mut().faults.push(Fault { path, problem: Problem::Foreign });
        None
    }
}

impl Draft {
    fn path_here(&self, name: &str) -> String {
        path_in(&self.schema.systems[self.current].path, name)
    }

    fn checked_path(&mut self, system: usize, name: &str) -> String {
        let path = path_in(&self.schema.systems[system].path, name);
        if name.is_empty() || !name.chars().all(|it| it.is_alphanumeric() || " _-.".contains(it)) {
            self.faults.push(Fault { path: path.clone(), problem: Problem::BadName });
        }
        path
    }
}

impl<'b, S> State<'b, S> {
    /// Lets an inner system use it too. `inner` is its name, or a path such as `parser/lexer` for one further in.
    #[must_use]
    pub fn shared_with(self, inner: &str) -> Self {
        let Schema { states, systems, .. } = &mut self.builder.0.borrow_mut().schema;
        let state = &mut states[self.position];
        state.shared_with.push(path_in(&systems[state.system].path, inner));
        self
    }

    fn untyped(self) -> State<'b, ()> {
        State { builder: self.builder, position: self.position, value: PhantomData }
    }

    fn position_in(self, builder: &Builder) -> Option<usize> {
        builder.own(self.builder, self.position, |schema, state| &schema.states[state].path)
    }
}

impl<S> Clone for State<'_, S> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<S> Copy for State<'_, S> {}

impl<S> fmt::Debug for State<'_, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "State({})", self.builder.0.borrow().schema.states[self.position].path)
    }
}

impl fmt::Debug for Builder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Builder").field(&self.0.borrow().schema.name).finish()
    }
}
