//! Estimates whether a query takes so long that it must be answered on another thread.

use std::sync::Arc;

use quorate_filter::Filter;
use quorate_state::{Node, Reach, Service, State};

use super::Evaluator;
use super::health::checks_of;
use crate::config::Site;
use crate::permissions::Permissions;
use crate::query::{Query, Wanted, node_named};

/// An answer that looks at more entries than this is computed on another thread, because it takes about a millisecond,
/// and everything else runs on this thread.
pub(super) const LONG_ENTRIES: usize = 4_096;
/// An answer is computed on another thread if its filter looks at more entries than this.
const LONG_FILTERED_ENTRIES: usize = 256;

/// Comparing this many tags takes about as long as looking at an entry.
const TAGS_PER_ENTRY: usize = 8;

impl Evaluator {
    /// Estimates whether finding the answer takes a long time.
    pub fn is_long(&self, state: &State, site: Site<'_>, permissions: &Permissions) -> bool {
        if let Query::Changes(subscription) = &self.query {
            return self.is_batch_long(subscription, state, site, permissions);
        }
        let limit = if self.weight_bytes() > 0 { LONG_FILTERED_ENTRIES } else { LONG_ENTRIES };
        self.has_slow_filter() || self.query.has_more_than(limit, state)
    }

    pub(super) fn has_slow_filter(&self) -> bool {
        self.query.filter().is_some_and(|(text, _)| Filter::may_be_slow(text.as_bytes()))
    }
}

impl Query {
    /// Whether the answer has to look at more than `limit` entries of the state. Stops counting there.
    pub(crate) fn has_more_than(&self, limit: usize, state: &State) -> bool {
        match self {
            Self::Key(_)
            | Self::Session(_)
            | Self::Autopilot
            | Self::NodeChange(_)
            | Self::Prepared(_)
            | Self::ServiceRoots => false,
            Self::Changes(it) => it.lists().iter().any(|list| list.has_more_than(limit / it.lists().len(), state)),
            Self::Config(query) => query.is_long(),
            Self::Acl(query) => query.has_more_than(limit, state),
            Self::AllPrepared => state.queries().nth(limit).is_some(),
            Self::Keys(prefix) | Self::KeyNames { prefix, .. } => {
                state.keys_under(prefix.as_bytes()).nth(limit).is_some()
            }
            Self::Nodes { .. } => state.nodes().nth(limit).is_some(),
            Self::Services { meta, filter } if meta.is_empty() && filter.is_empty() => {
                state.service_tags().nth(limit).is_some()
            }
            Self::Services { .. } => state.services().nth(limit).is_some(),
            Self::Instances { service, .. } => instances_exceed(limit, state, Reach::Direct, service),
            Self::MeshInstances { service, .. } => instances_exceed(limit, state, Reach::Mesh, service),
            Self::Health(query) => health_exceeds(limit, state, Reach::Direct, &query.service),
            Self::MeshHealth(query) => health_exceeds(limit, state, Reach::Mesh, &query.service),
            Self::IngressHealth(query) => health_exceeds(limit, state, Reach::Ingress, &query.service),
            Self::Summary(query) => query.has_more_than(limit, state),
            Self::NodeServices { node, .. } => state
                .node_by_name_or_id_prefix(node)
                .is_some_and(|node| state.services_on(&node.name).nth(limit).is_some()),
            Self::NodeChecks { node, .. } => state.checks_on(node_named(state, node)).nth(limit).is_some(),
            Self::NodeEntries(node) => {
                state.services_on(node).nth(limit).is_some() || state.checks_on(node).nth(limit).is_some()
            }
            Self::ServiceChecks { service, .. } => state.checks_of_service(service).nth(limit).is_some(),
            Self::ChecksIn { status: Wanted::Any, .. } => state.checks().nth(limit).is_some(),
            Self::ChecksIn { status: Wanted::In(status), .. } => state.checks_in(*status).nth(limit).is_some(),
            Self::ChecksIn { status: Wanted::Unknown, .. } => false,
            Self::NodeSessions(node) => state.sessions_on(node_named(state, node)).nth(limit).is_some(),
            Self::Sessions => state.sessions().nth(limit).is_some(),
            Self::Coordinates(_) => state.coordinates().nth(limit).is_some(),
            Self::NodeCoordinate { node, .. } => state.coordinates_of(node).nth(limit).is_some(),
            Self::NodesAt(address) => state.nodes_at(*address).nth(limit).is_some(),
            Self::InstancesAt(address) => state.services_at(*address).nth(limit).is_some(),
        }
    }
}

/// Whether the instances of a service are more than `limit` entries.
fn instances_exceed(limit: usize, state: &State, reach: Reach, service: &str) -> bool {
    exceeds(limit, state.instances_of(reach, service).map(|(_, service)| 1 + service.tags.len() / TAGS_PER_ENTRY))
}

/// Whether the instances of a service and their checks are more than `limit` entries.
fn health_exceeds(limit: usize, state: &State, reach: Reach, service: &str) -> bool {
    let entries = |(node, service): (&Arc<Node>, &Arc<Service>)| {
        2 + service.tags.len() / TAGS_PER_ENTRY + checks_of(state, node, service).take(limit).count()
    };
    exceeds(limit, state.instances_of(reach, service).map(entries))
}

/// Whether it takes a long time to go through the instances of a service and their checks.
pub fn is_health_long(state: &State, reach: Reach, service: &str) -> bool {
    health_exceeds(LONG_ENTRIES, state, reach, service)
}

/// Whether a sum is above the limit. Stops adding there.
fn exceeds(limit: usize, mut counts: impl Iterator<Item = usize>) -> bool {
    counts.try_fold(limit, usize::checked_sub).is_none()
}
