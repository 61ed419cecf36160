//! The ways out of a service: a listener for each upstream, and the clusters behind it.

use std::time::Duration;

use quorate_mesh::model::{
    self, Chain, ChainOverrides, GatewayMode, LoadBalancer, MeshGateway, Protocol, ResolverNode, Upstream,
    UpstreamConfig,
};
use quorate_mesh::{ConfigQuery, Tree as _, or};
use quorate_state::Reach;
use serde_json::{Value, json};

use super::endpoints::{Assignment, Group, socket_match};
use super::listeners::routed_by;
use super::routes::to_cluster;
use super::{Planner, Proxy, chain, clusters, intentions, milliseconds, routes, tcp_address};
use crate::inputs::{Data, Input, Known};
use crate::resources::Kind;

/// How the names of the clusters in an aggregate begin, as in Consul since 1.14.
const MEMBER_PREFIX: &str = "failover-target~";

/// Where the listener of an upstream sends its traffic.
pub(super) struct Target {
    /// The JSON that replaces its listener, unless it is empty.
    custom_listener: String,
    protocol: Protocol,
    /// The name in statistics.
    pub(super) label: String,
    /// For TCP.
    pub(super) cluster: String,
    /// For HTTP.
    pub(super) routes: Value,
    pub(super) is_dialed_directly: bool,
}

impl Target {
    /// The filter that passes traffic on. For HTTP, this adds routes with the name `id`.
    pub(super) fn filter(&self, planner: &mut Planner<'_>, proxy: &Proxy<'_>, id: &str) -> Value {
        let statistics = format!("upstream.{}", self.label.replace(':', "_"));
        if !self.protocol.is_http() {
            return proxy.tcp_proxy(&statistics, &self.cluster);
        }
        planner.add(Kind::Routes, routes::table(id, self.routes.clone()));
        proxy.http_manager(planner, &statistics, self.protocol, routed_by(id))
    }
}

pub(super) fn plan(planner: &mut Planner<'_>, proxy: &Proxy<'_>, upstream: &Upstream) {
    let name = &upstream.destination_name;
    let is_prepared = upstream.destination_type == "prepared_query";
    let mut id = if is_prepared { format!("prepared_query:{name}") } else { name.clone() };
    if !upstream.datacenter.is_empty() {
        id = format!("{id}?dc={}", upstream.datacenter);
    }
    let places = [&upstream.destination_namespace, &upstream.destination_partition];
    if !upstream.destination_peer.is_empty()
        || !upstream.destination_port.is_empty()
        || places.iter().any(|place| or(place, "default") != "default")
    {
        return planner.report(format!(
            "the upstream {id:?} is left out: peers, namespaces, partitions and named ports are not served"
        ));
    }
    let config = UpstreamConfig::from_config(&upstream.config);
    let target = if is_prepared {
        prepared(planner, proxy, upstream, &config, &id)
    } else {
        service(planner, proxy, upstream, &config)
    };
    let Some(target) = target else { return };
    let custom = planner.custom("envoy_listener_json", &target.custom_listener, Kind::Listener.message());
    if let Some(listener) = custom.ok().and_then(|it| it.or_else(|| listener(planner, proxy, upstream, &id, &target))) {
        planner.add(Kind::Listener, listener);
    }
}

/// `None` if the upstream has no address.
fn listener(
    planner: &mut Planner<'_>,
    proxy: &Proxy<'_>,
    upstream: &Upstream,
    id: &str,
    target: &Target,
) -> Option<Value> {
    let host = or(&upstream.local_bind_address, "127.0.0.1");
    let (place, address) = match (upstream.local_bind_port, &*upstream.local_bind_socket_path) {
        (0, "") => return None,
        (0, path) => {
            (path.to_owned(), json!({"pipe": {"path": path, "mode": upstream.socket_mode().unwrap_or_default()}}))
        }
        (port, _) => (format!("{host}:{port}"), tcp_address(host, port)),
    };
    let chain = json!({"filters": [target.filter(planner, proxy, id)]});
    let balance = UpstreamConfig::from_config(&upstream.config).balance_outbound_connections;
    Some(proxy.listener(&format!("{id}:{place}"), address, "OUTBOUND", vec![chain], balance))
}

/// A cluster with an upstream's settings, and without TLS.
pub(super) fn cluster(name: &str, config: &UpstreamConfig, connect_timeout: Duration) -> Value {
    clusters::of_upstream(name, config.limits.as_ref(), config.passive_health_check.as_ref(), connect_timeout)
}

