//! What follows from the entries of ingress and terminating gateways: their services, and the names in their certificates.

use std::collections::{BTreeMap, BTreeSet};

use quorate_state::{ConfigEntry, Links, Reach, Stamp, State, TERMINATING_GATEWAY, Topic, fold};

use crate::chain;
use crate::context::ensure;
use crate::error::InvalidEntry;
use crate::kinds::{GLOBAL, Kind};
use crate::lookup::Lookup;
use crate::model::{
    GatewayLink, IngressGateway, IngressListener, IngressService, LinkedService, Named, Protocol, ServiceDefaults,
    TerminatingGateway,
};
use crate::tree::{self, WILDCARD};

/// How many links one gateway may have. Each listener with a wildcard has one for every service.
const LINKS_MAX: usize = 50_000;
/// How many DNS names a gateway's certificate may have.
const HOST_NAMES_MAX: usize = 1_024;

/// An entry for the state, with what that needs to know of its body.
pub fn stored_entry(kind: String, name: String, body: String, stamp: Stamp) -> ConfigEntry {
    let mut links = Links::default();
    match Kind::parse(&kind) {
        Ok(kind @ (Kind::IngressGateway | Kind::TerminatingGateway)) => {
            links.services = listed(kind.word(), &body).into_iter().map(|it| it.service.name).collect();
        }
        // Searching is much cheaper than parsing.
        Ok(Kind::ServiceDefaults) if body.contains(r#""Destination":"#) => {
            links.is_destination = ServiceDefaults::from_api(&tree::stored(&body)).destination.is_some();
        }
        _ => {}
    }
    ConfigEntry { kind, name, body, links, stamp }
}

/// The services and wildcards in the entry of a gateway.
fn listed(kind: &str, body: &str) -> Vec<GatewayLink> {
    let tree = tree::stored(body);
    let mut all = Vec::new();
    if kind == TERMINATING_GATEWAY {
        for LinkedService { name, ca_file, cert_file, key_file, sni, .. } in
            TerminatingGateway::from_api(&tree).services
        {
            all.push(GatewayLink { service: Named { name }, ca_file, cert_file, key_file, sni, ..Default::default() });
        }
    }
    for IngressListener { port, protocol, services, .. } in IngressGateway::from_api(&tree).listeners {
        let protocol = Some(protocol);
        for IngressService { name, hosts, .. } in services {
            all.push(GatewayLink { service: Named { name }, port, protocol, hosts, ..Default::default() });
        }
    }
    all
}

/// The entry of a gateway. The two kinds never share a name.
fn entry<'a>(state: &'a State, gateway: &str) -> Option<(Reach, &'a ConfigEntry)> {
    let of = |reach: Reach| Some((reach, &**state.config_entry(reach.gateway_kind()?, gateway)?));
    of(Reach::Ingress).or_else(|| of(Reach::Mesh))
}

/// What [`services`] depends on.
pub(crate) fn topics(state: &State, gateway: &str) -> Vec<Topic> {
    let own = [Kind::IngressGateway, Kind::TerminatingGateway].map(|kind| Topic::config_entry(kind.word(), gateway));
    let mut topics = Vec::from(own);
    topics.push(Topic::config_kind(Kind::ServiceDefaults.word()));
    if entry(state, gateway).is_some_and(|(_, entry)| entry.links.services.iter().any(|name| name == WILDCARD)) {
        topics.extend([Topic::Instances, Topic::config_entry(Kind::ProxyDefaults.word(), GLOBAL)]);
        topics.extend(Kind::ROUTING.map(|kind| Topic::config_kind(kind.word())));
    }
    topics
}

/// The links of a gateway as the API shows them.
pub(crate) fn services(state: &State, gateway: &str) -> Result<Vec<GatewayLink>, InvalidEntry> {
    links(state, gateway, |entry, listed, name| link(state, entry, listed, name))
}

/// The service of each link of a gateway. It has none if there are too many.
pub fn linked_services(state: &State, gateway: &str) -> Vec<String> {
    links(state, gateway, |_, _, name| name.to_owned()).unwrap_or_default()
}

/// The links of a gateway, by service and port. A service that is named keeps its own settings, even if a wildcard
/// includes it too. `link` gets the entry, the part of it that includes the service, and the service's name.
fn links<T>(
    state: &State,
    gateway: &str,
    link: impl Fn(&ConfigEntry, &GatewayLink, &str) -> T,
) -> Result<Vec<T>, InvalidEntry> {
    let Some((reach, entry)) = entry(state, gateway) else { return Ok(Vec::new()) };
    let mut wildcard = None;
    let mut links = BTreeMap::new();
    for listed in &listed(&entry.kind, &entry.body) {
        let place = |name: &str| (fold(name).into_owned(), listed.port);
        let name = &listed.service.name;
        if name != WILDCARD {
            links.insert(place(name), link(entry, listed, name));
            continue;
        }
        let by_protocol = wildcard.get_or_insert_with(|| in_wildcard(state, reach));
        for name in by_protocol.get(&listed.protocol).into_iter().flatten() {
            links.entry(place(name)).or_insert_with(|| link(entry, listed, name));
        }
        ensure!(links.len() <= LINKS_MAX, "the gateway {gateway:?} has more than {LINKS_MAX} links to services");
    }
    Ok(links.into_values().collect())
}

