//! `quorate tls`: its files, and an agent that uses them. And what agents make of OpenSSL's files.

use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;
use std::slice;

use crate::running::commands::{run, text};
use crate::running::requests::metric;
use crate::running::{Agent, QUORATE, RUNNING, Scratch, free_port, wait_until};
use nix::sys::signal::Signal;

/// Runs `quorate tls` in a directory; returns exit code, output and errors.
fn tls(scratch: &Scratch, line: &str) -> (Option<i32>, String, String) {
    let mut command = Command::new(QUORATE);
    let output = command.arg("tls").args(line.split(' ')).current_dir(&scratch.0).output().unwrap();
    (output.status.code(), text(&output.stdout), text(&output.stderr))
}

#[test]
fn certificates_are_created_and_an_agent_serves_https_with_them() {
    let scratch = Scratch::new("tls");
    let created = |files: &str| (Some(0), files.to_owned(), String::new());
    let saved = "==> Saved consul-agent-ca.pem\n==> Saved consul-agent-ca-key.pem\n";
    assert_eq!(tls(&scratch, "ca create"), created(saved));
    assert_eq!(
        tls(&scratch, "ca create"),
        (Some(1), String::new(), "consul-agent-ca.pem already exists.\n".to_owned())
    );
    let (code, output, errors) = tls(&scratch, "cert create -server -additional-dnsname=a.example");
    let saved = "==> Using consul-agent-ca.pem and consul-agent-ca-key.pem\n\
        ==> Saved dc1-server-consul-0.pem\n==> Saved dc1-server-consul-0-key.pem\n";
    assert!(output.starts_with("==> WARNING: ") && output.ends_with(saved), "{output}{errors}");
    assert_eq!(code, Some(0));
    let saved = "==> Using consul-agent-ca.pem and consul-agent-ca-key.pem\n\
        ==> Saved dc1-client-consul-0.pem\n==> Saved dc1-client-consul-0-key.pem\n";
    assert_eq!(tls(&scratch, "cert create -client"), created(saved));
    assert_eq!(tls(&scratch, "cert create -client"), created(&saved.replace("-0", "-1")));
    for (file, mode) in [("consul-agent-ca-key.pem", 0o600), ("dc1-client-consul-1-key.pem", 0o600)] {
        assert_eq!(std::fs::metadata(scratch.path(file)).unwrap().permissions().mode() & 0o777, mode, "{file}");
    }

    let port = free_port();
    let path = |name: &str| scratch.path(name);
    let (authority, server, key) =
        (path("consul-agent-ca.pem"), path("dc1-server-consul-0.pem"), path("dc1-server-consul-0-key.pem"));
    let agent = Agent::start_in_memory(&[
        &format!("-https-port={port}"),
        &format!(
            "-hcl=tls {{ defaults {{ ca_file = {authority:?} cert_file = {server:?} key_file = {key:?} verify_incoming = true }} }}"
        ),
    ]);
    let leader = |client: &[String]| {
        let address = format!("-http-addr=https://127.0.0.1:{port}");
        let mut command = Command::new(QUORATE);
        let output = command.args(["catalog", "datacenters", &address]).args(client).output().unwrap();
        (text(&output.stdout), text(&output.stderr))
    };
    let authority = format!("-ca-file={authority}");
    let client = [("-client-cert", "dc1-client-consul-0.pem"), ("-client-key", "dc1-client-consul-0-key.pem")];
    let client = client.map(|(flag, file)| format!("{flag}={}", path(file)));
    assert_eq!(leader(slice::from_ref(&authority)).0, "", "a client without a certificate");
    let [certificate, key] = client;
    assert_eq!(leader(&[authority, certificate, key]), ("dc1\n".to_owned(), String::new()));
    // It is valid for a year from a moment ago.
    let days_left = metric(agent.address(), "consul_agent_tls_cert_expiry") / 86_400.0;
    assert!((364.9..=365.0).contains(&days_left), "{days_left}");
}

