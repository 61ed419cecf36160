//! `service-defaults` and `proxy-defaults`, and the same settings in the registration of a proxy.

use std::time::Duration;

use serde_json::Value;

use super::names::{exposed_path, service_or_all};
use super::record::record;
use super::routing::{FailoverPolicy, Locality, NO_PEERS};
use super::values::Texts;
use super::words::{Balance, DnsDiscovery, GatewayMode, LogType, MutualTlsMode, PathProtocol, Protocol, ProxyMode};
use crate::flaw::Flaw;
use crate::shape::Shape::Int;

const NO_PERMISSIVE_TLS: &str = "callers always need a certificate";
pub(super) const NO_EXTENSIONS: &str = "Quorate does not apply Envoy extensions";
/// Envoy's limit on the headers of a request.
const HEADERS_KB_MAX: i64 = 8_192;

record! {
    /// A `service-defaults`. A number that is zero is not set.
    pub struct ServiceDefaults {
        kind: String = always("Kind"),
        name: String = always("Name").checked(service_or_all),
        protocol: Option<Protocol> = always("Protocol"),
        mode: Option<ProxyMode> = if_set("Mode"),
        transparent_proxy: TransparentProxy = always("TransparentProxy"),
        mutual_tls_mode: Option<MutualTlsMode> = if_set("MutualTLSMode").unserved_if("permissive", NO_PERMISSIVE_TLS),
        mesh_gateway: MeshGateway = always("MeshGateway"),
        expose: Expose = always("Expose"),
        external_sni: String = if_set("ExternalSNI"),
        upstreams: Option<Upstreams> = if_given("UpstreamConfig"),
        destination: Option<ExternalDestination> = if_given("Destination"),
        max_inbound_connections: u32 = if_set("MaxInboundConnections").stored_as(Int),
        local_connect_timeout_ms: u32 = if_set("LocalConnectTimeoutMs").stored_as(Int),
        local_request_timeout_ms: u32 = if_set("LocalRequestTimeoutMs").stored_as(Int),
        balance_inbound_connections: Option<Balance> = if_set("BalanceInboundConnections"),
        rate_limits: Option<RateLimits> = if_given("RateLimits").unserved("Quorate does not limit rates in the mesh"),
        envoy_extensions: Vec<Extension> = if_set("EnvoyExtensions").unserved(NO_EXTENSIONS),
        max_request_headers_kb: Option<u32> = if_given("MaxRequestHeadersKB").between(0, HEADERS_KB_MAX),
        meta: Texts = if_set("Meta"),
    }

    pub struct ProxyDefaults {
        kind: String = always("Kind"),
        name: String = always("Name"),
        /// Free-form; see [`ProxyConfig`].
        config: Value = always("Config").settings(ProxyConfig::FIELDS),
        mode: Option<ProxyMode> = if_set("Mode"),
        transparent_proxy: TransparentProxy = always("TransparentProxy"),
        mutual_tls_mode: Option<MutualTlsMode> = if_set("MutualTLSMode").unserved_if("permissive", NO_PERMISSIVE_TLS),
        mesh_gateway: MeshGateway = always("MeshGateway"),
        expose: Expose = always("Expose"),
        access_logs: AccessLogs = if_set("AccessLogs"),
        envoy_extensions: Vec<Extension> = if_set("EnvoyExtensions").unserved(NO_EXTENSIONS),
        failover_policy: Option<FailoverPolicy> = if_given("FailoverPolicy"),
        prioritize_by_locality: Option<Locality> = if_given("PrioritizeByLocality"),
        meta: Texts = if_set("Meta"),
    }

    /// The settings in a proxy's free-form `Config` that have a type. The last four are for gateways.
    pub struct ProxyConfig {
        protocol: Option<Protocol> = if_set("Protocol"),
        bind_address: String = if_set("BindAddress"),
        bind_port: u16 = if_set("BindPort"),
        handshake_timeout_ms: Option<u32> = if_given("HandshakeTimeoutMs").stored_as(Int),
        local_connect_timeout_ms: Option<u32> = if_given("LocalConnectTimeoutMs").stored_as(Int),
        /// Zero switches it off.
        local_request_timeout_ms: Option<u32> = if_given("LocalRequestTimeoutMs").stored_as(Int),
        /// Zero switches it off.
        local_idle_timeout_ms: Option<u32> = if_given("LocalIdleTimeoutMs").stored_as(Int),
        max_inbound_connections: u32 = if_set("MaxInboundConnections").stored_as(Int),
        max_request_headers_kb: u32 = if_set("MaxRequestHeadersKB").between(0, HEADERS_KB_MAX),
        balance_inbound_connections: Option<Balance> = if_set("BalanceInboundConnections"),
        connect_timeout_ms: u32 = if_set("ConnectTimeoutMs").stored_as(Int),
        limits: Option<Limits> = if_given("Limits"),
        passive_health_check: Option<PassiveHealthCheck> = if_given("PassiveHealthCheck"),
        envoy_dns_discovery_type: Option<DnsDiscovery> = if_set("EnvoyDNSDiscoveryType"),
    }

    /// How traffic reaches a different datacenter.
    pub struct MeshGateway {
        mode: Option<GatewayMode> = if_set("Mode"),
    }

    /// The settings of a proxy that traffic is redirected to.
    pub struct TransparentProxy {
        outbound_listener_port: u16 = if_set("OutboundListenerPort"),
        dialed_directly: bool = if_set("DialedDirectly"),
    }

