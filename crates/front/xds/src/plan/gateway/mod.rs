//! Gateways, and what they share: the addresses that they listen on, and clusters that may have host names.

pub(super) mod ingress;
pub(super) mod mesh;
pub(super) mod terminating;

use std::collections::BTreeSet;

use quorate_mesh::model::{DnsDiscovery, GatewayLink, ProxyConfig, Resolver, Subset, Target};
use quorate_mesh::{ConfigQuery, Tree as _};
use quorate_state::{ALL_SERVICES, CheckStatus, Reach, fold};
use serde_json::{Value, json};

use super::endpoints::{Assignment, Group};
use super::listeners::tls_inspector;
use super::{Planner, Proxy, clusters, is_host_name, milliseconds, tcp_address};
use crate::inputs::{Data, Host, Input, Selection};
use crate::resources::Kind;

/// The longest name of a service that still fits into a server name.
const NAME_BYTES_MAX: usize = 128;
/// How many subsets of one service are served. Each takes some of the queries that all services must share.
const SUBSETS_MAX: usize = 64;

/// An address that a gateway listens on.
struct Bind {
    name: String,
    host: String,
    port: i64,
}

/// Where a gateway listens, each address once.
fn binds(proxy: &Proxy<'_>) -> Vec<Bind> {
    let settings = proxy.settings;
    let keys = |key: &str| [format!("envoy_gateway_{key}"), format!("envoy_mesh_gateway_{key}")];
    let is_on = |key: &str| keys(key).iter().any(|key| settings.flag(key));
    let own = proxy.registration;
    let mut binds = Vec::new();
    if !is_on("no_default_bind") {
        binds.push(Bind { name: "default".into(), host: own.address.clone(), port: own.port });
    }
    if is_on("bind_tagged_addresses") {
        let tagged = own.tagged_addresses.iter();
        binds.extend(tagged.map(|(name, at)| Bind { name: name.clone(), host: at.address.clone(), port: at.port }));
    }
    for listed in keys("bind_addresses").map(|key| settings.block(&key)) {
        for (name, _) in listed.0.pairs() {
            let at = listed.block(name);
            let port = at.count("port").map_or(0, i64::from);
            binds.push(Bind { name: name.clone(), host: at.text("address").into(), port });
        }
    }
    binds.iter_mut().filter(|bind| bind.host.is_empty()).for_each(|bind| bind.host = "0.0.0.0".into());
    let mut seen = BTreeSet::new();
    binds.retain(|bind| seen.insert((bind.host.clone(), bind.port)));
    binds
}

/// Adds a listener on each address, which chooses a filter chain by the server name. Any other connection is closed.
/// `is_provisional` says that chains may be missing.
fn listen_by_name(
    planner: &mut Planner<'_>,
    proxy: &Proxy<'_>,
    is_provisional: bool,
    chains: impl Fn(&Bind) -> Vec<Value>,
) {
    for bind in binds(proxy) {
        let name = format!("{}:{}:{}", bind.name, bind.host, bind.port);
        if bind.port == 0 {
            planner.report(format!("the listener {name} is left out, because it has no port"));
            continue;
        }
        let mut listener =
            proxy.listener(&name, tcp_address(&bind.host, bind.port), "UNSPECIFIED", chains(&bind), None);
        listener.set("listener_filters", json!([tls_inspector()]));
        listener.set("default_filter_chain", json!({"filters": []}));
        planner.add(Kind::Listener, listener).is_provisional = is_provisional;
    }
}

/// The gateway's links to services. Those that the token may not read are reported, if they are `listed` in the entry.
fn links<'a>(
    planner: &mut Planner<'_>,
    proxy: &Proxy<'_>,
    listed: impl Iterator<Item = &'a String>,
) -> Vec<GatewayLink> {
    let query = ConfigQuery::GatewayServices(proxy.service.into());
    let Some(links) = planner.list::<GatewayLink>("the gateway's services", query) else { return Vec::new() };
    let found = BTreeSet::from_iter(links.iter().map(|link| fold(&link.service.name)));
    for name in listed {
        if name != ALL_SERVICES && !found.contains(&fold(name)) {
            planner.report(format!("{name:?} is left out; the gateway's token needs service:read on it"));
        }
    }
    links
}

