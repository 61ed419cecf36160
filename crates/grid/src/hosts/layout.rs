//! How a system divides into subsystems, and whether it and a descriptor can be deployed. It is pure.

use super::descriptor::{Descriptor, OnDeath};
use crate::schema::{ROOT, Role, Schema, UNHANDLED};
use crate::system::StaticSystem;

pub(super) struct Layout {
    pub(super) system: StaticSystem,
    /// The systems whose boundaries cross.
    pub(super) subsystems: Vec<usize>,
}

impl Layout {
    /// The error has a line for each reason why the system can't be deployed.
    pub(super) fn new(system: &StaticSystem) -> Result<Self, String> {
        let schema = system.schema();
        let layout = Self { system: system.clone(), subsystems: subsystems(schema) };
        if !layout.subsystems.contains(&ROOT) {
            return Err("/: its inputs and outputs must be marked with `crosses`".into());
        }
        let mut problems = Vec::new();
        for (position, state) in schema.states.iter().enumerate() {
            if !system.0.code.codecs.states.contains_key(&position) {
                problems.push(format!("{}: this state must be marked with `portable`", state.path));
            }
            let users = schema.links.iter().filter(|link| link.state == Some(position));
            if let Some(link) = { users }.find(|link| layout.around(link.system) != layout.around(state.system)) {
                let user = &schema.systems[link.system].path;
                problems.push(format!("{}: {user} shares this state, but may run on a different host", state.path));
            }
        }
        if problems.is_empty() { Ok(layout) } else { Err(problems.join("\n")) }
    }

    pub(super) fn schema(&self) -> &Schema {
        self.system.schema()
    }

    pub(super) fn path(&self, subsystem: usize) -> &str {
        &self.schema().systems[subsystem].path
    }

    pub(super) fn paths(&self) -> impl Iterator<Item = &str> {
        self.subsystems.iter().map(|subsystem| self.path(*subsystem))
    }

    /// The subsystem that a system runs in.
    pub(super) fn around(&self, system: usize) -> usize {
        around(self.schema(), &self.subsystems, system)
    }

    /// The subsystem that calls this one.
    pub(super) fn caller(&self, subsystem: usize) -> Option<usize> {
        self.schema().systems[subsystem].parent.map(|parent| self.around(parent))
    }

    pub(super) fn callees(&self, subsystem: usize) -> impl Iterator<Item = usize> {
        self.subsystems.iter().copied().filter(move |it| self.caller(*it) == Some(subsystem))
    }

    pub(super) fn states(&self, subsystem: usize) -> impl Iterator<Item = usize> {
        (0..self.schema().states.len()).filter(move |it| self.around(self.schema().states[*it].system) == subsystem)
    }

    /// The contacts that a call to a subsystem can be on. One that could not be encoded is an error.
    pub(super) fn inputs(&self, subsystem: usize) -> Vec<usize> {
        self.contacts(|system, role| system == subsystem && role == Role::Input)
    }

    /// The contacts that the signals of an answer can be on.
    pub(super) fn outputs(&self, subsystem: usize) -> Vec<usize> {
        let outer: Vec<_> = self.schema().outwards(subsystem).skip(1).collect();
        self.contacts(|system, role| match role {
            Role::Errors => outer.contains(&system),
            _ => system == subsystem && role == Role::Output,
        })
    }

    fn contacts(&self, counts: impl Fn(usize, Role) -> bool) -> Vec<usize> {
        let contacts = self.schema().contacts.iter().enumerate();
        contacts.filter(|(at, it)| *at == UNHANDLED || counts(it.system, it.role)).map(|(at, _)| at).collect()
    }
}

/// The systems whose boundaries cross.
pub(super) fn subsystems(schema: &Schema) -> Vec<usize> {
    let crosses = |it: &usize| schema.contacts.iter().any(|contact| contact.system == *it && contact.crosses);
    (0..schema.systems.len()).filter(crosses).collect()
}

/// The subsystem that a system runs in.
pub(super) fn around(schema: &Schema, subsystems: &[usize], system: usize) -> usize {
    schema.outwards(system).find(|it| subsystems.contains(it)).unwrap_or(ROOT)
}

/// The error has a line for each reason why the descriptor does not fit.
pub(super) fn check(schema: &Schema, descriptor: &Descriptor) -> Result<(), String> {
    let (subsystems, mut problems) = (subsystems(schema), Vec::new());
    let paths = Vec::from_iter(subsystems.iter().map(|it| schema.systems[*it].path.as_str()));
    for path in descriptor.places.keys().filter(|path| !paths.contains(&path.as_str())) {
        problems.push(match schema.system(path) {
            Some(_) => format!("{path}: to have a place, its inputs and outputs must be marked with `crosses`"),
            None => {
                format!("{path}: there is no such system; there are {}", paths.join(", "))
            }
        });
    }
    for (&subsystem, path) in subsystems.iter().zip(paths) {
        let has_states = schema.states.iter().any(|state| around(schema, &subsystems, state.system) == subsystem);
        match (descriptor.place_of(path).map(|place| place.on_death), descriptor.snapshot_every_ms) {
            (None, _) => problems.push(format!("{path}: it has no place")),
            (Some(OnDeath::Restore), None) => problems.push(format!("{path}: `restore` needs snapshots")),
            (Some(OnDeath::Move), Some(_)) if has_states => {
                problems.push(format!("{path}: `move` would lose the states in its snapshots; use `restore`"));
            }
            _ => {}
        }
    }
    if problems.is_empty() { Ok(()) } else { Err(problems.join("\n")) }
}

/// All that two builds must agree on, one item per line.
pub(super) fn describe(schema: &Schema) -> Vec<String> {
    let contacts = schema.contacts.iter().map(|it| {
        let crosses = if it.crosses { " that crosses" } else { "" };
        format!("the contact {} ({:?} of {}{crosses})", it.path, it.role, it.type_name)
    });
    let states = schema.states.iter().map(|it| format!("the state {} ({})", it.path, it.type_name));
    let links = schema.links.iter().map(|it| {
        let state = it.state.map(|state| format!(" with {}", schema.states[state].path)).unwrap_or_default();
        format!("the link {} from {} to [{}]{state}", it.label, schema.way(&[it.from]), schema.way(&it.to))
    });
    contacts.chain(states).chain(links).collect()
}

/// FNV-1a of a description. It only has to notice mistakes.
pub(super) fn hash(description: &[String]) -> u64 {
    let bytes = description.iter().flat_map(|line| line.bytes().chain([b'\n']));
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3))
}

pub(super) fn first_difference(ours: &[String], theirs: &[String]) -> String {
    let same = ours.iter().zip(theirs).take_while(|(ours, theirs)| ours == theirs).count();
    let [ours, theirs] = [ours, theirs].map(|lines| lines.get(same).map_or("nothing", String::as_str));
    format!("where this host has {ours}, that one has {theirs}")
}
