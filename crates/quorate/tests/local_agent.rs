//! The real binary as an agent: what it streams, how it leaves, and what it remembers after a restart.

use std::io::{BufRead as _, Read};
use std::time::Duration;

use crate::running::requests::metric;
use crate::running::{Agent, RUNNING, Scratch, TIMEOUT, until, wait_until};

#[test]
fn the_log_is_followed_at_the_level_asked_for() {
    let agent = Agent::start(&["-dev"]);
    let mut debug = agent.send("GET", "/v1/agent/monitor?loglevel=debug", "");
    let mut json = agent.send("GET", "/v1/agent/monitor?loglevel=info&logjson", "");
    assert!(until(&mut debug, "HTTP/1.1").contains("200 OK"));
    assert!(until(&mut json, "HTTP/1.1").contains("200 OK"));
    // The agent's own log is at INFO and has no requests. Followers at DEBUG see them.
    agent.ask("PUT", "/v1/kv/seen?token=secret", "x");
    let line = until(&mut debug, "/v1/kv/seen");
    assert!(line.contains("[DEBUG] agent.http: ") && line.contains("token=<hidden>"), "{line}");
    agent.ask("PUT", "/v1/agent/check/register", r#"{"Name":"t","TTL":"1h"}"#);
    agent.ask("PUT", "/v1/agent/check/pass/t", "");
    let line = until(&mut json, "Check is now passing");
    let line: serde_json::Value = quorate_json::from_str(&line).unwrap();
    assert_eq!((&line["@level"], &line["check"], &line["@module"]), (&"info".into(), &"t".into(), &"agent".into()));
}

#[test]
fn each_reader_of_the_log_gets_its_own_level_whatever_the_others_have() {
    let agent = Agent::start(&["-dev", "-log-level=debug"]);
    let mut info = agent.send("GET", "/v1/agent/monitor?loglevel=info", "");
    until(&mut info, "200 OK");
    agent.ask("PUT", "/v1/agent/check/register", r#"{"Name":"t","TTL":"1h"}"#);
    agent.ask("PUT", "/v1/agent/check/pass/t", "");
    let mut seen = String::new();
    while !seen.contains("check=t") {
        assert_ne!(info.read_line(&mut seen).unwrap(), 0);
    }
    assert!(!seen.contains("[DEBUG]"), "{seen}");
}

#[test]
fn an_idle_stream_stays_open() {
    let agent = Agent::start(&["-dev"]);
    let mut log = agent.keep("GET", "/v1/agent/monitor?loglevel=info");
    until(&mut log, "HTTP/1.1 200 OK");
    // hyper closes a connection without a request after 200 ms.
    log.get_ref().set_read_timeout(Some(Duration::from_secs(1))).unwrap();
    while let Ok(read) = log.read(&mut [0; 1024]) {
        assert_ne!(read, 0, "the stream ended");
    }
    log.get_ref().set_read_timeout(Some(TIMEOUT)).unwrap();
    agent.ask("PUT", "/v1/agent/check/register", r#"{"Name":"t","TTL":"1h"}"#);
    agent.ask("PUT", "/v1/agent/check/pass/t", "");
    until(&mut log, "check=t");
}

#[test]
fn metrics_are_streamed() {
    let agent = Agent::start(&["-dev"]);
    let mut stream = agent.keep("GET", "/v1/agent/metrics/stream");
    until(&mut stream, "\"Timestamp\"");
    // A second one comes when the interval ends.
    until(&mut stream, "\"Timestamp\"");
}

#[test]
fn prometheus_reads_the_health_of_the_cluster_and_of_the_process() {
    let agent = Agent::start_in_memory(&[]);
    let value = |name: &str| metric(agent.address(), name);
    let health = || [value("consul_autopilot_healthy"), value("consul_autopilot_failure_tolerance")];
    wait_until("the leader has looked at the servers", || health() == [1.0, 0.0]);
    for name in ["start_time_seconds", "open_fds", "resident_memory_bytes", "virtual_memory_bytes", "threads"] {
        assert!(value(&format!("process_{name}")) > 0.0, "{name}");
    }
    // A new process may have used less than a tick of the clock, and there may be no limit.
    assert!(value("process_cpu_seconds_total") >= 0.0);
    for name in ["process_max_fds", "process_virtual_memory_max_bytes"] {
        assert!(value(name) == -1.0 || value(name) > 0.0, "{name}");
    }
}

#[test]
fn it_leaves_on_request_and_says_what_is_not_possible() {
    let mut agent = Agent::start(&["-dev"]);
    for (target, reason) in [
        ("/v1/agent/join/127.0.0.1:1", "127.0.0.1:1: can't join the pool"),
        ("/v1/agent/force-leave/a", "No node found with name 'a'"),
    ] {
        let answer = agent.ask("PUT", target, "");
        assert!(answer.starts_with("HTTP/1.1 500 ") && answer.contains(reason), "{answer}");
    }
    let mut follower = agent.send("GET", "/v1/agent/monitor", "");
    until(&mut follower, "200 OK");
    assert!(agent.ask("PUT", "/v1/agent/reload", "").starts_with("HTTP/1.1 200 OK"));
    assert!(agent.ask("PUT", "/v1/agent/leave", "").starts_with("HTTP/1.1 200 OK"));
    assert!(agent.process.wait().unwrap().success());
    // A client that follows the log does not delay the end, and gets the last line.
    follower.read_to_string(&mut String::new()).unwrap();
}

#[test]
fn what_was_registered_is_there_after_a_kill() {
    let directory = Scratch::new("local");
    let flags = ["-server", "-bootstrap-expect=1", "-bind=127.0.0.1", &format!("-data-dir={}", directory.0.display())];
    let mut agent = Agent::start(&flags);
    let web = r#"{"Name":"web","Port":80,"Check":{"TTL":"1h"}}"#;
    assert!(agent.ask("PUT", "/v1/agent/service/register", web).starts_with("HTTP/1.1 200 OK"));
    // The agent answers only after the registration is on disk.
    agent.ask("PUT", "/v1/agent/check/warn/service:web?note=hm", "");
    agent.ask("PUT", "/v1/kv/k", "v");
    agent.process.kill().unwrap();
    agent.process.wait().unwrap();

    let agent = Agent::start_until(&["[INFO]  agent: recovered the data: index=", " keys=1 ", RUNNING], &flags);
    let checks = agent.ask("GET", "/v1/agent/checks", "");
    assert!(checks.contains(r#""Status":"warning","Notes":"","Output":"hm","ServiceID":"web""#), "{checks}");
    assert!(agent.ask("GET", "/v1/agent/health/service/id/web", "").starts_with("HTTP/1.1 429 "));
    let service = agent.ask("GET", "/v1/agent/service/web", "");
    assert!(service.contains(r#""Port":80"#), "{service}");
}

#[test]
fn a_reload_adds_changes_and_removes_services_of_files() {
    let directory = Scratch::new("reload");
    let file = directory.0.join("services.hcl");
    let web = |port: u16| {
        format!("services {{\n  name = \"web\"\n  port = {port}\n  check {{ id = \"w\", ttl = \"1h\" }}\n}}\n")
    };
    std::fs::write(&file, web(80) + "services { id = \"other\", name = \"db\" }").unwrap();
    let agent = Agent::start(&["-dev", &format!("-config-file={}", file.display())]);
    agent.ask("PUT", "/v1/agent/service/register", r#"{"Name":"by-request"}"#);
    agent.ask("PUT", "/v1/agent/check/pass/w?note=fine", "");

    std::fs::write(&file, web(81) + "services { name = \"new\" }").unwrap();
    assert!(agent.ask("PUT", "/v1/agent/reload", "").starts_with("HTTP/1.1 200 OK"));
    let services = agent.ask("GET", "/v1/agent/services", "");
    let has = |text: &str| services.contains(text);
    assert!(has("\"Port\": 81") && has("\"new\"") && has("\"by-request\"") && !has("\"other\""), "{services}");
    let checks = agent.ask("GET", "/v1/agent/checks", "");
    assert!(checks.contains("\"Output\": \"fine\""), "the check goes on as it was: {checks}");

    std::fs::write(&file, "service { port = 1 }").unwrap();
    let answer = agent.ask("PUT", "/v1/agent/reload", "");
    assert!(answer.starts_with("HTTP/1.1 500 ") && answer.contains("services.hcl:1: \"service\""), "{answer}");
    assert!(agent.ask("GET", "/v1/agent/services", "").contains("\"new\""));
}

#[test]
fn the_servers_own_entries_are_restored_soon_after_they_were_removed() {
    let agent = Agent::start(&["-dev", "-node=here"]);
    agent.ask("PUT", "/v1/agent/service/register", r#"{"Name":"web","Check":{"TTL":"1h"}}"#);
    // The regular check comes only after a minute, which is too late for this test.
    for wiped in
        [r#"{"Node":"here"}"#, r#"{"Node":"here","CheckID":"serfHealth"}"#, r#"{"Node":"here","ServiceID":"consul"}"#]
    {
        let wanted = |target: &str, text: &str| {
            let began = tokio::time::Instant::now();
            while !agent.ask("GET", target, "").contains(text) {
                assert!(began.elapsed() < TIMEOUT, "{text} is not back after {wiped}");
                std::thread::sleep(Duration::from_millis(20));
            }
        };
        let all = || {
            wanted("/v1/health/node/here", "serfHealth");
            wanted("/v1/health/node/here", "service:web");
            wanted("/v1/catalog/service/consul", "here");
            wanted("/v1/catalog/service/web", "here");
        };
        all();
        assert!(agent.ask("PUT", "/v1/catalog/deregister", wiped).starts_with("HTTP/1.1 200 OK"));
        all();
    }
}

#[test]
fn an_entry_that_is_too_large_for_the_catalog_is_logged() {
    let agent = Agent::start(&["-dev", &format!("-node={}", "n".repeat(60))]);
    let mut log = agent.send("GET", "/v1/agent/monitor?loglevel=warn", "");
    until(&mut log, "200 OK");
    // As large as a request may be. The name is also the id, and with the node's name they are larger than
    // a command may be.
    let name = "x".repeat((4 << 20) - r#"{"Name":"","TTL":"1h"}"#.len());
    let answer = agent.ask("PUT", "/v1/agent/check/register", &format!(r#"{{"Name":"{name}","TTL":"1h"}}"#));
    assert!(answer.starts_with("HTTP/1.1 200 OK"), "{answer}");
    let line = until(&mut log, "the catalog refused a check");
    assert!(line.contains("check=xxx") && line.contains("and the limit is 8388608"));
}

#[test]
fn writes_to_the_catalog_are_logged_with_the_client_but_repetitions_are_not() {
    let agent = Agent::start_in_memory(&[]);
    let write = |verb: &str, body: &str| {
        let answer = agent.ask("PUT", &format!("/v1/catalog/{verb}"), body);
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    };
    let web = r#"{"Node":"printer","Address":"10.0.0.7","Service":{"Service":"web","Port":80}}"#;
    let moved = web.replace("80", "81");
    for body in [web, web, &moved, &moved] {
        write("register", body);
    }
    write("deregister", r#"{"Node":"printer"}"#);
    write("register", &moved);
    for (verb, detail) in [
        ("registered", "port=80"),
        ("registered", "port=81"),
        ("deregistered", "node=printer"),
        ("registered", "service=web"),
    ] {
        let log = agent.log_up_to("catalog entry ");
        let line = log.lines().next_back().unwrap();
        assert!(
            [&format!("entry {verb}"), detail, "client=127.0.0.1"].iter().all(|part| line.contains(part)),
            "{line}"
        );
    }
}
