//! What clients should come to see, given the processes that run. The demo reports a fact only once it has observed it.

use std::collections::BTreeSet;
use std::fmt;

use super::layout::{EAST, PAYMENTS, Process, Role, Set, WEST, has_quorum, instances, other, servers};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fact {
    /// This datacenter commits a write.
    Writes(&'static str),
    /// This server's own state has a write that was just made.
    CaughtUp(Process),
    /// Whether the DNS answer for a service has this instance.
    InDns { instance: Process, service: &'static str, is_listed: bool },
    /// Whether a datacenter reaches the other one.
    Link { from: &'static str, is_up: bool },
    /// The instance that the prepared query finds in east.
    Query(Option<Process>),
}

impl Fact {
    /// A datacenter without a quorum has none: its catalog can't change.
    pub(super) fn all(running: &Set) -> BTreeSet<Self> {
        let mut facts = BTreeSet::new();
        for datacenter in [EAST, WEST].into_iter().filter(|it| has_quorum(it, running)) {
            facts.insert(Self::Writes(datacenter));
            for (instance, service) in instances(datacenter) {
                facts.insert(Self::InDns { instance, service, is_listed: running.contains(&instance) });
            }
            let is_up = has_quorum(other(datacenter), running);
            if is_up || servers(other(datacenter)).is_disjoint(running) {
                facts.insert(Self::Link { from: datacenter, is_up });
            }
        }
        if has_quorum(EAST, running) {
            facts.extend(servers(EAST).intersection(running).copied().map(Self::CaughtUp));
            // East comes first in the set.
            let found =
                running.iter().find(|it| it.role == Role::Instance(PAYMENTS) && has_quorum(it.datacenter, running));
            facts.insert(Self::Query(found.copied()));
        }
        facts
    }

    /// The facts that are new. When servers have died, it is also news that writes succeed.
    pub(super) fn after_change(before: &Set, after: &Set) -> BTreeSet<Self> {
        let mut facts = &Self::all(after) - &Self::all(before);
        // DNS answers from old data through an outage, so it says nothing about a datacenter that has just returned.
        facts.retain(|fact| !matches!(fact, Self::InDns { instance, .. } if !has_quorum(instance.datacenter, before)));
        for server in before.difference(after).filter(|it| it.role == Role::Server) {
            let nearest = [server.datacenter, other(server.datacenter)].into_iter().find(|it| has_quorum(it, after));
            facts.extend(nearest.map(Self::Writes));
        }
        facts
    }
}

impl fmt::Display for Fact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Writes(datacenter) => write!(f, "{datacenter} accepts writes"),
            Self::CaughtUp(server) => write!(f, "{} has caught up", server.name),
            Self::InDns { instance: Process { name, datacenter, .. }, service, is_listed } => {
                let verb = if *is_listed { "is in" } else { "has left" };
                write!(f, "{name} {verb} DNS ({service}.service.{datacenter}.consul)")
            }
            Self::Link { from, is_up: true } => write!(f, "{from} reaches {}", other(from)),
            Self::Link { from, is_up: false } => write!(f, "{from} has noticed that {} is down", other(from)),
            Self::Query(Some(it)) => {
                write!(f, "{PAYMENTS}.query.consul answers with {} from {}", it.name, it.datacenter)
            }
            Self::Query(None) => write!(f, "{PAYMENTS}.query.consul finds no instance in either datacenter"),
        }
    }
}
