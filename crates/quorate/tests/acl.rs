//! A closed agent: each route holds to the right that it states, secrets stay where they belong, and tokens outlast a
//! restart.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use crate::filled::{Filled, MANAGEMENT, NAME, ask, configuration, manage};
use crate::running::{Agent, RUNNING, Scratch, TIMEOUT, free_port, lines_up_to, wait_until};
use quorate_http::{Declaration, Needs};
use quorate_protocol::{Access, Resource};
use serde_json::{Value, json};

/// The secret of a new token with these rules.
fn token(agent: &Agent, name: &str, rules: &str) -> String {
    manage(agent, "PUT", "/v1/acl/policy", json!({ "Name": name, "Rules": rules }));
    let token = manage(agent, "PUT", "/v1/acl/token", json!({ "Policies": [{ "Name": name }] }));
    token["SecretID"].as_str().unwrap().to_owned()
}

/// Rules that allow everything but this. Whoever may write ACLs sees all queries, so that is never allowed.
fn all_but(missing: Resource, access: Access) -> String {
    let rule = |resource: Resource| {
        let level = match (resource == missing, access) {
            (true, Access::Write) => "read",
            (true, _) => "deny",
            (false, _) if resource == Resource::Acl => "read",
            (false, _) => "write",
        };
        match resource.has_names() {
            true if resource == Resource::Service && missing == Resource::Intention => {
                let intentions = if access == Access::Write { "read" } else { "deny" };
                format!("service_prefix \"\" {{ policy = \"{level}\" intentions = \"{intentions}\" }}\n")
            }
            true => format!("{}_prefix \"\" {{ policy = \"{level}\" }}\n", resource.word()),
            false => format!("{} = \"{level}\"\n", resource.word()),
        }
    };
    Resource::ALL.into_iter().filter(|resource| *resource != Resource::Intention).map(rule).collect()
}

/// How often an answer repeats the name that was asked for.
fn echoes(pattern: &str) -> usize {
    usize::from(matches!(pattern, "/v1/query/*/execute" | "/v1/explain/dns/"))
}

#[test]
fn each_route_holds_to_the_right_that_it_states() {
    let filled = Filled::start();
    let agent = &filled.agent;
    let nobody = token(agent, "nothing", "");
    for (number, Declaration { method, pattern, needs, .. }) in quorate_http::routes().enumerate() {
        let (target, body) = filled.request(method, pattern);
        let send = |token: &str| ask(agent, token, method, &target, &body.to_string());
        let without = |resource, access| send(&token(agent, &number.to_string(), &all_but(resource, access)));
        match needs {
            Needs::To(resource, access) | Needs::Own(resource, access) | Needs::Cluster(resource, access) => {
                let (status, text) = without(resource, access);
                // A transaction reports its steps. The name of a query is not given away.
                assert_eq!(status, if pattern == "/v1/txn" { 409 } else { 403 }, "{method} {target}: {text}");
                let right = format!("lacks permission '{}:{}'", resource.word(), access.word());
                let is_reading_query = (resource, access) == (Resource::Query, Access::Read);
                assert!(text.contains(&right) || is_reading_query, "{method} {target}: {text}");
            }
            Needs::Sees(resource) => {
                let all = send(MANAGEMENT);
                let screened = without(resource, Access::Read);
                let shown = |(_, text): &(u16, String)| text.matches(NAME).count() > echoes(pattern);
                assert!(shown(&all) && !shown(&screened), "{method} {target}: {all:?} {screened:?}");
            }
            Needs::Nothing if method == "GET" && pattern != "/v1/acl/token/self" => {
                let all = send(MANAGEMENT);
                let none = send(&nobody);
                assert_eq!(all, none, "{method} {target}");
            }
            Needs::Nothing => {}
        }
    }
    assert_eq!(manage(agent, "GET", &format!("/v1/kv/{NAME}?raw"), Value::Null), NAME, "nothing was changed");
}

