//! The listener to which a transparent proxy's outgoing connections are redirected. The address that a connection was
//! meant for chooses the upstream.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use quorate_mesh::model::{Protocol, Reachable, Upstream, UpstreamConfig};
use quorate_mesh::{ConfigQuery, Tree as _, or};
use quorate_state::{Reach, TERMINATING_GATEWAY, VIRTUAL_NETWORK};
use serde_json::{Value, json};

use super::endpoints::{Assignment, Group};
use super::listeners::{address_range, routed_by, tls_inspector};
use super::{Planner, Proxy, clusters, extension, milliseconds, routes, tcp_address, upstreams};
use crate::inputs::{Addresses, Data, Input, Selection};
use crate::resources::Kind;

/// Where `connect redirect-traffic` sends connections, unless the proxy names a different port.
const PORT: i64 = 15_001;
/// The cluster for addresses outside the mesh.
const ORIGINAL_DESTINATION: &str = "original-destination";
/// The cluster for requests to other hosts, on a port where a destination takes HTTP.
const ORIGINAL_HTTP_DESTINATION: &str = "original-destination-http";
/// How long a client on the port of a destination may be silent. After that, only its address counts.
const INSPECTION_TIMEOUT: &str = "1s";

/// Who has said that an address stands for an upstream. The first is the most reliable.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Claim {
    /// The servers or an operator.
    Assigned,
    /// An instance that has this address.
    Instance,
    /// An instance that only names it.
    Tagged,
}

/// The ways out, while they are collected.
struct Outbound<'a> {
    proxy: &'a Proxy<'a>,
    /// The last filter of each chain.
    filters: Vec<Value>,
    /// The filters that an address may lead to on any port.
    by_address: BTreeMap<IpAddr, BTreeSet<(Claim, usize)>>,
    /// What is particular to the ports of destinations.
    by_port: BTreeMap<i64, Port>,
}

#[derive(Default)]
struct Port {
    by_address: BTreeMap<IpAddr, usize>,
    by_server_name: BTreeMap<String, usize>,
    /// The clusters for the hosts of plain HTTP.
    by_host: BTreeMap<String, String>,
}

pub(super) fn plan(planner: &mut Planner<'_>, proxy: &Proxy<'_>) {
    let missing = planner.missing;
    let mut outbound = Outbound { proxy, filters: Vec::new(), by_address: BTreeMap::new(), by_port: BTreeMap::new() };
    let query = ConfigQuery::Upstreams(proxy.service.into());
    for upstream in planner.list::<Reachable>("the transparent upstreams", query).unwrap_or_default() {
        if upstream.is_destination {
            outbound.add_destination(planner, &upstream.name);
        } else {
            outbound.add_service(planner, &upstream);
        }
    }
    // If the entry `mesh` is unknown, it may forbid this.
    let lets_all_out = !planner.is_guessing && !proxy.mesh.transparent_proxy.mesh_destinations_only;
    let port = match proxy.own.transparent_proxy.outbound_listener_port {
        0 => PORT,
        port => port.into(),
    };
    let name = format!("outbound_listener:127.0.0.1:{port}");
    let chains = outbound.chains(planner, lets_all_out);
    let mut listener = proxy.listener(&name, tcp_address("127.0.0.1", port), "OUTBOUND", chains, None);
    outbound.add_inspectors(&mut listener);
    if lets_all_out {
        planner.add(Kind::Cluster, clusters::original_destination(ORIGINAL_DESTINATION));
        let filter = proxy.tcp_proxy(&format!("upstream.{ORIGINAL_DESTINATION}"), ORIGINAL_DESTINATION);
        listener.set("default_filter_chain", json!({"filters": [filter]}));
    }
    planner.add(Kind::Listener, listener).is_provisional = planner.missing > missing;
}

