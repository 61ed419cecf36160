//! What a write's permissions were checked on.
//!
//! A write needs permission for what it replaces. The leader checks that on its state, but other writes may be on their
//! way to the log. So the command says what the leader has seen, and does nothing unless that still holds.

use std::cell::RefCell;
use std::sync::Arc;

use uuid::Uuid;

use crate::{Check, Key, Node, PreparedQuery, Service, Session, SessionId, State};

/// Something that held when a write was authorised.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Premise {
    /// What it is about.
    pub subject: Subject,
    /// What that was; `None` if there was no such entry.
    pub value: Option<String>,
}

/// The part of an entry that decides who may replace it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// The spelling of this node's name.
    NodeName(String),
    /// The index at which this node last changed.
    NodeIndex(String),
    /// The name of the node with this id.
    NodeWithId(String),
    /// The name of the service with this node and id.
    ServiceName(String, String),
    /// The service of the check with this node and id.
    CheckOwner(String, String),
    /// The name under which rules know this prepared query.
    QueryName(Uuid),
}

impl Subject {
    fn value_in(&self, state: &State) -> Option<String> {
        match self {
            Self::NodeName(name) => state.node(name).map(|node| node.name.clone()),
            Self::NodeIndex(name) => state.node(name).map(|node| node.stamp.modified.to_string()),
            Self::NodeWithId(id) => state.node_by_id(id).map(|node| node.name.clone()),
            Self::ServiceName(node, id) => state.service_on(node, id).map(|service| service.name.clone()),
            Self::CheckOwner(node, id) => {
                state.check(node, id).map(|it| format!("{} {}{}", it.service_id.len(), it.service_id, it.service_name))
            }
            Self::QueryName(id) => state.query(*id).and_then(|query| query.acl_name()).map(str::to_owned),
        }
    }
}

impl Premise {
    pub(crate) fn holds_in(&self, state: &State) -> bool {
        self.subject.value_in(state) == self.value
    }
}

/// A state that notes a premise for each entry that is looked up. Whoever checks a write's permissions sees only this.
pub struct Witness<'a> {
    state: &'a State,
    premises: RefCell<Vec<Premise>>,
}

impl<'a> Witness<'a> {
    /// One that has seen nothing yet.
    pub fn of(state: &'a State) -> Self {
        Self { state, premises: RefCell::default() }
    }

    /// What it has seen.
    pub fn into_premises(self) -> Vec<Premise> {
        self.premises.into_inner()
    }

    fn note(&self, subject: Subject) {
        let mut premises = self.premises.borrow_mut();
        if premises.last().is_none_or(|last| last.subject != subject) {
            premises.push(Premise { value: subject.value_in(self.state), subject });
        }
    }

    /// The name of a node, as the catalog spells it.
    pub fn node_name(&self, name: &str) -> Option<&'a str> {
        self.note(Subject::NodeName(name.to_owned()));
        self.state.node(name).map(|node| &*node.name)
    }

    /// A whole node. Any change to it breaks the premise.
    pub fn node(&self, name: &str) -> Option<&'a Arc<Node>> {
        self.note(Subject::NodeIndex(name.to_owned()));
        self.state.node(name)
    }

    /// The name of the node with an id.
    pub fn node_with_id(&self, id: &str) -> Option<&'a str> {
        self.note(Subject::NodeWithId(id.to_owned()));
        self.state.node_by_id(id).map(|node| &*node.name)
    }

    /// A service, for its name.
    pub fn service_on(&self, node: &str, id: &str) -> Option<&'a Arc<Service>> {
        self.note(Subject::ServiceName(node.to_owned(), id.to_owned()));
        self.state.service_on(node, id)
    }

    /// A check, for its owner.
    pub fn check(&self, node: &str, id: &str) -> Option<&'a Arc<Check>> {
        self.note(Subject::CheckOwner(node.to_owned(), id.to_owned()));
        self.state.check(node, id)
    }

    /// A prepared query, for its name.
    pub fn query(&self, id: Uuid) -> Option<&'a Arc<PreparedQuery>> {
        self.note(Subject::QueryName(id));
        self.state.query(id)
    }

    /// A session, for its node. That never changes, and its id is never used again.
    pub fn session(&self, id: SessionId) -> Option<&'a Arc<Session>> {
        self.state.session(id)
    }

    /// The keys that a session holds. It needs no premise: a key that is acquired later was free before.
    pub fn keys_held_by(&self, id: SessionId) -> impl Iterator<Item = &'a Key> + use<'a> {
        self.state.keys.held_by(id)
    }
}
