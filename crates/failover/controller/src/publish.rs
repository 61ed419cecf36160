//! Works out the writes that announce primaries and replicas: orchestrator's keys, and entries of the catalog for DNS.
//!
//! Each database server that is announced is a node of its own with one service, whose tag is `primary.ALIAS` or
//! `replica.ALIAS`.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use quorate_state::{CatalogVerb, KeyOperation, KeyValue, KeyVerb, Node, Service, State, TxnOperation};
use quorate_topology::{Cluster, InstanceKey, Picture, Registry, Standing, Verdict};

use crate::settings::Settings;

/// Marks our nodes in the catalog. Consul's web UI shows this key, too.
const SOURCE: (&str, &str) = ("external-source", "quorate-failover");
/// The most nodes that one log entry changes. The others follow with the next.
const NODES_MAX: usize = 100;
/// How long a promotion waits for the addresses of its primary. Without them, two of the keys are empty.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(300);
/// What follows the main key in the names of a cluster's keys.
const SUFFIXES: [&str; 5] = ["", "/hostname", "/port", "/ipv4", "/ipv6"];

/// Names of keys with their stored values.
pub(crate) type Keys = Vec<(String, Bytes)>;

/// The keys of a cluster with their values.
pub(crate) async fn keys(cluster: &Cluster, settings: &Settings) -> Vec<(String, String)> {
    let (host, port) = (cluster.primary.host(), cluster.primary.port());
    let addresses = addresses(&cluster.primary).await;
    let first = |is_wanted: fn(&IpAddr) -> bool| addresses.iter().find(|it| is_wanted(it)).map(ToString::to_string);
    let (ipv4, ipv6) = (first(IpAddr::is_ipv4).unwrap_or_default(), first(IpAddr::is_ipv6).unwrap_or_default());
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

/// What a name resolves to; nothing if that takes long.
pub(crate) async fn addresses(key: &InstanceKey) -> Vec<IpAddr> {
    if let Ok(address) = key.host().parse() {
        return vec![address];
    }
    let found = tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host((key.host(), key.port()))).await;
    found.into_iter().flatten().flatten().map(|address| address.ip()).collect()
}

/// The write of a key.
pub(crate) fn set((key, value): (String, String)) -> TxnOperation {
    let value = KeyValue { value: value.into_bytes().into(), flags: 0 };
    TxnOperation::Key(KeyOperation { key: key.as_str().into(), verb: KeyVerb::Set(value) })
}

/// The writes that make the keys say what `new` does. The keys of an alias that has changed are deleted, because they
/// would not follow the next failover. Those of a cluster that was forgotten stay.
pub(crate) async fn key_steps(old: &Registry, new: &Registry, state: &State, settings: &Settings) -> Vec<TxnOperation> {
    let is_renamed = |before: &&Cluster| new.cluster(before.id).is_some_and(|now| now.alias != before.alias);
    let stale = old.clusters().filter(is_renamed).flat_map(|before| key_names(before, settings));
    let delete = |key: String| TxnOperation::Key(KeyOperation { key: key.as_str().into(), verb: KeyVerb::Delete });
    let deletes: Vec<_> = stale.map(delete).collect();
    let is_published = |cluster: &Cluster| {
        let entry = key_names(cluster, settings).next().and_then(|key| state.key(key.as_bytes()));
        entry.is_some_and(|entry| *entry.value == *cluster.primary.to_string().as_bytes())
    };
    let due: Vec<_> =
        new.clusters().filter(|it| it.is_confirmed && !is_published(it)).map(|it| keys(it, settings)).collect();
    deletes.into_iter().chain(futures_util::future::join_all(due).await.into_iter().flatten().map(set)).collect()
}

/// The writes that make the catalog say what `new` and the picture do; those about primaries first.
pub(crate) fn catalog_steps(
    new: &Registry,
    picture: &Picture,
    state: &State,
    settings: &Settings,
) -> Vec<TxnOperation> {
    let is_ours = |node: &Node| node.meta.get(SOURCE.0).is_some_and(|source| source == SOURCE.1);
    let ours = state.instances(&settings.service).filter(|(node, _)| is_ours(node));
    let mut listed: BTreeMap<&str, &str> =
        ours.filter_map(|(node, it)| Some((&*node.name, &**it.tags.first()?))).collect();
    let mut changes = Vec::new();
    for (key, _) in new.servers() {
        let name = format!("{}-{}-{}", settings.service, key.host().replace(':', "-"), key.port());
        let before = listed.remove(&*name);
        let tag = tag(key, before, new, picture, settings);
        // A node that somebody else has registered under this name is left alone.
        if tag.as_deref() != before && state.node(&name).is_none_or(|node| is_ours(node)) {
            let is_about_primary = [tag.as_deref(), before].into_iter().flatten().any(|it| it.starts_with("primary."));
            let steps = tag.map_or_else(|| vec![removal(&name)], |tag| registration(&name, key, tag, settings));
            changes.push((!is_about_primary, steps));
        }
    }
    changes.extend(listed.into_keys().map(|name| (false, vec![removal(name)])));
    changes.sort_by_key(|(can_wait, _)| *can_wait);
    changes.into_iter().take(NODES_MAX).flat_map(|(_, steps)| steps).collect()
}

/// The tag under which a server is to be announced, if any. `before` is the one that it has.
fn tag(
    key: &InstanceKey,
    before: Option<&str>,
    new: &Registry,
    picture: &Picture,
    settings: &Settings,
) -> Option<String> {
    let (server, cluster) = (new.server(key)?, new.cluster_of(key)?);
    let tagged = |role: &str| format!("{role}.{}", cluster.alias.to_ascii_lowercase());
    if cluster.primary == *key {
        return Some(tagged("primary")).filter(|tag| cluster.is_confirmed || before == Some(tag));
    }
    let is_in_service =
        server.standing == Standing::Member && server.downtime.is_none() && server.maintenance.is_none();
    let is_healthy = picture.current(key).is_some_and(|instance| {
        instance.is_replicating() && instance.lag_s().is_some_and(|lag_s| lag_s <= settings.policy.lag_max_s)
    });
    // While its primary takes no writes it falls behind by nothing, and readers need it most.
    let is_excused = picture.current(key).is_some()
        && (new.active_recovery(cluster.id).is_some()
            || matches!(picture.verdict(&cluster.primary), Verdict::Down(..) | Verdict::Suspected(..)))
        && picture.current(&cluster.primary).is_none();
    let is_cached = is_excused || picture.verdict(key) == Verdict::Unknown;
    Some(tagged("replica")).filter(|tag| is_in_service && (is_healthy || (is_cached && before == Some(tag))))
}

fn registration(name: &str, key: &InstanceKey, tag: String, settings: &Settings) -> Vec<TxnOperation> {
    let meta = BTreeMap::from([(SOURCE.0.to_owned(), SOURCE.1.to_owned())]);
    let node = Node { name: name.to_owned(), address: key.host().to_owned(), meta: meta.clone(), ..Node::default() };
    let service = Service {
        node: name.to_owned(),
        id: settings.service.clone(),
        name: settings.service.clone(),
        tags: [tag].into(),
        port: key.port().into(),
        meta,
        ..Service::default()
    };
    vec![TxnOperation::Node(CatalogVerb::Set, node.into()), TxnOperation::Service(CatalogVerb::Set, service.into())]
}

fn removal(name: &str) -> TxnOperation {
    TxnOperation::Node(CatalogVerb::Delete, Node { name: name.to_owned(), ..Node::default() }.into())
}
