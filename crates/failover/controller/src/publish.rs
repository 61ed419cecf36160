//! Works out the writes that announce primaries and replicas: orchestrator's keys, and entries of the catalog for DNS.
//!
//! Each database server that is announced is a node of its own with one service, whose first tag is
//! `primary.ALIAS` or `replica.ALIAS`. `primary-ALIAS` and `replica-ALIAS` are for the names of RFC 2782.

use std::collections::BTreeMap;
use std::net::IpAddr;

use bytes::Bytes;
use quorate_state::{CatalogVerb, KeyOperation, KeyValue, KeyVerb, Node, Service, State, TxnOperation};
use quorate_topology::{Cluster, InstanceKey, Listing, Picture, Registry, listings};

use crate::settings::Settings;

/// Marks our nodes in the catalog. Consul's web UI shows this key, too.
const SOURCE: (&str, &str) = ("external-source", "quorate-failover");
pub(crate) const PRIMARY: &str = "primary";
pub(crate) const REPLICA: &str = "replica";
/// A primary's service has this key in its metadata while it is being replaced.
pub(crate) const SWITCHING: &str = "switching";
/// The most nodes that one log entry changes. The others follow with the next.
const NODES_MAX: usize = 100;
/// What follows the main key in the names of a cluster's keys.
const SUFFIXES: [&str; 5] = ["", "/hostname", "/port", "/ipv4", "/ipv6"];

/// Names of keys with their stored values.
pub(crate) type Keys = Vec<(String, Bytes)>;

/// Where the readers of the keys may be.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    OneMachine,
    /// A loopback address would lead them astray. Debian gives a machine's own name one.
    Network,
}

/// The keys of a cluster with their values.
pub(crate) fn keys(cluster: &Cluster, registry: &Registry, reach: Reach, settings: &Settings) -> Vec<(String, String)> {
    let host = cluster.primary.host();
    let port = cluster.primary.port();
    let resolved = registry.server(&cluster.primary).and_then(|server| server.address.as_ref());
    let resolved = resolved.iter().flat_map(|last| &last.addresses).copied();
    let usable = resolved.filter(|address| !address.is_loopback() || reach == Reach::OneMachine);
    let addresses: Vec<IpAddr> = host.parse().into_iter().chain(usable).collect();
    let first = |is_wanted: fn(&IpAddr) -> bool| addresses.iter().find(|it| is_wanted(it)).map(ToString::to_string);
    let ipv4 = first(IpAddr::is_ipv4).unwrap_or_default();
    let ipv6 = first(IpAddr::is_ipv6).unwrap_or_default();
    let values = [cluster.primary.to_string(), host.to_owned(), port.to_string(), ipv4, ipv6];
    key_names(cluster, settings).zip(values).collect()
}

/// The keys that the state has for a cluster, if they name its primary and that was seen writable.
pub(crate) fn stored_keys(cluster: &Cluster, state: &State, settings: &Settings) -> Option<Keys> {
    let with_value = |name: String| Some((name.clone(), Bytes::copy_from_slice(&state.key(name.as_bytes())?.value)));
    let keys: Vec<_> = key_names(cluster, settings).filter_map(with_value).collect();
    (cluster.is_confirmed && keys.first()?.1 == cluster.primary.to_string()).then_some(keys)
}

fn key_names(cluster: &Cluster, settings: &Settings) -> impl Iterator<Item = String> {
    let main = format!("{}/{}", settings.key_prefix.trim_end_matches('/'), cluster.alias);
    SUFFIXES.into_iter().map(move |suffix| format!("{main}{suffix}"))
}

/// The write of a key.
pub(crate) fn set((key, value): (String, String)) -> TxnOperation {
    let value = KeyValue { value: value.into_bytes().into(), flags: 0 };
    TxnOperation::Key(KeyOperation { key: key.as_str().into(), verb: KeyVerb::Set(value) })
}

/// The writes that make the keys say what `new` does. The keys of an alias that has changed are deleted, because they
/// would not follow the next failover. Those of a cluster that was forgotten stay.
pub(crate) fn key_steps(
    old: &Registry,
    new: &Registry,
    state: &State,
    reach: Reach,
    settings: &Settings,
) -> Vec<TxnOperation> {
    let is_renamed = |before: &&Cluster| new.cluster(before.id).is_some_and(|now| now.alias != before.alias);
    let stale = old.clusters().filter(is_renamed).flat_map(|before| key_names(before, settings));
    let delete = |key: String| TxnOperation::Key(KeyOperation { key: key.as_str().into(), verb: KeyVerb::Delete });
    let deletes: Vec<_> = stale.map(delete).collect();
    let is_stored =
        |(name, value): &(String, String)| state.key(name.as_bytes()).is_some_and(|it| *it.value == *value.as_bytes());
    let wanted = new.clusters().filter(|it| it.is_confirmed).map(|it| keys(it, new, reach, settings));
    deletes.into_iter().chain(wanted.filter(|keys| !keys.iter().all(is_stored)).flatten().map(set)).collect()
}