#[test]
fn a_client_agent_with_laxer_acls_opens_nothing() {
    let port = free_port();
    let filled = Filled::start_with(&[&format!("-serf-lan-port={port}")]);
    let scratch = Scratch::new("acl-lax-client");
    // Without an `acl` block, and with one that allows by default.
    for (name, acl) in [("plain", "-hcl=server = false"), ("lax", "-hcl=acl { enabled = true }")] {
        let node = format!("-node={name}");
        let data = format!("-data-dir={}", scratch.path(name));
        let client = Agent::start(&["-bind=127.0.0.1", &node, &data, &format!("-retry-join=127.0.0.1:{port}"), acl]);
        let configuration = |token| ask(&client, token, "GET", "/v1/operator/raft/configuration", "").0;
        wait_until("it has found the server", || configuration(MANAGEMENT) == 200);
        wait_until("it follows its policy", || ask(&client, "", "GET", "/v1/agent/self", "").0 == 403);
        manage(&client, "PUT", "/v1/agent/service/register", Filled::service());
        for Declaration { method, pattern, needs, .. } in quorate_http::routes() {
            let is_about_acls = pattern.starts_with("/v1/acl/");
            if needs == Needs::Nothing {
                continue;
            }
            let (target, body) = filled.request(method, pattern);
            let (status, text) = ask(&client, "", method, &target, &body.to_string());
            let is_closed = match needs {
                Needs::Sees(_) => text.matches(NAME).count() <= echoes(pattern),
                _ if pattern == "/v1/txn" => status == 409,
                // The agent finds what is wrong with some requests before it asks a server.
                _ => status == 403 || is_about_acls && status == 400,
            };
            assert!(is_closed, "{name}: {method} {target}: {status} {text}");
        }
    }
    assert_eq!(manage(&filled.agent, "GET", &format!("/v1/kv/{NAME}?raw"), Value::Null), NAME, "nothing was changed");
}

