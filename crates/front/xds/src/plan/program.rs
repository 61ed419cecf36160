//! What a gRPC program needs to call `xds:///NAME`. It connects to the instances themselves, without the mesh's TLS.
//!
//! [`quorate_mesh::grpc`] decides what gRPC can do with a chain. This only writes that in the fields that gRPC reads.

use std::time::Duration;

use quorate_mesh::grpc::{CallRoute, Ejection, Hashed, Policy, Protection, Retries, Translation};
use quorate_mesh::model::{Chain, Node, ResolverNode, ServiceDefaults, Target};
use quorate_mesh::{ConfigQuery, Tree as _};
use quorate_state::Reach;
use serde_json::{Value, json};

use super::endpoints::{Assignment, Group, Layout};
use super::listeners::{HTTP_MANAGER, router};
use super::{Plan, Planner, chain, clusters, duration, extension, routes, typed, upstreams, with};
use crate::inputs::{Input, Source};
use crate::resources::Kind;

/// How the libraries of C++, Python, Ruby and PHP name themselves.
const C_CORE: &str = "gRPC C-core";
/// Those start a configured timeout between one and two seconds before the call (grpc/grpc#34547). Without this
/// allowance, one of a second would fail every call at once.
const C_CORE_HEAD_START: Duration = Duration::from_secs(2);

/// The plan for a program of the service `caller`, which may be empty. `None` while an input has had no answer.
pub(crate) fn program(source: &mut dyn Source, caller: &str, library: &str, services: &[String]) -> Option<Plan> {
    let mut planner = Planner::new(source);
    let defaults = if caller.is_empty() { None } else { planner.entry("service-defaults", caller) };
    let defaults: ServiceDefaults = defaults.unwrap_or_default();
    let head_start = if library.starts_with(C_CORE) { C_CORE_HEAD_START } else { Duration::ZERO };
    for service in services {
        let answer = planner.json(service, Input::Config(ConfigQuery::chain_without_mesh(service)));
        let chain = answer.map_or_else(|| plain_chain(service), |answer| Chain::from_answer(&answer));
        let translation = Translation::new(&chain, &defaults);
        translation.gaps.sentences().into_iter().for_each(|gap| planner.report(gap));
        for (resolver, balancing) in translation.clusters.values() {
            add_cluster(&mut planner, &chain, resolver, balancing.policy, &translation.protection);
        }
        let routes =
            routes::table(service, translation.routes.iter().map(|it| route(&chain, it, head_start)).collect());
        let manager = json!({"route_config": routes, "http_filters": [router()]});
        let manager = typed(&format!("envoy.extensions.{HTTP_MANAGER}"), manager);
        planner.add(Kind::Listener, json!({"name": service, "api_listener": {"api_listener": manager}}));
    }
    planner.finish()
}

/// Stands in for a chain that is refused. Without a mesh, Consul's servers and those of earlier releases compile none.
fn plain_chain(service: &str) -> Chain {
    let resolver = ResolverNode { target: service.into(), ..ResolverNode::default() };
    let target = Target { id: service.into(), service: service.into(), ..Target::default() };
    Chain {
        service_name: service.into(),
        start_node: service.into(),
        nodes: [(service.into(), Node { resolver: Some(resolver), ..Node::default() })].into(),
        targets: [(service.into(), target)].into(),
        ..Chain::default()
    }
}

