//! What a signal can still lead to. A *resource* is what runs must use in their order: a state, or a detached system.

use std::collections::BTreeSet;

use crate::schema::{Link, LinkKind, ROOT, Role, Schema};

/// A set of resources. Each has one bit. Beyond 64 they share bits, which only makes runs wait more than they have to.
pub(crate) type Resources = u64;

pub(crate) struct Reach {
    /// What each link uses itself.
    link_uses: Vec<Resources>,
    /// What a call to each system uses.
    call_uses: Vec<Resources>,
    links: Vec<Resources>,
    contacts: Vec<Resources>,
    /// For each input of a detached system, what the answer can lead to.
    answers: Vec<Resources>,
    /// For each system, what its errors can lead to, and those that go to the system around it.
    errors: Vec<(Resources, Resources)>,
}

impl Reach {
    /// For runs that begin in the system `top`. Only what they touch here counts: nothing around `top`, and nothing in
    /// a `detached` system.
    pub(crate) fn new(schema: &Schema, top: usize, detached: &[usize]) -> Self {
        Self::of(schema, top, detached, |link| link.state)
    }

    /// For the whole system, but only some of its states.
    pub(crate) fn of_states(schema: &Schema, counts: impl Fn(&usize) -> bool) -> Self {
        Self::of(schema, ROOT, &[], |link| link.state.filter(&counts))
    }

    fn of(schema: &Schema, top: usize, detached: &[usize], state_of: impl Fn(&Link) -> Option<usize>) -> Self {
        let is_here = |system| schema.outwards(system).find(|it| *it == top || detached.contains(it)) == Some(top);
        let bit = |resource: usize| 1 << (resource % Resources::BITS as usize);
        let mut call_uses = vec![0; schema.systems.len()];
        // Only what is used here gets a bit. Key groups have many states, and would make the others share theirs.
        let state_of = |link: &Link| state_of(link).filter(|_| is_here(link.system));
        let states = Vec::from_iter(BTreeSet::from_iter(schema.links.iter().filter_map(state_of)));
        let called = detached.iter().filter(|system| schema.systems[**system].parent.is_some_and(is_here));
        called.zip(states.len()..).for_each(|(system, resource)| call_uses[*system] = bit(resource));
        let uses = |link| state_of(link).map_or(0, |state| bit(states.partition_point(|it| *it < state)));
        let mut reach = Self {
            link_uses: schema.links.iter().map(uses).collect(),
            call_uses,
            links: vec![0; schema.links.len()],
            contacts: vec![0; schema.contacts.len()],
            answers: vec![0; schema.contacts.len()],
            errors: vec![(0, 0); schema.systems.len()],
        };
        let handlers = schema.handlers();
        let here = Vec::from_iter((0..schema.systems.len()).map(is_here));
        while reach.spread(schema, &handlers, &here) {}
        reach
    }

    /// Carries each set one step or more against the direction of the links. Returns whether one has grown.
    fn spread(&mut self, schema: &Schema, handlers: &[usize], here: &[bool]) -> bool {
        let before = self.contacts.clone();
        let mut outputs = vec![0; schema.systems.len()];
        for (position, system) in schema.systems.iter().enumerate() {
            let around = system.parent.map_or(0, |parent| self.contacts[handlers[parent]]);
            self.errors[position] = (self.contacts[handlers[position]], around);
        }
        for (position, contact) in schema.contacts.iter().enumerate().filter(|(_, it)| it.role == Role::Output) {
            outputs[contact.system] |= self.contacts[position];
        }
        for (position, link) in schema.links.iter().enumerate().rev().filter(|(_, link)| here[link.system]) {
            let is_nested = matches!(link.kind, LinkKind::Nested { .. });
            let own = self.link_uses[position] | if is_nested { self.errors[link.system].0 } else { 0 };
            self.links[position] = link.to.iter().fold(own, |all, to| all | self.contacts[*to]);
            self.contacts[link.from] |= self.links[position];
        }
        for (position, contact) in schema.contacts.iter().enumerate().filter(|(_, it)| it.role == Role::Input) {
            let call = self.call_uses[contact.system];
            let excess = self.errors[contact.system].1;
            self.answers[position] = if call == 0 { 0 } else { outputs[contact.system] | excess };
            self.contacts[position] |= call | excess | self.answers[position];
        }
        self.contacts != before
    }

    /// What a link uses when it fires.
    pub(crate) fn used_by_link(&self, link: usize) -> Resources {
        self.link_uses[link]
    }

    /// What a call to a detached system uses.
    #[cfg(feature = "actors")]
    pub(crate) fn used_by_call(&self, system: usize) -> Resources {
        self.call_uses[system]
    }

    pub(crate) fn of_link(&self, link: usize) -> Resources {
        self.links[link]
    }

    pub(crate) fn of_contact(&self, contact: u32) -> Resources {
        self.contacts[contact as usize]
    }

    pub(crate) fn of_answer(&self, input: u32) -> Resources {
        self.answers[input as usize]
    }

    /// What the error can lead to if a frame of this system exceeds a limit.
    pub(crate) fn of_excess(&self, system: usize, is_nested: bool) -> Resources {
        if is_nested { self.errors[system].0 } else { self.errors[system].1 }
    }
}
