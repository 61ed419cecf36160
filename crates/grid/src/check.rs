//! What the compiler can't check: each fault of a system's shape, with its path.

use std::collections::BTreeSet;
use std::fmt;

use crate::schema::{Contact, GROUPS_MAX, KeyGroup, Link, LinkKind, Role, Schema, UNHANDLED, find_cycle};

/// All that is wrong with a system. It prints one fault per line.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0.iter().map(Fault::to_string).collect::<Vec<_>>().join("\n"))]
pub struct Faults(pub Vec<Fault>);

/// One thing that is wrong with a system.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{path}: {problem}")]
pub struct Fault {
    /// The contact, state or system.
    pub path: String,
    /// What is wrong with it.
    pub problem: Problem,
}

/// The kinds of [`Fault`]. The texts in them are paths.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[allow(missing_docs, reason = "each message says it")]
pub enum Problem {
    #[error("a name needs at least one character, and only letters, digits, spaces, `_`, `-` and `.`")]
    BadName,
    #[error("two contacts, two states or two systems have this name")]
    NamedTwice,
    #[error("a link leads out of this output; link from the contact before it")]
    LinkOutOfOutput,
    #[error("a link leads onto this input from inside; link both to a new contact")]
    LinkOntoInput,
    #[error("a link of {0} uses it; from outside, a system is reached only through its inputs and outputs")]
    OutOfReach(String),
    #[error("a link of {0} uses this state, which is not shared with it")]
    PrivateState(String),
    #[error("this state is shared with {0}, which is no system")]
    SharedWithNobody(String),
    #[error("no signal can reach this contact")]
    Unreachable,
    #[error("no signal can reach this output")]
    UnreachableOutput,
    #[error("no link leads on from this contact; to drop its signals, use `discard`")]
    DeadEnd,
    #[error("this cycle has no delay; close it with `feed_back`: {0}")]
    Cycle(String),
    #[error("the switch on this contact has no `otherwise`")]
    UnhandledSide,
    #[error("other inputs or outputs of its system may cross between hosts; mark this one with `crosses` too")]
    Unmarked,
    #[error("only an input or an output can cross between hosts")]
    CrossesInside,
    #[error("only an input that crosses between hosts can have a key")]
    NeedlessKey,
    #[error("a verb was given this contact or state, which belongs to a different builder")]
    Foreign,
    #[error("limits hold for all systems, so only the outermost may set them")]
    LimitsInside,
    #[error("it has {0} key groups, and must have 1 to {GROUPS_MAX}")]
    GroupCount(usize),
    #[error("{0}")]
    BadSetting(String),
}

/// Finds all faults, except those that only the builder sees.
pub(crate) fn check(schema: &Schema) -> Vec<Fault> {
    let mut findings = Findings { schema, faults: Vec::new() };
    findings.names(schema.systems.iter().filter_map(|it| match KeyGroup::at(&it.path) {
        Some(group) => (group.number == 0).then_some(group.whole),
        None => Some(&it.path),
    }));
    findings.names(schema.contacts.iter().map(|it| &*it.path));
    findings.names(schema.states.iter().map(|it| &*it.path));
    schema.links.iter().for_each(|link| findings.link(link));
    findings.sharing();
    findings.marks();
    findings.orphans();
    findings.cycles();
    findings.faults
}

struct Findings<'a> {
    schema: &'a Schema,
    faults: Vec<Fault>,
}

