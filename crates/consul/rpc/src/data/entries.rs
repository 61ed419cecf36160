//! Reads the entries of the catalog in the groups in which calls return them.

use std::sync::Arc;

use quorate_archive::structs::{Struct as _, Wire as _, field};
use quorate_base::msgpack::Value;
use quorate_protocol::{Instance, NodeEntries, Tags};
use quorate_state::{Check, Node, Service, Stamp};

/// The items of a field that is a list.
pub(super) fn list<'v, 'a>(of: &'v Value<'a>, name: &str) -> std::slice::Iter<'v, Value<'a>> {
    field(of, name).items().iter()
}

pub(super) fn node(value: &Value<'_>) -> Arc<Node> {
    Arc::new(Node::read(value))
}

pub(super) fn service(node: &Node, value: &Value<'_>) -> Arc<Service> {
    Arc::new(Service { node: node.name.clone(), ..Service::read(value) })
}

pub(super) fn check(value: &Value<'_>) -> Arc<Check> {
    Arc::new(Check::read(value))
}

/// An instance with its node and its checks.
pub(super) fn instance(value: &Value<'_>) -> Instance {
    let node = node(field(value, "Node"));
    let service = service(&node, field(value, "Service"));
    Instance { node, service, checks: list(value, "Checks").map(check).collect() }
}

/// A node and an instance in one struct. The indices are those of the instance, and its other fields have a prefix.
pub(super) fn flat_instance(value: &Value<'_>) -> (Arc<Node>, Arc<Service>) {
    let node = Node::read(value);
    let mut service = Service { node: node.name.clone(), stamp: node.stamp, ..Service::default() };
    for (name, value) in value.fields() {
        if let Some(own) = name.strip_prefix(b"Service") {
            service.read_field(if own == b"Name" { b"Service" } else { own }, value);
        }
    }
    (Arc::new(Node { stamp: Stamp::default(), ..node }), Arc::new(service))
}

/// A node with everything on it. The node itself comes without indices.
pub(super) fn node_entries(value: &Value<'_>) -> NodeEntries {
    let node = node(value);
    let services = list(value, "Services").map(|it| service(&node, it)).collect();
    NodeEntries { node: Some(node), services, checks: list(value, "Checks").map(check).collect() }
}

/// Whether an instance has all the tags. Consul's servers ignore them when they are asked for the mesh's instances.
pub(super) fn has_tags(service: &Service, tags: &Tags) -> bool {
    tags.iter().all(|wanted| service.tags.iter().any(|tag| tag.to_lowercase() == wanted))
}
