//! The proxy and connect parts of a service, in the format in which Consul returns them.
//!
//! Quorate keeps what is registered (see [`crate::kept`]). So these types just define which
//! fields exist, which may be left out, and which older spellings are accepted.

use std::collections::BTreeMap;

use quorate_json::free_form;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use crate::port::ServicePort;
use crate::wire::{is_false, is_zero};

/// The settings of a proxy in the service mesh.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename = "struct { *structs.Alias }", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "ConnectProxy"))]
pub struct ConnectProxy {
    /// How traffic is intercepted.
    #[serde(alias = "transparent_proxy", skip_serializing_if = "TransparentProxy::is_default")]
    pub transparent_proxy: TransparentProxy,
    /// The service behind the proxy.
    #[serde(alias = "destination_service_name", skip_serializing_if = "String::is_empty")]
    pub destination_service_name: String,
    /// The instance behind the proxy.
    #[serde(
        rename = "DestinationServiceID",
        alias = "destination_service_id",
        skip_serializing_if = "String::is_empty"
    )]
    pub destination_service_id: String,
    /// The address of the instance behind the proxy.
    #[serde(alias = "local_service_address", skip_serializing_if = "String::is_empty")]
    pub local_service_address: String,
    /// The port of the instance behind the proxy.
    #[serde(alias = "local_service_port", skip_serializing_if = "is_zero")]
    pub local_service_port: i64,
    /// The named ports of the instance behind the proxy, for proxies that read the catalog themselves.
    #[serde(alias = "local_service_ports", skip_serializing_if = "Vec::is_empty")]
    pub local_service_ports: Vec<ServicePort>,
    /// The Unix socket of the instance behind the proxy.
    #[serde(alias = "local_service_socket_path", skip_serializing_if = "String::is_empty")]
    pub local_service_socket_path: String,
    /// Empty, `direct` or `transparent`.
    #[serde(skip_serializing_if = "CatalogText::is_hidden")]
    pub mode: CatalogText,
    /// Settings that the proxy itself reads.
    #[serde(deserialize_with = "free_form::map", skip_serializing_if = "BTreeMap::is_empty")]
    pub config: BTreeMap<String, Value>,
    /// The services that it connects to.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub upstreams: Vec<Upstream>,
    /// Whether Envoy reaches other datacenters through a mesh gateway.
    #[serde(alias = "mesh_gateway")]
    pub mesh_gateway: MeshGateway,
    /// The paths that Envoy opens without TLS.
    pub expose: Expose,
    /// Refused unless it is empty. If a stored one is required, Envoy denies all callers.
    #[serde(alias = "envoy_extensions", deserialize_with = "free_form::list", skip_serializing_if = "Vec::is_empty")]
    pub envoy_extensions: Vec<Value>,
    /// Where Envoy logs connections and requests.
    #[serde(alias = "access_logs", deserialize_with = "free_form::optional", skip_serializing_if = "Option::is_none")]
    pub access_logs: Option<Value>,
}

impl ConnectProxy {
    /// Converts it to the form that the agent shows, which leaves out different fields than the catalog.
    pub fn of_agent(mut self) -> Self {
        self.mode.hide_if_empty();
        for upstream in &mut self.upstreams {
            upstream.datacenter.hide_if_empty();
            upstream.centrally_configured = false;
        }
        for path in &mut self.expose.paths {
            path.parsed_from_check.get_or_insert_default();
        }
        self
    }
}

/// A string that the catalog shows even if it is empty, and the agent does not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CatalogText(Option<String>);

impl Default for CatalogText {
    fn default() -> Self {
        Self(Some(String::new()))
    }
}

impl CatalogText {
    /// The text.
    pub fn as_str(&self) -> &str {
        self.0.as_deref().unwrap_or_default()
    }

    fn hide_if_empty(&mut self) {
        self.0 = self.0.take().filter(|text| !text.is_empty());
    }

    fn is_hidden(&self) -> bool {
        self.0.is_none()
    }
}

impl Serialize for CatalogText {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de> Deserialize<'de> for CatalogText {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(|text| Self(Some(text)))
    }
}

/// A flag that is left out if `false`.
fn none_if_false<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<bool>, D::Error> {
    bool::deserialize(deserializer).map(|flag| flag.then_some(true))
}

/// How traffic is intercepted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.TransparentProxyConfig", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "TransparentProxy"))]
pub struct TransparentProxy {
    /// Where outbound traffic is redirected to.
    #[serde(skip_serializing_if = "is_zero")]
    pub outbound_listener_port: i64,
    /// Whether it can be dialled directly.
    #[serde(skip_serializing_if = "is_false")]
    pub dialed_directly: bool,
}

