//! Routers and splitters as routes.

use quorate_mesh::{Comparison, Test, Tree as _};
use serde_json::{Value, json};

use super::chain::Chain;
use super::intentions::string_matcher;
use super::settings::Settings;
use super::{Planner, duration, headers, with};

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
pub(super) fn to_application(cluster: &str, settings: Settings<'_>) -> Value {
    let timeouts = [("timeout", "local_request_timeout_ms"), ("idle_timeout", "local_idle_timeout_ms")];
    with(json!({"cluster": cluster}), timeouts.map(|(field, key)| (field, settings.milliseconds(key).map(duration))))
}

/// The routes of a chain. One that Envoy would reject is left out, since it would take all others with it: on an ingress
/// gateway, those of other services too.
pub(super) fn of_chain(planner: &mut Planner<'_>, chain: &Chain) -> Value {
    let start = chain.start();
    let mut routes =
        Vec::from_iter(start.items("Routes").iter().map(|edge| route(chain, chain.next(edge), &edge["Definition"])));
    if routes.is_empty() {
        routes.push(route(chain, start, &Value::Null));
    }
    let mut report = |error| planner.report(format!("a route of {} is left out: {error}", chain.label()));
    routes.into_iter().filter_map(|route| route.map_err(&mut report).ok()).collect()
}

fn route(chain: &Chain, node: &Value, definition: &Value) -> Result<Value, String> {
    let destination = &definition["Destination"];
    let action = to_destination(action(chain, node)?, destination);
    let route = json!({"match": condition(&definition["Match"]["HTTP"])?, "route": action});
    let route = headers::with_edits(route, destination)?;
    check_texts("", &route).map(|()| route)
}

/// Checks all texts in a part of a route for what Envoy allows in headers.
fn check_texts(field: &str, part: &Value) -> Result<(), String> {
    let bytes = if ["name", "key", "header_name"].contains(&field) { 1..=NAME_BYTES_MAX } else { 0..=TEXT_BYTES_MAX };
    match part {
        Value::String(text) if !bytes.contains(&text.len()) || text.contains(['\0', '\n', '\r']) => {
            Err(format!("its {field} {:?} is empty, too long, or has a line break", format!("{text:.32}")))
        }
        Value::Array(items) => items.iter().try_for_each(|item| check_texts(field, item)),
        _ => part.pairs().try_for_each(|(field, value)| check_texts(field, value)),
    }
}

fn condition(http: &Value) -> Result<Value, String> {
    let mut condition = match Test::of(http, "Path")? {
        None => json!({"prefix": "/"}),
        Some(Test { comparison: Comparison::Exact, operand, .. }) => json!({"path": operand}),
        Some(Test { comparison: Comparison::Regex, operand, .. }) => json!({"safe_regex": {"regex": operand}}),
        Some(Test { operand, .. }) => json!({"prefix": operand}),
    };
    if http.has("CaseInsensitive") {
        condition.set("case_sensitive", false.into());
    }
    let named = |wanted: &Value| -> Result<Value, String> {
        let mut matcher = match Test::of(wanted, "")? {
            Some(test) => json!({"name": wanted["Name"], "string_match": string_matcher(&test)}),
            None => json!({"name": wanted["Name"], "present_match": true}),
        };
        matcher.fill("invert_match", wanted["Invert"].clone());
        Ok(matcher)
    };
    let mut headers = http.items("Header").iter().map(named).collect::<Result<Vec<_>, _>>()?;
    if http.has("Methods") {
        headers.push(named(&json!({"Name": ":method", "Regex": http.texts("Methods").join("|")}))?);
    }
    condition.fill("headers", headers.into());
    condition.fill("query_parameters", http.items("QueryParam").iter().map(named).collect::<Result<_, _>>()?);
    Ok(condition)
}

/// Sends requests to a resolver or a splitter.
fn action(chain: &Chain, node: &Value) -> Result<Value, String> {
    let timeout = |resolver: &Value| Settings(&resolver["Resolver"]).duration("RequestTimeout");
    let (mut action, timeout) = if node.has("Resolver") {
        (json!({"cluster": chain.cluster(node)}), timeout(node))
    } else {
        let splits = node.items("Splits");
        let share = |split: &Value| {
            let hundredths = (split["Weight"].as_f64().unwrap_or_default() * 100.0).round() as u32;
            headers::with_edits(
                json!({"name": chain.cluster(chain.next(split)), "weight": hundredths}),
                &split["Definition"],
            )
        };
        // A route has one timeout, so the longest must do for all.
        let longest = splits.iter().filter_map(|split| timeout(chain.next(split))).max();
        let clusters: Value = splits.iter().map(share).collect::<Result<_, _>>()?;
        (json!({"weighted_clusters": {"clusters": clusters}}), longest)
    };
    action.fill("hash_policy", hash_policies(&node["LoadBalancer"]));
    Ok(with(action, [("timeout", timeout.map(duration))]))
}

pub(super) fn hash_policies(balancer: &Value) -> Value {
    balancer.items("HashPolicies").iter().filter_map(hash_policy).collect()
}

fn hash_policy(policy: &Value) -> Option<Value> {
    let name = &policy["FieldValue"];
    let mut hashed = match policy.text("Field") {
        _ if policy.has("SourceIP") => json!({"connection_properties": {"source_ip": true}}),
        "header" => json!({"header": {"header_name": name}}),
        "query_parameter" => json!({"query_parameter": {"name": name}}),
        "cookie" => {
            let cookie = &policy["CookieConfig"];
            let ttl = Settings(cookie).duration("TTL").or(cookie.has("Session").then(Default::default));
            json!({"cookie": with(json!({"name": name, "path": cookie.text("Path")}), [("ttl", ttl.map(duration))])})
        }
        _ => return None,
    };
    hashed.fill("terminal", policy["Terminal"].clone());
    Some(hashed)
}

fn to_destination(mut action: Value, destination: &Value) -> Value {
    action.fill("prefix_rewrite", destination["PrefixRewrite"].clone());
    let mut reasons = destination.texts("RetryOn");
    reasons.extend(destination.has("RetryOnConnectFailure").then_some("connect-failure"));
    reasons.extend(destination.has("RetryOnStatusCodes").then_some("retriable-status-codes"));
    let mut retries = Value::Null;
    retries.fill("retry_on", reasons.join(",").into());
    retries.fill("num_retries", Settings(destination).count("NumRetries").into());
    retries.fill("retriable_status_codes", destination["RetryOnStatusCodes"].clone());
    action.fill("retry_policy", retries);
    // A negative timeout becomes zero, which switches it off.
    let timeout = |name| Some(destination.duration(name)).filter(|it| it.0 != 0).map(|it| duration(it.to_std()));
    with(action, [("timeout", timeout("RequestTimeout")), ("idle_timeout", timeout("IdleTimeout"))])
}
