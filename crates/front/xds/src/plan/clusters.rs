//! The clusters of upstreams.

use std::time::Duration;

use quorate_mesh::Tree as _;
use quorate_mesh::model::{Limits, LoadBalancer, PassiveHealthCheck, Protocol};
use serde_json::{Value, json};

use super::{ads, duration, extension, typed, with};

pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Each caller builds the ring of each subset, at about 16 bytes an entry. Envoy would allow 128 times as many.
const RING_SIZE_MAX: u32 = 1 << 16;
/// The limits of a cluster that many callers share. Envoy's default of 1,024 is meant for one.
const SHARED_LIMIT: u32 = 100_000;

/// A cluster whose endpoints come over the stream.
pub(super) fn discovered(name: &str) -> Value {
    json!({"name": name, "type": "EDS", "eds_cluster_config": {"eds_config": ads()}})
}

/// Such a cluster with the settings of an upstream. A timeout of zero means the default.
pub(super) fn of_upstream(
    name: &str,
    limits: Option<&Limits>,
    check: Option<&PassiveHealthCheck>,
    connect_timeout: Duration,
) -> Value {
    let limits = limits.cloned().unwrap_or_default();
    let limits = [
        ("max_connections", limits.max_connections),
        ("max_pending_requests", limits.max_pending_requests),
        ("max_requests", limits.max_concurrent_requests),
    ]
    .map(|(field, limit)| (field, limit.map(Value::from)));
    let has_limits = limits.iter().any(|(_, limit)| limit.is_some());
    let connect_timeout = if connect_timeout.is_zero() { CONNECT_TIMEOUT } else { connect_timeout };
    let fields = [
        ("alt_stat_name", Some(name.into())),
        ("connect_timeout", Some(duration(connect_timeout))),
        ("circuit_breakers", has_limits.then(|| json!({"thresholds": [with(json!({}), limits)]}))),
        ("outlier_detection", Some(outlier_detection(&check.cloned().unwrap_or_default()))),
        // Otherwise Envoy would use critical instances when few are healthy.
        ("common_lb_config", Some(json!({"healthy_panic_threshold": {}}))),
    ];
    with(discovered(name), fields)
}

/// Raises those limits of a cluster that are not set.
pub(super) fn shared(mut cluster: Value) -> Value {
    if cluster["circuit_breakers"].is_null() {
        cluster["circuit_breakers"] = json!({"thresholds": [{}]});
    }
    for field in ["max_connections", "max_pending_requests", "max_requests"] {
        cluster["circuit_breakers"]["thresholds"][0].fill(field, SHARED_LIMIT.into());
    }
    cluster
}

/// Lets Envoy eject all endpoints of a cluster, but only for failed connections. When a datacenter dies, nobody is left to
/// say so. The endpoints are gateways, so the application's errors say nothing about them.
pub(super) fn ejecting_unreachable(mut cluster: Value) -> Value {
    let detection = &mut cluster["outlier_detection"];
    detection["max_ejection_percent"] = 100.into();
    detection["split_external_local_origin_errors"] = true.into();
    for field in ["enforcing_consecutive_5xx", "enforcing_consecutive_gateway_failure", "enforcing_success_rate"] {
        detection[field] = 0.into();
    }
    cluster
}

/// A cluster that sends traffic to the first of its members that has a healthy endpoint.
pub(super) fn aggregate(name: &str, members: Vec<String>) -> Value {
    let kind =
        extension("envoy.clusters.aggregate", "clusters.aggregate.v3.ClusterConfig", json!({"clusters": members}));
    json!({"name": name, "cluster_type": kind, "lb_policy": "CLUSTER_PROVIDED", "connect_timeout": duration(CONNECT_TIMEOUT)})
}

/// A cluster that connects to the address that a redirected connection was meant for.
pub(super) fn original_destination(name: &str) -> Value {
    shared(
        json!({"name": name, "type": "ORIGINAL_DST", "lb_policy": "CLUSTER_PROVIDED", "connect_timeout": duration(CONNECT_TIMEOUT)}),
    )
}

fn outlier_detection(check: &PassiveHealthCheck) -> Value {
    let time = |time: Option<Duration>| time.filter(|it| !it.is_zero()).map(duration);
    let count = |count: Option<u32>| count.filter(|it| *it > 0).map(Value::from);
    let percent = |percent: Option<u32>| percent.map(|it| it.min(100).into());
    let fields = [
        ("interval", time(Some(check.interval))),
        ("base_ejection_time", time(check.base_ejection_time)),
        ("consecutive_5xx", count(check.consecutive_5xx).or(count(Some(check.max_failures)))),
        ("consecutive_gateway_failure", count(check.consecutive_gateway_failure)),
        ("enforcing_consecutive_5xx", percent(check.enforcing_consecutive_5xx)),
        ("enforcing_consecutive_gateway_failure", percent(check.enforcing_consecutive_gateway_failure)),
        ("max_ejection_percent", percent(check.max_ejection_percent)),
    ];
    with(json!({}), fields)
}

/// Applies the `LoadBalancer` of a resolver.
pub(super) fn balanced(mut cluster: Value, balancer: Option<&LoadBalancer>) -> Value {
    let Some(balancer) = balancer else { return cluster };
    cluster.fill("lb_policy", balancer.policy.map(|policy| policy.word().to_ascii_uppercase()).into());
    let sizes = balancer.ring_hash.clone().unwrap_or_default();
    let mut ring = Value::Null;
    ring.fill("minimum_ring_size", sizes.minimum_ring_size.min(RING_SIZE_MAX).into());
    ring.fill("maximum_ring_size", sizes.maximum_ring_size.min(RING_SIZE_MAX).into());
    cluster.fill("ring_hash_lb_config", ring);
    let choices = balancer.least_request.as_ref().map(|it| it.choice_count).filter(|count| *count > 0);
    with(cluster, [("least_request_lb_config", choices.map(|count| json!({"choice_count": count})))])
}

/// Has a cluster speak HTTP/2 if the protocol needs it.
pub(super) fn speaking(cluster: Value, protocol: Protocol) -> Value {
    let options = || protocol_options(json!({"explicit_http_config": {"http2_protocol_options": {}}}));
    with(cluster, [("typed_extension_protocol_options", protocol.is_http2().then(options))])
}

/// Has a cluster pass each request on in the version of HTTP that it came in.
pub(super) fn speaking_like_the_caller(cluster: Value) -> Value {
    let both = json!({"use_downstream_protocol_config": {"http_protocol_options": {}, "http2_protocol_options": {}}});
    with(cluster, [("typed_extension_protocol_options", Some(protocol_options(both)))])
}

fn protocol_options(fields: Value) -> Value {
    const OPTIONS: &str = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";
    json!({OPTIONS: typed(OPTIONS, fields)})
}
