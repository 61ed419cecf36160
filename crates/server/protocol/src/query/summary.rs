//! Queries that sum up the catalog, as a web UI and `operator/usage` ask them, and their answers.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::AddAssign;
use std::sync::Arc;

use quorate_state::{CheckStatus, INGRESS_GATEWAY, TERMINATING_GATEWAY, Topic};

use super::NodeEntries;
use super::select::FilterText;

/// Asks for a summary.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum SummaryQuery {
    /// The nodes that pass a filter, with their services and checks. Answered by [`Summary::Nodes`].
    Nodes(FilterText),
    /// The node with this name, with its services and checks.
    Node(Box<str>),
    /// Each service, summed up over the instances that pass a filter. Answered by [`Summary::Services`].
    Services(FilterText),
    /// How healthy everything is. Answered by [`Summary::Overview`].
    Overview,
    /// How many nodes, services and instances there are. Answered by [`Summary::Usage`].
    Usage,
    /// What the mesh links to a service. Answered by [`Summary::Nothing`], but only to those who may read
    /// that service.
    Links(Box<str>),
    /// The mesh gateways of each datacenter. Answered by [`Summary::Nothing`], but only to operators.
    Federation,
}

/// The answer to a [`SummaryQuery`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Summary {
    /// Nodes with everything on them, by name.
    Nodes(Vec<NodeEntries>),
    /// Services, by name. Successive answers share those that haven't changed.
    Services(Vec<Arc<ServiceSummary>>),
    /// How healthy everything is.
    Overview(Box<Overview>),
    /// How much is registered.
    Usage(Box<Usage>),
    /// There is no mesh.
    Nothing,
}

/// The instances of a service, summed up. A service that has only proxies has no instances.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ServiceSummary {
    /// Its name. `Web` and `web` are two services here.
    pub name: String,
    /// The kind of its last instance; empty for a typical service.
    pub kind: String,
    /// The tags of all instances, sorted, each once.
    pub tags: Vec<String>,
    /// The node of each instance, sorted.
    pub nodes: Vec<String>,
    /// The tools that registered instances, each once.
    pub external_sources: Vec<String>,
    /// The checks that affect its instances and proxies, each counted once.
    pub checks: Tally,
    /// Whether its last instance speaks the mesh's protocol itself.
    pub is_native: bool,
    /// How many proxies are registered for it.
    pub proxies: usize,
    /// How many of them are transparent.
    pub transparent_proxies: usize,
    /// How many links to services it has as a gateway.
    pub links: usize,
    /// Whether it has instances, and a gateway with instances leads to it.
    pub has_gateway: bool,
}

impl ServiceSummary {
    /// Whether it is a gateway that can have links to services.
    pub fn is_linking(&self) -> bool {
        [INGRESS_GATEWAY, TERMINATING_GATEWAY].contains(&&*self.kind)
    }

    /// Notes which of these services are gateways, and which they lead to. Rows that say so already stay shared.
    pub fn with_gateways(mut rows: Vec<Arc<Self>>, linked_to: impl Fn(&str) -> Vec<String>) -> Vec<Arc<Self>> {
        let mut counts = BTreeMap::new();
        let mut linked = BTreeSet::new();
        for gateway in rows.iter().filter(|row| row.is_linking()) {
            let names = linked_to(&gateway.name);
            counts.insert(gateway.name.clone(), names.len());
            linked.extend(names);
        }
        for row in &mut rows {
            let links = counts.get(&row.name).copied().unwrap_or(0);
            let has_gateway = !row.nodes.is_empty() && linked.contains(&row.name);
            if (row.links, row.has_gateway) != (links, has_gateway) {
                *row = Arc::new(Self { links, has_gateway, ..Self::clone(row) });
            }
        }
        rows
    }
}

/// How healthy the catalog is. A node or an instance is as healthy as the worst of its own checks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Overview {
    pub nodes: Tally,
    /// The instances, by their service's name.
    pub services: BTreeMap<String, Tally>,
    /// The checks, by name.
    pub checks: BTreeMap<String, Tally>,
}

/// How much is registered.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Usage {
    /// The number of nodes.
    pub nodes: usize,
    /// The number of different service names.
    pub services: usize,
    /// The number of instances of any kind.
    pub instances: usize,
    /// The number of instances that are neither proxies, gateways nor servers.
    pub typical_instances: usize,
    /// The number of instances that speak the mesh's protocol themselves.
    pub native_instances: usize,
    /// The number of proxies and gateways, by kind.
    pub kinds: BTreeMap<String, usize>,
}

/// How many things have each status.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Tally {
    /// How many are passing.
    pub passing: usize,
    /// How many have warnings.
    pub warning: usize,
    /// How many are critical.
    pub critical: usize,
}

impl Tally {
    /// How many were counted.
    pub fn total(self) -> usize {
        self.passing + self.warning + self.critical
    }

    pub(super) fn count(&mut self, status: CheckStatus) {
        match status {
            CheckStatus::Passing => self.passing += 1,
            CheckStatus::Warning => self.warning += 1,
            CheckStatus::Critical => self.critical += 1,
        }
    }
}

impl AddAssign for Tally {
    fn add_assign(&mut self, other: Self) {
        self.passing += other.passing;
        self.warning += other.warning;
        self.critical += other.critical;
    }
}

impl SummaryQuery {
    /// The topics that the answer depends on.
    pub(super) fn topics(&self) -> Vec<Topic> {
        match self {
            Self::Services(_) => vec![Topic::Nodes, Topic::Instances, Topic::Checks, Topic::Config],
            Self::Nodes(_) | Self::Overview => vec![Topic::Nodes, Topic::Instances, Topic::Checks],
            Self::Node(name) => vec![Topic::node(name), Topic::node_checks(name)],
            Self::Usage => vec![Topic::Nodes, Topic::Instances],
            Self::Links(_) | Self::Federation => Vec::new(),
        }
    }

    /// Whether the answer looks at the whole catalog, which makes it worth keeping.
    pub(super) fn is_of_everything(&self) -> bool {
        matches!(self, Self::Nodes(_) | Self::Services(_) | Self::Overview | Self::Usage)
    }
}

impl Summary {
    /// How many entries it has, as a measure of how much there is to send.
    pub(super) fn entries(&self) -> usize {
        match self {
            Self::Nodes(nodes) => nodes.iter().map(|it| 1 + it.services.len() + it.checks.len()).sum(),
            Self::Services(services) => {
                services.iter().map(|it| 1 + it.tags.len() + it.nodes.len() + it.external_sources.len()).sum()
            }
            Self::Overview(overview) => 1 + overview.services.len() + overview.checks.len(),
            Self::Usage(usage) => 1 + usage.kinds.len(),
            Self::Nothing => 0,
        }
    }
}
