//! The processes of the demo.

use std::collections::BTreeSet;

pub(super) const EAST: &str = "east";
pub(super) const WEST: &str = "west";

/// The name of a service, and of the prepared query that finds it in either datacenter.
pub(super) const PAYMENTS: &str = "payments";
pub(super) const WEB: &str = "web";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Process {
    pub(super) datacenter: &'static str,
    pub(super) role: Role,
    pub(super) name: &'static str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    Server,
    Client,
    /// An instance of the service with this name.
    Instance(&'static str),
    Database,
}

pub(super) type Set = BTreeSet<Process>;

/// The agent that serves the web UI. No command kills it.
pub(super) const UI_AGENT: Process = Process { datacenter: EAST, role: Role::Client, name: "east-app" };
const WEST_SERVER: Process = Process { datacenter: WEST, role: Role::Server, name: "west-1" };

pub(super) const ALL: [Process; 10] = [
    Process { datacenter: EAST, role: Role::Server, name: "east-1" },
    Process { datacenter: EAST, role: Role::Server, name: "east-2" },
    Process { datacenter: EAST, role: Role::Server, name: "east-3" },
    UI_AGENT,
    Process { datacenter: EAST, role: Role::Instance(WEB), name: "web-1" },
    Process { datacenter: EAST, role: Role::Instance(WEB), name: "web-2" },
    Process { datacenter: EAST, role: Role::Instance(PAYMENTS), name: "payments-1" },
    WEST_SERVER,
    Process { datacenter: WEST, role: Role::Instance(WEB), name: "web-3" },
    Process { datacenter: WEST, role: Role::Instance(PAYMENTS), name: "payments-2" },
];

/// The alias of the database servers, and the name of their database and of its user.
pub(super) const SHOP: &str = "shop";

/// These run only where MariaDB is installed. The first starts as the primary.
pub(super) const DATABASES: [Process; 3] = [
    Process { datacenter: EAST, role: Role::Database, name: "db-1" },
    Process { datacenter: EAST, role: Role::Database, name: "db-2" },
    Process { datacenter: EAST, role: Role::Database, name: "db-3" },
];

/// The agent that checks a datacenter's services, and that the demo asks about it.
pub(super) fn agent_of(datacenter: &str) -> Process {
    if datacenter == EAST { UI_AGENT } else { WEST_SERVER }
}

pub(super) fn other(datacenter: &str) -> &'static str {
    if datacenter == EAST { WEST } else { EAST }
}

pub(super) fn servers(datacenter: &str) -> Set {
    ALL.into_iter().filter(|it| it.datacenter == datacenter && it.role == Role::Server).collect()
}

/// A datacenter's instances, each with the name of its service.
pub(super) fn instances(datacenter: &str) -> impl Iterator<Item = (Process, &'static str)> {
    ALL.into_iter().filter(move |it| it.datacenter == datacenter).filter_map(|it| match it.role {
        Role::Instance(service) => Some((it, service)),
        Role::Server | Role::Client | Role::Database => None,
    })
}

pub(super) fn has_quorum(datacenter: &str, running: &Set) -> bool {
    let servers = servers(datacenter);
    2 * servers.intersection(running).count() > servers.len()
}

/// What a word in a command stands for: a process, a datacenter, or a service's instances in east.
pub(super) fn named(word: &str) -> Set {
    let of_service = instances(EAST).filter(|(_, service)| *service == word).map(|(instance, _)| instance);
    ALL.into_iter().filter(|it| *it != UI_AGENT && [it.name, it.datacenter].contains(&word)).chain(of_service).collect()
}
