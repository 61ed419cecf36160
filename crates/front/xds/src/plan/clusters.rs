//! The clusters of upstreams.

use std::time::Duration;

use quorate_mesh::Tree as _;
use serde_json::{Value, json};

use super::settings::Settings;
use super::{ads, duration, typed, with};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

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
    ring.fill("minimum_ring_size", balancer["RingHashConfig"]["MinimumRingSize"].clone());
    ring.fill("maximum_ring_size", balancer["RingHashConfig"]["MaximumRingSize"].clone());
    cluster.fill("ring_hash_lb_config", ring);
    let choices = Settings(&balancer["LeastRequestConfig"]).positive("ChoiceCount");
    with(cluster, [("least_request_lb_config", choices.map(|count| json!({"choice_count": count})))])
}

/// Has a cluster speak HTTP/2 if the protocol needs it.
pub(super) fn speaking(cluster: Value, protocol: &str) -> Value {
    const OPTIONS: &str = "envoy.extensions.upstreams.http.v3.HttpProtocolOptions";
    let options = || json!({OPTIONS: typed(OPTIONS, json!({"explicit_http_config": {"http2_protocol_options": {}}}))});
    with(cluster, [("typed_extension_protocol_options", matches!(protocol, "http2" | "grpc").then(options))])
}
