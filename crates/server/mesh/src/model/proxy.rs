//! The `Proxy` in the registration of a sidecar or a gateway.

use serde_json::Value;

use super::defaults::{
    AccessLogs, Expose, Extension, MeshGateway, NO_EXTENSIONS, ProxyConfig, TransparentProxy, UpstreamConfig,
};
use super::names::{datacenter, exposed_path, service_or_all};
use super::record::record;
use super::routing::{NO_PEERS, only_default};
use super::words::{MutualTlsMode, ProxyMode};
use crate::flaw::Flaw;
use crate::shape::Shape::Any;
use crate::tree::Tree;

record! {
    /// A proxy's registration, with or without the central defaults.
    pub struct Proxy {
        destination_service_name: String = if_set("DestinationServiceName").checked(service_or_all),
        local_service_address: String = if_set("LocalServiceAddress"),
        local_service_port: i64 = if_set("LocalServicePort").between(0, 65_535),
        local_service_ports: Value = if_set("LocalServicePorts").stored_as(Any),
        local_service_socket_path: String = if_set("LocalServiceSocketPath"),
        mode: Option<ProxyMode> = if_set("Mode"),
        /// It can only be inherited.
        mutual_tls_mode: Option<MutualTlsMode> = if_set("MutualTLSMode"),
        transparent_proxy: TransparentProxy = if_set("TransparentProxy"),
        mesh_gateway: MeshGateway = if_set("MeshGateway"),
        expose: Expose = if_set("Expose").stored_as(Any).checked(exposed_paths),
        access_logs: AccessLogs = if_set("AccessLogs"),
        envoy_extensions: Vec<Extension> = if_set("EnvoyExtensions").unserved(NO_EXTENSIONS),
        /// Free-form; see [`ProxyConfig`].
        config: Value = if_set("Config").settings(ProxyConfig::FIELDS),
        upstreams: Vec<Upstream> = if_set("Upstreams"),
    }

    /// A service or a prepared query that a proxy connects to.
    pub struct Upstream {
        destination_type: String = if_set("DestinationType"),
        destination_name: String = if_set("DestinationName"),
        destination_namespace: String = if_set("DestinationNamespace").checked(only_default),
        destination_partition: String = if_set("DestinationPartition").checked(only_default),
        destination_peer: String = if_set("DestinationPeer").unserved(NO_PEERS),
        destination_port: String = if_set("DestinationPort"),
        datacenter: String = if_set("Datacenter").checked(datacenter),
        local_bind_address: String = if_set("LocalBindAddress"),
        local_bind_port: i64 = if_set("LocalBindPort").between(0, 65_535),
        local_bind_socket_path: String = if_set("LocalBindSocketPath"),
        local_bind_socket_mode: String = if_set("LocalBindSocketMode").checked(octal),
        mesh_gateway: MeshGateway = if_set("MeshGateway"),
        /// Free-form; see [`UpstreamConfig`].
        config: Value = if_set("Config").settings(UpstreamConfig::FIELDS),
        /// Whether it only carries the defaults of a transparent proxy, and has no listener.
        centrally_configured: bool = if_set("CentrallyConfigured"),
    }

    /// A service or an external destination that a transparent proxy can reach.
    pub struct Reachable {
        name: String = always("Name"),
        /// The first is the one that the servers have assigned.
        virtual_ips: Vec<String> = if_set("VirtualIPs"),
        is_destination: bool = if_set("IsDestination"),
    }
}

impl Upstream {
    /// Whether it names a service, not a prepared query.
    pub fn is_service(&self) -> bool {
        matches!(&*self.destination_type, "" | "service")
    }

    /// The file mode of its socket, unless that is not set.
    pub fn socket_mode(&self) -> Option<u32> {
        file_mode(&self.local_bind_socket_mode)
    }
}

fn file_mode(text: &str) -> Option<u32> {
    u32::from_str_radix(text.trim_start_matches("0o"), 8).ok()
}

fn octal(value: &Value) -> Result<(), Flaw> {
    let mode = value.as_str().and_then(file_mode).filter(|mode| *mode <= 0o777);
    mode.map(drop).ok_or(Flaw::Type("an octal number up to 0777"))
}

/// The agent checks their other fields, with Consul's messages.
fn exposed_paths(expose: &Value) -> Result<(), Flaw> {
    expose.items("Paths").iter().try_for_each(|it| exposed_path(&it["Path"]))
}
