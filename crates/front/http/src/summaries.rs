//! Summaries of the catalog as the API shows them: to the web UI, and as `operator/usage`.

use std::collections::BTreeMap;

use quorate_api::query::Meta;
use quorate_api::{HealthCheck, NodeService, ServiceUsage, ui};
use quorate_protocol::validate::MESH_KINDS;
use quorate_protocol::{NodeEntries, Overview, ServiceSummary, Tally, Usage};

use crate::views;

/// The name under which it counts instances that need no proxy.
const NATIVE: &str = "connect-native";
/// The time of something that never happened, as Go writes it.
const NEVER: &str = "0001-01-01T00:00:00Z";

/// A list that Consul shows as `null` if it is empty.
fn or_null(list: &[String]) -> Option<&[String]> {
    (!list.is_empty()).then_some(list)
}

/// A node with its services and checks. Unlike on other routes, missing tags are `null`.
pub(crate) fn node(entries: &NodeEntries) -> Option<ui::NodeInfo<'_>> {
    let node = entries.node.as_ref()?;
    let services = entries.services.iter();
    let services = services.map(|it| NodeService { tags: or_null(&it.tags).map(Into::into), ..views::service(it) });
    let checks = entries.checks.iter();
    let checks =
        checks.map(|it| HealthCheck { service_tags: or_null(&it.service_tags).map(Into::into), ..views::check(it) });
    Some(ui::NodeInfo {
        id: &node.id,
        node: &node.name,
        address: &node.address,
        tagged_addresses: Some(&node.tagged_addresses).filter(|map| !map.is_empty()),
        meta: Some(&node.meta).filter(|map| !map.is_empty()),
        services: services.collect(),
        checks: checks.collect(),
    })
}

/// A service, summed up.
pub(crate) fn service<'a>(
    service: &'a ServiceSummary,
    datacenter: &'a str,
) -> ui::ServiceSummary<'a, ui::GatewayLinks> {
    ui::ServiceSummary {
        kind: &service.kind,
        name: &service.name,
        datacenter: if service.nodes.is_empty() { "" } else { datacenter },
        tags: or_null(&service.tags),
        nodes: or_null(&service.nodes),
        external_sources: or_null(&service.external_sources),
        instance_count: service.nodes.len(),
        checks_passing: service.checks.passing,
        checks_warning: service.checks.warning,
        checks_critical: service.checks.critical,
        gateway_config: ui::GatewayLinks { associated_service_count: service.links },
        transparent_proxy: service.proxies > 0 && service.transparent_proxies == service.proxies,
        connect_native: service.is_native,
        connected_with_proxy: service.proxies > 0,
        connected_with_gateway: service.has_gateway,
    }
}

/// How healthy the catalog is.
pub(crate) fn overview(overview: &Overview) -> ui::CatalogOverview<'_> {
    ui::CatalogOverview {
        nodes: (overview.nodes.total() > 0).then(|| vec![health("", overview.nodes)]),
        services: health_by_name(&overview.services),
        checks: health_by_name(&overview.checks),
    }
}

fn health_by_name(tallies: &BTreeMap<String, Tally>) -> Option<Vec<ui::HealthSummary<'_>>> {
    (!tallies.is_empty()).then(|| tallies.iter().map(|(name, tally)| health(name, *tally)).collect())
}

fn health(name: &str, tally: Tally) -> ui::HealthSummary<'_> {
    let Tally { passing, warning, critical } = tally;
    ui::HealthSummary { name, total: tally.total(), passing, warning, critical }
}

/// How much is registered in this datacenter.
pub(crate) fn usage(usage: &Usage, datacenter: &str, meta: Meta) -> quorate_api::Usage {
    let mut in_mesh = BTreeMap::from(MESH_KINDS.map(|kind| (kind.to_owned(), 0)));
    in_mesh.extend(usage.kinds.clone());
    in_mesh.insert(NATIVE.to_owned(), usage.native_instances);
    let counts = ServiceUsage {
        services: usage.services,
        service_instances: usage.instances,
        connect_service_instances: in_mesh,
        billable_service_instances: usage.typical_instances,
        nodes: usage.nodes,
    };
    quorate_api::Usage { usage: [(datacenter.to_owned(), counts)].into(), meta }
}

/// A service that calls nothing and is called by nothing. TCP is what Consul assumes unless it is configured otherwise.
pub(crate) fn topology() -> ui::Topology {
    ui::Topology { protocol: "tcp", ..ui::Topology::default() }
}

/// This datacenter, which never had a mesh gateway.
pub(crate) fn federation_state(datacenter: &str, index: u64) -> ui::FederationState<'_> {
    ui::FederationState {
        datacenter,
        updated_at: NEVER,
        primary_modify_index: index,
        create_index: index,
        modify_index: index,
    }
}
