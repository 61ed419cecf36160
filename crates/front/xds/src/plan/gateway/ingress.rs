//! An ingress gateway. It takes connections from anybody, and calls services as itself, so their intentions decide.

use std::collections::BTreeSet;

use quorate_mesh::model::{HeaderEdits, Protocol};
use quorate_mesh::{Tree as _, check_is_no_server, host_names};
use quorate_state::INGRESS_GATEWAY;
use serde_json::{Value, json};

use super::{binds, is_routable};
use crate::plan::listeners::{HANDSHAKE_TIMEOUT, routed_by, tls_inspector};
use crate::plan::{Planner, Proxy, guard, headers, is_host_name, tcp_address, tls, upstreams, with};
use crate::resources::Kind;

/// One of the entry's listeners.
struct Listener<'a> {
    proxy: &'a Proxy<'a>,
    entry: &'a Value,
    own: &'a Value,
    port: i64,
    protocol: Protocol,
    /// The mesh's certificate for the gateway's hosts, if there is one.
    leaf: Option<&'a Value>,
}

/// A service on a listener.
struct Served<'a> {
    name: &'a str,
    /// What the listener says about it, or about the wildcard.
    listed: &'a Value,
    label: String,
    cluster: String,
    routes: Value,
}

pub(in crate::plan) fn plan(planner: &mut Planner<'_>, proxy: &Proxy<'_>) {
    tls::add_leaf(planner, proxy.service);
    let entry = &planner.entry(INGRESS_GATEWAY, proxy.service).unwrap_or_default();
    let missing = planner.missing;
    let links = super::links(planner, proxy, entry);
    planner.is_guessing |= planner.missing > missing;
    let has_tls = entry.items("Listeners").iter().chain([entry]).any(|level| level["TLS"].has("Enabled"));
    let names = has_tls.then(|| dns_names(planner, proxy, entry));
    let leaf = names.and_then(|names| tls::add_gateway_leaf(planner, proxy.service, names));
    for own in entry.items("Listeners") {
        let protocol = Protocol::parse(own.text("Protocol")).unwrap_or_default();
        Listener { proxy, entry, own, port: own.int("Port"), protocol, leaf: leaf.as_ref() }.plan(planner, &links);
    }
}

/// The servers would refuse the whole certificate for one forbidden name, so that is left out.
fn dns_names(planner: &mut Planner<'_>, proxy: &Proxy<'_>, entry: &Value) -> Vec<String> {
    let datacenter = &proxy.site.datacenter;
    let domains = proxy.site.domains.iter().map(|domain| domain.trim_end_matches('.'));
    let usual = domains.flat_map(|domain| [format!("*.ingress.{domain}"), format!("*.ingress.{datacenter}.{domain}")]);
    let mut names = Vec::from_iter(usual.chain(host_names(entry)));
    let domain = proxy.site.domains.first().map_or("", String::as_str);
    let check = |name: &str| {
        if is_host_name(name.strip_prefix("*.").unwrap_or(name)) {
            check_is_no_server(name, datacenter, domain)
        } else {
            Err(format!("the host {name:?} can't be in a certificate; write it in ASCII"))
        }
    };
    names.retain(|name| check(name).map_err(|problem| planner.report(problem)).is_ok());
    names
}

impl<'a> Listener<'a> {
    fn plan(&self, planner: &mut Planner<'_>, links: &'a [Value]) {
        if !(1..=u16::MAX.into()).contains(&self.port) {
            return planner.report(format!("a listener is left out, because {} is no port", self.port));
        }
        let missing = planner.missing;
        let own = links.iter().filter(|link| link.int("Port") == self.port);
        let mut served = Vec::from_iter(own.filter_map(|link| self.serve(planner, link["Service"].text("Name"))));
        // A host that the entry gives to a service is not taken by a different one that the wildcard includes.
        served.sort_by_key(|service| service.listed.text("Name") != service.name);
        let is_provisional = planner.missing > missing;
        let (prefix, chains) = match &served[..] {
            _ if self.protocol.is_http() => (self.protocol.word(), self.http_chains(planner, &served, is_provisional)),
            [only] => {
                let filter = self.proxy.tcp_proxy(&format!("upstream.{}", only.label), &only.cluster);
                (only.name, Vec::from_iter(self.chain(filter, &Value::Null)))
            }
            _ => return,
        };
        if chains.is_empty() {
            return;
        }
        for host in BTreeSet::from_iter(binds(self.proxy).into_iter().map(|bind| bind.host)) {
            let name = format!("{prefix}:{host}:{}", self.port);
            let mut listener =
                self.proxy.listener(&name, tcp_address(&host, self.port), "OUTBOUND", chains.clone(), None);
            if chains.iter().any(|chain| chain.has("filter_chain_match")) {
                listener.set("listener_filters", json!([tls_inspector()]));
            }
            planner.add(Kind::Listener, listener).is_provisional = is_provisional;
        }
    }