/// The writes that make the catalog say what the picture does; those about primaries first.
pub(crate) fn catalog_steps(picture: &Picture, state: &State, settings: &Settings) -> Vec<TxnOperation> {
    let ours = state.instances(&settings.service).filter(|(node, _)| is_ours(node));
    let mut listed: BTreeMap<&str, &Service> = ours.map(|(node, service)| (&*node.name, &**service)).collect();
    let before = |key: &InstanceKey, cluster: &Cluster| {
        let has = |tag: String| listed.get(&*node_name(key, settings)).is_some_and(|it| it.tags.first() == Some(&tag));
        Listing { is_primary: has(tag(PRIMARY, '.', cluster)), is_replica: has(tag(REPLICA, '.', cluster)) }
    };
    let mut changes = Vec::new();
    for (key, listing) in listings(picture, &settings.policy, before) {
        let name = node_name(key, settings);
        let before = listed.remove(&*name);
        let Some(service) = service(&name, key, listing, before, picture, settings) else { continue };
        let is_new =
            before.is_none_or(|it| it.tags != service.tags || it.address != service.address || it.meta != service.meta);
        // A node that somebody else has registered under this name is left alone.
        if is_new && state.node(&name).is_none_or(|node| is_ours(node)) {
            changes.push((!listing.is_primary && !before.is_some_and(is_primary), registration(key, service)));
        }
    }
    changes.extend(listed.into_iter().map(|(name, service)| (!is_primary(service), vec![removal(name)])));
    let (later, first): (Vec<_>, Vec<_>) = changes.into_iter().partition(|(can_wait, _)| *can_wait);
    first.into_iter().chain(later).take(NODES_MAX).flat_map(|(_, steps)| steps).collect()
}

/// How a server is published in this state.
pub(crate) fn listing(key: &InstanceKey, state: &State, settings: &Settings) -> Listing {
    let name = node_name(key, settings);
    let service = state.instances(&settings.service).find(|(node, _)| node.name == name && is_ours(node));
    service.map_or_else(Listing::default, |(_, it)| Listing {
        is_primary: is_primary(it),
        is_replica: has_role(it, REPLICA),
    })
}

/// The metadata of our nodes.
pub(crate) fn source_meta() -> BTreeMap<String, String> {
    BTreeMap::from([(SOURCE.0.to_owned(), SOURCE.1.to_owned())])
}

fn is_ours(node: &Node) -> bool {
    node.meta.get(SOURCE.0).is_some_and(|source| source == SOURCE.1)
}

pub(crate) fn is_primary(service: &Service) -> bool {
    has_role(service, PRIMARY)
}

pub(crate) fn has_role(service: &Service, role: &str) -> bool {
    service.tags.iter().any(|tag| tag.split_once('.').is_some_and(|(first, _)| first == role))
}

fn node_name(key: &InstanceKey, settings: &Settings) -> String {
    format!("{}-{}-{}", settings.service, key.host().replace(':', "-"), key.port())
}

fn tag(role: &str, separator: char, cluster: &Cluster) -> String {
    format!("{role}{separator}{}", cluster.alias.to_ascii_lowercase())
}

/// The entry for a server. `before` is the one that it has.
fn service(
    name: &str,
    key: &InstanceKey,
    listing: Listing,
    before: Option<&Service>,
    picture: &Picture,
    settings: &Settings,
) -> Option<Service> {
    let server = picture.registry.server(key)?;
    let cluster = picture.registry.cluster_of(key)?;
    let roles = [listing.is_primary.then_some(PRIMARY), listing.is_replica.then_some(REPLICA)];
    let separators = if cluster.alias.contains(['.', ':']) { "." } else { ".-" };
    let tags = separators.chars().flat_map(|it| roles.into_iter().flatten().map(move |role| tag(role, it, cluster)));
    // For a host name, DNS could only answer with a CNAME. An observer on the database's own host may see a loopback address.
    let address = server.address.iter().flat_map(|last| &last.addresses).find(|address| !address.is_loopback());
    let recovery = picture.registry.active_recovery(cluster.id);
    let is_switching = listing.is_primary && recovery.is_some_and(|it| it.failed == *key && it.is_switching());
    let meta = [SOURCE].into_iter().chain(is_switching.then_some((SWITCHING, "true")));
    Some(Service {
        node: name.to_owned(),
        id: settings.service.clone(),
        name: settings.service.clone(),
        tags: tags.collect(),
        address: address.map(ToString::to_string).or(before.map(|it| it.address.clone())).unwrap_or_default(),
        port: key.port().into(),
        meta: meta.map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
        ..Service::default()
    })
}

fn registration(key: &InstanceKey, service: Service) -> Vec<TxnOperation> {
    let node =
        Node { name: service.node.clone(), address: key.host().to_owned(), meta: source_meta(), ..Node::default() };
    vec![TxnOperation::Node(CatalogVerb::Set, node.into()), TxnOperation::Service(CatalogVerb::Set, service.into())]
}

fn removal(name: &str) -> TxnOperation {
    TxnOperation::Node(CatalogVerb::Delete, Node { name: name.to_owned(), ..Node::default() }.into())
}
