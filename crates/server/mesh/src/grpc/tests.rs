use serde_json::{Value, json};

use super::*;
use crate::model::RetryOn;

const START: &str = "for gRPC programs without a proxy, ";

/// Without the entry's name and the start that all share.
fn short(sentences: Vec<String>) -> Vec<String> {
    sentences.iter().map(|sentence| sentence.split_once(START).unwrap().1.to_owned()).collect()
}

/// A chain whose router has these routes, which all lead to a resolver.
fn routed(routes: &[Value]) -> Chain {
    let edges = Value::from_iter(routes.iter().map(|route| json!({"Definition": route, "NextNode": "r"})));
    let nodes = json!({"s": {"Routes": edges}, "r": {"Resolver": {"Target": "t"}}});
    Chain::from_api(&json!({"ServiceName": "api", "StartNode": "s", "Nodes": nodes}))
}

fn gaps_of(route: &Value) -> Vec<String> {
    let mut gaps = Gaps::default();
    router(&Router::from_api(&json!({"Name": "api", "Routes": [route]})), &mut gaps);
    let chain = routed(std::slice::from_ref(route));
    assert_eq!(Translation::new(&chain, &ServiceDefaults::default()).gaps.sentences(), gaps.sentences());
    short(gaps.sentences())
}

#[test]
fn each_setting_of_a_destination_applies_or_is_named() {
    let edits = json!({"Remove": ["a"]});
    for (field, value) in [
        ("PrefixRewrite", json!("/a")),
        ("IdleTimeout", json!("1s")),
        ("RequestHeaders", edits.clone()),
        ("ResponseHeaders", edits),
        ("NumRetries", json!(2)),
        ("RetryOnConnectFailure", json!(true)),
        ("RetryOn", json!(["5xx"])),
        ("RetryOn", json!(["retriable-4xx"])),
        ("RetryOnStatusCodes", json!([503])),
        ("RetryOnStatusCodes", json!([500])),
    ] {
        let gaps = gaps_of(&json!({"Destination": {field: value}}));
        assert!(matches!(&gaps[..], [only] if only.starts_with(field) && only.ends_with(": Routes[0]")), "{gaps:?}");
    }
    let whole = json!({"RequestTimeout": "1s", "RetryOn": ["internal"], "NumRetries": 4, "RequestHeaders": {}});
    assert_eq!(gaps_of(&json!({"Destination": whole})), [""; 0]);
}

#[test]
fn case_insensitive_applies_to_a_regular_expression() {
    let chain = routed(&[json!({"Match": {"HTTP": {"PathRegex": "/a.*", "CaseInsensitive": true}}})]);
    let translation = Translation::new(&chain, &ServiceDefaults::default());
    assert_eq!(translation.routes[0].condition.path.as_ref().unwrap().operand, "(?i)/a.*");
}

#[test]
fn a_condition_that_grpc_cannot_evaluate_takes_its_route_along() {
    let lacks = |name| json!({"Header": [{"Name": name, "Present": true, "Invert": true}]});
    let others = [json!({"Methods": ["GET"]}), json!({"QueryParam": [{"Name": "a"}]}), json!({"PathRegex": "("})];
    let hidden = [":authority", "Host", "TE", "User-Agent", "Content-Type", "grpc-timeout", "Key-Bin"];
    for http in hidden.map(lacks).iter().chain(&others) {
        let route = json!({"Match": {"HTTP": http}});
        assert!(matches!(&gaps_of(&route)[..], [only] if only.contains("left out")), "{http}");
        assert!(Translation::new(&routed(&[route]), &ServiceDefaults::default()).routes.is_empty(), "{http}");
    }
}

#[test]
fn a_call_that_was_seen_is_repeated_only_on_request() {
    let statuses = |destination: Value| {
        let chain = routed(&[json!({"Destination": destination})]);
        let retries = Translation::new(&chain, &ServiceDefaults::default()).routes.remove(0).retries;
        Vec::from_iter(retries.into_iter().flat_map(|retries| retries.statuses))
    };
    assert_eq!(statuses(json!({"RetryOnConnectFailure": true, "RetryOn": ["refused-stream"], "NumRetries": 3})), []);
    assert_eq!(statuses(json!({"RetryOn": ["reset", "internal"]})), [RetryOn::Internal, RetryOn::Unavailable]);
}

#[test]
fn splits_with_different_timeouts_keep_their_shares() {
    let split = |next, weight| json!({"NextNode": next, "Weight": weight});
    let resolver =
        |target, seconds: u64| json!({"Resolver": {"Target": target, "RequestTimeout": seconds * 1_000_000_000}});
    let nodes = json!({
        "s": {"Splits": [split("a", 10), split("b", 10), split("c", 20), split("d", 60), split("e", 0)]},
        "a": resolver("a", 0), "b": resolver("b", 0), "c": resolver("c", 1), "d": resolver("d", 2), "e": resolver("e", 3),
    });
    let chain = Chain::from_api(&json!({"StartNode": "s", "Nodes": nodes}));
    let routes = Translation::new(&chain, &ServiceDefaults::default()).routes;
    let shares = routes.iter().map(|it| (Vec::from_iter(it.weights.keys().copied()).concat(), it.per_million));
    assert_eq!(Vec::from_iter(shares), [("ab".into(), Some(200_000)), ("c".into(), Some(250_000)), ("d".into(), None)]);
}

#[test]
fn many_routes_with_one_gap_hide_no_other() {
    let mut routes = vec![json!({"Destination": {"PrefixRewrite": "/a"}}); 100];
    routes.push(json!({"Destination": {"IdleTimeout": "1s"}}));
    let gaps = short(Translation::new(&routed(&routes), &ServiceDefaults::default()).gaps.sentences());
    assert_eq!(gaps[0], "IdleTimeout has no effect: Routes[100]");
    assert!(gaps.len() == 2 && gaps[1].ends_with("Routes[7] and more"), "{gaps:?}");
}

#[test]
fn defaults_warn_only_where_grpc_may_be_spoken() {
    let warnings = |protocol| {
        let upstream = json!({"Limits": {"MaxConnections": 1, "MaxConcurrentRequests": 1}});
        let entry = json!({
            "Kind": "service-defaults", "Name": "api", "Protocol": protocol, "LocalRequestTimeoutMs": 1,
            "UpstreamConfig": {"Defaults": upstream},
        });
        short(warnings(&State::default(), &Entry::from_json(entry.to_string().as_bytes()).unwrap()))
    };
    assert_eq!(warnings("grpc"), ["LocalRequestTimeoutMs has no effect", "MaxConnections has no effect: Defaults"]);
    assert_eq!([warnings("http"), warnings("tcp")].concat(), [""; 0]);
}
