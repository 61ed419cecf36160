//! No request ends the real binary.

use quorate_json::RESERVED_KEY;
use serde_json::{Map, Value, json};

use crate::running::Agent;

/// An object that overflows the stack of a reader which parses the string under the reserved key. The key comes second,
/// and first once the keys are sorted.
fn layered() -> String {
    let quoted = |text: &str| format!("\"{}\"", text.replace('\\', "\\u005c").replace('"', "\\u0022"));
    let mut text = "0".to_owned();
    for _ in 0..70 {
        text = format!(r#"{}{{"{RESERVED_KEY}":{}}}{}"#, "[".repeat(120), quoted(&text), "]".repeat(120));
    }
    format!(r#"{{"a":1,"{RESERVED_KEY}":{}}}"#, quoted(&text))
}

/// Routes with free-form JSON, and bodies in which `@` stands for it.
const FREE_FORM: &[(&str, &str)] = &[
    ("PUT /v1/config", r#"{"Kind":"proxy-defaults","Name":"global","Config":{"x":@}}"#),
    ("PUT /v1/connect/intentions/exact?source=a&destination=b", r#"{"Action":"allow","Meta":@}"#),
    ("POST /v1/connect/intentions", r#"{"SourceName":"a","DestinationName":"b","Action":"allow","Meta":@}"#),
    ("PUT /v1/connect/ca/configuration", r#"{"Provider":"consul","Config":{"x":@}}"#),
    ("PUT /v1/catalog/register", r#"{"Node":"n","Address":"a","Service":{"Service":"s","Connect":{"PeerMeta":@}}}"#),
    ("PUT /v1/catalog/register", r#"{"Node":"n","Address":"a","Service":{"Service":"s","Proxy":{"Config":{"x":@}}}}"#),
    ("PUT /v1/catalog/register", r#"{"Node":"n","Address":"a","Service":{"Service":"s","Proxy":{"Config":@}}}"#),
    ("PUT /v1/catalog/register", r#"{"Node":"n","Address":"a","Service":{"Service":"s","AI":@}}"#),
    ("PUT /v1/agent/service/register", r#"{"Name":"s","Proxy":{"EnvoyExtensions":[{"Arguments":@}]}}"#),
    ("PUT /v1/agent/service/register", r#"{"Name":"s","Connect":{"SidecarService":{"Proxy":{"Config":{"x":@}}}}}"#),
    ("PUT /v1/agent/service/register", r#"{"Name":"s","AI":@}"#),
    ("PUT /v1/txn", r#"[{"Service":{"Verb":"set","Node":"n","Service":{"Service":"s","AI":@}}}]"#),
];

#[test]
fn json_inside_strings_does_not_overflow_the_stack() {
    let agent = Agent::start_in_memory(&[]);
    let second = layered();
    let first = second.replacen(r#""a":1,"#, "", 1);
    agent.ask("PUT", "/v1/catalog/register", r#"{"Node":"n","Address":"a"}"#);
    for (route, body) in FREE_FORM {
        let (method, target) = route.split_once(' ').unwrap();
        for object in [&first, &second] {
            let answer = agent.ask(method, target, &body.replace('@', object));
            assert!(answer.contains("is reserved"), "{route} {body}: {answer:.300}");
        }
    }
    let typed = json!({"Name": "s", "TaggedAddresses": {RESERVED_KEY: {"Port": 1}}});
    assert!(agent.ask("PUT", "/v1/agent/service/register", &typed.to_string()).contains("is reserved"));
    let mut archive = Vec::new();
    std::io::copy(&mut agent.send("GET", "/v1/snapshot", ""), &mut archive).unwrap();
    assert!(archive.starts_with(b"HTTP/1.1 200 "));
    assert!(agent.ask("GET", "/v1/catalog/service/s", "").trim_end().ends_with("[]"));
}

#[test]
fn what_is_repeated_for_each_header_or_check_is_limited() {
    let agent = Agent::start_in_memory(&[]);
    let check = |header: Value| json!({"Name": "c", "HTTP": "http://127.0.0.1:1/", "Interval": "1s", "Header": header});
    let many: Map<_, _> = (0..25_000).map(|number| (format!("h{number}"), json!([""]))).collect();
    let long = "x".repeat(100_000);
    let service = json!({"Service": long});
    for (route, body) in [
        ("agent/check/register", check(many.into())),
        ("agent/check/register", check(json!({&long: vec![""; 100]}))),
        ("agent/service/register", json!({"Name": "s", "ID": long})),
        ("agent/service/register", json!({"Name": long})),
        ("catalog/register", json!({"Node": "n", "Address": "a", "Service": service})),
        ("catalog/register", json!({"Node": long, "Address": "a"})),
        ("txn", json!([{"Service": {"Verb": "set", "Node": "n", "Service": service}}])),
    ] {
        let answer = agent.ask("PUT", &format!("/v1/{route}"), &body.to_string());
        assert!(!answer.starts_with("HTTP/1.1 200") && answer.contains("the limit"), "{route}: {answer:.300}");
    }
}

#[test]
fn wide_and_deep_values_can_be_shown() {
    let agent = Agent::start_in_memory(&[]);
    let deep = (0..100).fold(json!(vec![0; 10_000]), |inner, _| json!([inner]));
    let service = json!({"Service": "s", "Proxy": {"Config": {"deep": deep}}});
    let body = json!({"Node": "n", "Address": "x".repeat(65_535), "Service": service});
    assert!(agent.ask("PUT", "/v1/catalog/register", &body.to_string()).starts_with("HTTP/1.1 200"));
    assert!(agent.tell(&["catalog", "nodes"], b"").contains("xxxx"));
    let answer = agent.ask("GET", "/v1/catalog/service/s?pretty", "");
    let text = answer.split_once("\r\n\r\n").unwrap().1;
    assert!(text.len() < 200_000, "{}", text.len());
    assert_eq!(quorate_json::value(text).unwrap()[0]["ServiceProxy"]["Config"]["deep"], deep);
}
