//! `catalog datacenters`, `catalog nodes` and `catalog services`.

use std::collections::BTreeMap;

use quorate_api::client::{Client, Query};
use quorate_api::{Node, NodeServices};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::hidden;
use super::output::{Failure, columns, no_arguments, note, print, print_block, table};
use crate::flags::{BareFlags, CatalogNodesFlags, CatalogServicesFlags};

/// How many characters of an ID are shown without `-detailed`.
const SHORT_ID_LETTERS: usize = 8;

/// Prints the datacenters.
pub(super) async fn datacenters(flags: BareFlags) -> Result<(), Failure> {
    no_arguments(&flags.arguments)?;
    let names = flags.http.client().await?.catalog_datacenters().await;
    names.map_err(Failure::of("Error listing datacenters"))?.iter().try_for_each(print)
}

/// Reads a route. With `-datacenter=*`, this warns of those that are missing from the answer.
async fn read<T: DeserializeOwned>(client: &Client, path: &str, query: &Query, failed: &str) -> Result<T, Failure> {
    let (answer, missing) = client.raw_get_with_missing(path, query).await.map_err(Failure::of(failed))?;
    missing.iter().for_each(|name| note(format!("Warning: datacenter {name:?} did not answer")));
    quorate_json::from_slice(&answer.success().map_err(Failure::of(failed))?).map_err(Failure::of(failed))
}

/// Prints the nodes as a table.
pub(super) async fn nodes(flags: CatalogNodesFlags) -> Result<(), Failure> {
    no_arguments(&flags.arguments)?;
    let client = flags.agent.client().await?;
    let query = Query { filter: flags.filter, node_meta: flags.node_meta, near: flags.near, ..flags.agent.query() };
    let failed = "Error listing nodes";
    let nodes: Vec<Node<'static>> = if flags.service.is_empty() {
        read(&client, "/v1/catalog/nodes", &query, failed).await?
    } else {
        let path = format!("/v1/catalog/service/{}", flags.service);
        instances_nodes(read(&client, &path, &query, failed).await?).map_err(Failure::of(failed))?
    };
    hidden::warn(&client, "node", "").await;
    if nodes.is_empty() {
        note("No nodes match the given query - try expanding your search.");
        return Ok(());
    }
    let is_detailed = flags.detailed.unwrap_or(false);
    let mut heading = vec!["Node", "ID", "Address", "DC"];
    if is_detailed {
        heading.extend(["TaggedAddresses", "Meta"]);
    }
    print_block(table(&heading, nodes.iter().map(|node| row(node, is_detailed))))
}

/// The nodes of a service's instances. An instance has the fields of its node as well; only the metadata has a
/// different name.
fn instances_nodes(mut instances: Vec<Map<String, Value>>) -> Result<Vec<Node<'static>>, serde_json::Error> {
    for instance in &mut instances {
        if let Some(meta) = instance.remove("NodeMeta") {
            instance.insert("Meta".to_owned(), meta);
        }
    }
    instances.into_iter().map(|instance| quorate_json::from_value(instance.into())).collect()
}

fn row(node: &Node<'_>, is_detailed: bool) -> Vec<String> {
    let id = if is_detailed { node.id.to_string() } else { node.id.chars().take(SHORT_ID_LETTERS).collect() };
    let mut row = vec![node.node.to_string(), id, node.address.to_string(), node.datacenter.to_string()];
    if is_detailed {
        row.push(joined(node.tagged_addresses.as_deref()));
        row.push(joined(node.meta.as_deref()));
    }
    row
}

fn joined<K: std::fmt::Display + Ord, V: std::fmt::Display>(map: Option<&BTreeMap<K, V>>) -> String {
    let pairs: Vec<String> = map.into_iter().flatten().map(|(key, value)| format!("{key}={value}")).collect();
    pairs.join(", ")
}

/// Prints the names of the services.
pub(super) async fn services(flags: CatalogServicesFlags) -> Result<(), Failure> {
    no_arguments(&flags.arguments)?;
    let client = flags.agent.client().await?;
    let query = Query { node_meta: flags.node_meta.clone(), ..flags.agent.query() };
    let failed = "Error listing services";
    let services: BTreeMap<String, Vec<String>> = if flags.node.is_empty() {
        read(&client, "/v1/catalog/services", &query, failed).await?
    } else {
        let node: Option<NodeServices<'static>> =
            read(&client, &format!("/v1/catalog/node/{}", flags.node), &query, failed).await?;
        let mut services: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for service in node.into_iter().flat_map(|node| node.services.into_values()) {
            let tags = services.entry(service.service.to_string()).or_default();
            tags.extend(service.tags.as_deref().unwrap_or_default().iter().cloned());
        }
        services
    };
    hidden::warn(&client, "service", "").await;
    if services.is_empty() {
        note("No services match the given query - try expanding your search.");
        return Ok(());
    }
    if !flags.tags.unwrap_or(false) {
        return services.keys().try_for_each(print);
    }
    let rows: Vec<Vec<String>> = services
        .into_iter()
        .map(|(name, mut tags)| {
            tags.sort();
            tags.dedup();
            vec![name, tags.join(",")]
        })
        .collect();
    print_block(columns(&rows, "", 6).trim())
}
