//! The ways out of a service: a listener for each upstream, and the clusters behind it.

use quorate_mesh::{Tree as _, is_http};
use quorate_state::Reach;
use serde_json::{Value, json};

use super::chain::Chain;
use super::endpoints::{Assignment, Group};
use super::settings::Settings;
use super::{Planner, Sidecar, ads, clusters, intentions, routes, tcp_address};
use crate::inputs::{Data, Input, Known};
use crate::resources::Kind;

/// Where the listener of an upstream sends its traffic.
struct Destination<'a> {
    /// The settings that may replace its listener.
    customizable: Settings<'a>,
    protocol: String,
    /// The name in statistics.
    label: String,
    /// For TCP.
    cluster: String,
    /// For HTTP.
    routes: Value,
}

pub(super) fn plan(planner: &mut Planner<'_>, sidecar: &Sidecar<'_>, upstream: &Value) {
    let name = upstream.text("DestinationName");
    let is_prepared = upstream.text("DestinationType") == "prepared_query";
    let mut id = if is_prepared { format!("prepared_query:{name}") } else { name.to_owned() };
    if upstream.has("Datacenter") {
        id = format!("{id}?dc={}", upstream.text("Datacenter"));
    }
    let is_foreign = |field| upstream.text_or(field, "default") != "default";
    if upstream.has("DestinationPeer")
        || upstream.has("DestinationPort")
        || is_foreign("DestinationNamespace")
        || is_foreign("DestinationPartition")
    {
        return planner.report(format!(
            "the upstream {id:?} is left out: peers, namespaces, partitions and named ports are not served"
        ));
    }
    let destination =
        if is_prepared { prepared(planner, sidecar, upstream, &id) } else { service(planner, sidecar, upstream) };
    let Some(destination) = destination else { return };
    let custom = planner.custom(destination.customizable, "envoy_listener_json", Kind::Listener.message());
    if let Some(listener) =
        custom.ok().and_then(|it| it.or_else(|| listener(planner, sidecar, upstream, &id, destination)))
    {
        planner.add(Kind::Listener, listener);
    }
}

/// `None` if the upstream has no address.
fn listener(
    planner: &mut Planner<'_>,
    sidecar: &Sidecar<'_>,
    upstream: &Value,
    id: &str,
    to: Destination<'_>,
) -> Option<Value> {
    let host = upstream.text_or("LocalBindAddress", "127.0.0.1");
    let (place, address) = match (upstream.int("LocalBindPort"), upstream.text("LocalBindSocketPath")) {
        (0, "") => return None,
        (0, path) => {
            let mode = u32::from_str_radix(upstream.text("LocalBindSocketMode").trim_start_matches("0o"), 8);
            (path.to_owned(), json!({"pipe": {"path": path, "mode": mode.unwrap_or_default()}}))
        }
        (port, _) => (format!("{host}:{port}"), tcp_address(host, port)),
    };
    let statistics = format!("upstream.{}", to.label.replace(':', "_"));
    // Routes are always a resource of their own, so that a new router changes no listener.
    let filter = if is_http(&to.protocol) {
        planner.add(Kind::Routes, routes::table(id, to.routes));
        let fields = json!({"rds": {"route_config_name": id, "config_source": ads()}});
        sidecar.http_manager(planner, &statistics, &to.protocol, fields)
    } else {
        sidecar.tcp_proxy(&statistics, &to.cluster)
    };
    let balance = Settings(&upstream["Config"]).text("balance_outbound_connections");
    Some(sidecar.listener(&format!("{id}:{place}"), address, "OUTBOUND", json!({"filters": [filter]}), balance))
}

fn service<'a>(planner: &mut Planner<'_>, sidecar: &Sidecar<'_>, upstream: &'a Value) -> Option<Destination<'a>> {
    let name = upstream.text("DestinationName");
    let settings = Settings(&upstream["Config"]);
    let mut overrides = json!({});
    overrides.fill("OverrideProtocol", settings.text("protocol").to_ascii_lowercase().into());
    overrides
        .fill("OverrideConnectTimeout", settings.positive("connect_timeout_ms").map(|ms| format!("{ms}ms")).into());
    let mode = upstream["MeshGateway"].text_or("Mode", sidecar.proxy["MeshGateway"].text("Mode"));
    overrides.fill("OverrideMeshGateway", (!mode.is_empty()).then(|| json!({"Mode": mode})).into());
    let what = format!("the upstream {name:?}");
    let input = Chain::input(name, upstream.text("Datacenter"), &overrides);
    let input = input.map_err(|error| planner.report(format!("{what}: {error}"))).ok()?;
    let chain = Chain::new(planner.json(&what, input)?);
    if chain.has_peers() {
        planner.report(format!("{what}: its targets in peers are left out, because peering is not served"));
    }
    // As in Consul, a router, a splitter or a resolver takes precedence over a user's own resources.
    let customizable = if chain.is_default() { settings } else { Settings(&Value::Null) };
    let mut custom = planner.custom(customizable, "envoy_cluster_json", Kind::Cluster.message()).ok()?;
    let mut last = String::new();
    for resolver in chain.resolvers() {
        last = add_cluster(planner, sidecar, settings, (&chain, resolver), custom.take());
    }
    let routes = if chain.is_default() { to_cluster(&last) } else { routes::of_chain(planner, &chain) };
    Some(Destination { customizable, protocol: chain.protocol().into(), label: chain.label(), cluster: last, routes })
}

