//! Sums up the catalog. Each summary takes one pass over it, and is no larger than the catalog itself.

#[cfg(test)]
mod tests;
mod update;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_filter::{self as schema, OverBudget, Schema};
use quorate_state::{Check, CheckStatus, Node, OnNode, SERVER_SERVICE, Service, State};

use super::NodeEntries;
use super::room::{Room, TooCostly};
use super::select::{FilterText, Run};
use super::summary::{Overview, ServiceSummary, Summary, SummaryQuery, Tally, Usage};
use crate::permissions::AclFilter;
use crate::selection;

/// The kind of service that stands in front of another one.
const PROXY_KIND: &str = "connect-proxy";
/// The key of the metadata with which a tool, such as Nomad, marks the instances that it registers.
const EXTERNAL_SOURCE: &str = "external-source";

impl SummaryQuery {
    /// The query's filter and the fields it can use, if the query can have a filter.
    pub(super) fn filter(&self) -> Option<(&FilterText, &'static Schema)> {
        match self {
            Self::Nodes(filter) => Some((filter, &schema::UI_NODES)),
            Self::Services(filter) => Some((filter, &schema::HEALTH_SERVICE)),
            Self::Node(_) | Self::Overview | Self::Usage | Self::Links(_) | Self::Federation => None,
        }
    }

    /// Whether the answer has to look at more than `limit` entries of the state. Stops counting there.
    pub(super) fn has_more_than(&self, limit: usize, state: &State) -> bool {
        if let Self::Node(name) = self {
            return state.services_on(name).nth(limit).is_some() || state.checks_on(name).nth(limit).is_some();
        }
        let of_instance = |it: &Arc<Service>| 1 + it.tags.len();
        let nodes_and_checks = state.nodes().map(|_| 1).chain(state.checks().map(|_| 1));
        let mut entries = nodes_and_checks.chain(state.services().map(of_instance));
        self.is_of_everything() && entries.try_fold(limit, usize::checked_sub).is_none()
    }
}

/// Evaluates one summary on a state. As for all queries, ACLs apply before the filter. The overview and the usage
/// hide nothing: only operators may ask for them.
pub(super) struct Summarizer<'a> {
    pub(super) state: &'a State,
    pub(super) datacenter: &'a str,
    pub(super) acl_filter: &'a AclFilter<'a>,
    pub(super) filter: Run<'a>,
}

impl<'a> Summarizer<'a> {
    pub(super) fn answer(&mut self, query: &SummaryQuery) -> Result<Summary, TooCostly> {
        let state = self.state;
        Ok(match query {
            SummaryQuery::Nodes(_) => Summary::Nodes(self.nodes(state.nodes())?),
            SummaryQuery::Node(name) => Summary::Nodes(self.nodes(state.node(name).into_iter())?),
            SummaryQuery::Services(_) => {
                let all = state.nodes().flat_map(|node| state.services_on(&node.name).map(move |it| (node, it)));
                let rows = self.services(all)?;
                Summary::Services(self.with_gateways(rows))
            }
            SummaryQuery::Overview => Summary::Overview(Box::new(overview(state))),
            SummaryQuery::Usage => Summary::Usage(Box::new(usage(state))),
            SummaryQuery::Links(_) | SummaryQuery::Federation => Summary::Nothing,
        })
    }

    fn nodes(&mut self, nodes: impl Iterator<Item = &'a Arc<Node>>) -> Result<Vec<NodeEntries>, TooCostly> {
        let Self { state, acl_filter, .. } = *self;
        let mut found = Vec::new();
        let mut room = Room::all();
        for node in nodes.filter(|node| acl_filter.node(&node.name)) {
            let services: Vec<_> =
                state.services_on(&node.name).filter(|it| acl_filter.service(&it.name)).cloned().collect();
            let checks: Vec<_> = state.checks_on(&node.name).filter(|check| acl_filter.check(check)).cloned().collect();
            if self.filter.passes(&selection::node_entries(node, &services, &checks))? {
                room.count_checks(&checks)?;
                found.push(NodeEntries { node: Some(node.clone()), services, checks });
            }
        }
        Ok(found)
    }

    fn with_gateways(&self, rows: Vec<Arc<ServiceSummary>>) -> Vec<Arc<ServiceSummary>> {
        ServiceSummary::with_gateways(rows, |gateway| {
            let mut names = quorate_mesh::linked_services(self.state, gateway);
            names.retain(|name| self.acl_filter.permissions().sees_service(name));
            names
        })
    }

