//! Settings whose effect shows only in a running agent.

use std::net::TcpListener;
use std::process::Command;

use crate::running::commands::{run, text};
use crate::running::{Agent, QUORATE, Scratch, free_port, ports_for_nodes, wait_until};

#[test]
fn a_development_server_with_a_data_directory_keeps_its_data() {
    let scratch = Scratch::new("dev-data");
    let data = format!("-data-dir={}", scratch.path("data"));
    let agent = Agent::start(&["-dev", &data, "-node=first"]);
    agent.tell(&["kv", "put", "colour", "blue"], b"");
    assert!(agent.stop().success());
    // A new container has a new host name.
    let agent = Agent::start(&["-dev", &data, "-node=second"]);
    assert_eq!(agent.tell(&["kv", "get", "colour"], b""), "blue\n");
}

#[test]
fn a_named_file_and_one_in_capitals_turn_acls_on() {
    let scratch = Scratch::new("acl-files");
    const ACL: &str = r#"acl { enabled = true default_policy = "deny" }"#;
    let named = format!("-config-file={}", scratch.file("acl.conf", ACL));
    std::fs::create_dir(scratch.path("directory")).unwrap();
    scratch.file("directory/ACL.HCL", ACL);
    for flag in [named, format!("-config-dir={}", scratch.path("directory"))] {
        let (code, _, errors) = Agent::start(&["-dev", &flag]).outcome(&["kv", "put", "a", "b"]);
        assert!(code == Some(1) && errors.contains("403"), "{flag}: {errors}");
    }
}

#[test]
fn a_blocked_path_that_no_route_has_is_refused() {
    let scratch = Scratch::new("blocked-typo");
    let file = scratch.file("a.hcl", r#"http_config { block_endpoints = ["/v1/acl", "/v1/snapshots"] }"#);
    let output = run(QUORATE, &["validate", "-dev", &file]);
    assert!(text(&output.stderr).contains(r#""/v1/snapshots" would block nothing"#), "{output:?}");
}

#[test]
fn a_setting_that_would_not_do_what_it_seems_to_is_refused() {
    let scratch = Scratch::new("seeming");
    let secret = |name: &str, text: &str| format!("acl {{ enabled = true tokens {{ {name} = {text:?} }} }}");
    for (setting, words) in [
        (&*secret("initial_management", "${MANAGEMENT}"), "it looks like a placeholder"),
        (&secret("agent_recovery", "$RECOVERY"), "it looks like a placeholder"),
        (&secret("agent", "{{ token }}"), "it looks like a placeholder"),
        (r#"recursors = ["192.0.2.1,192.0.2.2"]"#, "192.0.2.1,192.0.2.2"),
        (r#"dns_config { service_ttl { "*-db" = "5s" } }"#, "only at the end"),
        (r#"watches = [{ type = "checks" state = "critcal" args = ["true"] }]"#, "use any, passing"),
        (r#"auto_config { authorization { static { jwks_url = "https://a" } } }"#, "without auto_config.authorization"),
        ("# A comment\racl { default_policy = \"deny\" }\r", "without acl.enabled"),
    ] {
        let output = run(QUORATE, &["validate", "-dev", &scratch.file("a.hcl", setting)]);
        assert!(!output.status.success() && text(&output.stderr).contains(words), "{setting}: {output:?}");
    }
}

#[test]
fn configuration_that_a_directory_skips_is_named() {
    let scratch = Scratch::new("skipped");
    std::fs::create_dir(scratch.path("inner")).unwrap();
    scratch.file("inner/acl.hcl", "acl { enabled = true }");
    let said = || {
        let output = run(QUORATE, &["validate", "-dev", &scratch.path("")]);
        text(&output.stdout) + &text(&output.stderr)
    };
    assert!(said().contains("inner: skipped, because it is a subdirectory"), "{}", said());
    std::fs::write(scratch.path("acl.conf"), b"# caf\xe9\nacl { enabled = true }").unwrap();
    assert!(said().contains("acl.conf: it looks like configuration"), "{}", said());
}

#[test]
fn a_server_on_loopback_serves_https_with_a_certificate_of_its_own() {
    let scratch = Scratch::new("self-signed");
    let port = free_port();
    let data = format!("-data-dir={}", scratch.path("data"));
    let _agent = Agent::start(&["-server", "-bootstrap", "-bind=127.0.0.1", &data, &format!("-https-port={port}")]);
    let address = format!("-http-addr=https://127.0.0.1:{port}");
    let authority = format!("-ca-file={}", scratch.path("data/self-signed/cert.pem"));
    let output = run(QUORATE, &["catalog", "datacenters", &address, &authority]);
    assert_eq!(text(&output.stdout), "dc1\n", "{output:?}");
}

#[test]
fn an_agent_does_not_start_without_its_port_for_grpc() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = taken.local_addr().unwrap();
    let grpc = format!("-grpc-port={}", address.port());
    let [server, gossip] = ports_for_nodes();
    let output =
        run("timeout", &["30", QUORATE, "agent", "-dev", "-http-port=-1", "-dns-port=-1", &grpc, &server, &gossip]);
    let said = text(&output.stdout) + &text(&output.stderr);
    assert!(output.status.code() == Some(1) && said.contains(&format!("gRPC address {address}")), "{said}");
}

#[test]
fn checks_use_the_agents_certificate_and_ca_if_asked() {
    let scratch = Scratch::new("check-tls");
    for words in [&["ca", "create"][..], &["cert", "create", "-server"]] {
        assert!(
            Command::new(QUORATE).arg("tls").args(words).current_dir(&scratch.0).output().unwrap().status.success()
        );
    }
    let [authority, certificate, key] =
        ["consul-agent-ca.pem", "dc1-server-consul-0.pem", "dc1-server-consul-0-key.pem"]
            .map(|name| scratch.path(name));
    // The target is the agent's own HTTPS, which demands a certificate.
    let expect = |settings: &str, output: &str| {
        let port = free_port();
        let hcl = format!(
            r#"-hcl=ports {{ https = {port} }} {settings}
            tls {{ defaults {{ ca_file = {authority:?} cert_file = {certificate:?} key_file = {key:?} verify_incoming = true }} }}
            check {{ name = "own" http = "https://127.0.0.1:{port}/v1/status/leader" interval = "1s" }}"#
        );
        let agent = Agent::start(&["-dev", &hcl]);
        wait_until(output, || agent.ask("GET", "/v1/agent/checks", "").contains(output));
    };
    expect("enable_agent_tls_for_checks = true", "200 OK");
    expect(r#"enable_agent_tls_for_checks = true server_name = "other.example""#, "not other.example");
    expect("", "unknown authority");
}
