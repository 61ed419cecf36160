//! A terminating gateway. For each service behind it, it does what a sidecar would: it has that service's certificate,
//! and enforces its intentions.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use quorate_mesh::Tree as _;
use quorate_mesh::model::{GatewayLink, Protocol, Resolver, TerminatingGateway};
use quorate_state::{CheckStatus, Reach, TERMINATING_GATEWAY};
use serde_json::{Value, json};

use super::{add_cluster, cluster, is_routable, listen_by_name, resolving, subsets};
use crate::inputs::{Host, Input};
use crate::plan::guard::Guard;
use crate::plan::intentions::Unreadable;
use crate::plan::listeners::routed_by;
use crate::plan::{Defaults, Planner, Proxy, clusters, routes, tls};
use crate::resources::Kind;

/// A service behind the gateway.
struct Linked<'a> {
    name: &'a str,
    link: &'a GatewayLink,
    defaults: Defaults,
    resolver: Resolver,
    rewrites_host: bool,
}

pub(in crate::plan) fn plan(planner: &mut Planner<'_>, proxy: &Proxy<'_>) {
    let missing = planner.missing;
    let entry: TerminatingGateway = planner.entry(TERMINATING_GATEWAY, proxy.service).unwrap_or_default();
    let mut links = super::links(planner, proxy, entry.services.iter().map(|service| &service.name));
    links.retain(|link| link.gateway_kind == TERMINATING_GATEWAY);
    // Of two services with one server name, the one that the entry names counts.
    links.sort_by_key(|link| link.from_wildcard);
    let mut chains = BTreeMap::new();
    for link in &links {
        if let Some(linked) = Linked::read(planner, &entry, link) {
            linked.plan(planner, proxy, &mut chains);
        }
    }
    let is_provisional = planner.missing > missing;
    listen_by_name(planner, proxy, is_provisional, |_| chains.values().cloned().collect());
}

impl<'a> Linked<'a> {
    fn read(planner: &mut Planner<'_>, entry: &TerminatingGateway, link: &'a GatewayLink) -> Option<Self> {
        let name = link.service.name.as_str();
        if !is_routable(planner, name) {
            return None;
        }
        let defaults = planner.defaults(format_args!("the defaults of {name:?}"), name);
        let resolver = planner.entry("service-resolver", name)?;
        let defaults = defaults?;
        let listed_as = if link.from_wildcard { "*" } else { name };
        let listed = entry.services.iter().find(|service| service.name == listed_as);
        Some(Self {
            name,
            link,
            defaults,
            resolver,
            rewrites_host: listed.is_none_or(|service| !service.disable_auto_host_rewrite),
        })
    }

    /// Adds its resources, and its filter chains by server name. Without the permissions of a sidecar, it gets none.
    fn plan(&self, planner: &mut Planner<'_>, proxy: &Proxy<'_>, chains: &mut BTreeMap<String, Value>) {
        let guard = Guard::plan(planner, proxy, self.name, &self.defaults.extensions);
        match guard.callers {
            Err(Unreadable::Refused(_)) => return,
            Err(Unreadable::NotYet) => return planner.miss(),
            Ok(_) if !tls::add_leaf(planner, self.name) => return,
            Ok(_) => {}
        }
        for name in self.add_clusters(planner, proxy) {
            let mut chain = json!({"filter_chain_match": {"server_names": [name]}});
            chain.set("filters", json!([self.filter(planner, proxy, &name)]));
            guard.protect(&mut chain);
            chains.entry(name).or_insert(chain);
        }
    }

