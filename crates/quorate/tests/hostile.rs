//! No request ends the real binary.

use quorate_json::RESERVED_KEY;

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
    ("POST /v1/discovery-chain/a", r#"{"OverrideProtocol":@}"#),
    ("PUT /v1/connect/ca/configuration", r#"{"Provider":"consul","Config":{"x":@}}"#),
    ("PUT /v1/catalog/register", r#"{"Node":"n","Address":"a","Service":{"Service":"s","Connect":{"PeerMeta":@}}}"#),
    ("PUT /v1/catalog/register", r#"{"Node":"n","Address":"a","Service":{"Service":"s","Proxy":{"Config":{"x":@}}}}"#),
    ("PUT /v1/catalog/register", r#"{"Node":"n","Address":"a","Service":{"Service":"s","Proxy":{"Config":@}}}"#),
    ("PUT /v1/catalog/register", r#"{"Node":"n","Address":"a","Service":{"Service":"s","AI":@}}"#),
    ("PUT /v1/agent/service/register", r#"{"Name":"s","Proxy":{"EnvoyExtensions":[{"Arguments":@}]}}"#),
    ("PUT /v1/agent/service/register", r#"{"Name":"s","Connect":{"SidecarService":{"Proxy":{"Config":{"x":@}}}}}"#),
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
    let mut archive = Vec::new();
    std::io::copy(&mut agent.send("GET", "/v1/snapshot", ""), &mut archive).unwrap();
    assert!(archive.starts_with(b"HTTP/1.1 200 "));
    assert!(agent.ask("GET", "/v1/catalog/service/s", "").trim_end().ends_with("[]"));
}
