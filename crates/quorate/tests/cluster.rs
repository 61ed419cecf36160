//! Real agents that form a cluster, or fail to.

use crate::running::commands::{run, text};
use crate::running::requests::metric;
use crate::running::{Agent, Scratch, free_port, wait_until};

#[test]
fn every_server_measures_the_health_of_the_cluster_and_no_client_agent_does() {
    let scratch = Scratch::new("autopilot");
    let start = |name: &str, flags: &[&str]| {
        let node = format!("-node={name}");
        let data = format!("-data-dir={}", scratch.path(name));
        Agent::start(&[&["-bind=127.0.0.1", &node, &data], flags].concat())
    };
    let autopilot = "-hcl=autopilot { server_stabilization_time = \"1s\" }";
    let server = |name: &str, flag: &str| start(name, &["-server", "-bootstrap-expect=3", autopilot, flag]);
    let port = free_port();
    let join = format!("-retry-join=127.0.0.1:{port}");
    let mut servers = vec![server("a", &format!("-serf-lan-port={port}")), server("b", &join), server("c", &join)];
    let reports = |server: &Agent, status: &str, values: [f64; 2]| {
        let value = |name| metric(server.address(), &format!("consul_autopilot_{name}"));
        server.ask("GET", "/v1/operator/autopilot/health", "").starts_with(&format!("HTTP/1.1 {status}"))
            && ["healthy", "failure_tolerance"].map(value) == values
    };
    wait_until("all report a healthy cluster", || servers.iter().all(|server| reports(server, "200", [1.0, 1.0])));

    let metrics = start("client", &[&join]).ask("GET", "/v1/agent/metrics?format=prometheus", "");
    assert!(metrics.contains("process_threads") && !metrics.contains("consul_autopilot"), "{metrics}");

    drop(servers.pop());
    wait_until("both report the failure", || servers.iter().all(|server| reports(server, "429", [0.0, 0.0])));

    let last = servers.remove(0);
    let raft_health = |status: &str| last.ask("GET", "/v1/status/raft-health", "").starts_with(status);
    wait_until("two are a majority", || raft_health("HTTP/1.1 200"));
    drop(servers);
    wait_until("one is none", || raft_health("HTTP/1.1 500"));
}

#[test]
fn an_agent_that_reaches_nobody_ends_and_lists_what_it_tried() {
    let scratch = Scratch::new("retry-max");
    let tried = [free_port(), free_port()].map(|port| format!("127.0.0.1:{port}"));
    let flags = format!(
        "agent -bind=127.0.0.1 -http-port={} -dns-port=-1 -serf-lan-port={} -retry-max=2 -retry-interval=1s -retry-join={} -retry-join={}",
        free_port(),
        free_port(),
        tried[0],
        tried[1]
    );
    let data = format!("-data-dir={}", scratch.path("data"));
    let ended = run(env!("CARGO_BIN_EXE_quorate"), &flags.split(' ').chain([&*data]).collect::<Vec<_>>());
    let said = text(&ended.stdout) + &text(&ended.stderr);
    let last = said.lines().find(|line| line.contains("no member of the pool could be reached")).expect(&said);
    assert!(ended.status.code() == Some(1) && tried.iter().all(|address| last.contains(address)), "{said}");
}
