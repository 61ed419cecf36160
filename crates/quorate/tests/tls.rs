//! `quorate tls`: its files, and an agent that uses them.

mod running;

use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;
use std::slice;

use running::commands::{run, text};
use running::requests::metric;
use running::{Agent, QUORATE, Scratch, free_port};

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
    let certificate = scratch.file("old.pem", include_str!("../../http/testdata/x509-v1.pem"));
    let key = scratch.file("old-key.pem", include_str!("../../http/testdata/x509-v1-key.pem"));
    assert_eq!(tls(&scratch, "ca create").0, Some(0));
    let (authority, wrong_key) = (scratch.path("consul-agent-ca.pem"), scratch.path("consul-agent-ca-key.pem"));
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
fn mistakes_are_refused_and_leave_no_files() {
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
