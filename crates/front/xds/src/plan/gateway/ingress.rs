//! An ingress gateway. It takes connections from anybody, and calls services as itself, so their intentions decide.

use std::collections::BTreeSet;

use quorate_mesh::model::{
    GatewayLink, IngressDefaults, IngressGateway, IngressListener, IngressService, Limits, PassiveHealthCheck,
    Protocol, Sds, TlsVersions, Upstream, UpstreamConfig,
};
use quorate_mesh::{Tree as _, check_is_no_server, host_names, or};
use quorate_state::INGRESS_GATEWAY;
use serde_json::{Value, json};

use super::{binds, is_routable};
use crate::plan::listeners::{HANDSHAKE_TIMEOUT, routed_by, tls_inspector};
use crate::plan::{Planner, Proxy, guard, headers, is_host_name, tcp_address, tls, upstreams, with};
use crate::resources::Kind;

/// One of the entry's listeners.
struct Listener<'a> {
    proxy: &'a Proxy<'a>,
    entry: &'a IngressGateway,
    own: &'a IngressListener,
    /// The mesh's certificate for the gateway's hosts, if there is one.
    leaf: Option<&'a Value>,
}

/// A service on a listener.
struct Served<'a> {
    name: &'a str,
    /// What the listener says about it, or about the wildcard.
    listed: &'a IngressService,
    label: String,
    cluster: String,
    routes: Value,
}

pub(in crate::plan) fn plan(planner: &mut Planner<'_>, proxy: &Proxy<'_>) {
    tls::add_leaf(planner, proxy.service);
    let entry: &IngressGateway = &planner.entry(INGRESS_GATEWAY, proxy.service).unwrap_or_default();
    let missing = planner.missing;
    let links = super::links(planner, proxy, entry.services().map(|service| &service.name));
    planner.is_guessing |= planner.missing > missing;
    let has_tls = entry.tls.enabled || entry.listeners.iter().any(|listener| entry.has_mesh_tls(listener));
    let names = has_tls.then(|| dns_names(planner, proxy, entry));
    let leaf = names.and_then(|names| tls::add_gateway_leaf(planner, proxy.service, names));
    for own in &entry.listeners {
        Listener { proxy, entry, own, leaf: leaf.as_ref() }.plan(planner, &links);
    }
}

/// The servers would refuse the whole certificate for one forbidden name, so that is left out.
fn dns_names(planner: &mut Planner<'_>, proxy: &Proxy<'_>, entry: &IngressGateway) -> Vec<String> {
    let datacenter = &proxy.site.datacenter;
    let domains = proxy.site.domains.iter().map(|domain| domain.trim_end_matches('.'));
    let usual = domains.flat_map(|domain| [format!("*.ingress.{domain}"), format!("*.ingress.{datacenter}.{domain}")]);
    let mut names = Vec::from_iter(usual.chain(host_names(entry)));
    let domain = proxy.site.domains.first().map_or("", String::as_str);
    let check = |name: &str| {
        if is_host_name(name.strip_prefix("*.").unwrap_or(name)) {
            check_is_no_server(name, datacenter, domain)
        } else {
            Err(format!("the host {name:?} can't be in a certificate; write it in ASCII").into())
        }
    };
    names.retain(|name| check(name).map_err(|problem| planner.report(problem)).is_ok());
    names
}

impl<'a> Listener<'a> {
    fn plan(&self, planner: &mut Planner<'_>, links: &'a [GatewayLink]) {
        if !(1..=u16::MAX.into()).contains(&self.own.port) {
            return planner.report(format!("a listener is left out, because {} is no port", self.own.port));
        }
        let missing = planner.missing;
        let own = links.iter().filter(|link| link.port == self.own.port);
        let mut served = Vec::from_iter(own.filter_map(|link| self.serve(planner, &link.service.name)));
        // A host that the entry gives to a service is not taken by a different one that the wildcard includes.
        served.sort_by_key(|service| service.listed.name != service.name);
        let is_provisional = planner.missing > missing;
        let (prefix, chains) = match &served[..] {
            _ if self.own.protocol.is_http() => {
                (self.own.protocol.word(), self.http_chains(planner, &served, is_provisional))
            }
            [only] => {
                let filter = self.proxy.tcp_proxy(&format!("upstream.{}", only.label), &only.cluster);
                (only.name, Vec::from_iter(self.chain(filter, None)))
            }
            _ => return,
        };
        if chains.is_empty() {
            return;
        }
        for host in BTreeSet::from_iter(binds(self.proxy).into_iter().map(|bind| bind.host)) {
            let name = format!("{prefix}:{host}:{}", self.own.port);
            let mut listener =
                self.proxy.listener(&name, tcp_address(&host, self.own.port), "OUTBOUND", chains.clone(), None);
            if chains.iter().any(|chain| chain.has("filter_chain_match")) {
                listener.set("listener_filters", json!([tls_inspector()]));
            }
            planner.add(Kind::Listener, listener).is_provisional = is_provisional;
        }
    }

