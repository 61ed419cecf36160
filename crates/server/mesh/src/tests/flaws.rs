//! Values that can't work: refused in a write, and harmless in what is stored.

use std::time::Duration;

use super::*;
use crate::model::{Chain, ChainOverrides, GatewayMode, Intention, Protocol, ProxyConfig, UpstreamConfig};
use crate::shape::{Field, Shape};
use crate::{Kind, Verdict, warnings};

/// One on each line: a kind, its fields, and a part of the error.
const REFUSED: &str = r#"
service-defaults | protocol = "htp" | Protocol: "htp" is not one of tcp, http, http2, grpc; did you mean "http"?
service-defaults | mesh_gateway { mode = "far" } | MeshGateway.Mode: "far" is not one of none, local, remote
service-defaults | mode = "Transparent" | Mode: "Transparent" is not one of direct, transparent; did you mean "transparent"?
service-defaults | max_inbound_connections = -1 | MaxInboundConnections: -1 is not in the range from 0 to 4294967295
service-defaults | local_request_timeout_ms = 4294967296 | LocalRequestTimeoutMs: 4294967296 is not in the range
service-defaults | transparent_proxy { outbound_listener_port = 65536 } | TransparentProxy.OutboundListenerPort: 65536
service-defaults | expose { paths { protocol = "tcp" } } | Expose.Paths[0].Protocol: "tcp" is not one of http, http2
service-defaults | upstream_config { defaults { connect_timeout_ms = -1 } } | UpstreamConfig.Defaults.ConnectTimeoutMs: -1
service-defaults | upstream_config { overrides { name = "a" protocol = "gprc" } } | UpstreamConfig.Overrides[0].Protocol
service-defaults | upstream_config { overrides = [{ name = "a" }, { name = "a" }] } | overridden more than once
service-defaults | upstream_config { defaults { passive_health_check { interval = "-1s" } } } | Interval: it must not be negative
service-defaults | mutual_tls_mode = "permissive" | MutualTLSMode: it can't take effect
service-defaults | rate_limits { instance_level { requests_per_second = 1 } } | RateLimits: it can't take effect
service-defaults | protocl = "http" | invalid config key "protocl"; did you mean "Protocol"?
service-defaults | partition = "other" | invalid config key "partition"
service-defaults | protocol = "http" protocol = "tcp" | line 3: 'protocol' is set twice
service-resolver | subsets "a" { only_passing = true } subsets "a" {} | 'Subsets[a]' is set twice
service-intentions | sources { name = "a" action = "deny" action = "allow" } | 'action' is set twice
service-intentions | sources { name = "a\nb" action = "deny" } | Sources[0].Name: no service in the mesh can be called
service-intentions | sources { name = "a" action = "allow" peer = "p" } | Sources[0].Peer: it can't take effect
service-intentions | sources { name = "a" permissions { action = "deny" http { header { name = "a: b" present = true } } } } | Header[0].Name: "a: b" can never match
service-intentions | sources { name = "a" permissions { action = "deny" http { path_prefix = "/a?b=1" } } } | PathPrefix: "/a?b=1" can never match
service-intentions | sources { name = "a" permissions { action = "deny" http { path_prefix = "/admin/*" } } } | * is not a wildcard
service-intentions | sources { name = "a" permissions { action = "deny" http { path_exact = "/admin/{id}" } } } | it has a placeholder
service-intentions | sources { name = "a" permissions { action = "deny" http { path_regex = "/admin/{id}/.*" } } } | it has a placeholder
service-intentions | sources { name = "a" permissions { action = "deny" http { path_regex = "/admin/*" } } } | * only repeats
service-router | routes { match { http { path_regex = "/admin*" } } } | * only repeats
service-intentions | sources { name = "${caller}" action = "deny" } | it has a placeholder
service-resolver | connect_timeout = 5 | ConnectTimeout: it is less than a millisecond
service-resolver | failover "*" { datacenters = ["dc2,dc3"] } | Datacenters[0]: "dc2,dc3" can never match
service-resolver | redirect { service = "other" } request_timeout = "1s" | RequestTimeout has no effect with Redirect
service-defaults | upstream_config { defaults { envoy_cluster_json = "{" } } | EnvoyClusterJSON: it must be the text of a JSON object
proxy-defaults | config { lmiits { max_connections = 1 } } | did you mean "limits"?
service-router | routes { match { http { path_exact = "/a b" } } } | PathExact: "/a b" can never match
service-router | routes { match { http { path_regex = "^admin/.*" } } } | PathRegex: "^admin/.*" can never match
service-router | routes { match { http { header { name = "a" exact = "b " } } } } | Header[0].Exact: "b " can never match
service-router | routes { match { http { query_param { name = "a=b" present = true } } } } | QueryParam[0].Name: "a=b" can never match
service-defaults | expose { paths { path = "health" } } | Expose.Paths[0].Path: "health" can never match
service-defaults | upstream_config { overrides { name = "a" peer = "p" } } | Overrides[0].Peer: it can't take effect
ingress-gateway | listeners { port = 1 protocol = "http" services { name = "a" hosts = ["http://a"] } } | Hosts[0]: "http://a" can never match
mesh | http { incoming { request_normalization { headers_with_underscores_action = "allow" } } } | did you mean "ALLOW"?
service-default | | did you mean "service-defaults"?
proxy-defaults | config { protocol = "htp" } | Config.protocol: "htp"
proxy-defaults | config { local_conect_timeout_ms = 1 } | did you mean "local_connect_timeout_ms"?
proxy-defaults | config { limits { max_connections = -1 } } | Config.limits.max_connections: -1
proxy-defaults | config { bind_port = "any" } | Config.bind_port: it must be a whole number
proxy-defaults | envoy_extensions { name = "builtin/lua" } | EnvoyExtensions: it can't take effect
proxy-defaults | failover_policy { mode = "order-by-locality" } | FailoverPolicy.Mode: it can't take effect
service-router | routes { match { http { path_regex = "(" } } } | Routes[0].Match.HTTP.PathRegex: it is not a valid regular
service-router | routes { match { http { methods = ["psot"] } } } | did you mean "POST"?
service-router | routes { destination { retry_on = ["5xx", "rest"] } } | Routes[0].Destination.RetryOn[1]: "rest"
service-router | routes { destination { retry_on_status_codes = [5003] } } | RetryOnStatusCodes[0]: 5003
service-router | routes { destination { request_headers { set { Host = "a" } } } } | RequestHeaders.Set: a proxy can't edit
service-router | routes { destination { response_headers { add { a = "1\n2" } } } } | ResponseHeaders.Add: it must have
service-splitter | splits { weight = 100 namespace = "other" } | Splits[0].Namespace: it can't take effect
service-resolver | load_balancer { policy = "ringhash" } | did you mean "ring_hash"?
service-resolver | load_balancer { policy = "ring_hash" ring_hash_config { maximum_ring_size = 8 } } | minimum of 1024
service-resolver | load_balancer { policy = "least_request" least_request_config { choice_count = 1 } } | ChoiceCount: 1
service-resolver | load_balancer { policy = "maglev" hash_policies { terminal = true } } | one of Field or SourceIP
service-resolver | subsets "v1" { filter = "Service.Metadata.v == 1" } | Filter for subset "v1"
service-resolver | subsets "blue" {} default_subset = "bleu" | did you mean "blue"?
service-resolver | failover "*" { targets { peer = "p" } } | Failover[*].Targets[0].Peer: it can't take effect
service-resolver | prioritize_by_locality { mode = "failover" } | PrioritizeByLocality.Mode: it can't take effect
service-intentions | sources { name = "a" action = "alow" } | did you mean "allow"?
service-intentions | sources { name = "a" action = "allow" sameness_group = "g" } | Sources[0].SamenessGroup: it can't
service-intentions | sources { name = "a" action = "allow" } jwt { providers { name = "sso" } } | JWT: it can't take effect
service-intentions | sources { name = "a" permissions { action = "deny" http { header { name = "a" regex = "b" ignore_case = true } } } } | IgnoreCase
ingress-gateway | listeners { services { name = "a" } } | Listeners[0].Port: 0 is not in the range from 1 to 65535
ingress-gateway | listeners { port = 1 protocol = "htp" services { name = "a" } } | did you mean "http"?
ingress-gateway | listeners { port = 1 tls { tls_min_version = "TLSv1_2" } services { name = "a" } } | TLS.Enabled or TLS.SDS
ingress-gateway | defaults { passive_health_check { max_ejection_percent = 101 } } | Defaults.PassiveHealthCheck.MaxEjectionPercent: 101
terminating-gateway | services { name = "a" sni = "a.example" } | it would get plain text
control-plane-request-limit | mode = "enforcing" | Mode: it can't take effect
rate-limit | config { read_rate = 1 } | Config.ReadRate: it can't take effect
"#;

