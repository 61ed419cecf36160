//! Nodes and services: `/v1/catalog`.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::check::HealthCheck;
use crate::kept::Kept;
pub use crate::service::{AddressMap, CatalogService, Locality, NodeService, ServiceAddress, TextMap, Weights};
use crate::wire::is_empty;

/// A node as it is listed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "api.Node", rename_all = "PascalCase", default)]
pub struct Node<'a> {
    /// Its UUID, or empty.
    #[serde(rename = "ID")]
    pub id: Cow<'a, str>,
    /// Its name.
    pub node: Cow<'a, str>,
    /// Its address.
    pub address: Cow<'a, str>,
    /// Its datacenter.
    pub datacenter: Cow<'a, str>,
    /// The partition that a request names; only the default exists.
    #[serde(skip_serializing_if = "is_empty")]
    pub partition: Cow<'a, str>,
    /// The cluster it was imported from; left out for this one.
    #[serde(skip_serializing_if = "is_empty")]
    pub peer_name: Cow<'a, str>,
    /// Its addresses by purpose; `null` if it has none.
    pub tagged_addresses: Option<Cow<'a, TextMap>>,
    /// Its metadata; `null` if it has none.
    pub meta: Option<Cow<'a, TextMap>>,
    /// Its locality, since Consul 1.16; left out if not given.
    #[serde(skip_serializing_if = "Kept::is_default")]
    pub locality: Kept<'a, Option<Locality>>,
    /// The index of its creation.
    pub create_index: u64,
    /// The index of its last change.
    pub modify_index: u64,
}

/// `GET /v1/catalog/node/NODE`: the services by id. The answer is `null` if there is no such node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct NodeServices<'a> {
    /// The node.
    pub node: Node<'a>,
    /// Its services by id.
    pub services: BTreeMap<Cow<'a, str>, NodeService<'a>>,
}

/// `GET /v1/catalog/node-services/NODE`: the services as a list. Both are `null` if there is no such node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct NodeServiceList<'a> {
    /// The node.
    pub node: Option<Node<'a>>,
    /// Its services.
    pub services: Option<Vec<NodeService<'a>>>,
}

/// The body of `PUT /v1/catalog/register`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.RegisterRequest", rename_all = "PascalCase", default)]
pub struct Registration {
    /// The datacenter; the agent's if empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub datacenter: String,
    /// The node's UUID, or empty.
    #[serde(rename = "ID", skip_serializing_if = "String::is_empty")]
    pub id: String,
    /// The node's name.
    pub node: String,
    /// The node's address.
    pub address: String,
    /// The node's addresses by purpose.
    #[serde(skip_serializing_if = "TextMap::is_empty")]
    pub tagged_addresses: TextMap,
    /// The node's metadata.
    #[serde(skip_serializing_if = "TextMap::is_empty")]
    pub node_meta: TextMap,
    /// A service on it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<NodeService<'static>>,
    /// A check of it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check: Option<HealthCheck<'static>>,
    /// More checks of it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<HealthCheck<'static>>,
    /// Whether to leave an existing node unchanged.
    #[serde(skip_serializing_if = "crate::wire::is_false")]
    pub skip_node_update: bool,
    /// The locality of the node, since Consul 1.16.
    #[serde(skip_serializing_if = "Kept::is_default")]
    pub locality: Kept<'static, Option<Locality>>,
    /// The cluster it is imported from.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub peer_name: String,
    /// A token in the body. As in Consul, only the request's own token counts.
    #[serde(skip_serializing)]
    pub token: String,
    /// Accepted and ignored, as in Consul.
    #[serde(skip_serializing)]
    pub create_index: u64,
    /// Accepted and ignored, as in Consul.
    #[serde(skip_serializing)]
    pub modify_index: u64,
}

/// The body of `PUT /v1/catalog/deregister`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "struct { Address string; *structs.Alias }", rename_all = "PascalCase", default)]
pub struct Deregistration {
    /// The datacenter; the agent's if empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub datacenter: String,
    /// The node's name.
    pub node: String,
    /// The instance to remove, or empty.
    #[serde(rename = "ServiceID", skip_serializing_if = "String::is_empty")]
    pub service_id: String,
    /// The check to remove, or empty.
    #[serde(rename = "CheckID", skip_serializing_if = "String::is_empty")]
    pub check_id: String,
    /// The cluster it was imported from.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub peer_name: String,
    /// Accepted and ignored; older clients send it.
    #[serde(skip_serializing)]
    pub address: String,
    /// Like [`Registration::token`].
    #[serde(skip_serializing)]
    pub token: String,
}
