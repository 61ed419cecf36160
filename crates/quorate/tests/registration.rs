//! The real binary accepts what newer clients and files register with the agent, syncs it to the catalog, and remembers it.

use std::time::Duration;

use crate::running::{Agent, Scratch};
use serde_json::{Value, json};

fn body(answer: &str) -> Value {
    let (_, body) = answer.split_once("\r\n\r\n").unwrap();
    quorate_json::from_str(body).unwrap_or_else(|_| panic!("{answer}"))
}

/// Asks until the answer meets the condition.
fn wait_for(agent: &Agent, target: &str, is_so: impl Fn(&Value) -> bool) -> Value {
    for _ in 0..500 {
        let value = body(&agent.ask("GET", target, ""));
        if is_so(&value) {
            return value;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    panic!("never: {}", agent.ask("GET", target, ""));
}

#[test]
fn ports_locality_and_other_fields_of_newer_clients_are_kept_and_synced() {
    let directory = Scratch::new("newer");
    let file = directory.0.join("agent.hcl");
    let of_file = "service {\n name = \"db\"\n locality { region = \"eu\" zone = \"b\" }\n\
                   ports = [{ name = \"sql\" port = 5432 default = true }]\n\
                   check { id = \"unit\" os_service = \"no-such.service\" interval = \"1h\" }\n\
                   checks = [{ id = \"t\" tcp = \"localhost:1\" tcp_use_tls = true interval = \"1h\" }]\n}\n";
    std::fs::write(&file, of_file).unwrap();
    let flags = [
        "-server",
        "-bootstrap-expect=1",
        "-bind=127.0.0.1",
        &format!("-data-dir={}", directory.0.join("data").display()),
        &format!("-config-file={}", file.display()),
    ];
    let web = json!({
        "Name": "web", "Port": 80, "Kind": "connect-proxy",
        "Ports": [{"Name": "http", "Port": 80, "Default": true}, {"Name": "admin", "Port": 81}],
        "Locality": {"Region": "eu", "Zone": "a"},
        "AI": {"Role": "mcp-server", "MCPServer": {"Transport": "http", "Path": "/mcp"}},
        "Proxy": {
            "DestinationServiceName": "site", "LocalServicePorts": [{"Name": "p", "Port": 1, "Default": true}],
            "Upstreams": [{"DestinationName": "db", "DestinationPort": "sql", "LocalBindPort": 5000}],
        },
    });
    let has_all = |service: &Value| {
        let ports =
            json!([{"Name": "http", "Port": 80, "Default": true}, {"Name": "admin", "Port": 81, "Default": false}]);
        assert_eq!(service["Ports"], ports, "{service}");
        assert_eq!(service["Locality"], web["Locality"], "{service}");
        assert_eq!(service["AI"], web["AI"], "{service}");
        assert_eq!(service["Proxy"]["LocalServicePorts"], web["Proxy"]["LocalServicePorts"], "{service}");
        assert_eq!(service["Proxy"]["Upstreams"][0]["DestinationPort"], "sql", "{service}");
    };
    let mut agent = Agent::start(&flags);
    let answer = agent.ask("PUT", "/v1/agent/service/register", &web.to_string());
    assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
    for is_restarted in [false, true] {
        if is_restarted {
            agent.process.kill().unwrap();
            agent.process.wait().unwrap();
            agent = Agent::start(&flags);
        }
        has_all(&body(&agent.ask("GET", "/v1/agent/service/web", "")));
        let services = body(&agent.ask("GET", "/v1/agent/services", ""));
        has_all(&services["web"]);
        assert_eq!(services["db"]["Ports"], json!([{"Name": "sql", "Port": 5432, "Default": true}]));
        assert_eq!(services["db"]["Locality"], json!({"Region": "eu", "Zone": "b"}));
        let there = wait_for(&agent, "/v1/health/service/web", |list| list[0].is_object());
        has_all(&there[0]["Service"]);
        let there = wait_for(&agent, "/v1/health/service/db", |list| list[0].is_object());
        assert_eq!(there[0]["Service"]["Locality"]["Zone"], "b");
    }
    // Registering the same again changes nothing in the catalog.
    let index =
        |agent: &Agent| body(&agent.ask("GET", "/v1/health/service/web", ""))[0]["Service"]["ModifyIndex"].clone();
    let before = index(&agent);
    agent.ask("PUT", "/v1/agent/service/register", &web.to_string());
    agent.ask("PUT", "/v1/agent/service/register", r#"{"Name":"other"}"#);
    wait_for(&agent, "/v1/health/service/other", |list| list[0].is_object());
    assert_eq!(index(&agent), before);
}

#[test]
fn ports_that_contradict_each_other_are_refused() {
    let agent = Agent::start(&["-dev"]);
    for (ports, sentence) in [
        (json!([{"Port": 1}]), "Ports.Name cannot be empty"),
        (json!([{"Name": "a"}]), "Ports.Port must be non-zero"),
        (json!([{"Name": "a", "Port": 1}, {"Name": "a", "Port": 2}]), "Ports.Name \"a\" has to be unique"),
        (json!([{"Name": "a", "Port": 1}]), "one of the Ports must be marked as Default"),
        (
            json!([{"Name": "a", "Port": 1, "Default": true}, {"Name": "b", "Port": 2, "Default": true}]),
            "only one port can be marked as default",
        ),
    ] {
        let service = json!({"Name": "web", "Ports": ports}).to_string();
        let answer = agent.ask("PUT", "/v1/agent/service/register", &service);
        assert!(answer.starts_with("HTTP/1.1 400 ") && answer.ends_with(sentence), "{answer}");
    }
}

#[test]
fn a_service_that_cannot_work_is_refused_on_every_way_in() {
    let agent = Agent::start(&["-dev"]);
    for (fields, words) in [
        (r#""Kind":"conect-proxy","Port":1"#, "did you mean"),
        (r#""Port":70000"#, "between 0 and 65535"),
        (r#""TaggedAddresses":{"wan":{"Address":"192.0.2.1","Port":-80}}"#, "between 0 and 65535"),
    ] {
        let service = format!(r#""Service":{{"ID":"web","Service":"web",{fields}}}"#);
        for (route, body) in [
            ("agent/service/register", format!(r#"{{"Name":"web",{fields}}}"#)),
            ("agent/service/register", format!(r#"{{"Name":"web","Connect":{{"SidecarService":{{{fields}}}}}}}"#)),
            ("catalog/register", format!(r#"{{"Node":"n","Address":"192.0.2.1",{service}}}"#)),
            ("txn", format!(r#"[{{"Service":{{"Verb":"set","Node":"n",{service}}}}}]"#)),
        ] {
            let answer = agent.ask("PUT", &format!("/v1/{route}"), &body);
            assert!(answer.starts_with("HTTP/1.1 40") && answer.contains(words), "{route} {body}: {answer}");
        }
    }
    assert_eq!(body(&agent.ask("GET", "/v1/catalog/service/web", "")), json!([]));
}

#[test]
fn what_clients_add_to_a_list_or_a_removal_counts() {
    let agent = Agent::start(&["-dev"]);
    let put = |route: &str, body: Value| {
        let answer = agent.ask("PUT", &format!("/v1/{route}"), &body.to_string());
        assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
    };
    let get = |target: &str| body(&agent.ask("GET", &format!("/v1/{target}"), ""));
    let check_ids =
        |target: &str| Value::from_iter(get(target).as_array().unwrap().iter().map(|it| it["CheckID"].clone()));
    put(
        "catalog/register",
        json!({
            "Node": "n", "Address": "192.0.2.1", "Service": {"Service": "web", "Tags": ["a \"b\""]},
            "Checks": [
                {"CheckID": "up", "ServiceID": "web", "Status": "passing"},
                {"CheckID": "down", "ServiceID": "web", "Status": "critical"},
                {"CheckID": "disk", "Status": "passing"},
            ],
        }),
    );
    assert_eq!(get("catalog/services?tag=a+%22b%22"), json!({"web": ["a \"b\""]}));
    assert_eq!(get("catalog/services?tag=c&filter=Node==n+or+Node==m"), json!({}));
    assert_eq!(check_ids("health/checks/web?passing=true"), json!(["up"]));
    assert_eq!(check_ids("health/checks/web?tag=c"), json!([]));
    assert_eq!(get("catalog/service/web?passing"), json!([]));
    assert_eq!(get("catalog/service/consul?passing"), get("catalog/service/consul"));
    assert_eq!(check_ids("health/node/n?passing&filter=CheckID!=up"), json!(["disk"]));
    put("catalog/deregister", json!({"Node": "n", "ServiceID": "web", "CheckID": "disk"}));
    assert_eq!(check_ids("health/node/n"), json!([]));

    put("agent/service/register", json!({"ID": "up", "Name": "db"}));
    put("agent/service/register", json!({"ID": "down", "Name": "db", "Check": {"TTL": "1h"}}));
    let passing = get("agent/health/service/name/db?passing=true");
    assert_eq!((&passing[0]["Service"]["ID"], &passing[1]), (&json!("up"), &Value::Null));
}

#[test]
fn a_new_reason_for_maintenance_replaces_the_old_one() {
    let agent = Agent::start(&["-dev"]);
    for (reason, notes) in [("disk", "disk"), ("kernel", "kernel"), ("", "kernel")] {
        agent.ask("PUT", &format!("/v1/agent/maintenance?enable=true&reason={reason}"), "");
        assert_eq!(body(&agent.ask("GET", "/v1/agent/checks", ""))["_node_maintenance"]["Notes"], notes);
    }
}

#[test]
fn tags_that_others_may_change_are_adopted_by_the_agent() {
    let agent = Agent::start(&["-dev"]);
    for (name, may) in [("open", true), ("closed", false)] {
        let service = json!({"Name": name, "Tags": ["own"], "EnableTagOverride": may}).to_string();
        agent.ask("PUT", "/v1/agent/service/register", &service);
        let target = format!("/v1/health/service/{name}");
        let there = wait_for(&agent, &target, |list| list[0].is_object());
        let node = there[0]["Node"]["Node"].clone();
        let service = json!({"Service": name, "Tags": ["theirs"], "EnableTagOverride": may});
        let other = json!({"Node": node, "SkipNodeUpdate": true, "Service": service});
        let answer = agent.ask("PUT", "/v1/catalog/register", &other.to_string());
        assert!(answer.ends_with("true") || answer.ends_with("true\n"), "{answer}");
        // The agent may have put its own tags back already. Then only the index shows that they were changed.
        let now = body(&agent.ask("GET", &target, ""));
        let index = |list: &Value| list[0]["Service"]["ModifyIndex"].as_u64().unwrap();
        let is_repaired = !may && index(&now) > index(&there);
        assert!(now[0]["Service"]["Tags"] == json!(["theirs"]) || is_repaired, "{now}");
    }
    // The agent reports their tags, and keeps them when it syncs the service again.
    wait_for(&agent, "/v1/agent/service/open", |service| service["Tags"] == json!(["theirs"]));
    wait_for(&agent, "/v1/health/service/closed", |list| list[0]["Service"]["Tags"] == json!(["own"]));
    assert_eq!(body(&agent.ask("GET", "/v1/health/service/open", ""))[0]["Service"]["Tags"], json!(["theirs"]));
    assert_eq!(body(&agent.ask("GET", "/v1/agent/service/closed", ""))["Tags"], json!(["own"]));
}