#[test]
fn an_instance_fails_and_recovers_even_if_its_token_was_deleted() {
    let agent = Agent::start_in_memory(&[&configuration(""), "-node=host"]);
    let of_node = token(&agent, "node", r#"node "host" { policy = "write" } service_prefix "" { policy = "read" }"#);
    manage(&agent, "PUT", "/v1/agent/token/agent", json!({ "Token": of_node }));
    let owner = token(&agent, "web", r#"service "web" { policy = "write" }"#);
    let service = json!({ "Name": "web", "Check": { "CheckID": "ttl", "TTL": "1h", "Status": "passing" } });
    assert_eq!(ask(&agent, &owner, "PUT", "/v1/agent/service/register", &service.to_string()).0, 200);
    let status = || manage(&agent, "GET", "/v1/health/checks/web", Value::Null)[0]["Status"].clone();
    wait_until("it is in the catalog", || status() == "passing");
    let own: Value = quorate_json::from_str(&ask(&agent, &owner, "GET", "/v1/acl/token/self", "").1).unwrap();
    manage(&agent, "DELETE", &format!("/v1/acl/token/{}", own["AccessorID"].as_str().unwrap()), Value::Null);

    manage(&agent, "PUT", "/v1/agent/check/warn/ttl", Value::Null);
    wait_until("the catalog has the warning", || status() == "warning");
    manage(&agent, "PUT", "/v1/agent/check/fail/ttl", Value::Null);
    wait_until("the catalog has the failure", || status() == "critical");
    manage(&agent, "PUT", "/v1/agent/check/pass/ttl", Value::Null);
    wait_until("the catalog has the recovery", || status() == "passing");
    // The node's token can't give it a further check.
    for (id, status) in [("new", "passing"), ("new", "critical")] {
        let check = json!({ "CheckID": id, "Name": id, "ServiceID": "web", "Status": status });
        let body = json!({ "Node": "host", "SkipNodeUpdate": true, "Check": check });
        assert_eq!(ask(&agent, &of_node, "PUT", "/v1/catalog/register", &body.to_string()).0, 403, "{id} {status}");
    }

    manage(&agent, "PUT", "/v1/agent/service/deregister/web", Value::Null);
    wait_until("it has left the catalog", || {
        manage(&agent, "GET", "/v1/catalog/service/web", Value::Null) == json!([])
    });
}

/// Most clients drop an answer whose index they have seen.
#[test]
fn a_blocking_query_gets_a_new_index_with_a_new_permission() {
    let port = free_port();
    let server = Agent::start_in_memory(&[&configuration(""), &format!("-serf-lan-port={port}")]);
    let scratch = Scratch::new("acl-granted");
    let data = format!("-data-dir={}", scratch.path("client"));
    let client = Agent::start(&["-bind=127.0.0.1", "-node=client", &data, &format!("-retry-join=127.0.0.1:{port}")]);
    // A client agent follows a long list in a different way.
    for number in (0..10).chain([100, 200, 300]) {
        manage(&server, "PUT", &format!("/v1/kv/app/{number:03}"), json!(1));
    }
    wait_until("it has found the server", || ask(&client, MANAGEMENT, "GET", "/v1/kv/app/000", "").0 == 200);
    let members = || ask(&client, MANAGEMENT, "GET", "/v1/agent/members", "").1;
    wait_until("it knows the cluster's format", || members().contains("format_finalized"));
    for (name, agent) in [("server", &server), ("client", &client)] {
        let secret = token(&server, name, "");
        let policy = manage(&server, "GET", &format!("/v1/acl/policy/name/{name}"), Value::Null);
        let target = |index: u64, wait| format!("/v1/kv/app/?recurse&token={secret}&index={index}&wait={wait}");
        let index_of = |answer: &str| {
            let mut headers = answer.lines().filter_map(|line| line.split_once(": "));
            headers.find(|(name, _)| name.eq_ignore_ascii_case("X-Consul-Index")).expect(answer).1.parse().unwrap()
        };
        let mut seen: u64 = index_of(&agent.ask("GET", &target(0, "1m"), ""));
        let mut rules = String::new();
        let update = format!("/v1/acl/policy/{}", policy["ID"].as_str().unwrap());
        for prefix in ["app/0", "app/1", "app/2"] {
            let mut watch = agent.send("GET", &target(seen, "1m"), "");
            rules += &format!("key_prefix \"{prefix}\" {{ policy = \"read\" }}\n");
            // Nothing shows when this very query has begun to wait, so the permissions change until it notices.
            watch.get_ref().set_read_timeout(Some(Duration::from_millis(200))).unwrap();
            let mut round = 0;
            wait_until("it answers", || {
                round += 1;
                let rules = format!("{rules}key \"other/{round}\" {{ policy = \"read\" }}");
                manage(&server, "PUT", &update, json!({ "Name": name, "Rules": rules }));
                watch.get_ref().peek(&mut [0]).is_ok()
            });
            watch.get_ref().set_read_timeout(Some(TIMEOUT)).unwrap();
            let mut answer = String::new();
            watch.read_to_string(&mut answer).unwrap();
            assert!(answer.contains(prefix) && index_of(&answer) > seen, "{name} after {seen}: {answer}");
            seen = index_of(&answer);
        }
        rules += r#"key "app/300" { policy = "read" }"#;
        manage(&server, "PUT", &update, json!({ "Name": name, "Rules": rules }));
        let answer = agent.ask("GET", &target(seen, "10ms"), "");
        assert!(answer.contains("app/300") && index_of(&answer) > seen, "{name}, granted between two polls: {answer}");
        seen = index_of(&answer);
        assert_eq!(index_of(&agent.ask("GET", &target(seen, "10ms"), "")), seen, "{name}: it doesn't go back");
    }
}

#[test]
fn a_new_default_token_applies_to_the_next_event_of_a_stream() {
    let agent = Agent::start_in_memory(&[&configuration("")]);
    let narrow = token(&agent, "narrow", r#"key "app/open" { policy = "read" }"#);
    manage(&agent, "PUT", "/v1/agent/token/default", json!({ "Token": MANAGEMENT }));
    let mut stream = agent.send("GET", "/v1/changes?prefix=app/", "");
    lines_up_to(&mut stream, "event: snapshot");
    manage(&agent, "PUT", "/v1/agent/token/default", json!({ "Token": narrow }));
    for key in ["secret", "open"] {
        manage(&agent, "PUT", &format!("/v1/kv/app/{key}"), json!(1));
    }
    let events = lines_up_to(&mut stream, "app/open");
    assert!(!events.contains("app/secret"), "{events}");
}

#[test]
fn a_token_that_cannot_be_read_does_not_get_the_default_token() {
    let agent = Agent::start_in_memory(&[&configuration("")]);
    manage(&agent, "PUT", "/v1/agent/token/default", json!({ "Token": MANAGEMENT }));
    let status = |query: &str, headers: &[u8]| {
        let mut stream = TcpStream::connect(agent.address()).unwrap();
        let line = format!("GET /v1/kv/a{query} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n");
        stream.write_all(&[line.as_bytes(), headers, b"\r\n\r\n"].concat()).unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        answer[9..12].to_owned()
    };
    for absent in [&b"X-Consul-Token: "[..], b"Authorization: Basic dTpw", b"Authorization: Bearer "] {
        assert_eq!(status("", absent), "404", "{}", absent.escape_ascii());
    }
    for unreadable in [
        &b"X-Consul-Token: \xef\xbb\xbfsecret"[..],
        b"X-Consul-Token: s\xe9cret",
        b"X-Consul-Token: \r\nX-Consul-Token: secret",
        b"Authorization: Bearer \xef\xbb\xbfsecret",
        b"Authorization: Bearer \xc2\xa0",
        b"Authorization: Bearer\tsecret",
        b"Authorization: \xef\xbb\xbfBearer secret",
    ] {
        assert_eq!(status("", unreadable), "403", "{}", unreadable.escape_ascii());
    }
    assert_eq!(status("?token=%ff", b"Accept: */*"), "403");
}

#[test]
fn secrets_stay_out_of_logs_metrics_errors_and_the_lists_of_readers() {
    let agent = Agent::start_in_memory(&["-log-level=TRACE", &configuration("")]);
    let reader = token(&agent, "reader", &all_but(Resource::Acl, Access::Write));
    let captured = json!({ "Name": "q", "Token": MANAGEMENT, "Service": { "Service": "web" } });
    manage(&agent, "POST", "/v1/query", captured);
    manage(&agent, "PUT", "/v1/agent/token/agent", json!({ "Token": MANAGEMENT }));
    manage(&agent, "PUT", "/v1/agent/service/register", json!({ "Name": "web", "Check": { "TTL": "1h" } }));
    let mut seen = String::new();
    let routes =
        ["acl/tokens", "query", "query/q/explain", "agent/self", "agent/metrics", "agent/services", "agent/checks"];
    for route in routes {
        let (status, text) = ask(&agent, &reader, "GET", &format!("/v1/{route}"), "");
        assert_eq!(status, 200, "{route}: {text}");
        seen += &text;
    }
    seen += &ask(&agent, &reader, "PUT", "/v1/acl/token", "{}").1;
    seen += &ask(&agent, &format!("{reader}x"), "GET", "/v1/kv/a", "").1;
    seen += &ask(&agent, MANAGEMENT, "PUT", "/v1/acl/token", &json!({ "SecretID": reader }).to_string()).1;
    manage(&agent, "PUT", "/v1/agent/service/deregister/web", Value::Null);
    seen += &agent.log_up_to("Deregistering service");
    assert!(seen.contains("hidden") && !seen.contains(MANAGEMENT) && !seen.contains(&reader), "{seen}");
}

#[test]
fn the_debug_config_has_the_settings_in_force() {
    let dns = free_port();
    let grpc = free_port();
    let flags = [
        &*format!("-dns-port={dns}"),
        &*format!("-grpc-port={grpc}"),
        "-domain=example",
        "-hcl=enable_local_script_checks = true",
    ];
    let agent = Filled::start_with(&flags).agent;
    let shown = &manage(&agent, "GET", "/v1/agent/self", Value::Null)["DebugConfig"];
    for (name, expected) in [
        ("DNSPort", json!(dns)),
        ("DNSAddrs", json!([format!("tcp://127.0.0.1:{dns}"), format!("udp://127.0.0.1:{dns}")])),
        ("DNSDomain", json!("example")),
        ("HTTPAddrs", json!([format!("tcp://{}", agent.address())])),
        ("HTTPSPort", json!(-1)),
        ("GRPCPort", json!(grpc)),
        ("ConnectEnabled", json!(true)),
        ("BindAddr", json!("127.0.0.1")),
        ("EnableLocalScriptChecks", json!(true)),
        ("EnableRemoteScriptChecks", json!(false)),
    ] {
        assert_eq!(shown[name], expected, "{name}");
    }
    assert_eq!(shown["ACLResolverSettings"]["ACLDefaultPolicy"], "deny");
}

#[test]
fn registrations_and_the_agent_keep_their_tokens_over_a_restart() {
    let scratch = Scratch::new("acl-restart");
    let directory = format!("-data-dir={}", scratch.path("data"));
    let closed = configuration("enable_token_persistence = true");
    let flags = ["-server", "-bootstrap", "-bind=127.0.0.1", "-node=n1", &directory, &closed];
    let instances =
        |agent: &Agent| manage(agent, "GET", "/v1/catalog/service/web", Value::Null).as_array().unwrap().len();

    let agent = Agent::start_without_umask(&flags);
    let web = token(&agent, "web", r#"service "web" { policy = "write" }"#);
    let default = token(&agent, "default", r#"key "a" { policy = "read" }"#);
    assert_eq!(ask(&agent, &web, "PUT", "/v1/agent/service/register", r#"{"Name":"web"}"#).0, 200);
    wait_until("the service's own token registers it", || instances(&agent) == 1);
    assert_eq!(ask(&agent, "", "GET", "/v1/kv/a", "").0, 403);
    manage(&agent, "PUT", "/v1/agent/token/default", json!({ "Token": default }));
    // Without a token of its own, the agent doesn't see this happen.
    manage(&agent, "PUT", "/v1/catalog/deregister", json!({ "Node": "n1", "ServiceID": "web" }));
    assert!(agent.stop().success());
    assert_eq!(open_to_others(scratch.path("data").as_ref()), Vec::<String>::new());

    let agent = Agent::start_until(&[RUNNING], &flags);
    assert_eq!(ask(&agent, "", "GET", "/v1/kv/a", "").0, 404, "the default token is back");
    wait_until("anti-entropy restores the service with its token", || instances(&agent) == 1);
    assert_eq!(ask(&agent, &web, "PUT", "/v1/agent/service/deregister/web", "").0, 200);
    wait_until("its token also removes it", || instances(&agent) == 0);
}

/// The files in a directory that other users could read.
fn open_to_others(directory: &Path) -> Vec<String> {
    let paths = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let open = |path: std::path::PathBuf| match path.metadata().unwrap() {
        metadata if metadata.is_dir() => open_to_others(&path),
        metadata => Vec::from_iter((metadata.permissions().mode() & 0o077 != 0).then(|| path.display().to_string())),
    };
    paths.flat_map(open).collect()
}

#[test]
fn a_token_can_neither_take_over_a_check_nor_rename_a_node() {
    let filled = Filled::start();
    let agent = &filled.agent;
    let intruder = token(agent, "intruder", r#"service "own" { policy = "write" } node "own" { policy = "write" }"#);
    let id = manage(agent, "GET", "/v1/catalog/nodes", Value::Null)[0]["ID"].clone();
    let check = json!({ "CheckID": "serfHealth", "Name": "x", "ServiceID": "own" });
    for (target, body) in [
        (
            "catalog/register",
            json!({ "Node": NAME, "SkipNodeUpdate": true, "Service": { "Service": "own" }, "Check": check }),
        ),
        ("catalog/register", json!({ "Node": "own", "ID": id, "Address": "10.0.0.1" })),
        ("agent/service/register", json!({ "Name": "own", "Check": { "CheckID": NAME, "TTL": "1h" } })),
        ("agent/service/register", json!({ "Name": "own", "ID": NAME })),
        ("agent/service/register", json!({ "Name": "own", "ID": NAME.to_uppercase() })),
        ("agent/service/register", json!({ "Name": "own", "Check": { "CheckID": NAME.to_uppercase(), "TTL": "1h" } })),
        ("txn", json!([{ "Service": { "Verb": "set", "Node": NAME, "Service": { "ID": NAME, "Service": "own" } } }])),
        (
            "txn",
            json!([{ "Check": { "Verb": "delete", "Check": { "Node": NAME, "CheckID": NAME, "ServiceID": NAME, "ServiceName": "own" } } }]),
        ),
    ] {
        let (_, text) = ask(agent, &intruder, "PUT", &format!("/v1/{target}"), &body.to_string());
        assert!(text.contains("Permission denied"), "{target} {body}: {text}");
    }
}

#[test]
fn a_stream_of_changes_follows_the_permissions_of_its_token() {
    let agent = Agent::start_in_memory(&[&configuration("enable_key_list_policy = true")]);
    let open = "key_prefix \"a/\" { policy = \"list\" }";
    let reader = token(&agent, "reader", &format!("{open}\nkey \"a/hidden\" {{ policy = \"deny\" }}"));
    assert_eq!(ask(&agent, &reader, "GET", "/v1/changes?prefix=a/&prefix=b/&wait=1s", "").0, 403);
    let mut stream = agent.keep("GET", &format!("/v1/changes?prefix=a/&token={reader}"));
    // Shorter than the time between keep-alives, so that a missing event fails the test.
    stream.get_ref().set_read_timeout(Some(std::time::Duration::from_secs(12))).unwrap();
    lines_up_to(&mut stream, "event: snapshot");
    for (method, key) in [("PUT", "hidden"), ("DELETE", "hidden"), ("PUT", "hidden"), ("PUT", "shown")] {
        manage(&agent, method, &format!("/v1/kv/a/{key}"), Value::Null);
    }
    let events = lines_up_to(&mut stream, "a/shown");
    assert!(!events.contains("hidden") && events.contains("\"ResultsFilteredByACLs\":true"), "{events}");

    let policy = manage(&agent, "GET", "/v1/acl/policy/name/reader", Value::Null);
    let target = format!("/v1/acl/policy/{}", policy["ID"].as_str().unwrap());
    manage(&agent, "PUT", &target, json!({ "Name": "reader", "Rules": open }));
    assert!(lines_up_to(&mut stream, "a/hidden").contains("event: reset"));

    let own: Value = quorate_json::from_str(&ask(&agent, &reader, "GET", "/v1/acl/token/self", "").1).unwrap();
    manage(&agent, "DELETE", &format!("/v1/acl/token/{}", own["AccessorID"].as_str().unwrap()), Value::Null);
    assert!(lines_up_to(&mut stream, r#"{"Status":403,"Message":"ACL not found"}"#).contains("event: end"));
}

#[test]
fn the_history_shows_names_to_readers_and_old_values_to_writers() {
    let agent = Agent::start_in_memory(&[&configuration("")]);
    let reader = token(&agent, "reader", r#"key_prefix "open/" { policy = "read" }"#);
    let writer = token(&agent, "writer", r#"key_prefix "open/" { policy = "write" }"#);
    for key in ["open/a", "open/b", "shut/a"] {
        manage(&agent, "PUT", &format!("/v1/kv/{key}"), json!("old"));
    }
    manage(&agent, "DELETE", "/v1/kv/?recurse", Value::Null);
    let get = |token: &str, path: &str| quorate_json::value(ask(&agent, token, "GET", path, "").1.as_bytes()).unwrap();

    let events = get(&reader, "/v1/history/timeline")["Events"].take();
    let texts = Vec::from_iter(events.as_array().unwrap().iter().map(|event| event["Text"].as_str().unwrap()));
    assert_eq!(texts, [r#"2 keys under "open/" deleted"#, r#"key "open/b" created"#, r#"key "open/a" created"#]);
    assert_eq!(events[0]["Author"], manage(&agent, "GET", "/v1/acl/token/self", Value::Null)["AccessorID"]);
    let old_value = |token| get(token, "/v1/history/kv/open/a")["Versions"][1]["Value"].take();
    assert_eq!([old_value(&reader), old_value(&writer)], [Value::Null, json!("Im9sZCI=")]);

    let undo = format!("/v1/history/undo/{}", events[0]["Index"]);
    let (status, text) = ask(&agent, &writer, "PUT", &undo, "");
    assert!(status == 403 && !text.contains("shut"), "{status} {text}");
    for guess in ["shut/a", "shut/x"] {
        assert_eq!(ask(&agent, &writer, "PUT", &format!("{undo}?dry-run&prefix={guess}"), "").0, 403);
    }
    assert_eq!(ask(&agent, &writer, "PUT", &format!("{undo}?prefix=open/"), "").0, 200);
    assert_eq!(manage(&agent, "GET", "/v1/kv/?keys", Value::Null), json!(["open/a", "open/b"]));

    // A run of changes hides neither a second author nor a deletion.
    let steps = [(&*writer, "PUT"), (&writer, "PUT"), (MANAGEMENT, "PUT"), (&writer, "DELETE"), (&writer, "PUT")];
    for (number, (token, method)) in steps.into_iter().enumerate() {
        let value = if method == "PUT" { number.to_string() } else { String::new() };
        assert_eq!(ask(&agent, token, method, "/v1/kv/open/busy", &value).0, 200);
    }
    assert_eq!(get(&reader, "/v1/history/timeline?prefix=open/busy")["Events"].as_array().unwrap().len(), 5);
    manage(&agent, "PUT", "/v1/history/purge/", Value::Null);
    assert_eq!(get(&reader, "/v1/history/timeline")["Events"][0]["Text"], "history of all keys purged");

    manage(&agent, "PUT", "/v1/config", json!({"Kind": "service-defaults", "Name": "web"}));
    let others =
        token(&agent, "others", "service_prefix \"\" { policy = \"read\" }\nservice \"web\" { policy = \"deny\" }");
    assert_eq!(ask(&agent, &others, "GET", "/v1/history/config/service-defaults/WEB", "").0, 403);

    let everything = get(MANAGEMENT, "/v1/history/timeline").to_string();
    assert!(everything.contains(r#"policy \"reader\" created"#), "{everything}");
    assert!([MANAGEMENT, &reader, &writer].iter().all(|secret| !everything.contains(secret)));
}
