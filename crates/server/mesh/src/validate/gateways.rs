//! Checks ingress and terminating gateways.

use std::collections::BTreeSet;

use super::parts::{has_inner_wildcard, is_host_name, tls};
use crate::context::{Checked, ensure};
use crate::model::{
    GatewayTls, HeaderEdits, IngressGateway, IngressListener, IngressService, LinkedService, Sds, TerminatingGateway,
};
use crate::tree::WILDCARD;

pub(super) fn ingress(gateway: &IngressGateway) -> Checked {
    versions(&gateway.tls)?;
    let mut ports = BTreeSet::new();
    for listener in &gateway.listeners {
        let port = listener.port;
        ensure!(ports.insert(port), "port {port} declared on two listeners");
        ensure!(!listener.services.is_empty(), "No service declared for listener with port {port}");
        listener.tls.iter().try_for_each(versions)?;
        let sources = Sources::of(gateway, listener);
        let checked = services(listener).and_then(|()| sources.check()).and_then(|()| tls_is_on(gateway, listener));
        checked.map_err(|error| format!("{error} (listener on port {port})"))?;
        for it in &listener.services {
            service(&sources, listener, it)
                .map_err(|error| format!("{error} (service {:?} on listener on port {port})", it.name))?;
            it.hosts.iter().try_for_each(|name| host(gateway, name))?;
        }
    }
    Ok(())
}

pub(super) fn versions(settings: &GatewayTls) -> Checked {
    tls(&settings.min_version, &settings.max_version, &settings.cipher_suites)
}

fn services(listener: &IngressListener) -> Checked {
    let is_http = listener.protocol.is_http();
    ensure!(
        is_http || listener.services.len() == 1,
        "Multiple services per listener are only supported for L7 protocols, 'http', 'grpc' and 'http2'"
    );
    let mut names = BTreeSet::new();
    let mut seen = BTreeSet::new();
    for IngressService { name, hosts, .. } in &listener.services {
        ensure!(is_http || name != WILDCARD, "Wildcard service name is only valid for protocol = 'http'");
        ensure!(!name.is_empty(), "Service name cannot be blank");
        ensure!(names.insert(name), "Service {name} cannot be added multiple times");
        for host in hosts {
            ensure!(is_http, "Associating hosts to a service is not supported for the tcp protocol");
            ensure!(name != WILDCARD, "Associating hosts to a wildcard service is not supported");
            ensure!(seen.insert(host), "Hosts must be unique within a specific listener");
        }
    }
    Ok(())
}

/// What a listener and its gateway say about Envoy's secret discovery service.
struct Sources {
    gateway: Sds,
    listener: Sds,
}

impl Sources {
    fn of(gateway: &IngressGateway, listener: &IngressListener) -> Self {
        Self {
            gateway: gateway.tls.sds.clone().unwrap_or_default(),
            listener: listener.tls.as_ref().and_then(|tls| tls.sds.clone()).unwrap_or_default(),
        }
    }

    fn check(&self) -> Checked {
        has_cluster(&self.gateway, &[])?;
        for (level, word) in [(&self.gateway, "gateway"), (&self.listener, "listener")] {
            ensure!(
                level.cluster_name.is_empty() || [level, &self.listener].iter().any(|it| !it.cert_resource.is_empty()),
                "TLS.SDS.CertResource is required if ClusterName is set for {word}"
            );
        }
        has_cluster(&self.listener, &[&self.gateway])
    }
}

fn source_of(service: &IngressService) -> Sds {
    service.tls.as_ref().and_then(|tls| tls.sds.clone()).unwrap_or_default()
}

/// A certificate needs a cluster to come from, on its own level or an outer one.
fn has_cluster(level: &Sds, outer: &[&Sds]) -> Checked {
    ensure!(
        level.cert_resource.is_empty() || outer.iter().chain([&level]).any(|it| !it.cluster_name.is_empty()),
        "TLS.SDS.ClusterName is required if CertResource is set"
    );
    Ok(())
}

/// Versions and cipher suites don't turn TLS on, so a listener with nothing else would take plain text.
fn tls_is_on(gateway: &IngressGateway, listener: &IngressListener) -> Checked {
    let outer = Sources::of(gateway, listener);
    let mut sources = listener.services.iter().map(source_of).chain([outer.gateway, outer.listener]);
    let is_tuned = |it: &GatewayTls| GatewayTls { sds: None, ..it.clone() } != GatewayTls::default();
    ensure!(
        !listener.tls.as_ref().is_some_and(is_tuned)
            || gateway.has_mesh_tls(listener)
            || sources.any(|source| !source.cert_resource.is_empty()),
        "TLS.Enabled or TLS.SDS is required if TLS versions or CipherSuites are set"
    );
    Ok(())
}

fn service(outer: &Sources, listener: &IngressListener, service: &IngressService) -> Checked {
    for (edits, word) in [(&service.request_headers, "request"), (&service.response_headers, "response")] {
        ensure!(
            listener.protocol.is_http() || edits.as_ref().is_none_or(|edits| *edits == HeaderEdits::default()),
            "{word} headers only valid for http, http2 and grpc protocols"
        );
    }
    let source = source_of(service);
    ensure!(
        !service.hosts.is_empty() || source.cert_resource.is_empty(),
        "A service specifying TLS.SDS.CertResource must have at least one item in Hosts"
    );
    has_cluster(&source, &[&outer.gateway, &outer.listener])
}

fn host(gateway: &IngressGateway, host: &str) -> Checked {
    if host == WILDCARD {
        ensure!(
            !gateway.tls.enabled,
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

pub(super) fn terminating(gateway: &TerminatingGateway) -> Checked {
    let mut seen = BTreeSet::new();
    for LinkedService { name, ca_file, cert_file, key_file, sni, .. } in &gateway.services {
        ensure!(!name.is_empty(), "Service name cannot be blank.");
        ensure!(seen.insert(name), "Service {name:?} was specified more than once within a namespace");
        ensure!(
            (cert_file.is_empty() && key_file.is_empty())
                || [ca_file, cert_file, key_file].iter().all(|it| !it.is_empty()),
            "Service {name:?} must have a CertFile, CAFile, and KeyFile specified for TLS origination"
        );
        ensure!(
            sni.is_empty() || !ca_file.is_empty(),
            "Service {name:?} must have a CAFile with its SNI, or it would get plain text"
        );
    }
    Ok(())
}
