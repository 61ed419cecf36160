//! The five shapes in which the API has a service instance. Each is exported by the module of its route.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::check_definition::ServiceCheckDefinition;
use crate::kept::Kept;
use crate::port::ServicePort;
use crate::proxy::{ConnectProxy, ServiceConnect};
use crate::wire::{is_empty, is_false, is_zero};

/// Strings by name.
pub type TextMap = BTreeMap<String, String>;

/// Addresses by purpose.
pub type AddressMap = BTreeMap<String, ServiceAddress>;

/// An instance of a service in the catalog.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.NodeService", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "NodeService"))]
pub struct NodeService<'a> {
    /// Empty for an ordinary service, or `connect-proxy` for a proxy.
    #[serde(skip_serializing_if = "is_empty")]
    pub kind: Cow<'a, str>,
    /// Unique on its node; by default the service's name.
    #[serde(rename = "ID")]
    pub id: Cow<'a, str>,
    /// The service's name.
    pub service: Cow<'a, str>,
    /// Labels, by which HTTP and DNS can select it.
    pub tags: Option<Cow<'a, [String]>>,
    /// Its own address; empty for that of its node.
    pub address: Cow<'a, str>,
    /// More addresses, by purpose, such as `lan` and `wan`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tagged_addresses: Option<Cow<'a, AddressMap>>,
    /// The metadata; `null` if there is none.
    pub meta: Option<Cow<'a, TextMap>>,
    /// The port; left out for none.
    #[serde(skip_serializing_if = "is_zero")]
    pub port: i64,
    /// The path of the Unix socket; left out for none.
    #[serde(skip_serializing_if = "is_empty")]
    pub socket_path: Cow<'a, str>,
    /// The weights of its SRV records; both are 1 by default.
    pub weights: Option<Weights>,
    /// Whether its agent leaves alone tags that were changed in the catalog.
    pub enable_tag_override: bool,
    /// Its settings as a proxy.
    pub proxy: Kept<'a, ConnectProxy>,
    /// How it takes part in the service mesh.
    pub connect: Kept<'a, ServiceConnect>,
    /// Its named ports. Exactly one is the default.
    #[serde(skip_serializing_if = "Kept::is_default")]
    pub ports: Kept<'a, Vec<ServicePort>>,
    /// Its region and zone.
    #[serde(skip_serializing_if = "Kept::is_default")]
    pub locality: Kept<'a, Option<Locality>>,
    /// Its role among AI agents. Stored, without effect.
    #[serde(rename = "AI", deserialize_with = "crate::kept::free_form", skip_serializing_if = "Kept::is_default")]
    pub ai: Kept<'a, Option<Value>>,
    /// Always empty.
    pub peer_name: Cow<'a, str>,
    /// The index of its creation.
    pub create_index: u64,
    /// The index of its last change.
    pub modify_index: u64,
}

/// An instance together with its node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CatalogService<'a> {
    /// The node's UUID, or empty.
    #[serde(rename = "ID")]
    pub id: Cow<'a, str>,
    /// The node's name.
    pub node: Cow<'a, str>,
    /// The node's address.
    pub address: Cow<'a, str>,
    /// The datacenter.
    pub datacenter: Cow<'a, str>,
    /// The node's addresses by purpose; `null` if it has none.
    pub tagged_addresses: Option<Cow<'a, TextMap>>,
    /// The node's metadata; `null` if it has none.
    pub node_meta: Option<Cow<'a, TextMap>>,
    /// Empty for an ordinary service, or `connect-proxy` for a proxy.
    pub service_kind: Cow<'a, str>,
    /// The instance's id.
    #[serde(rename = "ServiceID")]
    pub service_id: Cow<'a, str>,
    /// The service's name.
    pub service_name: Cow<'a, str>,
    /// The tags; `[]` if there are none.
    pub service_tags: Cow<'a, [String]>,
    /// The instance's own address. If it is empty, connect to `Address`.
    pub service_address: Cow<'a, str>,
    /// The instance's addresses by purpose; left out if it has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_tagged_addresses: Option<Cow<'a, AddressMap>>,
    /// The weights of its SRV records.
    pub service_weights: Weights,
    /// The metadata; `{}` if there is none.
    pub service_meta: Cow<'a, TextMap>,
    /// The port; 0 for none.
    pub service_port: i64,
    /// The path of the Unix socket, or empty.
    pub service_socket_path: Cow<'a, str>,
    /// Whether its agent leaves alone tags that were changed in the catalog.
    pub service_enable_tag_override: bool,
    /// Its settings as a proxy.
    pub service_proxy: Kept<'a, ConnectProxy>,
    /// How it takes part in the service mesh.
    pub service_connect: Kept<'a, ServiceConnect>,
    /// The instance's region and zone.
    #[serde(skip_serializing_if = "Kept::is_default")]
    pub service_locality: Kept<'a, Option<Locality>>,
    /// Always empty.
    #[serde(skip_serializing_if = "is_empty")]
    pub peer_name: Cow<'a, str>,
    /// The index of the instance's creation.
    pub create_index: u64,
    /// The index of the instance's last change.
    pub modify_index: u64,
}