    /// What a proxy opens without TLS.
    pub struct Expose {
        checks: bool = if_set("Checks"),
        paths: Vec<ExposedPath> = if_set("Paths"),
    }

    /// A path of the application on a port of its own.
    pub struct ExposedPath {
        listener_port: u16 = if_set("ListenerPort"),
        path: String = if_set("Path").checked(exposed_path),
        local_path_port: u16 = if_set("LocalPathPort"),
        protocol: Option<PathProtocol> = if_set("Protocol"),
        parsed_from_check: bool = if_set("ParsedFromCheck"),
    }

    /// An Envoy extension. None is applied.
    pub struct Extension {
        name: String = always("Name"),
        required: bool = always("Required"),
        arguments: Value = always("Arguments"),
        consul_version: String = always("ConsulVersion"),
        envoy_version: String = always("EnvoyVersion"),
    }

    /// Envoy's access logs.
    pub struct AccessLogs {
        enabled: bool = if_set("Enabled"),
        disable_listener_logs: bool = if_set("DisableListenerLogs"),
        sink: Option<LogType> = if_set("Type"),
        path: String = if_set("Path"),
        json_format: String = if_set("JSONFormat"),
        text_format: String = if_set("TextFormat"),
    }

    /// A service outside the catalog.
    pub struct ExternalDestination {
        addresses: Vec<String> = if_set("Addresses"),
        port: u16 = if_set("Port"),
    }

    /// The settings of a service's upstreams.
    pub struct Upstreams {
        overrides: Vec<UpstreamConfig> = if_set("Overrides"),
        defaults: Option<UpstreamConfig> = if_given("Defaults"),
    }

    /// The settings of an upstream, in `service-defaults` or in its own free-form `Config`.
    pub struct UpstreamConfig {
        name: String = if_set("Name").checked(service_or_all),
        peer: String = if_set("Peer").unserved(NO_PEERS),
        envoy_listener_json: String = if_set("EnvoyListenerJSON").checked(json_text),
        envoy_cluster_json: String = if_set("EnvoyClusterJSON").checked(json_text),
        protocol: Option<Protocol> = if_set("Protocol"),
        /// Zero if it is not set.
        connect_timeout_ms: u32 = if_set("ConnectTimeoutMs").stored_as(Int),
        limits: Option<Limits> = if_given("Limits"),
        passive_health_check: Option<PassiveHealthCheck> = if_given("PassiveHealthCheck"),
        mesh_gateway: MeshGateway = always("MeshGateway"),
        balance_outbound_connections: Option<Balance> = if_set("BalanceOutboundConnections"),
    }

    /// How much one proxy sends to an upstream at a time.
    pub struct Limits {
        max_connections: Option<u32> = if_given("MaxConnections").stored_as(Int),
        max_pending_requests: Option<u32> = if_given("MaxPendingRequests").stored_as(Int),
        max_concurrent_requests: Option<u32> = if_given("MaxConcurrentRequests").stored_as(Int),
        passive_health_check: Option<PassiveHealthCheck> = if_given("PassiveHealthCheck"),
    }

    /// When a proxy stops using an instance that fails.
    pub struct PassiveHealthCheck {
        /// Zero if it is not set.
        interval: Duration = if_set("Interval"),
        /// Zero if it is not set.
        max_failures: u32 = if_set("MaxFailures"),
        enforcing_consecutive_5xx: Option<u32> = if_given("EnforcingConsecutive5xx").between(0, 100),
        enforcing_consecutive_gateway_failure: Option<u32> = if_given("EnforcingConsecutiveGatewayFailure").between(0, 100),
        consecutive_5xx: Option<u32> = if_given("Consecutive5xx"),
        consecutive_gateway_failure: Option<u32> = if_given("ConsecutiveGatewayFailure"),
        max_ejection_percent: Option<u32> = if_given("MaxEjectionPercent").between(0, 100),
        base_ejection_time: Option<Duration> = if_given("BaseEjectionTime"),
    }

    /// Limits on the requests to a service. None is applied.
    pub struct RateLimits {
        instance_level: InstanceRate = always("InstanceLevel"),
    }

    /// A limit on the requests to each instance.
    pub struct InstanceRate {
        requests_per_second: u64 = always("RequestsPerSecond"),
        requests_max_burst: u64 = always("RequestsMaxBurst"),
        routes: Vec<RouteRate> = always("Routes"),
    }

    /// A limit on the requests for some paths.
    pub struct RouteRate {
        path_exact: String = always("PathExact"),
        path_prefix: String = always("PathPrefix"),
        path_regex: String = always("PathRegex"),
        requests_per_second: u64 = always("RequestsPerSecond"),
        requests_max_burst: u64 = always("RequestsMaxBurst"),
    }
}

impl ProxyDefaults {
    /// The protocol of the services without `service-defaults`.
    pub fn protocol(&self) -> Protocol {
        ProxyConfig::from_config(&self.config).protocol.unwrap_or_default()
    }
}

fn json_text(value: &Value) -> Result<(), Flaw> {
    let text = value.as_str().unwrap_or_default();
    let is_valid = text.is_empty() || quorate_json::value(text).is_ok_and(|it| it.is_object());
    if is_valid { Ok(()) } else { Err(Flaw::Type("the text of a JSON object")) }
}
