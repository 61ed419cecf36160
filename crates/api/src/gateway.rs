//! The services behind gateways, and the virtual IPs of services.

use serde::{Deserialize, Serialize};

/// A service behind an ingress or a terminating gateway: an item of `/v1/catalog/gateway-services/NAME`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct GatewayService {
    /// The gateway.
    pub gateway: ServiceName,
    /// The service.
    pub service: ServiceName,
    /// `ingress-gateway` or `terminating-gateway`.
    pub gateway_kind: String,
    /// The port of the ingress gateway's listener.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// The protocol of that listener.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub protocol: String,
    /// The hosts that lead to the service on that listener. Without any, `SERVICE.ingress.*` does.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<String>,
    /// The file with the CAs by which the terminating gateway verifies the service.
    #[serde(rename = "CAFile", skip_serializing_if = "String::is_empty")]
    pub ca_file: String,
    /// The file with the certificate that it shows to the service.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub cert_file: String,
    /// The file with that certificate's key.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub key_file: String,
    /// The name that it expects in the service's certificate.
    #[serde(rename = "SNI", skip_serializing_if = "String::is_empty")]
    pub sni: String,
    /// Whether the gateway's entry has `*`, and doesn't name the service.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub from_wildcard: bool,
    /// `destination` if the service stands for addresses outside the catalog.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub service_kind: String,
    /// The index at which the gateway's entry was created.
    pub create_index: u64,
    /// The index at which it last changed.
    pub modify_index: u64,
}

/// The name of a service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ServiceName {
    /// The name.
    pub name: String,
}

/// More virtual IPs for a service: the body of `/v1/internal/service-virtual-ip`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ManualIps {
    /// The service.
    pub service: String,
    /// Up to 64 addresses outside 240.0.0.0/4. They replace those that were set before.
    #[serde(rename = "ManualVIPs")]
    pub addresses: Vec<String>,
}

/// What setting [`ManualIps`] has done.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ManualIpsSet {
    /// Whether the service has a virtual IP. If not, nothing has changed.
    pub found: bool,
    /// The services that had one of the addresses.
    pub unassigned_from: Vec<PeeredServiceName>,
}

/// The name of a service, with its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PeeredServiceName {
    /// The service.
    pub service_name: ServiceName,
    /// Always empty, since there is no peering.
    pub peer: String,
}