impl Outbound<'_> {
    /// Returns the filter's number.
    fn add_filter(&mut self, filter: Value) -> usize {
        self.filters.push(filter);
        self.filters.len() - 1
    }

    fn claim<'i>(&mut self, claim: Claim, addresses: impl IntoIterator<Item = &'i IpAddr>, filter: usize) {
        // Only the servers give out virtual IPs.
        for address in addresses.into_iter().filter(|it| claim == Claim::Assigned || !is_virtual(**it)) {
            self.by_address.entry(*address).or_default().insert((claim, filter));
        }
    }

    /// The settings of an upstream: those of its own, or else those for all.
    fn settings_of(&self, name: &str) -> (Upstream, UpstreamConfig) {
        let datacenter = &self.proxy.site.datacenter;
        let is_plain = |it: &&Upstream| {
            it.is_service() && it.destination_peer.is_empty() && or(&it.datacenter, datacenter) == datacenter
        };
        let listed = |name| self.proxy.own.upstreams.iter().filter(is_plain).find(|it| it.destination_name == name);
        let upstream = listed(name).or_else(|| listed("*")).cloned().unwrap_or_default();
        let mut config = UpstreamConfig::from_config(&upstream.config);
        // The wildcard has the protocol of `proxy-defaults`, and the service may have a different one.
        config.protocol.take_if(|_| upstream.destination_name != name);
        (Upstream { destination_name: name.into(), ..upstream }, config)
    }

    fn add_service(&mut self, planner: &mut Planner<'_>, upstream: &Reachable) {
        let proxy = self.proxy;
        let name = &upstream.name;
        let (settings, config) = self.settings_of(name);
        let Some(target) = upstreams::service(planner, proxy, &settings, &config) else { return };
        let found = planner
            .read(name, Input::Addresses { service: name.into(), is_dialed_directly: target.is_dialed_directly });
        let Some(Data::Addresses(Addresses { assigned, claimed, direct, .. })) = found.as_deref() else { return };
        let filter = self.add_filter(target.filter(planner, proxy, name));
        let listed = BTreeSet::from_iter(upstream.virtual_ips.iter().filter_map(|it| it.parse().ok()));
        // Consul's servers list none.
        self.claim(Claim::Assigned, if listed.is_empty() { assigned } else { &listed }, filter);
        self.claim(Claim::Tagged, claimed, filter);
        if !direct.is_empty() {
            let server_name = proxy.server_name(name, "");
            let cluster_name = format!("passthrough~{server_name}");
            planner.add(Kind::Cluster, self.secured(clusters::original_destination(&cluster_name), &server_name, name));
            let filter = self.add_filter(proxy.tcp_proxy(&format!("upstream.{}", target.label), &cluster_name));
            self.claim(Claim::Instance, direct, filter);
        }
    }

    fn secured(&self, mut cluster: Value, server_name: &str, service: &str) -> Value {
        let Proxy { tls, site, service: caller, .. } = self.proxy;
        cluster.set("transport_socket", tls.client(caller, server_name, &tls.id(&site.datacenter, service)));
        cluster
    }

    /// Each address of a destination has a cluster, which goes to its terminating gateways.
    fn add_destination(&mut self, planner: &mut Planner<'_>, name: &str) {
        let proxy = self.proxy;
        let Some(defaults) = planner.defaults(name, name) else { return };
        let protocol = defaults.config.protocol.unwrap_or_default();
        let destination = &defaults.destination.unwrap_or_default();
        let (_, config) = self.settings_of(name);
        // Not its sidecars, or a token for that service could take the traffic for any address.
        let gateways = Input::Instances(Selection {
            reach: Reach::Mesh,
            datacenter: proxy.site.datacenter.clone(),
            service: name.into(),
            filter: format!("Service.Kind == {TERMINATING_GATEWAY:?}"),
        });
        for (cluster, address) in proxy.destination_names(planner, name, destination) {
            let plain = upstreams::cluster(&cluster, &config, milliseconds(config.connect_timeout_ms));
            planner.add(Kind::Cluster, self.secured(clusters::speaking(plain, protocol), &cluster, name));
            planner.assign(Assignment::new(&cluster, vec![Group::all(gateways.clone())]));
            let statistics = format!("upstream.{cluster}");
            let filter = if protocol.is_http() {
                let table = routes::table(&cluster, routes::to_cluster(&cluster));
                proxy.http_manager(planner, &statistics, protocol, json!({"route_config": table}))
            } else {
                proxy.tcp_proxy(&statistics, &cluster)
            };
            let filter = self.add_filter(filter);
            let port = self.by_port.entry(destination.port.into()).or_default();
            match address.parse() {
                Ok(address) => _ = port.by_address.entry(address).or_insert(filter),
                Err(_) if protocol.is_http() => _ = port.by_host.entry(address.to_ascii_lowercase()).or_insert(cluster),
                Err(_) => _ = port.by_server_name.entry(address.to_ascii_lowercase()).or_insert(filter),
            }
        }
    }

    /// The filter of each address. One that two upstreams claim alike has none, so neither can take the other's traffic.
    fn settled(&self, planner: &mut Planner<'_>) -> BTreeMap<IpAddr, Option<usize>> {
        let settle = |(address, claims): (&IpAddr, &BTreeSet<(Claim, usize)>)| {
            let mut claims = claims.iter();
            let first = claims.next().filter(|(claim, _)| claims.next().is_none_or(|(next, _)| next > claim));
            if first.is_none() {
                planner.report(format!(
                    "connections to {address} are closed, because several upstreams have that address"
                ));
            }
            (*address, first.map(|(_, filter)| *filter))
        };
        self.by_address.iter().map(settle).collect()
    }

    /// Whether only the servers or an operator may say what an address stands for.
    fn is_assigned(&self, address: IpAddr) -> bool {
        let strongest = self.by_address.get(&address).and_then(BTreeSet::first);
        is_virtual(address) || strongest.is_some_and(|(claim, _)| *claim == Claim::Assigned)
    }

    fn chains(&self, planner: &mut Planner<'_>, lets_all_out: bool) -> Vec<Value> {
        let settled = self.settled(planner);
        let mut chains = self.chains_by_address(&settled, &json!({}));
        for (number, port) in &self.by_port {
            // Once a port matches, Envoy looks at no chain without one.
            let mut addresses = settled.clone();
            let unassigned = port.by_address.iter().filter(|(address, _)| !self.is_assigned(**address));
            addresses.extend(unassigned.map(|(address, filter)| (*address, Some(*filter))));
            chains.extend(self.chains_by_address(&addresses, &json!({"destination_port": number})));
            for (name, filter) in &port.by_server_name {
                let matching = json!({"destination_port": number, "server_names": [name]});
                chains.push(json!({"filter_chain_match": matching, "filters": [self.filters[*filter]]}));
            }
            if !port.by_host.is_empty() {
                chains.push(self.chain_by_host(planner, *number, port, lets_all_out));
            }
        }
        chains
    }

    fn chains_by_address(&self, addresses: &BTreeMap<IpAddr, Option<usize>>, matching: &Value) -> Vec<Value> {
        // The listener's own address would lead back to it, and an unknown virtual IP nowhere.
        let network = json!({"address_prefix": VIRTUAL_NETWORK.to_string(), "prefix_len": 4});
        let closed = [address_range(Ipv4Addr::LOCALHOST.into()), network].map(|range| (range, None));
        let others = addresses.iter().filter(|(address, _)| **address != Ipv4Addr::LOCALHOST);
        // Each address has a chain of its own, because a change to a chain cuts its connections.
        let chain = |(range, filter): (Value, Option<usize>)| {
            let mut matching = matching.clone();
            matching.set("prefix_ranges", json!([range]));
            json!({"filter_chain_match": matching, "filters": Vec::from_iter(filter.map(|number| &self.filters[number]))})
        };
        closed
            .into_iter()
            .chain(others.map(|(address, filter)| (address_range(*address), *filter)))
            .map(chain)
            .collect()
    }

    /// Plain HTTP to a port is routed by its header `Host`, which HTTP/1.0 need not have.
    fn chain_by_host(&self, planner: &mut Planner<'_>, number: i64, port: &Port, lets_all_out: bool) -> Value {
        let name = format!("destination.{}", self.proxy.server_name("~http", &number.to_string()));
        let host = |domains: Value, cluster: &str| json!({"name": cluster, "domains": domains, "routes": routes::to_cluster(cluster)});
        let listed =
            port.by_host.iter().map(|(name, cluster)| host(json!([name, format!("{name}:{number}")]), cluster));
        let others = lets_all_out.then(|| {
            let cluster = clusters::original_destination(ORIGINAL_HTTP_DESTINATION);
            planner.add(Kind::Cluster, clusters::speaking_like_the_caller(cluster));
            let unlimited = json!({"cluster": ORIGINAL_HTTP_DESTINATION, "timeout": "0s", "idle_timeout": "0s"});
            json!({"name": ORIGINAL_DESTINATION, "domains": ["*"], "routes": routes::for_all(unlimited)})
        });
        planner.add(Kind::Routes, json!({"name": name, "virtual_hosts": Value::from_iter(listed.chain(others))}));
        let filter = self.proxy.http_manager(planner, &format!("upstream.{name}"), Protocol::Http2, routed_by(&name));
        let matching = json!({"destination_port": number, "application_protocols": ["http/1.1", "h2c"], "transport_protocol": "raw_buffer"});
        json!({"filter_chain_match": matching, "filters": [filter]})
    }

    /// An inspector waits for the client's first bytes, so it runs only on the ports that need it.
    fn add_inspectors(&self, listener: &mut Value) {
        let only_for = |mut inspector: Value, is_needed: fn(&Port) -> bool| {
            let ports = self.by_port.iter().filter(|(_, port)| is_needed(port));
            let ranges =
                ports.map(|(number, _)| json!({"destination_port_range": {"start": number, "end": number + 1}}));
            let any = match &Vec::from_iter(ranges)[..] {
                [] => return None,
                [only] => only.clone(),
                several => json!({"or_match": {"rules": several}}),
            };
            inspector.set("filter_disabled", json!({"not_match": any}));
            Some(inspector)
        };
        let named = |name: &str, message: &str| {
            extension(
                &format!("envoy.filters.listener.{name}"),
                &format!("filters.listener.{name}.v3.{message}"),
                json!({}),
            )
        };
        let filters = [
            Some(named("original_dst", "OriginalDst")),
            only_for(tls_inspector(), |port| !port.by_server_name.is_empty()),
            only_for(named("http_inspector", "HttpInspector"), |port| !port.by_host.is_empty()),
        ];
        listener.set("listener_filters", filters.into_iter().flatten().collect());
        listener.set("listener_filters_timeout", INSPECTION_TIMEOUT.into());
        listener.set("continue_on_listener_filters_timeout", true.into());
    }
}

fn is_virtual(address: IpAddr) -> bool {
    address.is_ipv4() && address >= VIRTUAL_NETWORK
}
