//! Checks API gateways, their routes and their certificates.

use std::collections::{BTreeMap, BTreeSet};

use quorate_tls::{OwnCertificate, pem};
use serde_json::Value;

use super::gateways::versions;
use super::parts::{METHODS, each, has_inner_wildcard, is_host_name, is_label, one_of, tls};
use crate::context::{Checked, ensure};
use crate::kinds::Kind;
use crate::model::{GatewayTls, Protocol};
use crate::tree::Tree;

/// Enough for an RSA key of 16,384 bits. Checking a larger one would take long.
const KEY_BYTES_MAX: usize = 16 << 10;

pub(super) fn gateway(tree: &Value) -> Checked {
    ensure!(tree.has("Listeners"), "api gateway must have at least one listener");
    versions(&GatewayTls::from_api(&tree["TLS"]))?;
    let mut names = BTreeSet::new();
    let mut ports = BTreeMap::new();
    for it in tree.items("Listeners") {
        let name = it.text("Name");
        ensure!(
            name.split('.').all(is_label),
            "listener name {name:?} is invalid, must be at least 1 character and contain only letters, numbers, or dashes"
        );
        ensure!(names.insert(name), "found multiple listeners with the name {name:?}");
        if let Some(other) = ports.insert(it.int("Port"), it) {
            let is_alike = ["Hostname", "Protocol"].iter().all(|field| other.text(field) == it.text(field));
            ensure!(is_alike, "listeners {:?} and {name:?} cannot be merged", other.text("Name"));
        }
        listener(it)?;
    }
    Ok(())
}

fn listener(listener: &Value) -> Checked {
    let protocol = listener.text("Protocol");
    let host = listener.text("Hostname");
    let port = listener.int("Port");
    match protocol {
        "tcp" => ensure!(host.is_empty(), "hostname specification is not supported when using TCP"),
        _ => ensure!(
            Protocol::parse(protocol).is_some(),
            "unsupported listener protocol {protocol:?}, must be tcp, http, http2 or grpc"
        ),
    }
    ensure!((1..=65_535).contains(&port), "listener port {port} not in the range 1-65535");
    ensure!(
        !has_inner_wildcard(host),
        "host {host:?} is not valid, a wildcard specifier is only allowed as the left-most label"
    );
    each(listener["TLS"].items("Certificates"), "Certificates[#]: ", &|certificate| {
        ensure!(certificate.has("Name"), "certificate reference must have a name");
        one_of(certificate, "Kind", &[Kind::InlineCertificate.word(), Kind::FileCertificate.word()])
    })?;
    let settings = &listener["TLS"];
    tls(settings.text("MinVersion"), settings.text("MaxVersion"), &GatewayTls::from_api(settings).cipher_suites)
}

pub(super) fn route(tree: &Value) -> Checked {
    ensure!(tree.items("Services").len() <= 1, "tcp-route currently only supports one service");
    for host in tree.texts("Hostnames") {
        ensure!(is_host_name(host), "host {host:?} must be a valid DNS hostname");
        ensure!(!host.contains('*'), "host {host:?} must not be a wildcard");
    }
    let mut seen = BTreeSet::new();
    for parent in tree.items("Parents") {
        let kind = parent.text("Kind");
        ensure!(kind == Kind::ApiGateway.word(), "unsupported parent kind: {kind:?}, must be 'api-gateway'");
        ensure!(seen.insert((parent.text("Name"), parent.text("SectionName"))), "route parents must be unique");
    }
    each(tree.items("Rules"), "Rule[#], ", &|rule| each(rule.items("Matches"), "Match[#], ", &condition))
}

fn condition(condition: &Value) -> Checked {
    one_of(condition, "Method", &METHODS)?;
    let tests = ["present", "exact", "regex", "prefix", "suffix"];
    for (list, tests) in [("Query", &tests[..3]), ("Headers", &tests[..])] {
        each(condition.items(list), &format!("{list}[#], "), &|item| {
            ensure!(item.has("Name"), "missing required Name field");
            ensure!(tests.contains(&item.text("Match")), "match type should be one of {}", tests.join(", "));
            Ok(())
        })?;
    }
    let test = condition["Path"].text("Match");
    let path = condition["Path"].text("Value");
    match test {
        "exact" | "prefix" => {
            ensure!(path.starts_with('/'), "Path, {test} type match doesn't start with '/': {path:?}")
        }
        _ => ensure!(test == "regex", "Path, match type should be one of exact, prefix, or regex"),
    }
    Ok(())
}

pub(super) fn inline_certificate(tree: &Value) -> Checked {
    ensure!(tree.text("PrivateKey").len() <= KEY_BYTES_MAX, "PrivateKey exceeds maximum length {KEY_BYTES_MAX}");
    let chain =
        pem::certificates(tree.text("Certificate").as_bytes()).map_err(|error| format!("Certificate: {error}"))?;
    let pair = pem::private_key(tree.text("PrivateKey").as_bytes()).and_then(|key| OwnCertificate::new(chain, &key));
    pair.map(drop).map_err(|error| format!("PrivateKey: {error}").into())
}