/// Adds the clusters of an upstream that is a service.
pub(super) fn service(
    planner: &mut Planner<'_>,
    proxy: &Proxy<'_>,
    upstream: &Upstream,
    config: &UpstreamConfig,
) -> Option<Target> {
    let name = &upstream.destination_name;
    let overrides = ChainOverrides {
        mesh_gateway: MeshGateway { mode: upstream.mesh_gateway.mode.or(proxy.own.mesh_gateway.mode) },
        protocol: config.protocol,
        connect_timeout: milliseconds(config.connect_timeout_ms),
    };
    let what = format!("the upstream {name:?}");
    let query = ConfigQuery::chain(name, &upstream.datacenter, &overrides);
    let chain = Chain::from_answer(&planner.json(&what, Input::Config(query))?);
    if chain.targets.values().any(|target| !target.peer.is_empty()) {
        planner.report(format!("{what}: its targets in peers are left out, because peering is not served"));
    }
    // As in Consul, a router, a splitter or a resolver takes precedence over a user's own resources.
    let customizable = if chain.is_default { config } else { &UpstreamConfig::default() };
    let mut custom =
        planner.custom("envoy_cluster_json", &customizable.envoy_cluster_json, Kind::Cluster.message()).ok()?;
    let mut last = String::new();
    for resolver in chain.resolvers() {
        last = add_cluster(planner, proxy, config, &chain, resolver, custom.take());
    }
    let routes = if chain.is_default { to_cluster(&last) } else { routes::of_chain(planner, &chain) };
    let own = chain.targets.values().filter(|target| target.service == chain.service_name);
    Some(Target {
        custom_listener: customizable.envoy_listener_json.clone(),
        protocol: chain.protocol,
        label: chain::label(&chain),
        cluster: last,
        routes,
        is_dialed_directly: own.filter_map(|target| target.transparent_proxy.as_ref()).any(|it| it.dialed_directly),
    })
}

/// Adds the cluster of a resolver, and returns its name.
fn add_cluster(
    planner: &mut Planner<'_>,
    proxy: &Proxy<'_>,
    config: &UpstreamConfig,
    chain: &Chain,
    (resolver, balancer): (&ResolverNode, Option<&LoadBalancer>),
    custom: Option<Value>,
) -> String {
    let ours = |name: &str| {
        clusters::speaking(
            clusters::balanced(cluster(name, config, resolver.connect_timeout), balancer),
            chain.protocol,
        )
    };
    let cluster = custom.unwrap_or_else(|| ours(&chain::cluster(chain, &resolver.target)));
    let name = cluster.text("name").to_owned();
    if !claim(planner, &name, chain, resolver) {
        return name;
    }
    let targets = chain.targets_of(resolver);
    if targets.len() < 2 || targets.iter().all(|target| gateways_to(proxy, target).is_none()) {
        let assignment = add_secured(planner, proxy, cluster, &targets);
        planner.assign(assignment);
        return name;
    }
    // The targets may have the same gateways, and a cluster has each address only once.
    let members = Vec::from_iter((0..targets.len()).map(|number| format!("{MEMBER_PREFIX}{number}~{name}")));
    for (member, target) in members.iter().zip(targets) {
        let mut cluster = ours(member);
        if gateways_to(proxy, target).is_some() && members.last() != Some(member) {
            cluster = clusters::ejecting_unreachable(cluster);
        }
        let mut assignment = add_secured(planner, proxy, cluster, &[target]);
        assignment.has_failover = true;
        for group in
            assignment.groups.iter_mut().filter(|group| group.gateways.as_ref() == Some(&proxy.site.datacenter))
        {
            group.second_hop = Some(target.datacenter.clone());
        }
        planner.assign(assignment);
    }
    planner.add(Kind::Cluster, clusters::aggregate(&name, members));
    name
}

/// How good a chain's claim to the name of a cluster is. Several chains may lead to one name, each with its own settings.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Claim {
    /// The service `v1.shop` has the same name as the subset `v1` of `shop`.
    is_unambiguous: bool,
    /// Whether the cluster is of the chain's own service.
    is_own: bool,
}