#[test]
fn agents_and_commands_take_a_version_1_certificate_but_only_with_its_key() {
    let scratch = Scratch::new("tls-v1");
    let certificate = scratch.file("old.pem", include_str!("../../front/http/testdata/x509-v1.pem"));
    let key = scratch.file("old-key.pem", include_str!("../../front/http/testdata/x509-v1-key.pem"));
    assert_eq!(tls(&scratch, "ca create").0, Some(0));
    let authority = scratch.path("consul-agent-ca.pem");
    let wrong_key = scratch.path("consul-agent-ca-key.pem");
    let file = |key: &str| {
        let hcl =
            format!("cert_file = {certificate:?} key_file = {key:?} ca_file = {authority:?} verify_outgoing = true");
        scratch.file("agent.hcl", &hcl)
    };
    let port = free_port();
    let _agent = Agent::start_in_memory(&[&format!("-https-port={port}"), &format!("-config-file={}", file(&key))]);
    let ask = |key: &str| {
        let mut command = Command::new(QUORATE);
        command.args(["catalog", "datacenters", &format!("-http-addr=https://127.0.0.1:{port}")]);
        command.args([format!("-client-cert={certificate}"), format!("-client-key={key}")]);
        command.env("CONSUL_HTTP_SSL_VERIFY", "false").output().unwrap()
    };
    let output = ask(&key);
    assert_eq!(text(&output.stdout), "dc1\n", "{output:?}");
    for output in [ask(&wrong_key), run(QUORATE, &["validate", "-dev", &file(&wrong_key)])] {
        assert!(text(&output.stderr).contains("it is not the key of the certificate"), "{output:?}");
    }
}

#[test]
fn errors_are_refused_and_leave_no_files() {
    let scratch = Scratch::new("tls-mistakes");
    for (line, said) in [
        ("cert create", "Please provide either -server, -client, or -cli\n"),
        ("cert create -server -cli", "Please provide either -server, -client, or -cli\n"),
        ("cert create -client -node=a", "-node requires -server\n"),
        ("cert create -cli -additional-ipaddress=x", "-additional-ipaddress: \"x\" is not an IP address\n"),
        ("cert create -cli", "Error reading CA: open consul-agent-ca.pem: No such file or directory (os error 2)\n"),
        ("ca create -days=0", "-days must be between 1 and 365000\n"),
    ] {
        assert_eq!(tls(&scratch, line), (Some(1), String::new(), said.to_owned()), "{line}");
    }
    assert_eq!(std::fs::read_dir(&scratch.0).unwrap().count(), 0);
}

/// Where `crates/foundation/tls/testdata/make-files` puts its files.
const FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../foundation/tls/testdata/files");

/// The settings of a node that verifies both directions with these files.
fn verifying(ca: &str, certificate: &str, key: &str) -> String {
    format!(
        r#"ca_file = "{FILES}/{ca}.pem" cert_file = "{FILES}/{certificate}.pem" key_file = "{FILES}/{key}.key"
           verify_incoming = true verify_outgoing = true bind_addr = "127.0.0.1"
        "#
    )
}