/// The services that a wildcard includes. For an ingress gateway they are sorted by protocol, and otherwise under none.
fn in_wildcard(state: &State, reach: Reach) -> BTreeMap<Option<Protocol>, Vec<&str>> {
    let destinations = state.config_entries_of(Kind::ServiceDefaults.word()).filter(|it| it.links.is_destination);
    let registered = state.service_names().chain(state.virtual_ips().map(|it| &*it.service));
    let names = BTreeSet::from_iter(registered.chain(destinations.map(|entry| &*entry.name)));
    let mut entries = Lookup::new(state);
    let mut by_protocol = BTreeMap::<_, Vec<_>>::new();
    for name in names.into_iter().filter(|name| *name != WILDCARD && state.is_in_wildcard(reach, name)) {
        let protocol = match reach {
            Reach::Ingress => chain::summarize(&mut entries, name).ok().map(|chain| chain.protocol),
            _ => None,
        };
        by_protocol.entry(protocol).or_default().push(name);
    }
    by_protocol
}

fn link(state: &State, entry: &ConfigEntry, listed: &GatewayLink, name: &str) -> GatewayLink {
    let is_destination = entry.kind == TERMINATING_GATEWAY && state.is_destination(name);
    GatewayLink {
        gateway: Named { name: entry.name.clone() },
        service: Named { name: name.into() },
        gateway_kind: entry.kind.clone(),
        service_kind: if is_destination { "destination" } else { "" }.into(),
        from_wildcard: listed.service.name == WILDCARD,
        create_index: entry.stamp.created,
        modify_index: entry.stamp.modified,
        ..listed.clone()
    }
}

/// The filter for the mesh instances of a subset. A terminating gateway stands for all subsets, and picks the instances itself.
pub fn subset_filter(filter: &str) -> String {
    if filter.is_empty() { String::new() } else { format!("Service.Kind == {TERMINATING_GATEWAY:?} or ({filter})") }
}

/// The hosts that an ingress gateway's entry lists for listeners with the mesh's certificate, without their ports.
pub fn host_names(gateway: &IngressGateway) -> BTreeSet<String> {
    let secure = gateway.listeners.iter().filter(|listener| gateway.has_mesh_tls(listener));
    let hosts = secure.flat_map(|it| &it.services).flat_map(|it| &it.hosts);
    hosts.filter(|host| *host != WILDCARD).map(|host| without_port(host)).collect()
}

fn without_port(host: &str) -> String {
    host.split(':').next().unwrap_or(host).trim_end_matches('.').to_ascii_lowercase()
}

/// Checks that a service may have these DNS names in its certificate, and returns them without ports.
///
/// Only an ingress gateway may: the hosts of its entry, and wildcards below `ingress`.
pub fn check_host_names(
    state: &State,
    datacenter: &str,
    domain: &str,
    service: &str,
    names: &[String],
) -> Result<Vec<String>, InvalidEntry> {
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let entry = state.config_entry(Kind::IngressGateway.word(), service).filter(|entry| entry.name == service);
    let tree = tree::stored(&entry.ok_or("only the certificate of an ingress gateway can have DNS names")?.body);
    ensure!(names.len() <= HOST_NAMES_MAX, "a certificate may have at most {HOST_NAMES_MAX} DNS names");
    let gateway = IngressGateway::from_api(&tree);
    let listed = BTreeSet::from_iter(gateway.services().flat_map(|it| &it.hosts).map(|host| without_port(host)));
    let names = BTreeSet::from_iter(names.iter().filter(|name| *name != WILDCARD).map(|name| without_port(name)));
    for name in &names {
        ensure!(listed.contains(name) || name.starts_with("*.ingress."), "the gateway's entry has no host {name:?}");
        check_is_no_server(name, datacenter, domain)?;
    }
    Ok(names.into_iter().collect())
}

/// Checks that a host in lower case can't pass for `server.DATACENTER.DOMAIN`, in any datacenter. Consul's agents trust
/// the mesh's CA for servers too.
pub fn check_is_no_server(name: &str, datacenter: &str, domain: &str) -> Result<(), InvalidEntry> {
    let could_pass = match Vec::from_iter(name.splitn(3, '.'))[..] {
        ["server" | WILDCARD, second, rest] if rest.eq_ignore_ascii_case(domain.trim_matches('.')) => {
            second != "ingress" || second.eq_ignore_ascii_case(datacenter)
        }
        _ => false,
    };
    ensure!(!could_pass, "the host {name:?} could pass for a server, so no gateway gets a certificate for it");
    Ok(())
}