/// An instance that is registered with this agent.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AgentService<'a> {
    /// Left out for an ordinary service; `connect-proxy` for a proxy.
    #[serde(skip_serializing_if = "is_empty")]
    pub kind: Cow<'a, str>,
    /// Unique on the agent.
    #[serde(rename = "ID")]
    pub id: Cow<'a, str>,
    /// The service's name.
    pub service: Cow<'a, str>,
    /// Its tags.
    pub tags: Cow<'a, [String]>,
    /// The metadata; `{}` if there is none.
    pub meta: Cow<'a, TextMap>,
    /// The port; 0 for none.
    pub port: i64,
    /// Its named ports; left out if it has none.
    #[serde(skip_serializing_if = "Kept::is_default")]
    pub ports: Kept<'a, Vec<ServicePort>>,
    /// Its own address; empty for that of its node.
    pub address: Cow<'a, str>,
    /// The path of its Unix socket; left out for none.
    #[serde(skip_serializing_if = "is_empty")]
    pub socket_path: Cow<'a, str>,
    /// Addresses by purpose; left out if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tagged_addresses: Option<Cow<'a, AddressMap>>,
    /// The weights of its SRV records.
    pub weights: Weights,
    /// Whether others may change its tags in the catalog.
    pub enable_tag_override: bool,
    /// A hash of all the other fields. Only present when a single instance is read.
    #[serde(skip_serializing_if = "is_empty")]
    pub content_hash: Cow<'a, str>,
    /// Its settings as a proxy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxy: Option<Kept<'a, ConnectProxy>>,
    /// How it takes part in the service mesh.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connect: Option<Kept<'a, ServiceConnect>>,
    /// Its role among AI agents. Stored, without effect.
    #[serde(rename = "AI", deserialize_with = "crate::kept::free_form", skip_serializing_if = "Kept::is_default")]
    pub ai: Kept<'a, Option<Value>>,
    /// The agent's datacenter.
    pub datacenter: Cow<'a, str>,
    /// Its region and zone.
    #[serde(skip_serializing_if = "Kept::is_default")]
    pub locality: Kept<'a, Option<Locality>>,
}

/// An instance of a service, with its checks.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(
    rename = "struct { EnableTagOverrideSnake bool \"json:\\\"enable_tag_override\\\"\"; TaggedAddressesSnake \
        map[string]structs.ServiceAddress \"json:\\\"tagged_addresses\\\"\"; *structs.Alias }",
    rename_all = "PascalCase",
    default
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "ServiceDefinition"))]
pub struct ServiceDefinition {
    /// Empty for an ordinary service, or `connect-proxy` for a proxy.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub kind: String,
    /// Unique on the agent; defaults to the name.
    #[serde(rename = "ID", skip_serializing_if = "String::is_empty")]
    pub id: String,
    /// The service's name. For DNS, use only letters, digits and dashes.
    pub name: String,
    /// Labels, by which HTTP and DNS can select it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<String>,
    /// Its own address; empty for that of its node.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub address: String,
    /// More addresses, by purpose, such as `lan` and `wan`.
    #[serde(alias = "tagged_addresses", skip_serializing_if = "AddressMap::is_empty")]
    pub tagged_addresses: AddressMap,
    /// Up to 64 pairs for your own use, by which filters can select it.
    #[serde(skip_serializing_if = "TextMap::is_empty")]
    pub meta: TextMap,
    /// The port on which it listens.
    #[serde(skip_serializing_if = "is_zero")]
    pub port: i64,
    /// Its named ports. Exactly one is the default.
    #[serde(skip_serializing_if = "Kept::is_default")]
    pub ports: Kept<'static, Vec<ServicePort>>,
    /// The path of its Unix socket, instead of an address and a port.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub socket_path: String,
    /// A health check.
    #[serde(
        deserialize_with = "crate::sole_check::deserialize",
        serialize_with = "crate::sole_check::serialize",
        skip_serializing_if = "Option::is_none"
    )]
    pub check: Option<ServiceCheckDefinition>,
    /// More health checks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<ServiceCheckDefinition>,
    /// The weights of its SRV records; both are 1 by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weights: Option<Weights>,
    /// The token with which it is written to the catalog. In a request, the request's own token replaces it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub token: String,
    /// Whether the agent leaves alone tags that were changed in the catalog.
    #[serde(alias = "enable_tag_override", skip_serializing_if = "is_false")]
    pub enable_tag_override: bool,
    /// Its settings, if it is a proxy.
    #[serde(skip_serializing_if = "Kept::is_default")]
    pub proxy: Kept<'static, ConnectProxy>,
    /// How it takes part in the service mesh.
    #[serde(skip_serializing_if = "Kept::is_default")]
    pub connect: Kept<'static, ServiceConnect>,
    /// Its region and zone.
    #[serde(skip_serializing_if = "Kept::is_default")]
    pub locality: Kept<'static, Option<Locality>>,
    /// Its role among AI agents. Stored, without effect.
    #[serde(rename = "AI", deserialize_with = "crate::kept::free_form", skip_serializing_if = "Kept::is_default")]
    pub ai: Kept<'static, Option<Value>>,
}

