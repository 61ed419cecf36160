//! Undo keeps its promise: in any order of mistakes, at any size, and for ACLs too.

use serde_json::{Value, json};

use crate::filled::{MANAGEMENT, ask, configuration, manage};
use crate::running::Agent;

fn start() -> Agent {
    Agent::start_in_memory(&[&configuration("")])
}

fn last(agent: &Agent, kind: &str) -> Value {
    manage(agent, "GET", &format!("/v1/history/timeline?kind={kind}"), Value::Null)["Events"][0].clone()
}

fn last_index(agent: &Agent, kind: &str) -> String {
    last(agent, kind)["Index"].to_string()
}

/// Returns the index of the write.
fn put(agent: &Agent, key: &str, value: &str) -> String {
    assert_eq!(ask(agent, MANAGEMENT, "PUT", &format!("/v1/kv/{key}"), value).0, 200);
    manage(agent, "GET", &format!("/v1/kv/{key}"), Value::Null)[0]["ModifyIndex"].to_string()
}

/// Whether a command of two words succeeds, and all that it prints.
fn run(agent: &Agent, line: &str) -> (bool, String) {
    let mut words = Vec::from_iter(line.split(' '));
    words.splice(2..2, ["-token", MANAGEMENT]);
    let (code, output, errors) = agent.outcome(&words);
    (code == Some(0), output + &errors)
}

fn must(agent: &Agent, line: &str) -> String {
    let (has_succeeded, printed) = run(agent, line);
    assert!(has_succeeded, "{line}: {printed}");
    printed
}

fn dump(agent: &Agent) -> String {
    must(agent, "kv get -recurse a").replace('\n', " ")
}

fn count(agent: &Agent, prefix: &str) -> usize {
    must(agent, &format!("kv get -keys -separator= {prefix}")).lines().count()
}

#[test]
fn mistakes_are_undone_newest_first() {
    let agent = start();
    let [_, bad, worse] = ["good", "bad", "worse"].map(|value| put(&agent, "a", value));
    assert!(run(&agent, &format!("kv undo {bad}")).1.contains("it has changed since"));
    must(&agent, &format!("kv undo {worse}"));
    assert!(run(&agent, &format!("kv undo {worse}")).1.contains("already taken back"));
    must(&agent, &format!("kv undo {bad}"));
    assert_eq!(dump(&agent), "a:good ");

    let [_, bad, worse] = ["tcp", "http", "grpc"].map(|protocol| {
        manage(&agent, "PUT", "/v1/config", json!({"Kind": "service-defaults", "Name": "web", "Protocol": protocol}));
        last_index(&agent, "config")
    });
    must(&agent, &format!("config undo {worse}"));
    must(&agent, &format!("config undo {bad}"));
    assert_eq!(manage(&agent, "GET", "/v1/config/service-defaults/web", Value::Null)["Protocol"], "tcp");
}

#[test]
fn a_prefix_goes_back_in_one_write() {
    let agent = start();
    let [.., then] = ["a/changed", "a/deleted", "a/same", "ab"].map(|key| put(&agent, key, "old"));
    for key in ["a/changed", "a/changed", "a/new", "ab"] {
        put(&agent, key, &format!("new{}", last_index(&agent, "key")));
    }
    must(&agent, "kv delete a/deleted");
    let before = dump(&agent);
    assert!(must(&agent, &format!("kv revert -dry-run -as-of={then} a/")).contains("delete    a/new"));
    assert_eq!(dump(&agent), before);
    assert!(must(&agent, &format!("kv revert -as-of={then} a/")).ends_with("Put back 3 keys\n"));
    assert!(dump(&agent).starts_with("a/changed:old a/deleted:old a/same:old ab:new"));
    assert!(must(&agent, &format!("kv revert -as-of={then} a/")).starts_with("Nothing to do"));
    must(&agent, &format!("kv undo {}", last_index(&agent, "key")));
    assert_eq!(dump(&agent), before);
}