    /// Returns the names of the clusters that are its own, which are server names too.
    fn add_clusters(&self, planner: &mut Planner<'_>, proxy: &Proxy<'_>) -> Vec<String> {
        let is_free =
            |planner: &Planner<'_>, name: &String| !planner.plan.drafts.contains_key(&(Kind::Cluster, name.clone()));
        let mut names = Vec::new();
        if let Some(destination) = &self.defaults.destination {
            for (name, address) in proxy.destination_names(planner, self.name, destination) {
                if is_free(planner, &name) {
                    planner.add(Kind::Cluster, self.to_address(proxy, &name, address, destination.port));
                    names.push(name);
                }
            }
            return names;
        }
        for (name, group) in subsets(planner, proxy, Reach::Direct, self.name, &self.resolver) {
            if let Some(Input::Instances(selection)) = group.instances.clone().filter(|_| is_free(planner, &name)) {
                add_cluster(planner, proxy, self.cluster(proxy, &name), group, &[selection], |hosts| {
                    self.origination(hosts)
                });
                names.push(name);
            }
        }
        names
    }

    fn to_address(&self, proxy: &Proxy<'_>, name: &str, address: &str, port: u16) -> Value {
        let hosts = [Host { name: address.to_owned(), port, status: CheckStatus::Passing }];
        let mut cluster = resolving(proxy, self.cluster(proxy, name), &hosts, CheckStatus::Passing);
        cluster.fill("transport_socket", self.origination(&hosts).unwrap_or_default());
        if address.parse::<IpAddr>().is_ok() {
            cluster.set("type", "STATIC".into());
            cluster.unset("dns_lookup_family");
            cluster.unset("wait_for_warm_on_init");
        }
        cluster
    }

    fn cluster(&self, proxy: &Proxy<'_>, name: &str) -> Value {
        let cluster = clusters::balanced(cluster(proxy, name, &self.resolver), self.resolver.load_balancer.as_ref());
        clusters::speaking(cluster, self.protocol())
    }

    /// TLS to the service, if the entry names a CA for it.
    fn origination(&self, hosts: &[Host]) -> Option<Value> {
        let GatewayLink { ca_file, cert_file, key_file, sni, .. } = self.link;
        let file = |path: &str| (!path.is_empty()).then(|| json!({"filename": path}));
        let mut common = json!({"validation_context": {"trusted_ca": file(ca_file)?}});
        if let Some((chain, key)) = file(cert_file).zip(file(key_file)) {
            common["tls_certificates"] = json!([{"certificate_chain": chain, "private_key": key}]);
        }
        let matchers = self.certified_names(hosts).into_iter().map(|name| {
            let kind = if name.parse::<IpAddr>().is_ok() { "IP_ADDRESS" } else { "DNS" };
            json!({"san_type": kind, "matcher": {"exact": name}})
        });
        common["validation_context"]["match_typed_subject_alt_names"] = matchers.collect();
        if self.protocol().is_http2() {
            common["alpn_protocols"] = json!(["h2"]);
        }
        Some(tls::upstream(json!({"common_tls_context": common, "sni": sni})))
    }

    /// The service's certificate must have one of these. Its CA may sign for anybody else, too.
    fn certified_names<'h>(&'h self, hosts: &'h [Host]) -> BTreeSet<&'h str> {
        match self.link.sni.as_str() {
            "" => hosts.iter().map(|host| host.name.as_str()).chain([self.name]).collect(),
            sni => [sni].into(),
        }
    }

    fn protocol(&self) -> Protocol {
        self.defaults.config.protocol.unwrap_or_default()
    }

    fn filter(&self, planner: &mut Planner<'_>, proxy: &Proxy<'_>, cluster: &str) -> Value {
        let statistics = format!("upstream.{}", proxy.label(self.name));
        if !self.protocol().is_http() {
            return proxy.tcp_proxy(&statistics, cluster);
        }
        let mut action = routes::to_application(cluster, &self.defaults.config);
        action.fill("auto_host_rewrite", self.rewrites_host.into());
        action.fill("hash_policy", routes::hash_policies(self.resolver.load_balancer.as_ref()));
        planner.add(Kind::Routes, routes::table(cluster, routes::for_all(action)));
        proxy.http_manager(planner, &statistics, self.protocol(), proxy.naming_the_caller(routed_by(cluster)))
    }
}
