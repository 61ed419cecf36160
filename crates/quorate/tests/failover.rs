//! The real binary with a `failover` block. `acceptance/failover` does the same with real database servers.

mod running;

use nix::sys::signal::Signal;
use running::requests::ask_at;
use running::{Agent, Scratch, free_port, wait_until};

const PASSWORD: &str = "sesame";

#[test]
fn failover_starts_from_a_file_of_orchestrator_keeps_its_password_and_needs_a_restart_to_change() {
    let (scratch, api) = (Scratch::new("failover"), format!("127.0.0.1:{}", free_port()));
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
fn an_agent_holds_the_lease_of_its_database() {
    let block = r#"-hcl=failover { lease { database = "127.0.0.1:1", ttl = "3s" } database { user = "watcher" } }"#;
    let agent = Agent::start_in_memory(&[block]);
    let key = || agent.ask("GET", "/v1/kv/quorate/leases/127.0.0.1:1", "");
    wait_until("the lease is held", || key().contains("\"Session\""));
    assert!(agent.stop().success());
}
