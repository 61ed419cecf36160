//! Misspells every parameter and every field of every route. Each is refused by name, and no write goes through.
//! The same holds for a parameter of a write that has lost its value.

use quorate_http::{Declaration, ParameterKind};
use serde_json::{Value, json};

use crate::filled::{Filled, MANAGEMENT, NAME, ask, manage};

/// A name with one letter too many.
fn misspelt(name: &str) -> String {
    format!("{}q{}", &name[..1], &name[1..])
}

fn with(target: &str, parameter: &str) -> String {
    format!("{target}{}{parameter}", if target.contains('?') { '&' } else { '?' })
}

/// What writes have left behind, at the servers and at the agent.
fn contents(filled: &Filled) -> Vec<Value> {
    let lists = [
        "kv/?recurse",
        "session/list",
        "query",
        "acl/tokens",
        "acl/policies",
        "acl/roles",
        "acl/auth-methods",
        "connect/intentions",
        "config/service-defaults",
        "catalog/services",
        "agent/services",
        "agent/checks",
        "event/list",
    ];
    lists.map(|list| manage(&filled.agent, "GET", &format!("/v1/{list}"), Value::Null)).into()
}

#[test]
fn a_misspelt_parameter_is_refused() {
    let filled = Filled::start();
    let before = contents(&filled);
    for Declaration { method, pattern, takes, .. } in quorate_http::routes() {
        let Some(takes) = takes else { continue };
        let (target, body) = filled.request(method, pattern);
        let send =
            |parameter: &str| ask(&filled.agent, MANAGEMENT, method, &with(&target, parameter), &body.to_string());
        for name in takes.parameters().map(|parameter| parameter.name).chain(["token"]) {
            // A typo in a name of one or two letters looks like a cache buster.
            let typos = [Some(name.to_uppercase()), (name.len() > 2).then(|| misspelt(name))];
            for typo in typos.into_iter().flatten() {
                let expected = format!("Unknown query parameter \"{typo}\"; did you mean \"{name}\"?");
                assert_eq!(send(&format!("{typo}=1")), (400, expected), "{method} {target}");
            }
        }
        if method != "GET" {
            assert_eq!(send("unheard-of").0, 400, "{method} {target}");
        }
        if method != "GET" && !takes.body {
            assert_eq!(
                ask(&filled.agent, MANAGEMENT, method, &target, r#"{"DryRun":true}"#).0,
                400,
                "{method} {target}"
            );
        }
    }
    assert_eq!(contents(&filled), before);
}

#[test]
fn a_write_refuses_an_empty_parameter() {
    /// Go's client sends these texts even if they are empty.
    const MAY_BE_EMPTY: [&str; 2] = ["note", "reason"];
    let filled = Filled::start();
    let before = contents(&filled);
    let mut accepted = Vec::new();
    for Declaration { method, pattern, takes, .. } in quorate_http::routes().filter(|route| route.method != "GET") {
        let Some(takes) = takes else { continue };
        let (target, body) = filled.request(method, pattern);
        // A flag is on without a value.
        let with_values = takes.parameters().filter(|parameter| parameter.kind != ParameterKind::Flag);
        for name in with_values.map(|parameter| parameter.name).chain(["dc"]).filter(|it| !MAY_BE_EMPTY.contains(it)) {
            let answer = ask(&filled.agent, MANAGEMENT, method, &with(&target, &format!("{name}=")), &body.to_string());
            if answer != (400, format!("The query parameter \"{name}\" has no value; give it one, or leave it out")) {
                accepted.push(format!("{method} {target} {name}=: {answer:?}"));
            }
        }
    }
    assert!(accepted.is_empty(), "{}", accepted.join("\n"));
    assert_eq!(contents(&filled), before);
}

/// For each field of a schema, at any depth: its misspelt name, and a body that has it.
fn typos(document: &Value, schema: &Value, depth: usize) -> Vec<(String, Value)> {
    /// A sidecar has the fields of a service, without end.
    const DEPTH_MAX: usize = 12;
    let below = |schema| if depth < DEPTH_MAX { typos(document, schema, depth + 1) } else { Vec::new() };
    if let Some(reference) = schema["$ref"].as_str() {
        return below(document.pointer(&reference[1..]).unwrap());
    }
    let choices = schema["oneOf"].as_array().into_iter().chain(schema["anyOf"].as_array()).flatten();
    let mut found = Vec::from_iter(choices.flat_map(below));
    if schema["items"].is_object() {
        found.extend(below(&schema["items"]).into_iter().map(|(typo, item)| (typo, json!([item]))));
    }
    if schema["additionalProperties"].is_object() {
        let values = below(&schema["additionalProperties"]);
        found.extend(values.into_iter().map(|(typo, value)| (typo, json!({ NAME: value }))));
    }
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let own = (misspelt(name), json!({ misspelt(name): "1" }));
        let nested = below(field).into_iter().map(|(typo, value)| (typo, json!({ name: value })));
        for (typo, mut body) in nested.chain([own]) {
            // It decides which fields a config entry has.
            if let Some([kind]) = schema["properties"]["Kind"]["enum"].as_array().map(Vec::as_slice) {
                body["Kind"] = kind.clone();
            }
            found.push((typo, body));
        }
    }
    found
}

#[test]
fn a_misspelt_field_is_refused() {
    let filled = Filled::start();
    let before = contents(&filled);
    let document = quorate_json::value(include_bytes!("../../front/http/openapi.json")).unwrap();
    let mut count = 0;
    let mut accepted = Vec::new();
    for (path, operations) in document["paths"].as_object().unwrap() {
        // Only a server that migrates reads these bodies.
        if path.starts_with("/v1/operator/migration") {
            continue;
        }
        for (method, operation) in operations.as_object().unwrap() {
            let method = method.to_uppercase();
            let (mut target, _) = filled.request(&method, path.split('{').next().unwrap());
            target = target.replace("preview/zebra", "preview/builtin/service");
            target += path.rsplit_once('}').map_or("", |(_, rest)| rest);
            for (typo, mut body) in
                typos(&document, &operation["requestBody"]["content"]["application/json"]["schema"], 0)
            {
                // The leader reads the settings of an auth method, and its errors have the status 500, as in Consul.
                let is_for_leader = path.starts_with("/v1/acl/auth-method") && body["Config"].is_object();
                if is_for_leader {
                    body["Name"] = NAME.into();
                    body["Type"] = "oidc".into();
                }
                let (status, text) = ask(&filled.agent, MANAGEMENT, &method, &target, &body.to_string());
                if status != if is_for_leader { 500 } else { 400 } || !text.contains(&typo) {
                    accepted.push(format!("{method} {target} {body}: {status} {text}"));
                }
                count += 1;
            }
        }
    }
    assert!(accepted.is_empty(), "{}", accepted.join("\n"));
    assert!(count > 1_000, "only {count} fields were found");
    assert_eq!(contents(&filled), before);
}