    /// Adds the clusters of a service.
    fn serve(&self, planner: &mut Planner<'_>, name: &'a str) -> Option<Served<'a>> {
        let listed_as = |wanted: &str| self.own.services.iter().find(|it| it.name == wanted);
        let listed = listed_as(name).or_else(|| listed_as("*").filter(|_| is_routable(planner, name)))?;
        let upstream = Upstream { destination_name: name.into(), ..Upstream::default() };
        let config = upstream_config(listed, &self.entry.defaults.clone().unwrap_or_default());
        let target = upstreams::service(planner, self.proxy, &upstream, &config)?;
        Some(Served { name, listed, label: target.label, cluster: target.cluster, routes: target.routes })
    }

    /// A chain for each service with a certificate of its own, and one for all others.
    fn http_chains(&self, planner: &mut Planner<'_>, served: &[Served<'_>], is_provisional: bool) -> Vec<Value> {
        let (alone, shared): (Vec<_>, Vec<_>) = served.iter().partition(|it| own_certificate(it.listed).is_some());
        let mut chain = |name: String, services: &[&Served<'_>], source: Option<&Sds>| {
            let routes = self.routes(planner, &name, services);
            planner.add(Kind::Routes, routes).is_provisional = is_provisional;
            let mut fields = routed_by(&name);
            guard::normalize(&mut fields, self.proxy.mesh);
            let statistics = format!("ingress_upstream_{name}");
            self.chain(self.proxy.http_manager(planner, &statistics, self.own.protocol, fields), source)
        };
        let mut chains = Vec::new();
        for service in &alone {
            let hosts = service.listed.hosts.iter().filter_map(|host| host.split(':').next());
            let matching = json!({"server_names": BTreeSet::from_iter(hosts)});
            let own = chain(format!("{}_{}", self.own.port, service.name), &[service], own_certificate(service.listed));
            chains.extend(own.map(|own| with(own, [("filter_chain_match", Some(matching))])));
        }
        if alone.is_empty() || !shared.is_empty() {
            chains.extend(chain(self.own.port.to_string(), &shared, None));
        }
        chains
    }

    fn routes(&self, planner: &mut Planner<'_>, name: &str, services: &[&Served<'_>]) -> Value {
        // Envoy would reject them all if a domain came twice.
        let mut taken = BTreeSet::new();
        let hosts = services.iter().filter_map(|service| {
            let mut domains = service.listed.hosts.clone();
            domains.retain(|domain| !domain.contains(char::is_control));
            if service.listed.hosts.is_empty() {
                domains.push(format!("{}.ingress.*", service.name));
            }
            let without_port = domains.iter().filter(|domain| !domain.contains(':'));
            domains.extend(Vec::from_iter(without_port.map(|domain| format!("{domain}:{}", self.own.port))));
            domains.retain(|domain| taken.insert(domain.to_ascii_lowercase()));
            let host = json!({"name": service.name, "domains": domains, "routes": service.routes});
            let report = |error| planner.report(format!("{:?} is left out: {error}", service.name));
            headers::with_edits(host, service.listed.request_headers.as_ref(), service.listed.response_headers.as_ref())
                .map_err(report)
                .ok()
                .filter(|_| !domains.is_empty())
        });
        json!({"name": name, "virtual_hosts": Value::from_iter(hosts)})
    }

    /// A filter chain, with TLS if any level asks for it. `None` if its certificate is missing.
    fn chain(&self, filter: Value, service: Option<&Sds>) -> Option<Value> {
        let own = &self.own.tls.clone().unwrap_or_default();
        let outer = &self.entry.tls;
        let sources = [service, own.sds.as_ref(), outer.sds.as_ref()].into_iter().flatten();
        let certificate = if let Some(named) = sources.clone().find(|it| !it.cert_resource.is_empty()) {
            external_secret(&named.cert_resource, sources.map(|it| &it.cluster_name).find(|it| !it.is_empty()))
        } else if self.entry.has_mesh_tls(self.own) {
            self.leaf?.clone()
        } else {
            return Some(json!({"filters": [filter]}));
        };
        let rules = TlsVersions {
            min_version: or(&own.min_version, &outer.min_version).into(),
            max_version: or(&own.max_version, &outer.max_version).into(),
            cipher_suites: if own.cipher_suites.is_empty() { outer } else { own }.cipher_suites.clone(),
        };
        let mut common = tls::common(&rules, certificate);
        match self.own.protocol {
            Protocol::Http => common.set("alpn_protocols", json!(["http/1.1"])),
            Protocol::Http2 | Protocol::Grpc => common.set("alpn_protocols", json!(["h2", "http/1.1"])),
            Protocol::Tcp => {}
        }
        let socket = tls::downstream(json!({"common_tls_context": common}));
        Some(
            json!({"filters": [filter], "transport_socket": socket, "transport_socket_connect_timeout": HANDSHAKE_TIMEOUT}),
        )
    }
}

/// The limits of a service, or else those of its gateway.
fn upstream_config(own: &IngressService, outer: &IngressDefaults) -> UpstreamConfig {
    let limit = |levels: [u32; 2]| levels.into_iter().find(|limit| *limit > 0);
    let limits = Limits {
        max_connections: limit([own.max_connections, outer.max_connections]),
        max_pending_requests: limit([own.max_pending_requests, outer.max_pending_requests]),
        max_concurrent_requests: limit([own.max_concurrent_requests, outer.max_concurrent_requests]),
        passive_health_check: None,
    };
    let mut checks = own.passive_health_check.iter().chain(&outer.passive_health_check);
    let passive_health_check = checks.find(|check| **check != PassiveHealthCheck::default()).cloned();
    UpstreamConfig { limits: Some(limits), passive_health_check, ..UpstreamConfig::default() }
}

/// The certificate that a service has for its own hosts.
fn own_certificate(service: &IngressService) -> Option<&Sds> {
    service.tls.as_ref()?.sds.as_ref().filter(|source| !source.cert_resource.is_empty())
}

/// A certificate from the user's own secret server, whose cluster is in Envoy's bootstrap configuration.
fn external_secret(name: &str, cluster: Option<&String>) -> Value {
    let server = json!({"envoy_grpc": {"cluster_name": cluster}, "timeout": "5s"});
    let api = json!({"api_type": "GRPC", "transport_api_version": "V3", "grpc_services": [server]});
    json!({"name": name, "sds_config": {"api_config_source": api, "resource_api_version": "V3"}})
}
