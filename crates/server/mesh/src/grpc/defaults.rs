//! Defaults: the caller's limits (A32) and passive checks (A50), and the settings of sidecars, which calls don't pass.

use std::time::Duration;

use super::gaps::Notes;
use crate::model::{
    GatewayMode, Limits, MeshGateway, PassiveHealthCheck, ProxyConfig, ProxyDefaults, ServiceDefaults, UpstreamConfig,
};

/// Envoy's default for `MaxFailures`.
const FAILURES: u32 = 5;

/// How a caller spares an upstream, and itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Protection {
    /// How many calls may be under way. gRPC's default is 1,024.
    pub calls_max: Option<u32>,
    /// When an instance is avoided.
    pub ejection: Option<Ejection>,
}

/// gRPC doesn't count failures in a row. The nearest is to avoid an instance if all its calls in an interval have failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ejection {
    /// How many calls that must have been.
    pub failures: u32,
    /// How likely the instance is then avoided, in percent.
    pub enforcing: u32,
    /// The interval, unless it is the default.
    pub interval: Option<Duration>,
    /// How long the instance is avoided at first, unless it is the default.
    pub duration: Option<Duration>,
    /// How many instances may be avoided, in percent, unless it is the default.
    pub percent_max: Option<u32>,
}

pub(super) fn upstream(upstream: &UpstreamConfig, gaps: &mut Notes<'_>) -> Protection {
    let UpstreamConfig {
        envoy_listener_json,
        envoy_cluster_json,
        protocol,
        connect_timeout_ms,
        limits,
        passive_health_check,
        mesh_gateway,
        balance_outbound_connections,
        name: _,
        peer: _,
    } = upstream;
    gaps.add_if(!envoy_listener_json.is_empty(), "EnvoyListenerJSON has no effect");
    gaps.add_if(!envoy_cluster_json.is_empty(), "EnvoyClusterJSON has no effect");
    gaps.add_if(protocol.is_some_and(|it| !it.is_http2()), "the Protocol of an upstream has no effect");
    gaps.add_if(*connect_timeout_ms > 0, "ConnectTimeoutMs has no effect");
    gaps.add_if(balance_outbound_connections.is_some(), "BalanceOutboundConnections has no effect");
    gateway(mesh_gateway, gaps);
    Protection {
        calls_max: limits.as_ref().and_then(|limits| calls_max(limits, gaps)),
        ejection: passive_health_check.as_ref().map(|check| ejection(check, gaps)),
    }
}

fn calls_max(limits: &Limits, gaps: &mut Notes<'_>) -> Option<u32> {
    let Limits { max_connections, max_pending_requests, max_concurrent_requests, passive_health_check } = limits;
    gaps.add_if(max_connections.is_some(), "MaxConnections has no effect");
    gaps.add_if(max_pending_requests.is_some(), "MaxPendingRequests has no effect");
    gaps.add_if(passive_health_check.is_some(), "a PassiveHealthCheck inside Limits has no effect");
    *max_concurrent_requests
}

fn ejection(check: &PassiveHealthCheck, gaps: &mut Notes<'_>) -> Ejection {
    let &PassiveHealthCheck {
        interval,
        max_failures,
        enforcing_consecutive_5xx,
        enforcing_consecutive_gateway_failure,
        consecutive_5xx,
        consecutive_gateway_failure,
        max_ejection_percent,
        base_ejection_time,
    } = check;
    gaps.add("PassiveHealthCheck avoids an instance only if all its calls in an Interval have failed, with any status");
    gaps.add_if(
        consecutive_gateway_failure.or(enforcing_consecutive_gateway_failure).is_some_and(|it| it > 0),
        "ConsecutiveGatewayFailure and EnforcingConsecutiveGatewayFailure have no effect",
    );
    Ejection {
        failures: consecutive_5xx.into_iter().chain([max_failures]).find(|count| *count > 0).unwrap_or(FAILURES),
        enforcing: enforcing_consecutive_5xx.map_or(100, |percent| percent.min(100)),
        interval: Some(interval).filter(|it| !it.is_zero()),
        duration: base_ejection_time.filter(|it| !it.is_zero()),
        percent_max: max_ejection_percent.map(|percent| percent.min(100)),
    }
}

pub(super) fn gateway(MeshGateway { mode }: &MeshGateway, gaps: &mut Notes<'_>) {
    gaps.add_if(
        mode.is_some_and(|mode| mode != GatewayMode::Direct),
        "MeshGateway has no effect; they call the instances of other datacenters directly",
    );
}

/// The defaults of a service that is called.
pub(super) fn service(defaults: &ServiceDefaults, gaps: &mut Notes<'_>) {
    let ServiceDefaults {
        external_sni,
        destination,
        max_inbound_connections,
        local_connect_timeout_ms,
        local_request_timeout_ms,
        balance_inbound_connections,
        max_request_headers_kb,
        // See `upstream` and `gateway`.
        upstreams: _,
        mesh_gateway: _,
        // The chain has this.
        protocol: _,
        // These say how traffic reaches a sidecar, not what happens to a call.
        mode: _,
        transparent_proxy: _,
        mutual_tls_mode: _,
        expose: _,
        // Nobody is served these.
        rate_limits: _,
        envoy_extensions: _,
        kind: _,
        name: _,
        meta: _,
    } = defaults;
    gaps.add_if(!external_sni.is_empty(), "ExternalSNI has no effect");
    gaps.add_if(destination.is_some(), "Destination has no effect; they call only instances in the catalog");
    gaps.add_if(*max_inbound_connections > 0, "MaxInboundConnections has no effect");
    gaps.add_if(*local_connect_timeout_ms > 0, "LocalConnectTimeoutMs has no effect");
    gaps.add_if(*local_request_timeout_ms > 0, "LocalRequestTimeoutMs has no effect");
    gaps.add_if(balance_inbound_connections.is_some(), "BalanceInboundConnections has no effect");
    gaps.add_if(max_request_headers_kb.is_some_and(|it| it > 0), "MaxRequestHeadersKB has no effect");
}

pub(super) fn global(defaults: &ProxyDefaults, gaps: &mut Notes<'_>) {
    let ProxyDefaults {
        config,
        mesh_gateway,
        access_logs,
        // As in `service`.
        mode: _,
        transparent_proxy: _,
        mutual_tls_mode: _,
        expose: _,
        envoy_extensions: _,
        failover_policy: _,
        prioritize_by_locality: _,
        kind: _,
        name: _,
        meta: _,
    } = defaults;
    let others = ProxyConfig { protocol: None, ..ProxyConfig::from_config(config) };
    gaps.add_if(others != ProxyConfig::default(), "Config has no effect, except for its protocol");
    gaps.add_if(access_logs.enabled, "AccessLogs has no effect");
    gateway(mesh_gateway, gaps);
}
