//! The clusters of upstreams.

use std::time::Duration;

use quorate_mesh::Tree as _;
use serde_json::{Value, json};

use super::settings::Settings;
use super::{ads, duration, extension, typed, with};

pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Each caller builds the ring of each subset, at about 16 bytes an entry. Envoy would allow 128 times as many.
const RING_SIZE_MAX: u64 = 1 << 16;
/// The limits of a cluster that many callers share. Envoy's default of 1,024 is meant for one.
const SHARED_LIMIT: u32 = 100_000;

/// A cluster whose endpoints come over the stream.
pub(super) fn discovered(name: &str) -> Value {
    json!({"name": name, "type": "EDS", "eds_cluster_config": {"eds_config": ads()}})
}

/// Such a cluster with the settings of an upstream.
pub(super) fn of_upstream(name: &str, settings: Settings<'_>, connect_timeout: Option<Duration>) -> Value {
    let limits = settings.block("limits");
    let limits = [
        ("max_connections", "max_connections"),
        ("max_pending_requests", "max_pending_requests"),
        ("max_requests", "max_concurrent_requests"),
    ]
    .map(|(field, key)| (field, limits.count(key).map(Value::from)));
    let has_limits = limits.iter().any(|(_, limit)| limit.is_some());
    let connect_timeout = connect_timeout.filter(|timeout| !timeout.is_zero()).unwrap_or(CONNECT_TIMEOUT);
    let fields = [
        ("alt_stat_name", Some(name.into())),
        ("connect_timeout", Some(duration(connect_timeout))),
        ("circuit_breakers", has_limits.then(|| json!({"thresholds": [with(json!({}), limits)]}))),
        ("outlier_detection", Some(outlier_detection(settings.block("passive_health_check")))),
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

fn outlier_detection(check: Settings<'_>) -> Value {
    let percent = |key| (key, check.count(key).map(|percent| percent.min(100).into()));
    let failures = check.positive("consecutive_5xx").or(check.positive("max_failures"));
    let fields = [
        ("interval", check.duration("interval").map(duration)),
        ("base_ejection_time", check.duration("base_ejection_time").map(duration)),
        ("consecutive_5xx", failures.map(Value::from)),
        ("consecutive_gateway_failure", check.positive("consecutive_gateway_failure").map(Value::from)),
        percent("enforcing_consecutive_5xx"),
        percent("enforcing_consecutive_gateway_failure"),
        percent("max_ejection_percent"),
    ];
    with(json!({}), fields)
}

/// Applies the `LoadBalancer` of a resolver.
pub(super) fn balanced(mut cluster: Value, balancer: &Value) -> Value {
    cluster.fill("lb_policy", balancer.text("Policy").to_ascii_uppercase().into());
    let mut ring = Value::Null;
    for (field, name) in [("minimum_ring_size", "MinimumRingSize"), ("maximum_ring_size", "MaximumRingSize")] {
        ring.fill(field, balancer["RingHashConfig"][name].as_u64().map(|size| size.min(RING_SIZE_MAX)).into());
    }
    cluster.fill("ring_hash_lb_config", ring);
    let choices = Settings(&balancer["LeastRequestConfig"]).positive("ChoiceCount");
    with(cluster, [("least_request_lb_config", choices.map(|count| json!({"choice_count": count})))])
}

/// Has a cluster speak HTTP/2 if the protocol needs it.
pub(super) fn speaking(cluster: Value, protocol: &str) -> Value {
    let options = || protocol_options(json!({"explicit_http_config": {"http2_protocol_options": {}}}));
    with(cluster, [("typed_extension_protocol_options", matches!(protocol, "http2" | "grpc").then(options))])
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
