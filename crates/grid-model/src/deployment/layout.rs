//! How a system divides into subsystems.

use std::collections::BTreeSet;

use crate::schema::{KeyGroup, ROOT, Role, Schema, UNHANDLED};

#[doc(hidden)]
pub struct Layout {
    schema: Schema,
    /// The systems whose boundaries cross. Each comes before those in it.
    pub subsystems: Vec<usize>,
    /// For each system, the subsystem that it runs in.
    around: Vec<usize>,
}

impl Layout {
    pub fn new(schema: &Schema) -> Self {
        let subsystems = BTreeSet::from_iter(schema.contacts.iter().filter(|it| it.crosses).map(|it| it.system));
        let mut around = Vec::with_capacity(schema.systems.len());
        for (position, system) in schema.systems.iter().enumerate() {
            let outer = system.parent.and_then(|parent| around.get(parent).copied()).unwrap_or(ROOT);
            around.push(if subsystems.contains(&position) { position } else { outer });
        }
        Self { schema: schema.clone(), subsystems: subsystems.into_iter().collect(), around }
    }

    pub fn schema(&self) -> &Schema {
        &self.schema
    }

    pub fn path(&self, subsystem: usize) -> &str {
        &self.schema.systems[subsystem].path
    }

    pub fn paths(&self) -> impl Iterator<Item = &str> {
        self.subsystems.iter().map(|subsystem| self.path(*subsystem))
    }

    /// The subsystem with this path.
    pub fn subsystem(&self, path: &str) -> Option<usize> {
        self.subsystems.iter().copied().find(|it| self.path(*it) == path)
    }

    /// The first key group of each partitioned system whose groups are subsystems.
    pub fn partitioned(&self) -> impl Iterator<Item = KeyGroup<'_>> {
        self.paths().filter_map(KeyGroup::at).filter(|group| group.number == 0)
    }

    /// Whether a descriptor can give this path a place.
    pub fn can_place(&self, path: &str) -> bool {
        self.subsystem(path).is_some() || self.partitioned().any(|group| group.whole == path)
    }

    /// The subsystem that a system runs in.
    pub fn around(&self, system: usize) -> usize {
        self.around[system]
    }

    /// The subsystem that calls this one.
    pub fn caller(&self, subsystem: usize) -> Option<usize> {
        self.schema.systems[subsystem].parent.map(|parent| self.around(parent))
    }

    pub fn callees(&self, subsystem: usize) -> impl Iterator<Item = usize> {
        self.subsystems.iter().copied().filter(move |it| self.caller(*it) == Some(subsystem))
    }

    pub fn states(&self, subsystem: usize) -> impl Iterator<Item = usize> {
        (0..self.schema.states.len()).filter(move |it| self.around(self.schema.states[*it].system) == subsystem)
    }

    /// Whether a system has states, or any in it has.
    pub fn has_states_within(&self, system: usize) -> bool {
        self.schema.states.iter().any(|state| self.schema.outwards(state.system).any(|it| it == system))
    }

    /// Why a subsystem can't have several instances. Those of a subsystem in it would have several callers.
    pub fn why_single(&self, subsystem: usize) -> Option<String> {
        if let Some(group) = self.schema.outwards(subsystem).find_map(|it| KeyGroup::at(self.path(it))) {
            return Some(format!("it is part of the partitioned system {}", group.whole));
        }
        let state = self.states(subsystem).map(|it| format!("it has the state {}", self.schema.states[it].path));
        let callee = self.callees(subsystem).map(|it| format!("it has the subsystem {} in it", self.path(it)));
        (subsystem == ROOT).then(|| "it is the outermost".to_owned()).or_else(|| state.chain(callee).next())
    }

    /// The contacts that a call to a subsystem can be on. One that could not be encoded is an error.
    pub fn inputs(&self, subsystem: usize) -> Vec<usize> {
        self.contacts(|system, role| system == subsystem && role == Role::Input)
    }

    /// The contacts that the signals of an answer can be on.
    pub fn outputs(&self, subsystem: usize) -> Vec<usize> {
        let outer: Vec<_> = self.schema.outwards(subsystem).skip(1).collect();
        self.contacts(|system, role| match role {
            Role::Errors => outer.contains(&system),
            _ => system == subsystem && role == Role::Output,
        })
    }

    fn contacts(&self, counts: impl Fn(usize, Role) -> bool) -> Vec<usize> {
        let contacts = self.schema.contacts.iter().enumerate();
        contacts.filter(|(at, it)| *at == UNHANDLED || counts(it.system, it.role)).map(|(at, _)| at).collect()
    }
}
