//! Routers and splitters as routes.

use std::time::Duration;

use quorate_mesh::model::{
    Chain, Destination, HashField, HashPolicy, HttpMatch, LoadBalancer, Node, ProxyConfig, Route, SplitEdge,
};
use quorate_mesh::{Comparison, Test, Tree as _};
use serde_json::{Value, json};

use super::intentions::string_matcher;
use super::{Planner, chain, duration, headers, milliseconds, with};
use crate::error::InvalidResource;

/// Envoy's limits on the name of a query parameter, and on the value of a header.
const NAME_BYTES_MAX: usize = 1_024;
const TEXT_BYTES_MAX: usize = 16_384;

/// Routes for any host.
pub(super) fn table(name: &str, routes: Value) -> Value {
    json!({"name": name, "virtual_hosts": [{"name": name, "domains": ["*"], "routes": routes}]})
}

/// One route that takes all requests.
pub(super) fn for_all(action: Value) -> Value {
    json!([{"match": {"prefix": "/"}, "route": action}])
}

pub(super) fn to_cluster(name: &str) -> Value {
    for_all(json!({"cluster": name}))
}

/// Sends requests to a service's own instances, with the timeouts in its settings.
pub(super) fn to_application(cluster: &str, config: &ProxyConfig) -> Value {
    let timeouts = [("timeout", config.local_request_timeout_ms), ("idle_timeout", config.local_idle_timeout_ms)];
    with(json!({"cluster": cluster}), timeouts.map(|(field, ms)| (field, ms.map(milliseconds).map(duration))))
}

/// The routes of a chain. One that Envoy would reject is left out, since it would take all others with it: on an ingress
/// gateway, those of other services too.
pub(super) fn of_chain(planner: &mut Planner<'_>, chain: &Chain) -> Value {
    let start = chain.start();
    let mut routes =
        Vec::from_iter(start.routes.iter().map(|edge| route(chain, chain.node(&edge.next_node), &edge.definition)));
    if routes.is_empty() {
        routes.push(route(chain, start, &Route::default()));
    }
    let mut report = |error| planner.report(format!("a route of {} is left out: {error}", chain::label(chain)));
    routes.into_iter().filter_map(|route| route.map_err(&mut report).ok()).collect()
}

fn route(chain: &Chain, node: &Node, definition: &Route) -> Result<Value, InvalidResource> {
    let destination = &definition.destination.clone().unwrap_or_default();
    let action = to_destination(action(chain, node)?, destination);
    let route = json!({"match": condition(&definition.http().cloned().unwrap_or_default())?, "route": action});
    let route =
        headers::with_edits(route, destination.request_headers.as_ref(), destination.response_headers.as_ref())?;
    check_texts("", &route).map(|()| route)
}

/// Checks all texts in a part of a route for what Envoy allows in headers.
fn check_texts(field: &str, part: &Value) -> Result<(), InvalidResource> {
    let bytes = if ["name", "key", "header_name"].contains(&field) { 1..=NAME_BYTES_MAX } else { 0..=TEXT_BYTES_MAX };
    match part {
        Value::String(text) if !bytes.contains(&text.len()) || text.contains(['\0', '\n', '\r']) => {
            Err(format!("its {field} {:?} is empty, too long, or has a line break", format!("{text:.32}")).into())
        }
        Value::Array(items) => items.iter().try_for_each(|item| check_texts(field, item)),
        _ => part.pairs().try_for_each(|(field, value)| check_texts(field, value)),
    }
}

fn condition(http: &HttpMatch) -> Result<Value, InvalidResource> {
    let checked =
        |test: Option<Test>| test.map(|it| it.check().map(|()| it)).transpose().map_err(InvalidResource::Flaw);
    let mut condition = path_matcher(checked(http.path_with_case())?.as_ref());
    let named = |name: &str, test, is_inverted| checked(test).map(|it| named_matcher(name, it.as_ref(), is_inverted));
    let headers = http.headers.iter().map(|it| named(&it.name, it.test(), it.invert));
    let methods = (!http.methods.is_empty()).then(|| Test::new(Comparison::Regex, &http.methods.join("|")));
    let headers = headers.chain(methods.map(|test| named(":method", Some(test), false)));
    condition.fill("headers", headers.collect::<Result<_, _>>()?);
    let parameters = http.query_parameters.iter().map(|it| named(&it.name, it.test(), false));
    condition.fill("query_parameters", parameters.collect::<Result<_, _>>()?);
    Ok(condition)
}