/// Returns whether a resolver's claim is the best so far, and then removes the cluster of any worse one. So no service can
/// change a neighbour's cluster by routing to it.
pub(super) fn claim(planner: &mut Planner<'_>, name: &str, chain: &Chain, resolver: &ResolverNode) -> bool {
    let service = &chain.target(&resolver.target).service;
    let claim = Claim { is_unambiguous: !service.contains('.'), is_own: *service == chain.service_name };
    if planner.claims.get(name).is_some_and(|best| *best >= claim) {
        return false;
    }
    if planner.claims.insert(name.to_owned(), claim).is_some() {
        let is_part = |cluster: &str| {
            let of_member = cluster.strip_prefix(MEMBER_PREFIX).and_then(|rest| rest.split_once('~'));
            of_member.map_or(cluster, |(_, aggregate)| aggregate) == name
        };
        planner.plan.drafts.retain(|(kind, cluster), _| *kind != Kind::Cluster || !is_part(cluster));
        planner.plan.assignments.retain(|assignment| !is_part(&assignment.cluster));
    }
    true
}

/// Adds a cluster with mutual TLS for targets in the order of failover. Returns where its endpoints are.
fn add_secured(
    planner: &mut Planner<'_>,
    proxy: &Proxy<'_>,
    mut cluster: Value,
    targets: &[&model::Target],
) -> Assignment {
    // Each is asked for by its own name, which a terminating gateway routes by.
    let mut sockets = targets.iter().map(|target| {
        let id = proxy.tls.id(&target.datacenter, &target.service);
        proxy.tls.client(proxy.service, &target.sni, &id)
    });
    cluster.set("transport_socket", sockets.next().unwrap_or_default());
    let matches = (1..).zip(sockets).map(|(priority, socket)| {
        json!({"name": format!("failover-{priority}"), "match": socket_match(priority), "transport_socket": socket})
    });
    cluster.fill("transport_socket_matches", matches.collect());
    let group =
        |target: &&model::Target| Group { gateways: gateways_to(proxy, target), ..Group::of(Reach::Mesh, target) };
    let assignment = Assignment::new(cluster.text("name"), targets.iter().map(group).collect());
    planner.add(Kind::Cluster, cluster);
    assignment
}

/// The datacenter whose mesh gateways are the first hop to a target.
fn gateways_to(proxy: &Proxy<'_>, target: &model::Target) -> Option<String> {
    match target.mesh_gateway.mode? {
        _ if target.datacenter == proxy.site.datacenter => None,
        GatewayMode::Local => Some(proxy.site.datacenter.clone()),
        GatewayMode::Remote => Some(target.datacenter.clone()),
        GatewayMode::Direct => None,
    }
}

fn prepared(
    planner: &mut Planner<'_>,
    proxy: &Proxy<'_>,
    upstream: &Upstream,
    config: &UpstreamConfig,
    id: &str,
) -> Option<Target> {
    let protocol = config.protocol.unwrap_or_default();
    let query = &upstream.destination_name;
    let datacenter = or(&upstream.datacenter, &proxy.site.datacenter);
    let instances = Input::Prepared { datacenter: datacenter.into(), name: query.into() };
    let known = planner.look_up(format_args!("the upstream {id:?}"), &instances);
    // No certificate has the empty name.
    let service = match &known {
        Known::Found(data) if let Data::Instances(found) = &**data => &found.service,
        _ => "",
    };
    let trust_domain = quorate_ca::trust_domain(&proxy.tls.cluster_id);
    let name = format!("{query}.default.{datacenter}.query.{trust_domain}");
    // A terminating gateway knows only the name of the service.
    let sni =
        if service.is_empty() { name.clone() } else { format!("{service}.default.{}", proxy.suffix_of(datacenter)) };
    let custom = planner.custom("envoy_cluster_json", &config.envoy_cluster_json, Kind::Cluster.message()).ok()?;
    let ours = || clusters::speaking(cluster(&name, config, milliseconds(config.connect_timeout_ms)), protocol);
    let mut cluster = custom.unwrap_or_else(ours);
    cluster.set(
        "transport_socket",
        proxy.tls.client(proxy.service, &sni, &intentions::in_any_datacenter(&trust_domain, service)),
    );
    let name = cluster.text("name").to_owned();
    planner.add(Kind::Cluster, cluster).is_provisional = matches!(known, Known::Unavailable(_));
    planner.assign(Assignment::new(&name, vec![Group::all(instances)]));
    Some(Target {
        custom_listener: config.envoy_listener_json.clone(),
        protocol,
        label: id.into(),
        routes: to_cluster(&name),
        cluster: name,
        is_dialed_directly: false,
    })
}