    /// Adds the clusters of a service.
    fn serve(&self, planner: &mut Planner<'_>, name: &'a str) -> Option<Served<'a>> {
        let listed_as = |wanted: &str| self.own.items("Services").iter().find(|it| it.text("Name") == wanted);
        let listed = listed_as(name).or_else(|| listed_as("*").filter(|_| is_routable(planner, name)))?;
        let mut upstream = json!({"DestinationName": name});
        for level in [listed, &self.entry["Defaults"]] {
            for limit in ["MaxConnections", "MaxPendingRequests", "MaxConcurrentRequests"] {
                upstream["Config"]["limits"].fill(limit, level[limit].clone());
            }
            upstream["Config"].fill("passive_health_check", level["PassiveHealthCheck"].clone());
        }
        let target = upstreams::service(planner, self.proxy, &upstream)?;
        Some(Served { name, listed, label: target.label, cluster: target.cluster, routes: target.routes })
    }

    /// A chain for each service with a certificate of its own, and one for all others.
    fn http_chains(&self, planner: &mut Planner<'_>, served: &[Served<'_>], is_provisional: bool) -> Vec<Value> {
        let (alone, shared): (Vec<_>, Vec<_>) =
            served.iter().partition(|it| it.listed["TLS"]["SDS"].has("CertResource"));
        let mut chain = |name: String, services: &[&Served<'_>], listed: &Value| {
            let routes = self.routes(planner, &name, services);
            planner.add(Kind::Routes, routes).is_provisional = is_provisional;
            let mut fields = routed_by(&name);
            guard::normalize(&mut fields, self.proxy.mesh);
            let statistics = format!("ingress_upstream_{name}");
            self.chain(self.proxy.http_manager(planner, &statistics, self.protocol, fields), listed)
        };
        let mut chains = Vec::new();
        for service in &alone {
            let hosts = service.listed.texts("Hosts").into_iter().filter_map(|host| host.split(':').next());
            let matching = json!({"server_names": BTreeSet::from_iter(hosts)});
            let own = chain(format!("{}_{}", self.port, service.name), &[service], service.listed);
            chains.extend(own.map(|own| with(own, [("filter_chain_match", Some(matching))])));
        }
        if alone.is_empty() || !shared.is_empty() {
            chains.extend(chain(self.port.to_string(), &shared, &Value::Null));
        }
        chains
    }

    fn routes(&self, planner: &mut Planner<'_>, name: &str, services: &[&Served<'_>]) -> Value {
        // Envoy would reject them all if a domain came twice.
        let mut taken = BTreeSet::new();
        let hosts = services.iter().filter_map(|service| {
            let mut domains = Vec::from_iter(service.listed.texts("Hosts").into_iter().map(str::to_owned));
            domains.retain(|domain| !domain.contains(char::is_control));
            if !service.listed.has("Hosts") {
                domains.push(format!("{}.ingress.*", service.name));
            }
            let without_port = domains.iter().filter(|domain| !domain.contains(':'));
            domains.extend(Vec::from_iter(without_port.map(|domain| format!("{domain}:{}", self.port))));
            domains.retain(|domain| taken.insert(domain.to_ascii_lowercase()));
            let host = json!({"name": service.name, "domains": domains, "routes": service.routes});
            let report = |error| planner.report(format!("{:?} is left out: {error}", service.name));
            let [request, response] =
                ["RequestHeaders", "ResponseHeaders"].map(|it| HeaderEdits::from_api(&service.listed[it]));
            headers::with_edits(host, Some(&request), Some(&response))
                .map_err(report)
                .ok()
                .filter(|_| !domains.is_empty())
        });
        json!({"name": name, "virtual_hosts": Value::from_iter(hosts)})
    }

    /// A filter chain, with TLS if any level asks for it. `None` if its certificate is missing.
    fn chain(&self, filter: Value, service: &Value) -> Option<Value> {
        let mut rules = Value::Null;
        let mut source = Value::Null;
        for level in [service, self.own, self.entry] {
            level["TLS"].pairs().for_each(|(name, value)| rules.fill(name, value.clone()));
            level["TLS"]["SDS"].pairs().for_each(|(name, value)| source.fill(name, value.clone()));
        }
        let certificate = if source.has("CertResource") {
            external_secret(&source)
        } else if rules.has("Enabled") {
            self.leaf?.clone()
        } else {
            return Some(json!({"filters": [filter]}));
        };
        let mut common = tls::common(&rules, certificate);
        match self.protocol {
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

/// A certificate from the user's own secret server, whose cluster is in Envoy's bootstrap configuration.
fn external_secret(source: &Value) -> Value {
    let server = json!({"envoy_grpc": {"cluster_name": source["ClusterName"]}, "timeout": "5s"});
    let api = json!({"api_type": "GRPC", "transport_api_version": "V3", "grpc_services": [server]});
    json!({"name": source["CertResource"], "sds_config": {"api_config_source": api, "resource_api_version": "V3"}})
}