#[test]
fn nodes_connect_with_a_shared_certificate_with_version_1_and_with_p521() {
    for (ca, certificate, key) in [("shared-bare", "shared-bare", "rsa"), ("ca", "v1", "rsa"), ("ca", "p521", "p521")] {
        let scratch = Scratch::new(&format!("tls-{certificate}"));
        let port = free_port();
        let start = |name: &str, more: &str| {
            let hcl = format!(
                "{} node_name = {name:?} data_dir = {:?} {more}",
                verifying(ca, certificate, key),
                scratch.path(name)
            );
            Agent::start(&[
                &format!("-hcl={hcl}"),
                &format!("-serf-lan-port={}", if name == "s" { port } else { free_port() }),
            ])
        };
        let server = start("s", "server = true bootstrap = true");
        let client = start("c", &format!(r#"retry_join = ["127.0.0.1:{port}"] retry_interval = "1s""#));
        wait_until("the client agent writes", || client.outcome(&["kv", "put", "k", certificate]).0 == Some(0));
        assert_eq!(server.outcome(&["kv", "get", "k"]).1.trim(), certificate);
    }
}

#[test]
fn validate_refuses_what_other_nodes_would_and_warns_of_what_they_might() {
    const ONE_OF_THREE: &str = "server = true bootstrap_expect = 3";
    const NAMED: &str = "server = true bootstrap_expect = 3 verify_server_hostname = true";
    const SOLE: &str = "server = true bootstrap_expect = 1";
    let scratch = Scratch::new("tls-validate");
    for (role, [ca, certificate, key], is_valid, file, words) in [
        (NAMED, ["shared", "shared", "rsa"], true, "", ""),
        (ONE_OF_THREE, ["ca", "v1", "rsa"], true, "", ""),
        (NAMED, ["ca", "v1", "rsa"], false, "v1.pem", "issue it again with subjectAltName=DNS:server.dc1.consul"),
        (NAMED, ["ca", "client", "p256"], false, "client.pem", "is valid for client.dc1.consul, not server.dc1.consul"),
        (SOLE, ["ca", "expired", "p256"], false, "expired.pem", "it expired on 2021-01-01 at 00:00 UTC, so renew it"),
        (SOLE, ["ca-expired", "leaf", "p256"], false, "ca-expired.pem", "it expired on 2021-01-01"),
        (SOLE, ["ca-not-ca", "leaf", "p256"], false, "ca-not-ca.pem", "a CA needs basicConstraints=CA:TRUE"),
        (SOLE, ["ca", "by-p256-sha1", "p256"], false, "by-p256-sha1.pem", "have it signed again with SHA-256"),
        (SOLE, ["ca", "rsa1024", "rsa1024"], false, "rsa1024.key", "which is insecure; make a key for RSA"),
        (SOLE, ["ca", "leaf", "encrypted"], false, "encrypted.key", "remove its passphrase"),
        (
            ONE_OF_THREE,
            ["ca", "server-only", "p256"],
            false,
            "server-only.pem",
            "extendedKeyUsage=serverAuth,clientAuth",
        ),
        (SOLE, ["ca", "server-only", "p256"], true, "server-only.pem", "extendedKeyUsage=serverAuth,clientAuth"),
        ("", ["ca", "server-only", "p256"], false, "server-only.pem", "extendedKeyUsage=serverAuth,clientAuth"),
        ("", ["ca", "client-only", "p256"], true, "", ""),
        ("ports { https = 8501 }", ["ca", "client-only", "p256"], true, "client-only.pem", "HTTPS clients"),
        (ONE_OF_THREE, ["ca", "below-middle", "p256"], false, "below-middle.pem", "those of intermediate CAs"),
        ("", ["other", "leaf", "p256"], true, "leaf.pem", "signed by unknown authority"),
        (ONE_OF_THREE, ["ca", "future", "p256"], true, "future.pem", "so check the clocks"),
    ] {
        let hcl = format!("{} {role} data_dir = {:?}", verifying(ca, certificate, key), scratch.path("data"));
        let output = run(QUORATE, &["validate", &scratch.file("agent.hcl", &hcl)]);
        let said = text(&output.stderr) + &text(&output.stdout);
        assert_eq!(output.status.success(), is_valid, "{role} {certificate}: {said}");
        assert_eq!(said.contains(FILES), !file.is_empty(), "{role} {certificate}: {said}");
        assert!(said.contains(file) && said.contains(words), "{role} {certificate}: {said}");
    }
}

#[test]
fn an_expired_certificate_stops_a_reload_and_the_start_of_one_server_of_several() {
    let scratch = Scratch::new("tls-expired");
    let file = |certificate, servers| {
        let role = format!("server = true bootstrap_expect = {servers} data_dir = {:?}", scratch.path("data"));
        format!("-config-file={}", scratch.file("agent.hcl", &(verifying("ca", certificate, "p256") + &role)))
    };
    let refused = run(QUORATE, &["agent", &file("expired", 3)]);
    assert!(!refused.status.success() && text(&refused.stderr).contains("so renew it"), "{refused:?}");
    let agent = Agent::start_until(&["so renew it", RUNNING], &[&file("expired", 1)]);
    file("leaf", 1);
    agent.signal_and_wait(Signal::SIGHUP, "configuration reloaded");
    file("expired", 1);
    let (code, _, errors) = agent.outcome(&["reload"]);
    assert!(code == Some(1) && errors.contains("so renew it"), "{errors}");
}

#[test]
fn validate_names_the_file_for_database_servers_that_is_wrong() {
    let scratch = Scratch::new("tls-database");
    let validate = |ca: &str, certificate: &str, key: &str| {
        let files =
            format!(r#"ca_file = "{FILES}/{ca}" cert_file = "{FILES}/{certificate}" key_file = "{FILES}/{key}""#);
        let hcl = format!(r#"failover {{ database {{ user = "u" tls = "verified" {files} }} }}"#);
        let output = run(QUORATE, &["validate", "-dev", &scratch.file("agent.hcl", &hcl)]);
        (output.status.success(), text(&output.stderr))
    };
    for (certificate, key) in [("v1.pem", "rsa.key"), ("p521.pem", "p521.key")] {
        let (is_valid, said) = validate("ca.pem", certificate, key);
        assert!(is_valid, "{said}");
    }
    for ([ca, certificate, key], words) in [
        (["ca-expired.pem", "v1.pem", "rsa.key"], "ca-expired.pem: CA \"ca\": certificate has expired"),
        (["ca.pem", "leaf.der", "p256.key"], "leaf.der: it contains no certificate"),
        (["ca.pem", "v1.pem", "p256.key"], "p256.key: it is not the key of the certificate"),
    ] {
        let (is_valid, said) = validate(ca, certificate, key);
        assert!(!is_valid && said.contains(words), "{said}");
    }
}