impl TransparentProxy {
    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// Which gateway is used.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.MeshGatewayConfig", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "MeshGateway"))]
pub struct MeshGateway {
    /// Empty, `none`, `local` or `remote`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub mode: String,
}

/// What a proxy exposes besides its service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ExposeConfig", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Expose"))]
pub struct Expose {
    /// Whether to expose the paths of checks.
    #[serde(skip_serializing_if = "is_false")]
    pub checks: bool,
    /// Other paths.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub paths: Vec<ExposePath>,
}

/// A path that a proxy exposes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "struct { *structs.Alias }", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "ExposePath"))]
pub struct ExposePath {
    /// The port of its listener.
    #[serde(alias = "listener_port", skip_serializing_if = "is_zero")]
    pub listener_port: i64,
    /// The path to expose.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub path: String,
    /// The service's port for the path.
    #[serde(alias = "local_path_port", skip_serializing_if = "is_zero")]
    pub local_path_port: i64,
    /// `http` or `http2`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub protocol: String,
    /// Whether it comes from a check.
    #[serde(alias = "parsed_from_check", deserialize_with = "none_if_false", skip_serializing_if = "Option::is_none")]
    pub parsed_from_check: Option<bool>,
}

/// A service that a proxy connects to.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename = "struct { *structs.Alias }", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Upstream"))]
pub struct Upstream {
    /// `service` or `prepared_query`.
    #[serde(alias = "destination_type")]
    pub destination_type: String,
    /// Its namespace.
    #[serde(alias = "destination_namespace", skip_serializing_if = "String::is_empty")]
    pub destination_namespace: String,
    /// Its partition.
    #[serde(alias = "destination_partition", skip_serializing_if = "String::is_empty")]
    pub destination_partition: String,
    /// Its peered cluster. Refused unless it is empty.
    #[serde(alias = "destination_peer", skip_serializing_if = "String::is_empty")]
    pub destination_peer: String,
    /// Its name.
    #[serde(alias = "destination_name")]
    pub destination_name: String,
    /// The name of its port. Envoy and the built-in proxy open no listener for such an upstream, and report that.
    #[serde(alias = "destination_port", skip_serializing_if = "String::is_empty")]
    pub destination_port: String,
    /// Its datacenter.
    #[serde(skip_serializing_if = "CatalogText::is_hidden")]
    pub datacenter: CatalogText,
    /// Where the proxy listens for it.
    #[serde(alias = "local_bind_address", skip_serializing_if = "String::is_empty")]
    pub local_bind_address: String,
    /// The port on which the proxy listens for it.
    #[serde(alias = "local_bind_port", skip_serializing_if = "is_zero")]
    pub local_bind_port: i64,
    /// The Unix socket on which the proxy listens for it.
    #[serde(alias = "local_bind_socket_path", skip_serializing_if = "String::is_empty")]
    pub local_bind_socket_path: String,
    /// The file mode of `LocalBindSocketPath`.
    #[serde(alias = "local_bind_socket_mode", skip_serializing_if = "String::is_empty")]
    pub local_bind_socket_mode: String,
    /// Settings that the proxy itself reads.
    #[serde(deserialize_with = "free_form::map", skip_serializing_if = "BTreeMap::is_empty")]
    pub config: BTreeMap<String, Value>,
    /// Whether Envoy reaches other datacenters through a mesh gateway.
    #[serde(alias = "mesh_gateway")]
    pub mesh_gateway: MeshGateway,
    /// Whether it comes from a central configuration.
    #[serde(skip_serializing_if = "is_false")]
    pub centrally_configured: bool,
}

/// How an instance takes part in the service mesh.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename = "struct { *structs.Alias } loose", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "ServiceConnect"))]
pub struct ServiceConnect {
    /// Whether it speaks mutual TLS itself, without a proxy.
    #[serde(skip_serializing_if = "is_false")]
    pub native: bool,
    /// Registers a proxy together with the instance. It has the fields of a service's definition, all optional.
    #[serde(
        alias = "sidecar_service",
        deserialize_with = "free_form::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub sidecar_service: Option<Value>,
    /// Only for peering. Refused unless it is empty.
    #[serde(deserialize_with = "free_form::optional", skip_serializing_if = "Option::is_none")]
    pub peer_meta: Option<Value>,
}