fn route(chain: &Chain, route: &CallRoute<'_>, head_start: Duration) -> Value {
    let CallRoute { condition, per_million, weights, timeout, retries, hashed } = route;
    let mut matching = routes::path_matcher(condition.path.as_ref());
    let headers = condition.headers.iter().map(|it| routes::named_matcher(&it.name, it.test.as_ref(), it.is_inverted));
    matching.fill("headers", headers.collect());
    let fraction = per_million.map(|share| json!({"default_value": {"numerator": share, "denominator": "MILLION"}}));
    let clusters =
        weights.iter().map(|(target, weight)| json!({"name": chain::cluster(chain, target), "weight": weight}));
    let mut action = match &Vec::from_iter(clusters)[..] {
        [only] => json!({"cluster": only["name"]}),
        several => json!({"weighted_clusters": {"clusters": several}}),
    };
    action.fill("hash_policy", hashed.iter().map(hash_policy).collect());
    let timeout = timeout.map(|timeout| json!({"max_stream_duration": duration(timeout + head_start)}));
    json!({
        "match": with(matching, [("runtime_fraction", fraction)]),
        "route": with(action, [("max_stream_duration", timeout), ("retry_policy", retries.as_ref().map(retry_policy))]),
    })
}

fn retry_policy(Retries { statuses, count }: &Retries) -> Value {
    json!({"retry_on": Vec::from_iter(statuses.iter().map(|it| it.word())).join(","), "num_retries": count})
}

fn hash_policy(Hashed { header, is_terminal }: &Hashed) -> Value {
    match header {
        Some(name) => json!({"header": {"header_name": name}, "terminal": is_terminal}),
        None => json!({"filter_state": {"key": "io.grpc.channel_id"}, "terminal": is_terminal}),
    }
}

/// Failover is by the priorities of its endpoints.
fn add_cluster(
    planner: &mut Planner<'_>,
    chain: &Chain,
    resolver: &ResolverNode,
    policy: Policy,
    protection: &Protection,
) {
    let name = chain::cluster(chain, &resolver.target);
    if !upstreams::claim(planner, &name, chain, resolver) {
        return;
    }
    let Protection { calls_max, ejection } = protection;
    let fields = [
        ("circuit_breakers", calls_max.map(|limit| json!({"thresholds": [{"max_requests": limit}]}))),
        ("outlier_detection", ejection.as_ref().map(outlier_detection)),
    ];
    let mut cluster = with(clusters::discovered(&name), fields);
    let mut layout = Layout::LocalityPerWeight;
    match policy {
        Policy::RoundRobin => {}
        Policy::LeastRequest(choices) => cluster.set("load_balancing_policy", least_request(choices)),
        Policy::RingHash { minimum, maximum } => {
            cluster.set("lb_policy", "RING_HASH".into());
            cluster.set("ring_hash_lb_config", json!({"minimum_ring_size": minimum, "maximum_ring_size": maximum}));
            layout = Layout::OneLocality;
        }
    }
    planner.add(Kind::Cluster, cluster);
    let groups = chain.targets_of(resolver).into_iter().map(|target| Group::of(Reach::Direct, target)).collect();
    planner.assign(Assignment { layout, ..Assignment::new(&name, groups) });
}

/// A library takes the first policy of a list that it has (A52). In `lb_policy`, one that it lacks is an error.
fn least_request(choices: u32) -> Value {
    let policy = |name: &str, message: &str, fields| json!({"typed_extension_config": extension(name, &format!("load_balancing_policies.{name}.v3.{message}"), fields)});
    let within = [
        policy("least_request", "LeastRequest", json!({"choice_count": choices})),
        policy("round_robin", "RoundRobin", json!({})),
    ];
    json!({"policies": [policy("wrr_locality", "WrrLocality", json!({"endpoint_picking_policy": {"policies": within}}))]})
}

fn outlier_detection(&Ejection { failures, enforcing, interval, duration: time, percent_max }: &Ejection) -> Value {
    let detection = json!({
        // The share of failures must be more than this.
        "failure_percentage_threshold": 99,
        "failure_percentage_request_volume": failures,
        // gRPC counts any status as a failure, so it must not avoid the only instance.
        "failure_percentage_minimum_hosts": 2,
        "enforcing_failure_percentage": enforcing,
        "enforcing_success_rate": 0,
    });
    let fields = [
        ("interval", interval.map(duration)),
        ("base_ejection_time", time.map(duration)),
        ("max_ejection_percent", percent_max.map(Value::from)),
    ];
    with(detection, fields)
}