impl Findings<'_> {
    fn add(&mut self, path: &str, problem: Problem) {
        let fault = Fault { path: path.to_owned(), problem };
        if !self.faults.contains(&fault) {
            self.faults.push(fault);
        }
    }

    fn add_at(&mut self, contact: usize, problem: Problem) {
        self.add(&self.schema.contacts[contact].path, problem);
    }

    fn names<'a>(&mut self, paths: impl Iterator<Item = &'a str>) {
        let mut seen = BTreeSet::new();
        paths.filter(|path| !seen.insert(*path)).for_each(|path| self.add(path, Problem::NamedTwice));
    }

    fn link(&mut self, link: &Link) {
        let schema = self.schema;
        let user = &schema.systems[link.system].path;
        let stops = link.stops();
        let refusal = |contact: usize, for_own| match schema.contacts[contact].system == link.system {
            true => for_own,
            false => Problem::OutOfReach(user.clone()),
        };
        if schema.reader(link.from) != Some(link.system) {
            self.add_at(link.from, refusal(link.from, Problem::LinkOutOfOutput));
        }
        // An error goes to its handler through any number of systems.
        let targets = if link.kind == LinkKind::Try { &link.to[..1] } else { &link.to };
        for &to in targets.iter().filter(|to| schema.writer(**to) != Some(link.system)) {
            self.add_at(to, refusal(to, Problem::LinkOntoInput));
        }
        for &stop in stops.iter().filter(|it| ![schema.reader(**it), schema.writer(**it)].contains(&Some(link.system)))
        {
            self.add_at(stop, Problem::OutOfReach(user.clone()));
        }
        if let Some(state) = link.state.map(|state| &schema.states[state])
            && state.system != link.system
            && !state.shared_with.contains(user)
        {
            self.add(&state.path, Problem::PrivateState(user.clone()));
        }
        if link.kind == (LinkKind::Switch { has_otherwise: false }) {
            self.add_at(link.from, Problem::UnhandledSide);
        }
    }

    fn sharing(&mut self) {
        let schema = self.schema;
        for state in &schema.states {
            for path in state.shared_with.iter().filter(|path| schema.system(path).is_none()) {
                self.add(&state.path, Problem::SharedWithNobody(path.clone()));
            }
        }
    }

    fn marks(&mut self) {
        let contacts = &self.schema.contacts;
        let is_boundary = |it: &&Contact| matches!(it.role, Role::Input | Role::Output);
        let marked: BTreeSet<_> =
            contacts.iter().filter(is_boundary).filter(|it| it.crosses).map(|it| it.system).collect();
        // Errors always cross.
        for contact in contacts.iter().skip(UNHANDLED + 1) {
            match (is_boundary(&contact), contact.crosses) {
                (true, false) if marked.contains(&contact.system) => self.add(&contact.path, Problem::Unmarked),
                (false, true) => self.add(&contact.path, Problem::CrossesInside),
                _ => {}
            }
            if contact.is_keyed && !(contact.crosses && contact.role == Role::Input) {
                self.add(&contact.path, Problem::NeedlessKey);
            }
        }
    }

    fn orphans(&mut self) {
        let schema = self.schema;
        let successors = schema.successors(|_| true);
        let all = 0..schema.contacts.len();
        // A limit can be exceeded anywhere, so a contact for errors needs no link that leads to it.
        let is_source =
            |it: &usize| schema.writer(*it).is_none() || schema.contacts[*it].role == Role::Errors || *it == UNHANDLED;
        let mut ahead: Vec<_> = all.clone().filter(is_source).collect();
        let mut reached: BTreeSet<_> = ahead.iter().copied().collect();
        while let Some(contact) = ahead.pop() {
            ahead.extend(successors[contact].iter().filter(|next| reached.insert(**next)));
        }
        let read: BTreeSet<_> = schema.links.iter().map(|link| link.from).collect();
        for contact in all {
            if !reached.contains(&contact) {
                let is_output = schema.contacts[contact].role == Role::Output;
                self.add_at(contact, if is_output { Problem::UnreachableOutput } else { Problem::Unreachable });
            } else if schema.reader(contact).is_some() && !read.contains(&contact) {
                self.add_at(contact, Problem::DeadEnd);
            }
        }
    }

    fn cycles(&mut self) {
        let mut successors = self.schema.successors(|link| link.kind != LinkKind::Delay);
        while let Some(cycle) = find_cycle(&successors, 0..successors.len()) {
            self.add_at(cycle[0], Problem::Cycle(self.schema.way(&cycle)));
            // As if it had been closed by a delay, so that the next one is found.
            successors[cycle[cycle.len() - 2]].retain(|next| *next != cycle[0]);
        }
    }
}

/// Lists the faults as `Display` does, because this is what `unwrap` and a failing `main` print.
impl fmt::Debug for Faults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the system has faults:\n{self}")
    }
}