/// An instance in a transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "api.AgentService", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "TxnServiceEntry"))]
pub struct TxnServiceEntry {
    /// Empty for an ordinary service, or `connect-proxy` for a proxy.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub kind: String,
    /// Unique on its node.
    #[serde(rename = "ID")]
    pub id: String,
    /// The service's name.
    pub service: String,
    /// The tags.
    pub tags: Vec<String>,
    /// The metadata.
    pub meta: TextMap,
    /// The port; 0 for none.
    pub port: i64,
    /// Its own address, or empty.
    pub address: String,
    /// The path of the Unix socket, or empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub socket_path: String,
    /// Its addresses by purpose.
    #[serde(skip_serializing_if = "AddressMap::is_empty")]
    pub tagged_addresses: AddressMap,
    /// The weights. Unlike in a registration, they default to 0.
    pub weights: TxnWeights,
    /// Whether others may change the tags.
    pub enable_tag_override: bool,
    /// Ignored.
    #[serde(skip_serializing_if = "is_zero")]
    pub create_index: u64,
    /// The index that `cas` and `delete-cas` compare.
    #[serde(skip_serializing_if = "is_zero")]
    pub modify_index: u64,
    /// Ignored.
    #[serde(skip_serializing)]
    pub content_hash: String,
    /// Its settings, if it is a proxy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxy: Option<Kept<'static, ConnectProxy>>,
    /// How it takes part in the service mesh.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connect: Option<Kept<'static, ServiceConnect>>,
    /// Its named ports. Exactly one is the default.
    #[serde(skip_serializing_if = "Kept::is_default")]
    pub ports: Kept<'static, Vec<ServicePort>>,
    /// Its region and zone.
    #[serde(skip_serializing_if = "Kept::is_default")]
    pub locality: Kept<'static, Option<Locality>>,
    /// Its role among AI agents. Stored, without effect.
    #[serde(rename = "AI", deserialize_with = "crate::kept::free_form")]
    pub ai: Kept<'static, Option<Value>>,
    /// Ignored.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub peer_name: String,
    /// A namespace; only the default exists.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// A partition; only the default exists.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub partition: String,
    /// Ignored.
    #[serde(skip_serializing)]
    pub datacenter: String,
}

impl TxnServiceEntry {
    /// Converts the service to the catalog's format.
    pub fn into_node_service(self) -> NodeService<'static> {
        let TxnWeights { passing, warning } = self.weights;
        NodeService {
            kind: self.kind.into(),
            id: self.id.into(),
            service: self.service.into(),
            tags: Some(self.tags.into()),
            address: self.address.into(),
            tagged_addresses: (!self.tagged_addresses.is_empty()).then_some(Cow::Owned(self.tagged_addresses)),
            meta: Some(Cow::Owned(self.meta)),
            port: self.port,
            socket_path: self.socket_path.into(),
            weights: Some(Weights { passing, warning }),
            enable_tag_override: self.enable_tag_override,
            proxy: self.proxy.unwrap_or_default(),
            connect: self.connect.unwrap_or_default(),
            ports: self.ports,
            locality: self.locality,
            ai: self.ai,
            peer_name: self.peer_name.into(),
            create_index: self.create_index,
            modify_index: self.modify_index,
        }
    }
}

/// The weights of a service in a transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "api.AgentWeights", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "TxnWeights"))]
pub struct TxnWeights {
    /// The weight while it is passing.
    pub passing: i64,
    /// The weight while it is warning.
    pub warning: i64,
}

/// An address with its port.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ServiceAddress", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "ServiceAddress"))]
pub struct ServiceAddress {
    /// An IP or a host name.
    pub address: String,
    /// The port; 0 for none.
    pub port: i64,
}

/// The locality of a node or an instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.Locality", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Locality"))]
pub struct Locality {
    /// A region of a cloud, or a site.
    pub region: String,
    /// A zone in it.
    pub zone: String,
}

/// How much traffic an instance should get compared to the others. If only one weight is given, the other is 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename(deserialize = "structs.Weights"), rename_all = "PascalCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Weights"))]
pub struct Weights {
    /// The weight while it is passing.
    #[serde(default)]
    pub passing: i64,
    /// The weight while it is warning.
    #[serde(default)]
    pub warning: i64,
}

impl Default for Weights {
    fn default() -> Self {
        Self { passing: 1, warning: 1 }
    }
}