/// Returns its name.
fn add_cluster(
    planner: &mut Planner<'_>,
    sidecar: &Sidecar<'_>,
    settings: Settings<'_>,
    (chain, resolver): (&Chain, &Value),
    custom: Option<Value>,
) -> String {
    let mut cluster = custom.unwrap_or_else(|| {
        let timeout = resolver["Resolver"].duration("ConnectTimeout").to_std();
        let cluster = clusters::of_upstream(&chain.cluster(resolver), settings, Some(timeout));
        clusters::speaking(clusters::balanced(cluster, &resolver["LoadBalancer"]), chain.protocol())
    });
    let id = |target: &Value| {
        let id = quorate_ca::service_id(&sidecar.tls.cluster_id, target.text("Datacenter"), target.text("Service"));
        json!({"exact": id})
    };
    let first = chain.target(resolver);
    let targets = chain.targets(resolver);
    let other_ids = targets.iter().map(|target| id(target)).filter(|other| *other != id(first)).collect();
    cluster.set("transport_socket", sidecar.tls.client(first.text("SNI"), id(first), other_ids));
    let group = |target: &Value| {
        let gateways = match (target["MeshGateway"].text("Mode"), target.text("Datacenter")) {
            (_, datacenter) if datacenter == sidecar.datacenter => None,
            ("local", _) => Some(sidecar.datacenter.to_owned()),
            ("remote", datacenter) => Some(datacenter.to_owned()),
            _ => None,
        };
        Group { gateways, ..Group::of(Reach::Mesh, target) }
    };
    let name = cluster.text("name").to_owned();
    // A gateway routes by the name in the handshake, which is always that of the first target.
    let mut groups = Vec::from_iter(targets.into_iter().map(group));
    if groups.iter().skip(1).any(|group| group.gateways.is_some()) {
        planner.report(format!("{name}: failover through mesh gateways is not served"));
        let failover = groups.split_off(1);
        groups.extend(failover.into_iter().filter(|group| group.gateways.is_none()));
    }
    planner.assign(Assignment { cluster: name.clone(), groups });
    planner.add(Kind::Cluster, cluster);
    name
}

fn prepared<'a>(
    planner: &mut Planner<'_>,
    sidecar: &Sidecar<'_>,
    upstream: &'a Value,
    id: &str,
) -> Option<Destination<'a>> {
    let settings = Settings(&upstream["Config"]);
    let query = upstream.text("DestinationName");
    let datacenter = upstream.text_or("Datacenter", sidecar.datacenter);
    let instances = Input::Prepared { datacenter: datacenter.into(), name: query.into() };
    let known = planner.look_up(format_args!("the upstream {id:?}"), &instances);
    // No certificate has the empty name.
    let service = match &known {
        Known::Found(data) if let Data::Instances(found) = &**data => &found.service,
        _ => "",
    };
    let trust_domain = quorate_ca::trust_domain(&sidecar.tls.cluster_id);
    let sni = format!("{query}.default.{datacenter}.query.{trust_domain}");
    let mut cluster =
        planner.custom(settings, "envoy_cluster_json", Kind::Cluster.message()).ok()?.unwrap_or_else(|| {
            let cluster = clusters::of_upstream(&sni, settings, settings.milliseconds("connect_timeout_ms"));
            clusters::speaking(cluster, &settings.protocol())
        });
    cluster.set(
        "transport_socket",
        sidecar.tls.client(&sni, intentions::in_any_datacenter(&trust_domain, service), Vec::new()),
    );
    let name = cluster.text("name").to_owned();
    planner.add(Kind::Cluster, cluster).is_provisional = matches!(known, Known::Unavailable(_));
    planner.assign(Assignment {
        cluster: name.clone(),
        groups: vec![Group { instances, only_passing: false, gateways: None }],
    });
    Some(Destination {
        customizable: settings,
        protocol: settings.protocol(),
        label: id.into(),
        routes: to_cluster(&name),
        cluster: name,
    })
}

fn to_cluster(name: &str) -> Value {
    json!([{"match": {"prefix": "/"}, "route": {"cluster": name}}])
}
