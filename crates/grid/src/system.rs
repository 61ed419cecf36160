//! A system that has been checked, and the tables that runners derive from its shape.

mod plan;

use std::any::TypeId;
use std::fmt;
use std::sync::Arc;

pub(crate) use self::plan::Plan;
use crate::codec::Codecs;
use crate::link::{AnyState, Blueprint};
use crate::picture::Watermark;
use crate::schema::{LinkKind, Role, Schema, type_name};
use crate::signals::{Port, Signals};
use crate::slots::{AnySlots, Owner};
use crate::value::Value;

/// A system that has passed all checks. It has no data of its own, so any number of runners can use it at once. It is
/// cheap to clone.
#[derive(Clone)]
pub struct StaticSystem(pub(crate) Arc<Built>);

pub(crate) struct Built {
    pub(crate) schema: Schema,
    pub(crate) code: Code,
    pub(crate) limits: Limits,
    /// One for each contact.
    pub(crate) junctions: Vec<Junction>,
    /// For each system, the contact that takes its errors.
    pub(crate) handlers: Vec<usize>,
    pub(crate) plan: Plan,
}

/// What the schema lacks, in lists of the same order.
#[derive(Default)]
pub(crate) struct Code {
    /// How many windows and timers may be open in all.
    pub(crate) open_max: usize,
    pub(crate) contacts: Vec<(TypeId, NewSlots)>,
    pub(crate) links: Vec<Blueprint>,
    pub(crate) states: Vec<Box<dyn Fn() -> AnyState + Send + Sync>>,
    pub(crate) codecs: Codecs,
    /// The positions of the states that have a watermark.
    pub(crate) gauges: Vec<(usize, ReadWatermark)>,
    /// By position, the states whose stored values depend on settings of the build.
    #[cfg(feature = "hosts")]
    pub(crate) refits: std::collections::BTreeMap<usize, Refit>,
    /// A lower limit for the results of one signal, in tests.
    #[cfg(feature = "hosts")]
    pub(crate) item_bytes_max: Option<usize>,
    /// The system of each `for_each` and `inspect`. Labels can be changed, so they don't show this.
    pub(crate) systems_with_effects: Vec<usize>,
}

type ReadWatermark = Box<dyn Fn(&AnyState) -> Watermark + Send + Sync>;

/// Adapts a state that was stored with this version to the build's settings. Returns what that loses, if anything.
#[cfg(feature = "hosts")]
type Refit = Box<dyn Fn(&AnyState, u32) -> Option<String> + Send + Sync>;

type NewSlots = fn(&Owner, usize) -> Arc<dyn AnySlots>;

/// What happens to a signal on one contact.
pub(crate) struct Junction {
    /// The system whose links read it.
    pub(crate) reader: Option<usize>,
    /// If it is an input of an inner system, the system around that.
    pub(crate) entered_from: Option<usize>,
    pub(crate) links: Vec<usize>,
    /// Its link, if it has just one and that starts no nested run.
    pub(crate) only_link: Option<usize>,
}

/// The room in a tick for each window or timer. Its result often goes several ways.
const SIGNALS_PER_WINDOW: usize = 4;

/// What ends a run that would not end by itself. The run's signals are dropped, and an [`Error`](crate::Error) goes to
/// the system around it. States keep the values that they have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// How many ticks one signal may keep a system busy: 100,000 by default. Each run of an inner system counts its
    /// own. It must exceed the longest way through the system, times the rounds of its cycles.
    pub ticks_max: usize,
    /// How many signals one tick may have, and how many outputs one run: 10,000,000 by default. Each takes about 20
    /// bytes besides its value. A run's last tick can bring its outputs to twice as many.
    ///
    /// It holds for each run. Actors and hosts have many under way, but only the oldest goes on while 65,536 signals wait
    /// for inner systems. Between hosts with snapshots, an inner system also keeps the bytes of all its answers to a run
    /// until that run has ended. No limit covers those.
    ///
    /// Each [window or timer](crate::time) that may be open adds four, because all can be due at once. On hosts, a system
    /// that has any gets stuck at this limit, and drops nothing.
    pub signals_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { ticks_max: 100_000, signals_max: 10_000_000 }
    }
}

/// The outermost system has no input or output with this path and type.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("there is no port {path} of the type {type_name}; the ports are {}", .ports.join(", "))]
pub struct NoSuchPort {
    /// What was asked for.
    pub path: String,
    /// The type that was asked for.
    pub type_name: String,
    /// The ports that there are, with their types.
    pub ports: Vec<String>,
}

