//! The real binary with services and checks: what the log says about them, and how scripts end.

use std::io::BufRead;

use crate::running::{Agent, Scratch, runs, until, wait_until};
use nix::sys::signal::Signal;

/// Sends a request to the agent's own API, and waits for the lines with which it is logged, in this order.
fn logged(agent: &Agent, log: &mut impl BufRead, (path, body): (&str, &str), lines: &[&str]) {
    let answer = agent.ask("PUT", &format!("/v1/agent/{path}"), body);
    assert!(answer.contains("200 OK"), "{path}: {answer}");
    for line in lines {
        assert!(until(log, line).ends_with(&format!("{line}\n")));
    }
}

#[test]
fn the_log_follows_services_and_checks() {
    // Test fixtures wait for this line.
    let agent = Agent::start_until(&["[INFO]  agent: Synced node info"], &["-dev"]);
    let mut log = agent.send("GET", "/v1/agent/monitor?loglevel=info", "");
    until(&mut log, "200 OK");
    for (request, lines) in [
        (
            ("service/register", r#"{"Name":"web","Check":{"TTL":"1h"}}"#),
            &[
                "[INFO]  agent: Registered service: service=web checks=1 client=127.0.0.1",
                "[INFO]  agent: Synced service: service=web",
            ][..],
        ),
        (
            ("service/register", r#"{"Name":"web","Port":80,"Check":{"TTL":"1h"}}"#),
            &[
                "[INFO]  agent: Changed service: service=web checks=1 client=127.0.0.1",
                "[INFO]  agent: Synced service: service=web",
            ],
        ),
        (
            ("check/pass/service:web", ""),
            &[
                "[INFO]  agent: Check is now passing: check=service:web was=critical client=127.0.0.1",
                "[INFO]  agent: Synced check: check=service:web",
            ],
        ),
        (
            ("check/fail/service:web", ""),
            &["[WARN]  agent: Check is now critical: check=service:web was=passing client=127.0.0.1"],
        ),
        (
            ("check/register", r#"{"Name":"disk","TTL":"1h"}"#),
            &["[INFO]  agent: Registered check: check=disk client=127.0.0.1"],
        ),
        (
            ("check/register", r#"{"Name":"disk","TTL":"2h"}"#),
            &["[INFO]  agent: Changed check: check=disk client=127.0.0.1"],
        ),
        (
            ("service/deregister/web", ""),
            &[
                "[INFO]  agent: Deregistering service: service=web client=127.0.0.1",
                "[INFO]  agent: Deregistered service: service=web",
            ],
        ),
    ] {
        logged(&agent, &mut log, request, lines);
    }
}

#[test]
fn the_log_follows_maintenance() {
    let agent = Agent::start_in_memory(&[]);
    let mut log = agent.send("GET", "/v1/agent/monitor?loglevel=info", "");
    until(&mut log, "200 OK");
    for (request, line) in [
        (("service/register", r#"{"Name":"web"}"#), "Registered service: service=web checks=0 client=127.0.0.1"),
        (
            ("service/maintenance/web?enable=true&reason=upgrade", ""),
            "Service entered maintenance mode: service=web reason=upgrade client=127.0.0.1",
        ),
        (("service/maintenance/web?enable=false", ""), "Service left maintenance mode: service=web client=127.0.0.1"),
        (
            ("maintenance?enable=true&reason=upgrade", ""),
            "Node entered maintenance mode: reason=upgrade client=127.0.0.1",
        ),
        (("maintenance?enable=false", ""), "Node left maintenance mode: client=127.0.0.1"),
    ] {
        logged(&agent, &mut log, request, &[&format!("[INFO]  agent: {line}")]);
    }
}

#[test]
fn the_log_follows_events_snapshots_and_requests() {
    let scratch = Scratch::new("followed");
    let archive = scratch.path("state.snap");
    let agent = Agent::start_in_memory(&[]);
    let mut log = agent.send("GET", "/v1/agent/monitor?loglevel=debug", "");
    until(&mut log, "200 OK");
    let mut by_client = |beginning: &str| {
        let line = until(&mut log, &format!("[INFO]  agent.http: {beginning}"));
        assert!(line.ends_with(" client=127.0.0.1\n"), "{line}");
    };
    assert!(agent.ask("PUT", "/v1/event/fire/deploy", "").contains("200 OK"));
    by_client("user event fired: name=deploy id=");
    agent.tell(&["snapshot", "save", &archive], b"");
    by_client("snapshot saved: index=");
    agent.tell(&["snapshot", "restore", &archive], b"");
    by_client("snapshot restored: index=");
    let request = r#"method=PUT url="/v1/snapshot?report=" status=200 from=127.0.0.1 latency="#;
    until(&mut log, &format!("[DEBUG] agent.http: Request finished: {request}"));
}

#[test]
fn scripts_end_when_the_agent_is_killed() {
    let scratch = Scratch::new("killed");
    // One process in the script's group, and one in a session of its own.
    let script = format!("echo $$ >>{}; {} wait", scratch.path("processes"), scratch.detached_sleep("processes", ""));
    let check = serde_json::json!({"Name": "hangs", "Args": ["sh", "-c", script], "Interval": "1s", "Timeout": "10m"});
    let agent = Agent::start(&["-dev", "-enable-script-checks"]);
    assert!(agent.ask("PUT", "/v1/agent/check/register", &check.to_string()).contains("200 OK"));
    let processes = scratch.lines("processes", 2);
    agent.signal(Signal::SIGKILL);
    wait_until("both processes are gone", || !processes.iter().any(|process| runs(process)));
}
