//! An update or a deletion changes only what its body names.

use std::process::Command;

use serde_json::{Value, json};

use crate::filled::{MANAGEMENT, ask, configuration, manage};
use crate::running::{Agent, QUORATE, Scratch};

fn closed_agent() -> Agent {
    Agent::start(&["-dev", &configuration("")])
}

#[track_caller]
fn assert_refused(agent: &Agent, target: &str, body: &Value, words: &str) {
    let (status, text) = ask(agent, MANAGEMENT, "PUT", target, &body.to_string());
    assert!((400..500).contains(&status) && text.contains(words), "{target} {body}: {status} {text}");
}

#[test]
fn an_update_does_not_erase_what_it_leaves_out() {
    let agent = &closed_agent();
    let create = |kind: &str, id: &str, body| {
        let created = manage(agent, "PUT", &format!("/v1/{kind}"), body);
        format!("/v1/{kind}/{}", created[id].as_str().unwrap())
    };
    let key = rcgen::KeyPair::generate().unwrap().public_key_pem();
    let config = json!({"JWTValidationPubKeys": [key], "ClaimMappings": {"team": "team"}});
    let method = json!({"Name": "m", "Type": "jwt", "Config": config});
    let rule = json!({"AuthMethod": "m", "BindType": "policy", "BindName": "global-management"});
    let policies = json!([{"Name": "global-management"}]);
    for (kind, id, rest, field, value, empty) in [
        ("acl/policy", "ID", json!({"Name": "p"}), "Rules", json!(r#"operator = "deny""#), json!("")),
        ("acl/policy", "ID", json!({"Name": "q"}), "Datacenters", json!(["dc2"]), json!([])),
        ("acl/token", "AccessorID", json!({"Description": "t"}), "Policies", policies.clone(), json!([])),
        ("acl/role", "ID", json!({"Name": "r"}), "Policies", policies, json!([])),
        ("acl/auth-method", "Name", method, "MaxTokenTTL", json!("1h"), json!("0s")),
        ("acl/binding-rule", "ID", rule, "Selector", json!("value.team == ops"), json!("")),
    ] {
        let with = |field: &str, value: &Value| {
            let mut body = rest.clone();
            body[field] = value.clone();
            body
        };
        let target = create(kind, id, with(field, &value));
        let stored = || manage(agent, "GET", &target, Value::Null)[field].clone();
        let before = stored();
        for mut silent in [rest.clone(), with(field, &Value::Null)] {
            silent["Description"] = "changed".into();
            assert_refused(agent, &target, &silent, &format!("would erase {field}"));
            assert_eq!(stored(), before, "{kind}");
        }
        // Go's client leaves out what is empty, but always sends the index.
        for explicit in [with(field, &empty), with("ModifyIndex", &json!(0))] {
            manage(agent, "PUT", &target, with(field, &value));
            manage(agent, "PUT", &target, explicit);
            assert_ne!(stored(), before, "{kind}");
        }
        // Without any other change, silence revokes, but it never allows more.
        manage(agent, "PUT", &target, with(field, &value));
        let (status, text) = ask(agent, MANAGEMENT, "PUT", &target, &rest.to_string());
        assert_eq!(
            (status, stored() == before),
            if field == "Policies" { (200, false) } else { (400, true) },
            "{text}"
        );
    }

    let target = "/v1/operator/autopilot/configuration";
    manage(agent, "PUT", target, json!({"CleanupDeadServers": false, "MinQuorum": 3}));
    assert_refused(agent, target, &json!({"MaxTrailingLogs": 500}), "would erase CleanupDeadServers, MinQuorum.");
}

#[test]
fn a_change_of_the_catalog_hits_only_what_it_names() {
    let agent = &closed_agent();
    let node = json!({
        "Node": "n", "Address": "192.0.2.1", "Service": {"Service": "web"},
        "Check": {"CheckID": "c", "ServiceID": "web", "Status": "passing", "Definition": {"IntervalDuration": "5s"}},
    });
    manage(agent, "PUT", "/v1/catalog/register", node);
    let passing = || manage(agent, "GET", "/v1/health/service/web?passing", Value::Null);
    let before = passing();
    assert_eq!(before[0]["Checks"][0]["Definition"]["Interval"], "5s");
    let step = |kind: &str, entry| {
        let mut step = json!({"Verb": "delete", kind: entry});
        if kind == "Service" {
            step["Node"] = "n".into();
        }
        json!([{kind: step}])
    };
    let by_name = json!({"Node": "n", "SkipNodeUpdate": true, "Check": {"CheckID": "d", "ServiceName": "db"}});
    for (route, body, words) in [
        ("catalog/deregister", json!({"Node": "n", "ServiceID": ""}), "to remove the whole node"),
        ("catalog/register", by_name, "needs the ServiceID"),
        ("txn", step("Node", json!({"Node": "n", "ModifyIndex": 1})), "index is stale"),
        ("txn", step("Service", json!({"ID": "web", "Service": "web", "ModifyIndex": 1})), "index is stale"),
        ("txn", step("Check", json!({"Node": "n", "CheckID": "c", "ModifyIndex": 1})), "index is stale"),
        ("connect/intentions/exact?source=a&destination=b", json!({"SourceName": "z", "Action": "deny"}), "not match"),
    ] {
        assert_refused(agent, &format!("/v1/{route}"), &body, words);
        assert_eq!(passing(), before, "{body}");
    }
    manage(agent, "PUT", "/v1/txn", step("Service", before[0]["Service"].clone()));
    assert_eq!(passing(), json!([]));
}

#[test]
fn a_token_that_is_typed_comes_before_the_environments() {
    let agent = closed_agent();
    let scratch = Scratch::new("typed-token");
    let mut put = Command::new(QUORATE);
    put.args(["kv", "put", "-token=anonymous", "a", "b"]).env("CONSUL_HTTP_ADDR", agent.address());
    let output = put.env("CONSUL_HTTP_TOKEN_FILE", scratch.file("token", MANAGEMENT)).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("403"), "{output:?}");
}
