//! Whose share of a rate a request counts against.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};

use quorate_protocol::{Body, Query, Request};
use quorate_state::Operation;

/// One of those who share a rate.
#[derive(Clone, Copy)]
pub(crate) struct Source {
    pub(super) class: Class,
    /// Tells the sources of a class apart.
    pub(super) id: u64,
}

/// Each class has a share of its own, however many sources the others have.
#[derive(Clone, Copy)]
pub(super) enum Class {
    /// The agents' own work.
    Agents,
    /// Programs with a token.
    Tokens,
    /// Programs without one, or with an unknown one.
    Anonymous,
}

impl Class {
    pub(super) const COUNT: usize = 3;
}

/// What is known about the token of a request.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum TokenStanding {
    Missing,
    /// Anybody can make up any number of these, so they don't tell sources apart.
    Unknown,
    Accepted,
}

/// Kinds of work that don't compete with each other, even if they come from one host with one token.
#[derive(Hash)]
enum Work {
    Registration,
    Deregistration,
    HealthUpdate,
    SessionRenewal,
    /// The blocking queries that keep a client agent's DNS current.
    DiscoveryWatch,
    Other,
}

impl Work {
    fn of(body: &Body) -> Self {
        match body {
            Body::Propose(proposal) => match &proposal.operation {
                Operation::Register(it) if it.service.is_none() && !it.checks.is_empty() => Self::HealthUpdate,
                Operation::Register(_) => Self::Registration,
                Operation::Deregister(_) => Self::Deregistration,
                _ => Self::Other,
            },
            Body::RenewSession(_) => Self::SessionRenewal,
            Body::Ask(ask) if ask.wait.is_some() => match ask.query {
                Query::Health(_)
                | Query::MeshHealth(_)
                | Query::IngressHealth(_)
                | Query::NodeServices { .. }
                | Query::NodesAt(_)
                | Query::InstancesAt(_) => Self::DiscoveryWatch,
                _ => Self::Other,
            },
            _ => Self::Other,
        }
    }
}

impl Source {
    pub(crate) fn of(request: &Request, token: TokenStanding) -> Self {
        let Request { caller, client, body, .. } = request;
        let work = Work::of(body);
        if let Some(node) = Self::syncing_node(request) {
            return Self::new(Class::Agents, (node, work));
        }
        match (body, client) {
            // An agent compares its node with the catalog.
            (Body::Ask(ask), _) if matches!(ask.query, Query::NodeEntries(_) | Query::NodeChange(_)) => {
                Self::new(Class::Agents, client)
            }
            (Body::Resolve | Body::ReportCoordinate(_) | Body::Ca(_) | Body::ServiceCa(_) | Body::Status(_), None) => {
                Self::new(Class::Agents, std::mem::discriminant(body))
            }
            _ if token == TokenStanding::Accepted => Self::new(Class::Tokens, (client, caller, work)),
            _ => Self::new(Class::Anonymous, (client, token, work)),
        }
    }

    /// The node that an agent writes to the catalog on its own behalf. Such a write names no client, on any hop.
    pub(crate) fn syncing_node(request: &Request) -> Option<&str> {
        let (Body::Propose(proposal), None) = (&request.body, request.client) else { return None };
        match &proposal.operation {
            Operation::Register(registration) => Some(&registration.node.name),
            Operation::Deregister(deregistration) => Some(&deregistration.node),
            _ => None,
        }
    }

    fn new(class: Class, identity: impl Hash) -> Self {
        Self { class, id: BuildHasherDefault::<DefaultHasher>::new().hash_one(identity) }
    }
}
