//! The real binary with a `failover` block. `testing/acceptance/failover` does the same with real database servers.

mod primary;
use crate::running;

use nix::sys::signal::Signal;
use running::requests::{ask_at, metric};
use running::{Agent, Scratch, free_port, wait_until};

const PASSWORD: &str = "sesame";

#[test]
fn failover_starts_from_a_file_of_orchestrator_keeps_its_password_and_needs_a_restart_to_change() {
    let scratch = Scratch::new("failover");
    let api = format!("127.0.0.1:{}", free_port());
    let write = |poll_seconds: u8| {
        let file = serde_json::json!({
            "ListenAddress": api,
            "MySQLTopologyUser": "watcher",
            "MySQLTopologyPassword": PASSWORD,
            "DiscoverySeeds": ["127.0.0.1:1"],
            "InstancePollSeconds": poll_seconds,
        });
        scratch.file("orchestrator.json", &file.to_string())
    };
    let block = format!("-hcl=failover {{ orchestrator_config = {:?} }}", write(1));
    let agent = Agent::start_in_memory(&[&block, "-log-level=trace"]);
    // This is answered by the controller, so it has started.
    wait_until("the API lists clusters", || ask_at(&api, "GET", "/api/clusters").starts_with("HTTP/1.1 200"));
    assert!(!agent.ask("GET", "/v1/agent/self", "").contains(PASSWORD));

    write(2);
    let log = agent.signal_and_wait(Signal::SIGHUP, "configuration reloaded");
    assert!(log.contains("needs a restart: failover.probe_interval\n"), "{log}");
    assert!(!log.contains(PASSWORD), "{log}");
    assert!(agent.stop().success());
}

#[test]
fn without_acls_the_routes_under_v1_change_only_what_the_api_lets_anybody_change() {
    let users = r#"users = [{ name = "ann", token = "a", access = "write" }]"#;
    for (api, expected) in [
        ("", "need an ACL token"),
        (users, "need an ACL token"),
        ("read_only = true", "read_only is set"),
        ("allow_anonymous_mutations = true", "there is no recovery 1"),
    ] {
        let agent =
            Agent::start_in_memory(&[&format!(r#"-hcl=failover {{ database {{ user = "a" }} api {{ {api} }} }}"#)]);
        wait_until("clusters are listed", || {
            agent.ask("GET", "/v1/failover/clusters?pretty", "").contains(r#""Enabled": true"#)
        });
        let answer = agent.ask("POST", "/v1/failover/acknowledge/1?comment=seen", "");
        assert!(answer.contains(expected), "{api}: {answer}");
    }
}

#[test]
fn a_server_without_failover_says_so() {
    let agent = Agent::start_in_memory(&[]);
    assert!(agent.ask("GET", "/v1/failover/clusters?pretty", "").contains(r#""Enabled": false"#));
    assert!(agent.ask("GET", "/v1/failover/recoveries", "").contains("not configured"));
}

#[test]
fn an_agent_holds_the_lease_of_its_database() {
    let block = r#"-hcl=failover { lease { database = "127.0.0.1:1", ttl = "3s" } database { user = "watcher" } }"#;
    let agent = Agent::start_in_memory(&[block]);
    let key = || agent.ask("GET", "/v1/kv/quorate/leases/127.0.0.1:1", "");
    wait_until("the lease is held", || key().contains("\"Session\""));
    assert!(agent.stop().success());
}

#[test]
fn primaries_reach_a_separate_consul_that_was_down_at_first() {
    let database = primary::start();
    let api_port = free_port();
    let consul_port = free_port();
    let block = format!(
        r#"-hcl=failover {{
            seeds = ["{database}"] aliases = [{{ pattern = ".", alias = "shop" }}]
            database {{ user = "watcher" }}
            api {{ port = {api_port}, allow_anonymous_mutations = true }}
            consul {{ address = "127.0.0.1:{consul_port}", token = "{PASSWORD}", all_datacenters = true }}
        }} telemetry {{ prometheus_retention_time = "1m" }}"#
    );
    let agent = Agent::start_in_memory(&[&block]);
    assert!(!agent.log_up_to("the separate Consul was not updated").contains(PASSWORD));
    assert!(metric(agent.address(), "quorate_failover_consul_writes_failed") >= 1.0);

    let acl = format!(r#"-hcl=acl {{ enabled = true, default_policy = "deny", tokens {{ master = "{PASSWORD}" }} }}"#);
    let _consul = Agent::start_in_memory(&[&format!("-http-port={consul_port}"), &acl]);
    let read = |key| ask_at(&format!("127.0.0.1:{consul_port}"), "GET", &format!("/v1/kv/{key}?raw&token={PASSWORD}"));
    wait_until("Consul has the primary", || read("mysql/master/shop").ends_with(&database.to_string()));

    let renamed = ask_at(&format!("127.0.0.1:{api_port}"), "POST", "/api/set-cluster-alias/shop?alias=store");
    assert!(renamed.starts_with("HTTP/1.1 200"), "{renamed}");
    wait_until("Consul has the new alias", || read("mysql/master/store/ipv4").ends_with("127.0.0.1"));
    assert!(read("mysql/master/shop").starts_with("HTTP/1.1 404"));
}

#[test]
fn a_reload_replaces_the_users_of_the_api() {
    let scratch = Scratch::new("failover-users");
    let port = free_port();
    let write = |token: &str| {
        let api = format!(r#"port = {port} users = [{{ name = "ann", token = "{token}", access = "write" }}]"#);
        scratch.file("failover.hcl", &format!(r#"failover {{ database {{ user = "watcher" }} api {{ {api} }} }}"#))
    };
    let agent = Agent::start_in_memory(&[&format!("-config-file={}", write("leaked"))]);
    let api = format!("-api=127.0.0.1:{port}");
    // This also shows that a server may be asked to take a leadership that it has.
    let elect = |token| agent.outcome(&["failover", "api-post", "-path=grab-election", &api, "-token", token]);
    wait_until("the first token works", || elect("leaked").0 == Some(0));

    write("fresh");
    assert!(agent.signal_and_wait(Signal::SIGHUP, "configuration reloaded").contains("failover.api.users"));
    assert!(elect("leaked").1.contains("Unauthorized"));
    assert_eq!(elect("fresh").0, Some(0));
}