/// The match of a route, with only its path.
pub(super) fn path_matcher(test: Option<&Test>) -> Value {
    let Some(Test { comparison, operand, ignores_case }) = test else { return json!({"prefix": "/"}) };
    let matcher = match comparison {
        Comparison::Exact => json!({"path": operand}),
        Comparison::Regex => json!({"safe_regex": {"regex": operand}}),
        _ => json!({"prefix": operand}),
    };
    with(matcher, [("case_sensitive", ignores_case.then(|| false.into()))])
}

/// Matches a header or a query parameter. Without a test, any value will do.
pub(super) fn named_matcher(name: &str, test: Option<&Test>, is_inverted: bool) -> Value {
    let mut matcher = match test {
        Some(test) => json!({"name": name, "string_match": string_matcher(test)}),
        None => json!({"name": name, "present_match": true}),
    };
    matcher.fill("invert_match", is_inverted.into());
    matcher
}

/// Sends requests to a resolver or a splitter.
fn action(chain: &Chain, node: &Node) -> Result<Value, InvalidResource> {
    let cluster = |node: &Node| chain::cluster(chain, node.resolver.as_ref().map_or("", |it| &it.target));
    let timeout = |node: &Node| node.resolver.as_ref().map(|it| it.request_timeout).filter(|it| !it.is_zero());
    let (mut action, timeout) = if node.resolver.is_some() {
        (json!({"cluster": cluster(node)}), timeout(node))
    } else {
        let share = |SplitEdge { definition, weight, next_node }: &SplitEdge| {
            let share = json!({"name": cluster(chain.node(next_node)), "weight": weight.hundredths});
            headers::with_edits(share, definition.request_headers.as_ref(), definition.response_headers.as_ref())
        };
        // A route has one timeout, so the longest must do for all.
        let longest = node.splits.iter().filter_map(|split| timeout(chain.node(&split.next_node))).max();
        let clusters: Value = node.splits.iter().map(share).collect::<Result<_, _>>()?;
        (json!({"weighted_clusters": {"clusters": clusters}}), longest)
    };
    action.fill("hash_policy", hash_policies(node.load_balancer.as_ref()));
    Ok(with(action, [("timeout", timeout.map(duration))]))
}

pub(super) fn hash_policies(balancer: Option<&LoadBalancer>) -> Value {
    balancer.iter().flat_map(|it| &it.hash_policies).filter_map(hash_policy).collect()
}

fn hash_policy(policy: &HashPolicy) -> Option<Value> {
    let name = &policy.field_value;
    let mut hashed = match policy.field {
        _ if policy.source_ip => json!({"connection_properties": {"source_ip": true}}),
        Some(HashField::Header) => json!({"header": {"header_name": name}}),
        Some(HashField::QueryParameter) => json!({"query_parameter": {"name": name}}),
        Some(HashField::Cookie) => {
            let cookie = policy.cookie.clone().unwrap_or_default();
            let ttl = Some(cookie.ttl).filter(|ttl| cookie.session || *ttl > Duration::ZERO);
            json!({"cookie": with(json!({"name": name, "path": cookie.path}), [("ttl", ttl.map(duration))])})
        }
        None => return None,
    };
    hashed.fill("terminal", policy.terminal.into());
    Some(hashed)
}

fn to_destination(mut action: Value, destination: &Destination) -> Value {
    action.fill("prefix_rewrite", destination.prefix_rewrite.as_str().into());
    let mut reasons = Vec::from_iter(destination.retry_on.iter().map(|reason| reason.word()));
    reasons.extend(destination.retry_on_connect_failure.then_some("connect-failure"));
    reasons.extend((!destination.retry_on_status_codes.is_empty()).then_some("retriable-status-codes"));
    let mut retries = Value::Null;
    retries.fill("retry_on", reasons.join(",").into());
    retries.fill("num_retries", destination.num_retries.into());
    retries.fill("retriable_status_codes", destination.retry_on_status_codes.clone().into());
    action.fill("retry_policy", retries);
    let timeouts = [("timeout", destination.request_timeout), ("idle_timeout", destination.idle_timeout)];
    with(action, timeouts.map(|(field, timeout)| (field, timeout.get().map(duration))))
}
