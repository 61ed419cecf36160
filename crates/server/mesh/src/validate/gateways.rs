//! Checks ingress and terminating gateways.

use std::collections::BTreeSet;

use quorate_base::spelling::did_you_mean;
use serde_json::Value;

use super::parts::{has_inner_wildcard, is_host_name, tls};
use crate::context::{Checked, ensure};
use crate::entry::is_http;
use crate::model::Protocol;
use crate::tree::{Tree, WILDCARD, is_zero};

pub(super) fn ingress(tree: &Value) -> Checked {
    tls(&tree["TLS"])?;
    let mut ports = BTreeSet::new();
    for listener in tree.items("Listeners") {
        let port = listener.int("Port");
        let protocol = listener.text("Protocol");
        ensure!(ports.insert(port), "port {port} declared on two listeners");
        ensure!(
            Protocol::parse(protocol).is_some(),
            "protocol must be 'tcp', 'http', 'http2', or 'grpc'. '{protocol}' is an unsupported protocol{}",
            did_you_mean(protocol, Protocol::WORDS.iter().copied())
        );
        ensure!(listener.has("Services"), "No service declared for listener with port {port}");
        tls(&listener["TLS"])?;
        let checked =
            services(listener).and_then(|()| secret_source(tree, listener)).and_then(|()| tls_is_on(tree, listener));
        checked.map_err(|error| format!("{error} (listener on port {port})"))?;
        for it in listener.items("Services") {
            let name = it.text("Name");
            service(tree, listener, it)
                .map_err(|error| format!("{error} (service {name:?} on listener on port {port})"))?;
            it.texts("Hosts").into_iter().try_for_each(|name| host(tree, name))?;
        }
    }
    Ok(())
}

fn services(listener: &Value) -> Checked {
    let services = listener.items("Services");
    let is_http = is_http(listener.text("Protocol"));
    ensure!(
        is_http || services.len() == 1,
        "Multiple services per listener are only supported for L7 protocols, 'http', 'grpc' and 'http2'"
    );
    let mut names = BTreeSet::new();
    let mut hosts = BTreeSet::new();
    for service in services {
        let name = service.text("Name");
        ensure!(is_http || name != WILDCARD, "Wildcard service name is only valid for protocol = 'http'");
        ensure!(!name.is_empty(), "Service name cannot be blank");
        ensure!(names.insert(name), "Service {name} cannot be added multiple times");
        for host in service.texts("Hosts") {
            ensure!(is_http, "Associating hosts to a service is not supported for the tcp protocol");
            ensure!(name != WILDCARD, "Associating hosts to a wildcard service is not supported");
            ensure!(hosts.insert(host), "Hosts must be unique within a specific listener");
        }
    }
    Ok(())
}

/// Whether any of these levels sets a field of Envoy's secret discovery service.
fn has_sds(levels: &[&Value], name: &str) -> bool {
    levels.iter().any(|level| level["TLS"]["SDS"].has(name))
}

/// A certificate needs a cluster to come from, on its own level or an outer one.
fn has_cluster(level: &Value, outer: &[&Value]) -> Checked {
    ensure!(
        !has_sds(&[level], "CertResource") || has_sds(&[level], "ClusterName") || has_sds(outer, "ClusterName"),
        "TLS.SDS.ClusterName is required if CertResource is set"
    );
    Ok(())
}

fn secret_source(gateway: &Value, listener: &Value) -> Checked {
    has_cluster(gateway, &[])?;
    for (level, word) in [(gateway, "gateway"), (listener, "listener")] {
        ensure!(
            !has_sds(&[level], "ClusterName") || has_sds(&[level, listener], "CertResource"),
            "TLS.SDS.CertResource is required if ClusterName is set for {word}"
        );
    }
    has_cluster(listener, &[gateway])
}

/// Versions and cipher suites don't turn TLS on, so a listener with nothing else would take plain text.
fn tls_is_on(gateway: &Value, listener: &Value) -> Checked {
    let mut levels = listener.items("Services").iter().chain([listener, gateway]);
    ensure!(
        listener["TLS"].count(&["TLSMinVersion", "TLSMaxVersion", "CipherSuites"]) == 0
            || levels.any(|level| level["TLS"].has("Enabled") || has_sds(&[level], "CertResource")),
        "TLS.Enabled or TLS.SDS is required if TLS versions or CipherSuites are set"
    );
    Ok(())
}

fn service(gateway: &Value, listener: &Value, service: &Value) -> Checked {
    for (name, word) in [("RequestHeaders", "request"), ("ResponseHeaders", "response")] {
        ensure!(
            is_zero(&service[name]) || is_http(listener.text("Protocol")),
            "{word} headers only valid for http, http2 and grpc protocols"
        );
    }
    ensure!(
        service.has("Hosts") || !has_sds(&[service], "CertResource"),
        "A service specifying TLS.SDS.CertResource must have at least one item in Hosts"
    );
    has_cluster(service, &[gateway, listener])
}

fn host(gateway: &Value, host: &str) -> Checked {
    if host == WILDCARD {
        ensure!(
            !gateway["TLS"].has("Enabled"),
            "Host '*' is not allowed when TLS is enabled, all hosts must be valid DNS records to add as a DNSSAN"
        );
    } else {
        ensure!(is_host_name(host), "Host {host:?} must be a valid DNS hostname");
        ensure!(
            !has_inner_wildcard(host),
            "Host {host:?} is not valid, a wildcard specifier is only allowed as the leftmost label"
        );
    }
    Ok(())
}

pub(super) fn terminating(tree: &Value) -> Checked {
    let mut seen = BTreeSet::new();
    for service in tree.items("Services") {
        let name = service.text("Name");
        ensure!(!name.is_empty(), "Service name cannot be blank.");
        ensure!(seen.insert(name), "Service {name:?} was specified more than once within a namespace");
        ensure!(
            service.count(&["CertFile", "KeyFile"]) == 0 || service.count(&["CertFile", "KeyFile", "CAFile"]) == 3,
            "Service {name:?} must have a CertFile, CAFile, and KeyFile specified for TLS origination"
        );
        ensure!(
            service.has("CAFile") || !service.has("SNI"),
            "Service {name:?} must have a CAFile with its SNI, or it would get plain text"
        );
    }
    Ok(())
}