/// Whether a service's name can be part of a host name.
fn is_routable(planner: &mut Planner<'_>, service: &str) -> bool {
    let is_routable = service.len() <= NAME_BYTES_MAX && is_host_name(service);
    if !is_routable {
        planner.report(format!("{service:?} is left out, because it can't be part of a host name"));
    }
    is_routable
}

/// A service and its subsets, each with its server name and its instances. Envoy reads that name in lower case.
fn subsets(
    planner: &mut Planner<'_>,
    proxy: &Proxy<'_>,
    reach: Reach,
    service: &str,
    resolver: &Resolver,
) -> Vec<(String, Group)> {
    if resolver.subsets.len() > SUBSETS_MAX {
        planner.report(format!("only the first {SUBSETS_MAX} subsets of {service:?} are served"));
    }
    let named = resolver.subsets.iter().take(SUBSETS_MAX).map(|(name, subset)| (name.as_str(), subset.clone()));
    let each = [("", Subset::default())].into_iter().chain(named).map(|(name, subset)| {
        let target =
            Target { service: service.into(), datacenter: proxy.site.datacenter.clone(), subset, ..Target::default() };
        (proxy.server_name(service, name).to_ascii_lowercase(), Group::of(reach, &target))
    });
    each.collect()
}

/// A cluster without TLS, with the gateway's limits, and its timeout unless the resolver has one.
fn cluster(proxy: &Proxy<'_>, name: &str, resolver: &Resolver) -> Value {
    let ProxyConfig { limits, passive_health_check, connect_timeout_ms, .. } = &proxy.config;
    let timeout =
        if resolver.connect_timeout.is_zero() { milliseconds(*connect_timeout_ms) } else { resolver.connect_timeout };
    clusters::shared(clusters::of_upstream(name, limits.as_ref(), passive_health_check.as_ref(), timeout))
}

/// Adds a cluster for a group. If any of the `selected` instances have host names, it goes to those instead.
/// `transport` makes the TLS settings for those hosts.
fn add_cluster(
    planner: &mut Planner<'_>,
    proxy: &Proxy<'_>,
    mut cluster: Value,
    group: Group,
    selected: &[Selection],
    transport: impl FnOnce(&[Host]) -> Option<Value>,
) {
    let name = cluster.text("name").to_owned();
    let missing = planner.missing;
    let mut hosts = Vec::new();
    for selection in selected {
        if let Some(Data::Hosts(found)) = planner.read(&name, Input::Hosts(selection.clone())).as_deref() {
            hosts.extend_from_slice(found);
        }
    }
    cluster.fill("transport_socket", transport(&hosts).unwrap_or_default());
    let worst = if group.only_passing { CheckStatus::Passing } else { CheckStatus::Warning };
    let cluster = if hosts.is_empty() {
        planner.assign(Assignment::new(&name, vec![group]));
        cluster
    } else {
        resolving(proxy, cluster, &hosts, worst)
    };
    // What is missing here holds back only this cluster.
    planner.add(Kind::Cluster, cluster).is_provisional = std::mem::replace(&mut planner.missing, missing) > missing;
}

/// Has Envoy look up the endpoints of a cluster in DNS. There is at least one host.
fn resolving(proxy: &Proxy<'_>, mut cluster: Value, hosts: &[Host], worst: CheckStatus) -> Value {
    let is_strict = proxy.config.envoy_dns_discovery_type == Some(DnsDiscovery::Strict);
    let mut hosts = Vec::from_iter(hosts);
    hosts.sort_by_key(|host| (host.status > worst, &host.name, host.port));
    hosts.dedup_by_key(|host| (&host.name, host.port));
    // The other type takes only one.
    hosts.truncate(if is_strict { usize::MAX } else { 1 });
    let endpoints = hosts.iter().map(|host| {
        let status = if host.status > worst { "UNHEALTHY" } else { "HEALTHY" };
        json!({"endpoint": {"address": tcp_address(&host.name, host.port.into())}, "health_status": status})
    });
    cluster.unset("eds_cluster_config");
    cluster.set("type", if is_strict { "STRICT_DNS" } else { "LOGICAL_DNS" }.into());
    cluster.set("dns_lookup_family", "V4_PREFERRED".into());
    // Otherwise a name server that doesn't answer would hold up the listeners of all services.
    cluster.set("wait_for_warm_on_init", false.into());
    cluster["load_assignment"] =
        json!({"cluster_name": cluster["name"], "endpoints": [{"lb_endpoints": Value::from_iter(endpoints)}]});
    cluster
}