#[test]
fn a_moved_folder_is_one_change_and_its_undo_spares_the_only_copy() {
    let agent = start();
    let keys = Value::from_iter((0..300).map(|n| json!({"key": format!("old/{n}"), "value": format!("{n:04}")})));
    agent.tell(&["kv", "import", "-token", MANAGEMENT, "-"], keys.to_string().as_bytes());
    let seen = last_index(&agent, "key");
    let change = |request: &str| ask(&agent, MANAGEMENT, "PUT", &format!("/v1/folder/{request}"), "");
    put(&agent, "taken/7", "");
    assert_eq!(change("move?prefix=old/&to=taken/"), (409, r#""taken/7" already exists"#.to_owned()));
    assert_eq!([change("move?prefix=old/&to=new/&seen=2").0, change("delete?prefix=old/&seen=2").0], [409; 2]);
    assert_eq!(change(&format!("move?prefix=old/&to=new/&seen={seen}")).0, 200);
    assert_eq!(last(&agent, "key")["Text"], "600 keys: 300 deleted, 300 created");
    let moved = last_index(&agent, "key");

    assert!(!run(&agent, &format!("kv undo -partial -prefix=new/ {moved}")).0);
    put(&agent, "old/7", "unrelated");
    assert!(must(&agent, &format!("kv undo -partial {moved}")).contains("it may be the only copy"));
    assert_eq!((count(&agent, "old/"), must(&agent, "kv get -keys new/")), (300, "new/7\n".to_owned()));
    assert_eq!(change("delete?prefix=old/").0, 200);
    assert_eq!(last(&agent, "key")["Text"], r#"300 keys under "old/" deleted"#);
}

#[test]
fn a_deletion_that_is_larger_than_the_history_is_undone_in_parts() {
    let agent = start();
    manage(&agent, "PUT", "/v1/operator/history", json!({"MaxBytes": 1 << 20}));
    let value = "x".repeat(300_000);
    let [.., before] = ["a/1/1", "a/1/2", "a/1/3", "a/2/1"].map(|key| put(&agent, key, &value));
    must(&agent, "kv delete -recurse a/");
    assert_eq!(last(&agent, "key")["Text"], r#"4 keys under "a/" changed or deleted"#);
    let deleted = last_index(&agent, "key");
    must(&agent, &format!("kv revert -as-of={before} a/1/1"));
    must(&agent, &format!("kv undo -prefix=a/1/ {deleted}"));
    // These push everything else out of the history.
    for key in ["b", "c", "d"] {
        put(&agent, key, &value);
        put(&agent, key, "");
    }
    assert!(must(&agent, &format!("kv undo {deleted}")).ends_with("to 1 key\n"));
    assert_eq!(count(&agent, "a/"), 4);
}

#[test]
fn acl_entries_come_back_with_their_links_and_secrets() {
    let agent = start();
    let rules =
        |prefix: &str| json!({"Name": "app", "Rules": format!(r#"key_prefix "{prefix}" {{ policy = "write" }}"#)});
    let policy = manage(&agent, "PUT", "/v1/acl/policy", rules("a"));
    let policy = format!("/v1/acl/policy/{}", policy["ID"].as_str().unwrap());
    let policy_created = last_index(&agent, "acl");
    let role = manage(&agent, "PUT", "/v1/acl/role", json!({"Name": "apps", "Policies": [{"Name": "app"}]}));
    let token = manage(&agent, "PUT", "/v1/acl/token", json!({"Description": "deploy", "Roles": [{"Name": "apps"}]}));
    let token_created = last_index(&agent, "acl");
    let secret = token["SecretID"].as_str().unwrap();
    let may_write = || ask(&agent, secret, "PUT", "/v1/kv/a", "").0 == 200;
    let undo = |index: &str| must(&agent, &format!("acl undo {index}"));

    let [bad, worse] = ["b", "c"].map(|prefix| {
        manage(&agent, "PUT", &policy, rules(prefix));
        last_index(&agent, "acl")
    });
    assert!(run(&agent, &format!("kv undo {worse}")).1.contains("use quorate acl undo"));
    assert_eq!(ask(&agent, secret, "PUT", &format!("/v1/history/undo/{worse}"), "").0, 403);
    undo(&worse);
    assert!(!may_write());
    undo(&bad);
    assert!(may_write());

    let [role, token] = [("role", &role["ID"]), ("token", &token["AccessorID"])]
        .map(|(kind, id)| format!("/v1/acl/{kind}/{}", id.as_str().unwrap()));
    for entry in [&policy, &role, &token] {
        manage(&agent, "DELETE", entry, Value::Null);
        assert!(!may_write(), "{entry}");
        let shown = last(&agent, "acl").to_string() + &undo(&last_index(&agent, "acl"));
        assert!(may_write() && !shown.contains(secret), "{entry}: {shown}");
    }
    for (first, second) in [(&policy, &role), (&role, &token)] {
        for order in [[1, 0], [0, 1]] {
            let deletions = [first, second].map(|entry| {
                manage(&agent, "DELETE", entry, Value::Null);
                last_index(&agent, "acl")
            });
            order.iter().for_each(|position: &usize| drop(undo(&deletions[*position])));
            assert!(may_write(), "{first} and {second} in the order {order:?}");
        }
    }
    assert!(run(&agent, &format!("acl undo {policy_created}")).1.contains("link to it by now"));
    manage(&agent, "DELETE", &token, Value::Null);
    assert!(run(&agent, &format!("acl undo {token_created}")).1.contains("it has changed since"));
}

#[test]
fn who_is_the_tokens_description_for_those_who_may_read_it() {
    let agent = start();
    manage(&agent, "PUT", "/v1/acl/policy", json!({"Name": "app", "Rules": r#"key_prefix "" { policy = "write" }"#}));
    let [author, other] = ["deploy job", "other"].map(|description| {
        manage(&agent, "PUT", "/v1/acl/token", json!({"Description": description, "Policies": [{"Name": "app"}]}))
    });
    let secret = |token: &Value| token["SecretID"].as_str().unwrap().to_owned();
    ask(&agent, &secret(&author), "PUT", "/v1/kv/a", "");
    let seen_by = |token: &str| agent.tell(&["timeline", "-kind=key", "-token", token], b"").contains("deploy job");
    assert_eq!([&*secret(&author), MANAGEMENT, &secret(&other)].map(seen_by), [true, true, false]);
    manage(&agent, "DELETE", &format!("/v1/acl/token/{}", author["AccessorID"].as_str().unwrap()), Value::Null);
    assert!(must(&agent, "kv history a").contains(r#"by "deploy job" (token "#));
    assert!(must(&agent, &format!("kv undo -dry-run {}", last_index(&agent, "key"))).contains("deploy job"));
}
