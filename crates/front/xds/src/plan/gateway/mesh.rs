//! A mesh gateway. It passes connections on by the server name in their handshake, and can't read them.

use std::collections::BTreeMap;

use quorate_mesh::ConfigQuery;
use quorate_mesh::model::Resolver;
use quorate_state::{Reach, fold};
use serde_json::{Value, json};

use super::{Bind, add_cluster, cluster, listen_by_name, subsets};
use crate::inputs::{Data, Input, Selection};
use crate::plan::endpoints::{Assignment, Group};
use crate::plan::settings::Settings;
use crate::plan::{Planner, Proxy, extension, with};
use crate::resources::Kind;

pub(in crate::plan) fn plan(planner: &mut Planner<'_>, proxy: &Proxy<'_>) {
    let missing = planner.missing;
    let mut others = planner.names("the datacenters", Input::Datacenters);
    let is_provisional = planner.missing > missing;
    others.retain(|datacenter| *datacenter != proxy.site.datacenter);
    for datacenter in &others {
        add_datacenter(planner, proxy, datacenter);
    }
    add_services(planner, proxy);
    listen_by_name(planner, proxy, is_provisional, |bind| {
        others
            .iter()
            .map(|datacenter| to_datacenter(proxy, bind, datacenter))
            .chain([to_services(proxy, bind)])
            .collect()
    });
    if proxy.registration.meta.contains_key("consul-wan-federation") {
        planner.report("federation through mesh gateways is not served; servers must reach each other directly");
    }
}

/// Adds the cluster of a different datacenter's gateways.
fn add_datacenter(planner: &mut Planner<'_>, proxy: &Proxy<'_>, datacenter: &str) {
    let missing = planner.missing;
    let names = planner.names(format_args!("the gateways of {datacenter}"), Input::Gateways(datacenter.into()));
    let selected = Vec::from_iter(names.iter().map(|name| Selection::of_gateway(datacenter, name)));
    let name = proxy.suffix_of(datacenter);
    let cluster =
        with(cluster(proxy, &name, &Resolver::default()), [("upstream_connection_options", keepalive(proxy.settings))]);
    add_cluster(planner, proxy, cluster, Group::gateways(datacenter), &selected, |_| None);
    if let Some(draft) = planner.plan.drafts.get_mut(&(Kind::Cluster, name)) {
        draft.is_provisional |= planner.missing > missing;
    }
}

fn keepalive(settings: Settings<'_>) -> Option<Value> {
    let fields = ["keepalive_time", "keepalive_interval", "keepalive_probes"]
        .map(|field| (field, settings.positive(&format!("envoy_gateway_remote_tcp_{field}")).map(Value::from)));
    settings
        .flag("envoy_gateway_remote_tcp_enable_keepalive")
        .then(|| json!({"tcp_keepalive": with(json!({}), fields)}))
}

/// Adds a cluster for each service and subset that is in this datacenter's mesh.
fn add_services(planner: &mut Planner<'_>, proxy: &Proxy<'_>) {
    let missing = planner.missing;
    let query = ConfigQuery::Entries { kind: "service-resolver".into(), filter: String::new() };
    let resolvers = planner.list::<Resolver>("the resolvers", query).unwrap_or_default();
    let is_provisional = planner.missing > missing;
    let resolvers = BTreeMap::from_iter(resolvers.into_iter().map(|it| (fold(&it.name).into_owned(), it)));
    let none = Resolver::default();
    for service in planner.names("the services", Input::Services) {
        let found = planner.read(&service, Input::Addresses { service: service.clone(), is_dialed_directly: false });
        if !matches!(found.as_deref(), Some(Data::Addresses(addresses)) if addresses.has_instances) {
            continue;
        }
        let resolver = resolvers.get(&*fold(&service)).unwrap_or(&none);
        for (name, group) in subsets(planner, proxy, Reach::Mesh, &service, resolver) {
            planner.add(Kind::Cluster, cluster(proxy, &name, resolver)).is_provisional = is_provisional;
            planner.assign(Assignment::new(&name, vec![group]));
        }
    }
}

fn to_datacenter(proxy: &Proxy<'_>, bind: &Bind, datacenter: &str) -> Value {
    let name = proxy.suffix_of(datacenter);
    let filter = proxy.tcp_proxy(&format!("mesh_gateway_remote.{}.{datacenter}", bind.name), &name);
    json!({"filter_chain_match": {"server_names": [format!("*.{name}")]}, "filters": [filter]})
}

/// The server name chooses the cluster. Without the match, it could name one of Envoy's own, such as that of its agent.
fn to_services(proxy: &Proxy<'_>, bind: &Bind) -> Value {
    let filters = [
        extension("envoy.filters.network.sni_cluster", "filters.network.sni_cluster.v3.SniCluster", json!({})),
        proxy.tcp_proxy(&format!("mesh_gateway_local.{}", bind.name), ""),
    ];
    let names = [format!("*.{}", proxy.suffix_of(&proxy.site.datacenter))];
    json!({"filter_chain_match": {"server_names": names}, "filters": filters})
}
