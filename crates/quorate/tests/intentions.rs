//! Intentions in a running cluster: from the configuration to a client agent, and through an outage of the servers.

use nix::sys::signal::Signal;
use serde_json::json;

use crate::running::{Agent, Scratch, free_port, wait_until};

/// The router needs the entry after it, and the splitter can never be created.
const CONFIGURATION: &str = r#"-hcl=connect { enabled = true }
default_intention_policy = "deny"
config_entries { bootstrap = [
  { kind = "service-splitter" name = "tcp" splits { weight = 100 } },
  { kind = "service-router" name = "web" },
  { kind = "service-defaults" name = "web" protocol = "http" },
  { kind = "service-intentions" name = "db" sources { name = "web" action = "allow" } },
] }"#;

/// `None` if the agent can't say.
fn allows(agent: &Agent, source: &str) -> Option<bool> {
    let body = json!({"Target": "db", "ClientCertURI": format!("spiffe://a.consul/ns/default/dc/dc1/svc/{source}")});
    let answer = std::io::read_to_string(agent.send("POST", "/v1/agent/connect/authorize", &body.to_string())).unwrap();
    quorate_json::from_str::<serde_json::Value>(answer.split_once("\r\n\r\n")?.1).ok()?["Authorized"].as_bool()
}

#[test]
fn a_client_agent_follows_intentions_and_keeps_them_without_servers() {
    let port = free_port();
    let scratch = Scratch::new("intentions");
    let server = Agent::start_in_memory(&[&format!("-serf-lan-port={port}"), CONFIGURATION]);
    let data = format!("-data-dir={}", scratch.path("client"));
    let join = format!("-retry-join=127.0.0.1:{port}");
    let client = Agent::start(&["-bind=127.0.0.1", "-node=client", "-hcl=server = false", &data, &join]);
    wait_until("the router is created", || server.ask("GET", "/v1/config/service-router", "").contains("web"));
    wait_until("the client agent has the intention", || allows(&client, "web") == Some(true));
    assert_eq!(allows(&client, "api"), Some(false), "the servers' default policy applies");

    assert_eq!(allows(&server, "api"), Some(false));
    server.ask("PUT", "/v1/connect/intentions/exact?source=api&destination=db", r#"{"Action": "allow"}"#);
    assert_eq!(allows(&server, "api"), Some(true));
    wait_until("the client agent has the change", || allows(&client, "api") == Some(true));

    server.signal(Signal::SIGKILL);
    drop(server);
    assert_eq!(["api", "cron"].map(|source| allows(&client, source)), [Some(true), Some(false)]);
}
