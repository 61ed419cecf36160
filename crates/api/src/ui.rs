//! What the web UI asks: `/v1/internal/ui` and `/v1/internal/federation-state`. Consul doesn't document these routes,
//! so the answers of 1.13.9 were the reference.

use serde::Serialize;

use crate::catalog::{NodeService, TextMap};
use crate::check::HealthCheck;
use crate::query::Meta;
use crate::wire::{is_empty, is_zero};

/// A list that is always empty, because there is no mesh.
pub type NoEntries = [(); 0];

/// A node with everything on it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NodeInfo<'a> {
    /// Its UUID, or empty.
    #[serde(rename = "ID")]
    pub id: &'a str,
    /// Its name.
    pub node: &'a str,
    /// Its address.
    pub address: &'a str,
    /// Its addresses by purpose; `null` if it has none.
    pub tagged_addresses: Option<&'a TextMap>,
    /// Its metadata; `null` if it has none.
    pub meta: Option<&'a TextMap>,
    /// Its services.
    pub services: Vec<NodeService<'a>>,
    /// Its checks and those of its services.
    pub checks: Vec<HealthCheck<'a>>,
}

/// A service, summed up. Its lists are `null` if they are empty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ServiceSummary<'a, Gateway = GatewayConfig> {
    /// The kind of service; left out for a typical one.
    #[serde(skip_serializing_if = "is_empty")]
    pub kind: &'a str,
    /// Its name.
    pub name: &'a str,
    /// The datacenter of its instances; empty if it has only proxies.
    pub datacenter: &'a str,
    /// The tags of all instances.
    pub tags: Option<&'a [String]>,
    /// The node of each instance.
    pub nodes: Option<&'a [String]>,
    /// The tools that registered instances.
    pub external_sources: Option<&'a [String]>,
    /// The number of instances.
    pub instance_count: usize,
    /// The number of passing checks of its instances, its proxies and their nodes.
    pub checks_passing: usize,
    /// The number of such checks that warn.
    pub checks_warning: usize,
    /// The number of such checks that are critical.
    pub checks_critical: usize,
    /// What it does as a gateway.
    pub gateway_config: Gateway,
    /// Whether it has proxies, and all of them are transparent.
    pub transparent_proxy: bool,
    /// Whether it speaks the mesh's protocol itself.
    pub connect_native: bool,
    /// Whether a proxy is registered for it.
    pub connected_with_proxy: bool,
    /// Whether a gateway leads to it.
    pub connected_with_gateway: bool,
}

/// Always empty. [`GatewayLinks`] has what is known of a gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GatewayConfig {}

/// What a service does as a gateway; empty if it is none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct GatewayLinks {
    /// The number of its links to services; left out if it has none.
    #[serde(skip_serializing_if = "is_zero")]
    pub associated_service_count: usize,
}

/// How healthy the catalog is. Its lists are `null` if they are empty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CatalogOverview<'a> {
    /// All nodes, in one element without a name.
    pub nodes: Option<Vec<HealthSummary<'a>>>,
    /// The instances of each service.
    pub services: Option<Vec<HealthSummary<'a>>>,
    /// The checks with each name.
    pub checks: Option<Vec<HealthSummary<'a>>>,
}

/// How many things have each status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct HealthSummary<'a> {
    /// Their name; left out if empty.
    #[serde(skip_serializing_if = "is_empty")]
    pub name: &'a str,
    /// How many there are.
    pub total: usize,
    /// How many are passing.
    pub passing: usize,
    /// How many have warnings.
    pub warning: usize,
    /// How many are critical.
    pub critical: usize,
}

/// The services around a service. The lists are always empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "ServiceTopology"))]
pub struct Topology {
    /// What the service speaks.
    pub protocol: &'static str,
    /// Whether its proxies are transparent.
    pub transparent_proxy: bool,
    /// The services that it calls.
    pub upstreams: NoEntries,
    /// The services that call it.
    pub downstreams: NoEntries,
    /// Whether ACLs hid some.
    #[serde(rename = "FilteredByACLs")]
    pub filtered_by_acls: bool,
}

/// A datacenter, without mesh gateways.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FederationState<'a> {
    /// Its name.
    pub datacenter: &'a str,
    /// When its gateways last changed, in the format of RFC 3339.
    pub updated_at: &'a str,
    /// The index of that change in the primary datacenter.
    pub primary_modify_index: u64,
    /// The index of the entry's creation.
    pub create_index: u64,
    /// The index of its last change.
    pub modify_index: u64,
}

/// A datacenter, and how fresh the answer is.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FederationStateAnswer<'a> {
    /// The datacenter.
    pub state: FederationState<'a>,
    /// How fresh this is.
    #[serde(flatten)]
    pub meta: Meta,
}
