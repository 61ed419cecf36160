//! The history as an operator uses it. The guide about deleted keys has its own test.

use serde_json::{Value, json};

use crate::running::Agent;

fn put(agent: &Agent, target: &str, body: &Value) -> Value {
    let answer = agent.ask("PUT", target, &body.to_string());
    assert!(answer.starts_with("HTTP/1.1 200") || answer.starts_with("HTTP/1.0 200"), "{answer}");
    quorate_json::from_str(answer.split_once("\r\n\r\n").unwrap().1).unwrap_or_default()
}

/// The events of a timeline, oldest first.
fn events(agent: &Agent, flags: &[&str]) -> Vec<Value> {
    let mut timeline: Value =
        quorate_json::from_str(&agent.tell(&[&["timeline", "-format=json"], flags].concat(), b"")).unwrap();
    timeline["Events"].as_array_mut().unwrap().drain(..).rev().collect()
}

fn texts(agent: &Agent, flags: &[&str]) -> Vec<String> {
    events(agent, flags).iter().map(|event| event["Text"].as_str().unwrap().to_owned()).collect()
}

fn last_index(agent: &Agent, kind: &str) -> String {
    events(agent, &["-kind", kind]).last().unwrap()["Index"].to_string()
}

fn register(agent: &Agent, status: &str, output: &str) {
    let check = json!({"CheckID": "up", "Name": "Up", "ServiceID": "web", "Status": status, "Output": output});
    put(
        agent,
        "/v1/catalog/register",
        &json!({"Node": "n", "Address": "10.0.0.1", "Service": {"Service": "web"}, "Check": check}),
    );
}

