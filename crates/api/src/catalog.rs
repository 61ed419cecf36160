//! Nodes and services: `/v1/catalog`.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::check::HealthCheck;
use crate::kept::Kept;
pub use crate::service::{AddressMap, CatalogService, Locality, NodeService, ServiceAddress, TextMap, Weights};
use crate::wire::is_empty;

/// A machine in the catalog.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "api.Node", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Node"))]
pub struct Node<'a> {
    /// Its UUID, or empty.
    #[serde(rename = "ID")]
    pub id: Cow<'a, str>,
    /// Its name.
    pub node: Cow<'a, str>,
    /// Its IP address or host name.
    pub address: Cow<'a, str>,
    /// Its datacenter.
    pub datacenter: Cow<'a, str>,
    /// Must be empty or `default`.
    #[serde(skip_serializing_if = "is_empty")]
    pub partition: Cow<'a, str>,
    /// Always empty.
    #[serde(skip_serializing_if = "is_empty")]
    pub peer_name: Cow<'a, str>,
    /// More addresses, by purpose, such as `lan` and `wan`; `null` if it has none.
    pub tagged_addresses: Option<Cow<'a, TextMap>>,
    /// Its metadata; `null` if it has none.
    pub meta: Option<Cow<'a, TextMap>>,
    /// Its region and zone.
    #[serde(skip_serializing_if = "Kept::is_default")]
    pub locality: Kept<'a, Option<Locality>>,
    /// The index of its creation.
    pub create_index: u64,
    /// The index of its last change.
    pub modify_index: u64,
}

/// A node with its instances by id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NodeServices<'a> {
    /// The node.
    pub node: Node<'a>,
    /// Its instances by id.
    pub services: BTreeMap<Cow<'a, str>, NodeService<'a>>,
}

/// A node with a list of its instances.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NodeServiceList<'a> {
    /// The node; `null` if there is none.
    pub node: Option<Node<'a>>,
    /// Its instances; `null` if it has none.
    pub services: Option<Vec<NodeService<'a>>>,
}

/// A node to write to the catalog, optionally with an instance and checks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.RegisterRequest", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Registration"))]
pub struct Registration {
    /// The datacenter, like `?dc`. If both are given, they must agree.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub datacenter: String,
    /// A UUID for the node. With it, the node can be renamed.
    #[serde(rename = "ID", skip_serializing_if = "String::is_empty")]
    pub id: String,
    /// The node's name.
    pub node: String,
    /// The node's IP address or host name. Required unless `SkipNodeUpdate` is set.
    pub address: String,
    /// The node's addresses by purpose.
    #[serde(skip_serializing_if = "TextMap::is_empty")]
    pub tagged_addresses: TextMap,
    /// The node's metadata.
    #[serde(skip_serializing_if = "TextMap::is_empty")]
    pub node_meta: TextMap,
    /// An instance on the node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<NodeService<'static>>,
    /// A check of the node or, with `ServiceID`, of an instance. Nothing runs it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check: Option<HealthCheck<'static>>,
    /// More checks like `Check`, up to 1,024.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<HealthCheck<'static>>,
    /// Whether to leave an existing node unchanged.
    #[serde(skip_serializing_if = "crate::wire::is_false")]
    pub skip_node_update: bool,
    /// The node's region and zone.
    #[serde(skip_serializing_if = "Kept::is_default")]
    pub locality: Kept<'static, Option<Locality>>,
    /// Must be empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub peer_name: String,
    /// Must be empty, or the request's own token.
    #[serde(skip_serializing)]
    pub token: String,
    /// Ignored.
    #[serde(skip_serializing)]
    pub create_index: u64,
    /// Ignored.
    #[serde(skip_serializing)]
    pub modify_index: u64,
}

/// What to remove from the catalog. With only `Node`, that is the node with all its instances and checks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "struct { Address string; *structs.Alias }", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Deregistration"))]
pub struct Deregistration {
    /// The datacenter, like `?dc`. If both are given, they must agree.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub datacenter: String,
    /// The node's name.
    pub node: String,
    /// Removes only this instance, with its checks.
    #[serde(rename = "ServiceID", skip_serializing_if = "String::is_empty")]
    pub service_id: String,
    /// Removes only this check, or this check too if there is a `ServiceID`.
    #[serde(rename = "CheckID", skip_serializing_if = "String::is_empty")]
    pub check_id: String,
    /// Must be empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub peer_name: String,
    /// Ignored.
    #[serde(skip_serializing)]
    pub address: String,
    /// Must be empty, or the request's own token.
    #[serde(skip_serializing)]
    pub token: String,
}