    /// Sums up instances, which are sorted by node and id.
    fn services(
        &mut self,
        instances: impl Iterator<Item = OnNode<'a>>,
    ) -> Result<Vec<Arc<ServiceSummary>>, OverBudget> {
        let Self { state, acl_filter, .. } = *self;
        let mut sums = Sums::default();
        let mut last_node = None;
        // The node's own checks stay in front, so that many instances don't each copy many checks.
        let mut checks: Vec<Arc<Check>> = Vec::new();
        let mut of_node = Tally::default();
        for (node, service) in instances.filter(|(node, service)| acl_filter.instance(node, service)) {
            if last_node != Some(&node.name) {
                last_node = Some(&node.name);
                checks = state.checks_of_node(&node.name).cloned().collect();
                of_node = tally(&checks);
            }
            checks.truncate(of_node.total());
            checks.extend(state.checks_of_instance(&node.name, &service.id).cloned());
            if self.filter.passes(&selection::health(node, service, &checks, self.datacenter))? {
                sums.add(service, &Health { node: &node.name, of_node, own: tally(&checks[of_node.total()..]) });
            }
        }
        Ok(sums.0.into_iter().map(|(name, sum)| Arc::new(sum.finish(name))).collect())
    }
}

/// The checks that affect an instance.
struct Health<'a> {
    node: &'a str,
    of_node: Tally,
    own: Tally,
}

/// Services by name, while their instances are added node by node.
#[derive(Default)]
struct Sums<'a>(BTreeMap<String, Sum<'a>>);

#[derive(Default)]
struct Sum<'a> {
    summary: ServiceSummary,
    tags: BTreeSet<&'a str>,
    external_sources: BTreeSet<&'a str>,
    /// The last node whose own checks were counted.
    counted_node: Option<&'a str>,
}

impl<'a> Sums<'a> {
    fn add(&mut self, service: &'a Service, health: &Health<'a>) {
        let sum = self.0.entry(service.name.clone()).or_default();
        sum.add_instance(service, health.node);
        sum.add_checks(health);
        if service.kind != PROXY_KIND {
            return;
        }
        let proxy = service.proxy.get();
        let destination = proxy.map_or("", |proxy| &proxy.destination_service);
        let sum = self.0.entry(destination.to_owned()).or_default();
        sum.summary.proxies += 1;
        sum.summary.transparent_proxies += usize::from(proxy.is_some_and(|proxy| proxy.is_transparent));
        if destination != service.name {
            sum.add_checks(health);
        }
    }
}

impl<'a> Sum<'a> {
    fn add_instance(&mut self, service: &'a Service, node: &str) {
        self.summary.nodes.push(node.to_owned());
        self.summary.kind.clone_from(&service.kind);
        self.summary.is_native = service.is_native();
        self.tags.extend(service.tags.iter().map(String::as_str));
        if let Some(source) = service.meta.get(EXTERNAL_SOURCE)
            && !source.is_empty()
            && self.external_sources.insert(source)
        {
            self.summary.external_sources.push(source.clone());
        }
    }

    fn add_checks(&mut self, health: &Health<'a>) {
        self.summary.checks += health.own;
        if self.counted_node.replace(health.node) != Some(health.node) {
            self.summary.checks += health.of_node;
        }
    }

    fn finish(mut self, name: String) -> ServiceSummary {
        self.summary.nodes.sort_unstable();
        ServiceSummary { name, tags: self.tags.into_iter().map(str::to_owned).collect(), ..self.summary }
    }
}

fn overview(state: &State) -> Overview {
    let mut overview = Overview::default();
    for node in state.nodes() {
        overview.nodes.count(worst(state.checks_of_node(&node.name)));
    }
    for service in state.services() {
        let status = worst(state.checks_of_instance(&service.node, &service.id));
        overview.services.entry(service.name.clone()).or_default().count(status);
    }
    for check in state.checks() {
        overview.checks.entry(check.name.clone()).or_default().count(check.status);
    }
    overview
}

fn usage(state: &State) -> Usage {
    let mut usage = Usage {
        nodes: state.node_count(),
        services: state.service_names().count(),
        instances: state.instance_count(),
        ..Usage::default()
    };
    for service in state.services() {
        usage.native_instances += usize::from(service.is_native());
        match &*service.kind {
            "" => usage.typical_instances += usize::from(service.name != SERVER_SERVICE),
            kind => *usage.kinds.entry(kind.to_owned()).or_default() += 1,
        }
    }
    usage
}

fn tally(checks: &[Arc<Check>]) -> Tally {
    let mut tally = Tally::default();
    checks.iter().for_each(|check| tally.count(check.status));
    tally
}

fn worst<'a>(checks: impl Iterator<Item = &'a Arc<Check>>) -> CheckStatus {
    checks.map(|check| check.status).max().unwrap_or(CheckStatus::Passing)
}