impl StaticSystem {
    pub(crate) fn new(schema: Schema, code: Code, mut limits: Limits) -> Self {
        limits.signals_max = limits.signals_max.saturating_add(code.open_max.saturating_mul(SIGNALS_PER_WINDOW));
        let junction = |contact: usize| {
            let entered_from = schema.writer(contact).filter(|_| schema.contacts[contact].role == Role::Input);
            Junction { reader: schema.reader(contact), entered_from, links: Vec::new(), only_link: None }
        };
        let mut junctions: Vec<_> = (0..schema.contacts.len()).map(junction).collect();
        schema.links.iter().enumerate().for_each(|(position, link)| junctions[link.from].links.push(position));
        for junction in junctions.iter_mut().filter(|junction| junction.links.len() == 1) {
            let is_plain = |link: &usize| !matches!(schema.links[*link].kind, LinkKind::Nested { .. });
            junction.only_link = junction.links.first().copied().filter(is_plain);
        }
        Self(Arc::new(Built {
            handlers: schema.handlers(),
            plan: Plan::new(&schema, &junctions),
            schema,
            code,
            limits,
            junctions,
        }))
    }

    /// Its shape.
    pub fn schema(&self) -> &Schema {
        &self.0.schema
    }

    /// The input or output with this path, such as `/lines`.
    pub fn port<T: Value>(&self, path: &str) -> Result<Port<T>, NoSuchPort> {
        let Built { schema, code, .. } = &*self.0;
        let ports = (0..schema.contacts.len()).filter(|it| schema.reader(*it).and(schema.writer(*it)).is_none());
        let fits = |it: &usize| schema.contacts[*it].path == path && code.contacts[*it].0 == TypeId::of::<T>();
        ports.clone().find(fits).map(Port::new).ok_or_else(|| NoSuchPort {
            path: path.to_owned(),
            type_name: type_name::<T>(),
            ports: ports
                .map(|it| format!("{} ({})", schema.contacts[it].path, schema.contacts[it].type_name))
                .collect(),
        })
    }

    /// Its inputs of this type.
    #[cfg(feature = "actors")]
    pub(crate) fn inputs<T: Value>(&self) -> impl Iterator<Item = Port<T>> {
        let Built { schema, code, .. } = &*self.0;
        let fits = |it: &usize| schema.writer(*it).is_none() && code.contacts[*it].0 == TypeId::of::<T>();
        (0..schema.contacts.len()).filter(fits).map(Port::new)
    }

    /// Whether all these signals are on its inputs, and have their types.
    pub(crate) fn takes(&self, signals: &Signals) -> bool {
        signals.columns.iter().all(|(contact, column)| {
            let (contact, known) = (*contact as usize, self.0.code.contacts.get(*contact as usize));
            known.is_some_and(|(id, _)| *id == column.value_type()) && self.schema().writer(contact).is_none()
        })
    }

    /// No signals come out of any other port, so a mistake would look like an empty result.
    pub(crate) fn assert_output<T>(&self, port: Port<T>) {
        let is_output = self.0.junctions.get(port.contact as usize).is_some_and(|it| it.reader.is_none());
        assert!(is_output, "the port is not an output of this system");
    }

    /// Each state with its initial value.
    pub(crate) fn initial_states(&self) -> Vec<AnyState> {
        self.0.code.states.iter().map(|initial| initial()).collect()
    }

    /// The links from this input to an output, if they form a *pipeline*: one line, on which each link makes at most
    /// one signal of each, and no two use the same state.
    ///
    /// Sending many signals through a pipeline link by link has the same effect as sending one after the other.
    pub(crate) fn pipeline(&self, input: usize) -> Option<Vec<usize>> {
        let Built { schema, junctions, limits, .. } = &*self.0;
        let mut line = Vec::<usize>::new();
        let mut contact = input;
        while let [position] = junctions[contact].links[..]
            && let link = &schema.links[position]
            && let (LinkKind::Map | LinkKind::Delay, Some(&to)) = (&link.kind, link.to.first())
        {
            let earlier = || line.iter().map(|it| &schema.links[*it]);
            let shares_state = link.state.is_some() && earlier().any(|it| it.state == link.state);
            let is_cycle = to == contact || earlier().any(|it| it.from == to);
            // A way into an inner system takes a tick too.
            let is_within_limits = 2 * (line.len() + 1) < limits.ticks_max && limits.signals_max > 0;
            if shares_state || is_cycle || !is_within_limits {
                break;
            }
            line.push(position);
            contact = to;
        }
        junctions[contact].reader.is_none().then_some(line)
    }
}

impl fmt::Debug for StaticSystem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("StaticSystem").field(&self.schema().name).finish()
    }
}
