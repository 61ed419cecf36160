//! Routers and splitters as routes.

use quorate_mesh::{Comparison, Test, Tree as _};
use serde_json::{Value, json};

use super::chain::Chain;
use super::intentions::string_matcher;
use super::settings::Settings;
use super::{Planner, duration, with};

/// Routes for any host.
pub(super) fn table(name: &str, routes: Value) -> Value {
    json!({"name": name, "virtual_hosts": [{"name": name, "domains": ["*"], "routes": routes}]})
}

/// The routes of a chain. One with a broken expression is left out, since Envoy would reject them all.
pub(super) fn of_chain(planner: &mut Planner<'_>, chain: &Chain) -> Value {
    let start = chain.start();
    if !start.has("Routes") {
        return json!([{"match": {"prefix": "/"}, "route": action(chain, start)}]);
    }
    let routes = start.items("Routes").iter().filter_map(|edge| {
        let report = |error| planner.report(format!("a route of {} is left out: {error}", chain.label()));
        let condition = condition(&edge["Definition"]["Match"]["HTTP"]).map_err(report).ok()?;
        let destination = &edge["Definition"]["Destination"];
        let route = json!({"match": condition, "route": to_destination(action(chain, chain.next(edge)), destination)});
        Some(with_header_edits(route, destination))
    });
    routes.collect()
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
fn action(chain: &Chain, node: &Value) -> Value {
    let timeout = |resolver: &Value| Settings(&resolver["Resolver"]).duration("RequestTimeout");
    let (mut action, timeout) = if node.has("Resolver") {
        (json!({"cluster": chain.cluster(node)}), timeout(node))
    } else {
        let splits = node.items("Splits");
        let share = |split: &Value| {
            let hundredths = (split["Weight"].as_f64().unwrap_or_default() * 100.0).round() as u32;
            with_header_edits(
                json!({"name": chain.cluster(chain.next(split)), "weight": hundredths}),
                &split["Definition"],
            )
        };
        // A route has one timeout, so the longest must do for all.
        let longest = splits.iter().filter_map(|split| timeout(chain.next(split))).max();
        (json!({"weighted_clusters": {"clusters": Value::from_iter(splits.iter().map(share))}}), longest)
    };
    action.fill("hash_policy", node["LoadBalancer"].items("HashPolicies").iter().filter_map(hash_policy).collect());
    with(action, [("timeout", timeout.map(duration))])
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

fn with_header_edits(mut message: Value, definition: &Value) -> Value {
    for (field, direction) in [("RequestHeaders", "request"), ("ResponseHeaders", "response")] {
        let edits = &definition[field];
        let each = |(edit, how): (&str, &'static str)| {
            edits[edit]
                .pairs()
                .map(move |(key, value)| json!({"header": {"key": key, "value": value}, "append_action": how}))
        };
        let added =
            [("Add", "APPEND_IF_EXISTS_OR_ADD"), ("Set", "OVERWRITE_IF_EXISTS_OR_ADD")].into_iter().flat_map(each);
        message.fill(&format!("{direction}_headers_to_add"), added.collect());
        message.fill(&format!("{direction}_headers_to_remove"), edits["Remove"].clone());
    }
    message
}