impl Cluster {
    fn chain(&self, service: &str, overrides: &ChainOverrides) -> Chain {
        Chain::from_answer(&stored(&self.read(ConfigQuery::chain(service, "", overrides))))
    }

    fn verdict(&self, source: &str, destination: &str) -> Verdict {
        Rules::from_json(&self.read(ConfigQuery::Rules(destination.into()))).for_requests(source)
    }
}

#[test]
fn what_cannot_work_is_refused_with_its_path() {
    for line in REFUSED.trim().lines() {
        let [kind, fields, error] = Vec::from_iter(line.split('|').map(str::trim))[..] else { panic!("{line}") };
        let mut cluster = Cluster::default();
        cluster.put("proxy-defaults", HTTP).unwrap();
        let name = if kind == "mesh" { "" } else { r#"name = "global""# };
        assert_refused(cluster.put(kind, &format!("{name}\n{fields}")), error);
    }
}

#[test]
fn a_rule_that_an_earlier_one_overrides_is_refused() {
    const DEBUG: &str = r#"header { name = "x-debug" exact = "1" }"#;
    for (first, second, is_covered) in [
        (r#"path_prefix = "/""#, r#"path_prefix = "/admin""#, true),
        (r#"path_prefix = "/""#, r#"methods = ["DELETE"]"#, true),
        (r#"path_prefix = "/a""#, r#"path_regex = "/a/[0-9]+""#, true),
        (r#"path_regex = ".*""#, DEBUG, true),
        (r#"path_regex = "^/a/.*$""#, r#"path_prefix = "/a/b""#, true),
        (r#"path_regex = "/[a-z]+""#, r#"path_exact = "/admin""#, true),
        (r#"methods = ["GET", "PUT"]"#, r#"path_exact = "/a" methods = ["PUT"]"#, true),
        (r#"header { name = "X-Debug" present = true }"#, DEBUG, true),
        (r#"path_prefix = "/admin""#, r#"path_prefix = "/""#, false),
        (r#"path_exact = "/a""#, r#"path_prefix = "/a""#, false),
        (r#"path_prefix = "/ab""#, r#"path_regex = "/ab?""#, false),
        (r#"path_regex = "/[a-z]+""#, r#"path_prefix = "/admin""#, false),
        (r#"path_prefix = "/" methods = ["GET"]"#, r#"path_prefix = "/admin""#, false),
        (DEBUG, r#"path_prefix = "/admin""#, false),
        (r#"header { name = "x-debug" present = true invert = true }"#, DEBUG, false),
    ] {
        let permissions = |action: &str| {
            let list =
                format!(r#"{{ action = "allow" http {{ {first} }} }}, {{ action = "{action}" http {{ {second} }} }}"#);
            format!(r#"name = "db" sources {{ name = "a" permissions = [{list}] }}"#)
        };
        let route =
            |http: &str, to: &str| format!(r#"{{ match {{ http {{ {http} }} }} destination {{ service = "{to}" }} }}"#);
        let routes = format!(r#"name = "db" routes = [{}, {}]"#, route(first, "a"), route(second, "b"));
        let mut cluster = Cluster::default();
        cluster.put("proxy-defaults", HTTP).unwrap();
        for (kind, fields) in [("service-intentions", permissions("deny")), ("service-router", routes)] {
            let outcome = cluster.put(kind, &fields);
            assert_eq!(outcome.is_err(), is_covered, "{fields}");
            if is_covered {
                assert_refused(outcome, "[1] can never apply");
                assert!(warnings_of(&Cluster::default().store(kind, &fields)).contains("can never apply"), "{fields}");
            }
        }
        // If both decide alike, nothing is lost.
        cluster.put("service-intentions", &permissions("allow")).unwrap();
    }
}

#[test]
fn names_that_no_service_can_have_are_refused_and_reported() {
    for (kind, fields) in [
        ("service-intentions", r#"name = "a" sources { name = @ action = "deny" }"#),
        ("service-intentions", r#"name = @ sources { name = "a" action = "deny" }"#),
        ("service-defaults", "name = @"),
        ("service-defaults", r#"name = "a" upstream_config { overrides { name = @ } }"#),
        ("service-router", r#"name = "a" routes { destination { service = @ } }"#),
        ("service-splitter", r#"name = "a" splits { weight = 100 service = @ }"#),
        ("service-resolver", "name = @"),
        ("service-resolver", r#"name = "a" redirect { service = @ }"#),
        ("service-resolver", r#"name = "a" failover "*" { service = @ }"#),
        ("service-resolver", r#"name = "a" failover "*" { targets { service = @ } }"#),
        ("ingress-gateway", r#"name = "a" listeners { port = 1 services { name = @ } }"#),
        ("terminating-gateway", r#"name = "a" services { name = @ }"#),
    ] {
        for name in ["web ", "\u{feff}web", "default/web", "web*", "*-api"] {
            let fields = fields.replace('@', &format!("\"{name}\""));
            let words = format!("no service in the mesh can be called {name:?}");
            assert_refused(Cluster::default().put(kind, &fields), &words);
            assert!(warnings_of(&Cluster::default().store(kind, &fields)).contains(&words), "{fields}");
        }
    }
}

#[test]
fn a_stored_destination_that_no_service_can_have_can_only_lose_sources() {
    let mut cluster = Cluster::default();
    let sources = r#"name = "db " sources = [{ name = "a" action = "deny" }, { name = "b" action = "deny" }]"#;
    cluster.store("service-intentions", sources);
    let new = json!({"SourceName": "c", "DestinationName": "db ", "Action": "deny"});
    assert_refused(cluster.write(ConfigRequest::UpsertIntention(new.to_string())), "Name: no service");
    for source in ["a", "b"] {
        let id = IntentionId::Exact { source: source.into(), destination: "db ".into() };
        cluster.write(ConfigRequest::DeleteIntention(id)).unwrap();
    }
    assert!(cluster.0.is_empty());
}

#[test]
fn a_repeated_key_in_json_is_refused() {
    let error =
        Intention::from_json(br#"{"Meta": {"a": [1.5, -1, null]}, "Action": "deny", "Action": "allow"}"#).unwrap_err();
    assert!(error.to_string().starts_with("'Action' is set twice"), "{error}");
}

#[test]
fn what_asks_for_nothing_is_accepted() {
    let mut cluster = Cluster::default();
    for (kind, fields) in [
        ("proxy-defaults", r#"config { protocol = "HTTP" bind_port = "1" limit = -1 own { protocol = "x" } }"#),
        ("service-defaults", r#"name = "a" protocol = "http" namespace = "" partition = "" envoy_extensions = []"#),
        (
            "service-defaults",
            r#"name = "a" protocol = "http" mutual_tls_mode = "strict" rate_limits { instance_level {} }"#,
        ),
        ("service-router", r#"name = "a" routes { destination { namespace = "default" request_timeout = "-1s" } }"#),
        ("service-router", r#"name = "a b" routes { match { http { path_regex = "a?/b" methods = ["get"] } } }"#),
        ("service-intentions", r#"name = "Bücher 2.0" sources { name = "a_b:c@d" action = "deny" }"#),
        ("service-resolver", r#"name = "a" prioritize_by_locality { mode = "none" }"#),
        ("service-intentions", r#"name = "a" jwt {} sources { name = "b" action = "deny" namespace = "" }"#),
    ] {
        assert_eq!(cluster.put(kind, fields), Ok(String::new()), "{fields}");
    }
}

/// An object for each field at any depth, in which only that field is there, and has a letter too many.
fn misspellings(fields: &[Field]) -> Vec<(Value, &'static str)> {
    let mut found = Vec::new();
    for field in fields {
        found.push((json!({format!("{}x", field.name): "a"}), field.name));
        let inner = match field.shape {
            Shape::Record(inner) | Shape::List(&Shape::Record(inner)) => misspellings(inner),
            Shape::Map(Shape::Record(inner)) => {
                misspellings(inner).into_iter().map(|(it, name)| (json!({"key": it}), name)).collect()
            }
            _ => Vec::new(),
        };
        found.extend(inner.into_iter().map(|(it, name)| (json!({field.name: it}), name)));
    }
    found
}

#[test]
fn every_misspelt_field_is_refused() {
    for kind in Kind::all() {
        for (mut body, name) in misspellings(kind.fields()) {
            body["Kind"] = kind.word().into();
            let error = Entry::from_value(&body).unwrap_err();
            assert!(error.to_string().contains(&format!("{name}x\"; did you mean")) || name.len() < 3, "{error}");
        }
    }
}

#[test]
fn stored_settings_that_cannot_work_break_no_chain() {
    let mut cluster = Cluster::default();
    cluster.store("proxy-defaults", r#"mesh_gateway { mode = "far" }"#);
    let odd = r#"name = "odd" protocol = "htp" max_inbound_connections = -1"#;
    let body = cluster.store("service-defaults", odd);
    let shown = cluster.read(ConfigQuery::Entry { kind: "service-defaults".into(), name: "odd".into() });
    assert!(shown.starts_with(body.trim_end_matches('}')) && shown.contains(r#""Protocol":"htp""#), "{shown}");
    assert!(warnings(&Entry::from_json(shown.as_bytes()).unwrap())[0].starts_with("service-defaults/odd: Protocol: "));

    cluster.put("service-resolver", r#"name = "front" redirect { service = "odd" }"#).unwrap();
    let inherited = json!({"OverrideProtocol": "htp", "OverrideMeshGateway": {"Mode": "far"}});
    let chain = cluster.chain("front", &ChainOverrides::from_config(&inherited));
    assert_eq!(chain.protocol, Protocol::Tcp);
    assert_eq!(chain.targets["odd.default.default.dc1"].mesh_gateway.mode, Some(GatewayMode::Direct));
    assert_refused(cluster.put("service-defaults", odd), "Protocol");
}

#[test]
fn stored_intentions_that_cannot_work_deny_and_block_no_edit() {
    let mut cluster = Cluster::default();
    cluster.put("proxy-defaults", HTTP).unwrap();
    let sources = r#"name = "db" sources = [{ name = "typo" action = "Allow" }, { name = "gone" action = "allow" },
        { name = "regex" permissions { action = "deny" http { path_regex = "(" } } }]"#;
    let before = stored(&cluster.store("service-intentions", sources));
    let exact = IntentionId::Exact { source: "gone".into(), destination: "db".into() };
    cluster.write(ConfigRequest::DeleteIntention(exact)).unwrap();
    let upsert = |mut intention: Value| {
        intention["DestinationName"] = "db".into();
        ConfigRequest::UpsertIntention(intention.to_string())
    };
    cluster.write(upsert(json!({"SourceName": "new", "Action": "deny"}))).unwrap();
    let after = stored(&cluster.read(ConfigQuery::Entry { kind: "service-intentions".into(), name: "db".into() }));
    assert_eq!([&after["Sources"][0], &after["Sources"][1]], [&before["Sources"][0], &before["Sources"][2]]);
    assert_eq!([cluster.verdict("typo", "db"), cluster.verdict("new", "db")], [Verdict::Deny, Verdict::Deny]);
    assert!(matches!(cluster.verdict("regex", "db"), Verdict::Unenforceable(_)));

    let copy = json!({"SourceName": "copy", "Permissions": before["Sources"][2]["Permissions"]});
    assert_refused(cluster.write(upsert(copy)), "PathRegex");
    let permission = |(at, action)| json!({"Action": action, "HTTP": {"PathExact": format!("/{at}")}});
    let alternating = ["allow", "deny"].repeat(13).into_iter().enumerate().map(permission);
    let deep = json!({"SourceName": "deep", "Permissions": Value::from_iter(alternating)});
    assert_refused(cluster.write(upsert(deep)), "more than 24 times");
}

#[test]
fn free_form_settings_are_read_in_any_spelling() {
    let limits = json!([{"MaxConnections": 1, "max_connections": "2", "max_pending_requests": -1}]);
    let check = json!({"interval": "2s", "MaxFailures": 3.0});
    let upstream = UpstreamConfig::from_config(&json!({"limits": limits, "passive_health_check": check}));
    let limits = upstream.limits.unwrap();
    assert_eq!([limits.max_connections, limits.max_pending_requests], [Some(2), None]);
    let check = upstream.passive_health_check.unwrap();
    assert_eq!((check.interval, check.max_failures), (Duration::from_secs(2), 3));
    let proxy = ProxyConfig::from_config(&json!({"protocol": "GRPC", "local_request_timeout_ms": 0, "bind_port": {}}));
    assert_eq!((proxy.protocol, proxy.local_request_timeout_ms, proxy.bind_port), (Some(Protocol::Grpc), Some(0), 0));
}

#[test]
fn a_denial_for_a_service_of_grpc_programs_is_named() {
    let mut cluster = Cluster::default();
    let deny = r#"name = "api" sources { name = "web" action = "deny" }"#;
    assert_eq!(cluster.put("service-intentions", deny), Ok(String::new()));
    cluster.put("service-defaults", r#"name = "api" protocol = "grpc""#).unwrap();
    assert!(cluster.put("service-intentions", deny).unwrap().contains("nothing enforces a denial"));
}