#[test]
fn a_flapping_check_is_one_line_with_its_last_failure() {
    let agent = Agent::start_in_memory(&[]);
    for status in ["passing", "critical", "passing"] {
        register(&agent, status, "");
    }
    let changed = |from, to| format!(r#"check "Up" of "web" on "n" changed from {from} to {to}"#);
    let start = [
        r#"instance "web" of "web" on "n" registered"#.to_owned(),
        changed("passing", "critical"),
        changed("critical", "passing"),
    ];
    assert_eq!(texts(&agent, &["-service=WEB", "-kind=service,health"]), start);
    for round in 0..10 {
        register(&agent, "critical", &format!("failure {round}\n\u{1b}[2J"));
        register(&agent, "passing", "fine");
    }
    let [line] = &events(&agent, &["-node=n", "-kind=health"])[..] else { panic!("it is not one line") };
    assert_eq!([&line["Count"], &line["From"], &line["To"]], [&json!(22), &json!("passing"), &json!("passing")]);
    let printed = agent.tell(&["timeline", "-service=web"], b"");
    assert!(printed.contains("(the last of 22 changes since ") && printed.ends_with("): failure 9\n"), "{printed}");
    assert_eq!(texts(&agent, &["-service=db"]), [""; 0]);
    assert_eq!(texts(&agent, &["-until=1h"]), [""; 0]);
}

#[test]
fn a_member_joins_fails_returns_and_leaves() {
    let agent = Agent::start_in_memory(&[]);
    for status in ["passing", "critical", "passing"] {
        let check = json!({"CheckID": "serfHealth", "Name": "Serf Health Status", "Status": status});
        put(&agent, "/v1/catalog/register", &json!({"Node": "n", "Address": "10.0.0.1", "Check": check}));
    }
    put(&agent, "/v1/catalog/deregister", &json!({"Node": "n"}));
    let expected = ["joined", "failed", "is alive again", "left"].map(|what| format!(r#"node "n" {what}"#));
    assert_eq!(texts(&agent, &["-node=n", "-kind=member"]), expected);
    assert_eq!(texts(&agent, &["-node=n", "-kind=health"]), [""; 0]);
}

#[test]
fn a_lost_lock_has_its_cause_and_an_undo_does_not_revive_it() {
    let agent = Agent::start_in_memory(&[]);
    register(&agent, "passing", "");
    let lock = |key: &str, session: Value| {
        let id = put(&agent, "/v1/session/create", &session)["ID"].as_str().unwrap().to_owned();
        assert_eq!(put(&agent, &format!("/v1/kv/{key}?acquire={id}"), &json!(1)), true);
        id
    };
    let cause = |key: &str| {
        texts(&agent, &["-kind=lock", "-prefix", key]).pop().unwrap().rsplit_once(": ").unwrap().1.to_owned()
    };
    let unchecked = json!({"Node": "n", "NodeChecks": []});
    lock("checked", json!({"Node": "n", "NodeChecks": ["up"]}));
    register(&agent, "critical", "");
    assert_eq!(cause("checked"), r#"check "up" turned critical"#);
    put(&agent, &format!("/v1/session/destroy/{}", lock("destroyed", unchecked.clone())), &Value::Null);
    assert_eq!(cause("destroyed"), "the session was destroyed");
    lock("deleted", unchecked);
    agent.tell(&["kv", "delete", "deleted"], b"");
    assert_eq!(cause("deleted"), "the key was deleted");

    let undone = agent.tell(&["kv", "undo", &last_index(&agent, "key")], b"");
    assert!(undone.contains("recreate  deleted  (without its lock)"), "{undone}");
    let details = agent.tell(&["kv", "get", "-detailed", "deleted"], b"");
    let words = Vec::from_iter(details.split_whitespace()).join(" ");
    assert!(words.contains("LockIndex 1 ") && words.ends_with("Session - Value 1"), "{details}");

    register(&agent, "passing", "");
    lock("orphaned", json!({"Node": "n", "NodeChecks": ["up"]}));
    put(&agent, "/v1/catalog/deregister", &json!({"Node": "n"}));
    assert_eq!(cause("orphaned"), "the node was removed");
    let (code, plan, _) = agent.outcome(&["kv", "undo", &last_index(&agent, "key")]);
    assert!(code == Some(1) && plan.contains("it only lost its lock"), "{plan}");
}

#[test]
fn intentions_come_back_with_their_ids() {
    let agent = Agent::start_in_memory(&[]);
    let intention = json!({"SourceName": "web", "DestinationName": "db", "Action": "deny"}).to_string();
    assert!(agent.ask("POST", "/v1/connect/intentions", &intention).contains("\"ID\""));
    let created = last_index(&agent, "config");
    let before = agent.tell(&["intention", "list"], b"");
    agent.tell(&["intention", "delete", "web", "db"], b"");
    let deleted = last_index(&agent, "config");

    assert!(agent.tell(&["intention", "history", "db"], b"").contains(r#"-             "Action": "deny","#));
    let read = |index| agent.outcome(&["config", "read", "-kind=service-intentions", "-name=DB", "-as-of", index]);
    assert!(read(&created).1.contains(r#""Action": "deny""#));
    assert!(read(&deleted).2.contains("it was deleted"));
    assert!(agent.outcome(&["kv", "undo", &deleted]).2.contains("use quorate config undo"));
    agent.tell(&["intention", "undo", &deleted], b"");
    assert_eq!(agent.tell(&["intention", "list"], b""), before);
    agent.tell(&["intention", "create", "api", "db"], b"");
    assert!(agent.outcome(&["config", "undo", &created]).1.contains("it has changed since"));
}

#[test]
fn an_undo_cannot_make_config_entries_invalid() {
    let agent = Agent::start_in_memory(&[]);
    put(&agent, "/v1/config", &json!({"Kind": "service-defaults", "Name": "web", "Protocol": "http"}));
    let created = last_index(&agent, "config");
    put(
        &agent,
        "/v1/config",
        &json!({"Kind": "service-router", "Name": "web", "Routes": [{"Destination": {"NumRetries": 1}}]}),
    );
    for flag in ["-dry-run", "-yes"] {
        let (code, _, errors) = agent.outcome(&["config", "undo", flag, &created]);
        assert!(code == Some(1) && errors.contains("does not permit advanced routing"), "{errors}");
    }
    assert!(agent.outcome(&["intention", "undo", &last_index(&agent, "config")]).2.contains("is not to intentions"));
}

#[test]
fn a_read_of_the_past_fails_where_the_history_has_a_gap() {
    let agent = Agent::start_in_memory(&[]);
    agent.tell(&["operator", "history", "set", "-exclude=vault/"], b"");
    for key in ["vault/root", "app/a"] {
        agent.tell(&["kv", "put", key, "1"], b"");
    }
    let written = last_index(&agent, "key");
    agent.tell(&["kv", "delete", "-all"], b"");
    assert_eq!(agent.tell(&["kv", "get", "-as-of", &written, "app/a"], b""), "1\n");
    let (code, found, errors) = agent.outcome(&["kv", "get", "-recurse", "-as-of", &written]);
    assert!((code, &*found) == (Some(2), "app/a:1\n") && errors.contains(r#"under "vault/""#), "{found} {errors}");
    let (code, plan, _) = agent.outcome(&["kv", "undo", &last_index(&agent, "key")]);
    assert!(code == Some(1) && plan.contains("1 key that the history lacks"), "{plan}");
    assert!(!texts(&agent, &[]).concat().contains("vault/root"));
}

#[test]
fn a_large_deletion_is_logged_and_one_that_the_history_has_lost_says_so() {
    let agent = Agent::start_in_memory(&[]);
    let keys = Value::from_iter(
        (0..200).map(|number| json!({"key": format!("many/{number}"), "value": "AAAA".repeat(1_500)})),
    );
    agent.tell(&["kv", "import", "-"], keys.to_string().as_bytes());
    agent.tell(&["kv", "delete", "-recurse", "many/"], b"");
    assert!(agent.log_up_to("one write changed or deleted many keys").contains("keys=200"));
    agent.tell(&["kv", "undo", &last_index(&agent, "key")], b"");
    agent.tell(&["operator", "history", "set", "-max-bytes=1048576"], b"");
    agent.tell(&["kv", "delete", "-recurse", "many/"], b"");
    let deleted = last_index(&agent, "key");
    agent.tell(&["kv", "undo", &deleted], b"");
    agent.tell(&["kv", "delete", "-recurse", "many/"], b"");
    assert!(agent.outcome(&["kv", "undo", &deleted]).2.contains("-snapshot=FILE \"many/\""));
    assert_eq!(texts(&agent, &["-kind=key"]).iter().filter(|text| text.ends_with("this can't be undone")).count(), 1);
}

#[test]
fn blocking_keys_blocks_their_history() {
    let agent = Agent::start_in_memory(&[r#"-hcl=http_config { block_endpoints = ["/v1/kv/secret"] }"#]);
    assert!(agent.ask("GET", "/v1/operator/history", "").contains("KeepValues"));
    for path in ["kv/secret", "as-of/secret?at=0s", "timeline"] {
        assert!(agent.ask("GET", &format!("/v1/history/{path}"), "").contains(" 403 "), "{path}");
    }
}

#[test]
fn an_empty_prefix_forgets_nothing() {
    let agent = Agent::start_in_memory(&[]);
    agent.tell(&["kv", "put", "a", "1"], b"");
    for words in [["set", "-exclude="], ["set", "-exclude=/"], ["purge", ""], ["purge", "/"]] {
        assert!(agent.outcome(&[&["operator", "history"], &words[..]].concat()).2.contains(" is empty"));
    }
    assert!(agent.tell(&["kv", "history", "-limit=1000", "a"], b"").contains("created"));
    agent.tell(&["operator", "history", "purge", "-all"], b"");
    assert_eq!(texts(&agent, &["-kind=key"]), ["history of all keys purged"]);
    assert_eq!(agent.tell(&["kv", "get", "-as-of", &last_index(&agent, "key"), "a"], b""), "1\n");
}

#[test]
fn a_blocked_route_hides_only_its_own_events() {
    let agent = Agent::start_in_memory(&[r#"-hcl=http_config { block_endpoints = ["/v1/health/state"] }"#]);
    register(&agent, "critical", "");
    agent.tell(&["kv", "put", "a", "1"], b"");
    assert_eq!(texts(&agent, &["-kind=key,health"]), [r#"key "a" created"#]);
    assert!(!texts(&agent, &[]).concat().contains("web"));
    assert!(agent.ask("GET", "/v1/history/timeline?kind=health", "").contains(" 403 "));
}

#[test]
fn long_names_shorten_a_page() {
    let agent = Agent::start_in_memory(&[]);
    for number in 0..12 {
        let key = format!("{number}{}", "k".repeat(300_000));
        put(&agent, "/v1/txn", &json!([{"KV": {"Verb": "set", "Key": key, "Value": ""}}]));
    }
    let page = events(&agent, &["-kind=key"]);
    assert_eq!(page.len(), 7);
    assert!(page.iter().all(|event| event["Text"].as_str().unwrap().len() < 300));
    assert_eq!(events(&agent, &["-kind=key", "-before", &page[0]["Index"].to_string()]).len(), 5);
}

#[test]
fn one_write_with_many_events_leaves_room_for_the_others() {
    let agent = Agent::start_in_memory(&[]);
    agent.tell(&["operator", "history", "set", "-max-bytes=1048576"], b"");
    register(&agent, "critical", "");
    let id = "c".repeat(100_000);
    let check = |status| json!({"Node": "m", "Address": "10.0.0.2", "Check": {"CheckID": id, "Status": status}});
    put(&agent, "/v1/catalog/register", &check("passing"));
    let session = put(&agent, "/v1/session/create", &json!({"Node": "m", "NodeChecks": [id]}))["ID"].take();
    for number in 0..120 {
        assert_eq!(put(&agent, &format!("/v1/kv/{number}?acquire={}", session.as_str().unwrap()), &json!(1)), true);
    }
    put(&agent, "/v1/catalog/register", &check("critical"));
    assert!((10..40).contains(&events(&agent, &["-kind=lock"]).len()));
    assert_eq!(texts(&agent, &["-kind=health", "-node=n"]).len(), 1);
}

#[test]
fn a_plan_names_what_an_undo_leaves_as_it_is() {
    let agent = Agent::start_in_memory(&[]);
    register(&agent, "passing", "");
    let session = put(&agent, "/v1/session/create", &json!({"Node": "n", "NodeChecks": [], "Behavior": "delete"}));
    put(&agent, &format!("/v1/kv/app/member?acquire={}", session["ID"].as_str().unwrap()), &json!(1));
    put(&agent, "/v1/kv/app/size", &json!(1));
    let steps = json!([
        {"KV": {"Verb": "delete-tree", "Key": "app/"}},
        {"Service": {"Verb": "delete", "Node": "n", "Service": {"ID": "web", "Service": "web"}}},
    ]);
    put(&agent, "/v1/txn", &steps);
    let plan = agent.tell(&["kv", "undo", "-partial", &last_index(&agent, "key")], b"");
    assert!(plan.contains("to go with its session") && plan.contains("also changed nodes, services"), "{plan}");
    assert_eq!(agent.tell(&["kv", "get", "-recurse", "app/"], b""), "app/size:1\n");
}

#[test]
fn a_checks_output_is_kept_without_tokens_and_can_be_forgotten() {
    const SECRET: &str = "s3/cr+et%41=";
    const UNKNOWN: &str = "11111111-0000-4000-8000-000000000000";
    let acl = format!(r#"-hcl=acl {{ enabled = true, tokens {{ initial_management = "{SECRET}" }} }}"#);
    let agent = Agent::start_in_memory(&[&acl]);
    let token = format!("-token={SECRET}");
    let output = || events(&agent, &[&token, "-node=n", "-kind=health"]).last().unwrap()["Output"].clone();
    agent.tell(&["acl", "token", "read", "-self", &token], b"");
    let long = "x".repeat(1_010);
    let cases = [
        (format!("anonymous may not, \"{SECRET}\" may"), "anonymous may not, \"<hidden>\" may".to_owned()),
        ("GET /s3%2Fcr%2Bet%2541%3D/up".to_owned(), "GET /<hidden>/up".to_owned()),
        (
            "GET /up?Token=a/b&x Bearer c.d failed".to_owned(),
            "GET /up?Token=<hidden>&x Bearer <hidden> failed".to_owned(),
        ),
        (format!("X-Consul-Token: {UNKNOWN}"), "X-Consul-Token: 11111111-<hidden>".to_owned()),
        // The limit on its length falls within the secret.
        (format!("{long}xxxxx {SECRET}"), format!("{long}xxxxx <hidden>")),
        (format!("{long} {UNKNOWN}"), format!("{long} 11111111-<hid")),
    ];
    for ((written, kept), status) in cases.iter().zip(["critical", "warning"].iter().cycle()) {
        register(&agent, status, written);
        assert_eq!(output(), **kept);
    }
    agent.tell(&["operator", "history", "set", "-keep-values=false", &token], b"");
    assert_eq!(output(), "");
    register(&agent, "critical", "password");
    assert_eq!(output(), "");
    agent.tell(&["operator", "history", "set", "-keep-values", &token], b"");
    put(&agent, "/v1/catalog/deregister", &json!({"Node": "n"}));
    assert_eq!(output(), "");
}

#[test]
fn an_excluded_prefix_may_begin_with_a_slash() {
    let agent = Agent::start_in_memory(&[]);
    let status = put(&agent, "/v1/operator/history", &json!({"Exclude": ["/vault/", "/"]}));
    assert_eq!(status["Excluded"], json!(["", "vault/"]));
    agent.tell(&["operator", "history", "set", "-include=/", "-include=/vault/", "-exclude=//odd"], b"");
    assert_eq!(put(&agent, "/v1/operator/history", &json!({}))["Excluded"], json!(["/odd"]));
}

#[test]
fn a_change_with_a_parameter_that_it_does_not_take_changes_nothing() {
    let agent = Agent::start_in_memory(&[]);
    put(&agent, "/v1/kv/a", &json!(1));
    let before = texts(&agent, &["-kind=key"]);
    let undo = format!("history/undo/{}", last_index(&agent, "key"));
    for (path, parameters) in [
        (&*undo, &["dryrun", "rehearsal", "path=b/", "partial=no"][..]),
        ("history/purge/", &["prefix=b/", "dry-run"]),
        ("operator/history", &["dry-run"]),
    ] {
        for parameter in parameters {
            let answer = agent.ask("PUT", &format!("/v1/{path}?{parameter}"), r#"{"Exclude": ["a"]}"#);
            assert!(answer.contains(" 400 ") && answer.contains(" parameter"), "{answer}");
        }
    }
    assert_eq!(texts(&agent, &["-kind=key"]), before);
    assert_eq!(agent.tell(&["kv", "get", "a"], b""), "1\n");
}
