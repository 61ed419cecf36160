//! Nodes, instances and checks.

use std::collections::BTreeMap;

use quorate_base::msgpack::Value;
use quorate_state::{Check, CheckStatus, Node, Service, ServiceAddress, Weights};
use serde_json::{Value as Json, json};

use super::part::{connect, definition, is_unset, kept, read_connect, read_part, read_proxy};
use super::stamp::read_stamp;
use crate::json::{field, text_map};

/// The fields of a node, as in a registration.
pub fn node_fields(node: &Node, datacenter: &str) -> Json {
    json!({
        "Datacenter": datacenter,
        "ID": node.id,
        "Node": node.name,
        "Address": node.address,
        "TaggedAddresses": filled(&node.tagged_addresses),
        "NodeMeta": filled(&node.meta),
        "Locality": kept(node.locality.json()),
        "CreateIndex": node.stamp.created,
        "ModifyIndex": node.stamp.modified,
    })
}

/// The fields of an instance, without its node.
pub fn service_fields(service: &Service) -> Json {
    let address =
        |(purpose, at): (&String, &ServiceAddress)| (purpose.clone(), json!({"Address": at.address, "Port": at.port}));
    json!({
        "Kind": service.kind,
        "ID": service.id,
        "Service": service.name,
        "Tags": service.tags[..],
        "Address": service.address,
        "TaggedAddresses": service.tagged_addresses.iter().map(address).collect::<serde_json::Map<_, _>>(),
        "Meta": filled(&service.meta),
        "Port": service.port,
        "SocketPath": service.socket_path,
        "Weights": {"Passing": service.weights.passing, "Warning": service.weights.warning},
        "EnableTagOverride": service.enable_tag_override,
        "Proxy": kept(service.proxy.json()),
        "Connect": connect(service.connect.json()),
        "Ports": kept(service.ports.json()),
        "Locality": kept(service.locality.json()),
        "AI": kept(service.ai.json()),
        "CreateIndex": service.stamp.created,
        "ModifyIndex": service.stamp.modified,
    })
}

pub fn check_fields(check: &Check) -> Json {
    json!({
        "Node": check.node,
        "CheckID": check.id,
        "Name": check.name,
        "Status": check.status.as_str(),
        "Notes": check.notes,
        "Output": check.output,
        "ServiceID": check.service_id,
        "ServiceName": check.service_name,
        "ServiceTags": check.service_tags[..],
        "Type": check.kind,
        "Interval": check.interval,
        "Timeout": check.timeout,
        "ExposedPort": check.exposed_port,
        "Definition": definition(check.definition.json()),
        "CreateIndex": check.stamp.created,
        "ModifyIndex": check.stamp.modified,
    })
}

/// A map; nil if it is empty, which Consul answers as `null`, not as `{}`.
fn filled(map: &BTreeMap<String, String>) -> Option<&BTreeMap<String, String>> {
    Some(map).filter(|map| !map.is_empty())
}

/// Reads a node, alone or from a struct that starts with its fields.
pub fn read_node(entry: &Value<'_>) -> Node {
    let mut node = Node::default();
    for (name, value) in entry.fields() {
        match name {
            b"ID" => node.id = value.text(),
            b"Node" => node.name = value.text(),
            b"Address" => node.address = value.text(),
            b"TaggedAddresses" => node.tagged_addresses = text_map(value),
            b"Meta" | b"NodeMeta" => node.meta = text_map(value),
            b"Locality" => node.locality = read_part(value),
            _ => read_stamp(name, value, &mut node.stamp),
        }
    }
    node
}

/// Reads an instance. It doesn't name its node.
pub fn read_service(entry: &Value<'_>) -> Service {
    read_service_fields(&mut entry.fields())
}

/// Reads a service from the names and values of its fields.
pub fn read_service_fields(fields: &mut dyn Iterator<Item = (&[u8], &Value<'_>)>) -> Service {
    let mut service = Service::default();
    for (name, value) in fields {
        match name {
            b"Kind" => service.kind = value.text(),
            b"ID" => service.id = value.text(),
            b"Service" => service.name = value.text(),
            b"Tags" => service.tags = value.texts().into(),
            b"Address" => service.address = value.text(),
            b"TaggedAddresses" => service.tagged_addresses = value.fields().map(read_address).collect(),
            b"Meta" => service.meta = text_map(value),
            b"Port" => service.port = value.signed(),
            b"SocketPath" => service.socket_path = value.text(),
            b"Weights" if *value != Value::Nil => service.weights = read_weights(value),
            b"EnableTagOverride" => service.enable_tag_override = value.is_true(),
            b"Proxy" if !is_unset(value) => service.proxy = read_proxy(value),
            b"Connect" if !is_unset(value) => service.connect = read_connect(value),
            b"Ports" => service.ports = read_part(value),
            b"Locality" => service.locality = read_part(value),
            b"AI" => service.ai = read_part(value),
            _ => read_stamp(name, value, &mut service.stamp),
        }
    }
    service
}

fn read_address((purpose, value): (&[u8], &Value<'_>)) -> (String, ServiceAddress) {
    let address = ServiceAddress { address: field(value, "Address").text(), port: field(value, "Port").signed() };
    (String::from_utf8_lossy(purpose).into_owned(), address)
}

fn read_weights(value: &Value<'_>) -> Weights {
    Weights { passing: field(value, "Passing").signed(), warning: field(value, "Warning").signed() }
}

pub fn read_check(entry: &Value<'_>) -> Check {
    let mut check = Check::default();
    for (name, value) in entry.fields() {
        match name {
            b"Node" => check.node = value.text(),
            b"CheckID" => check.id = value.text(),
            b"Name" => check.name = value.text(),
            b"Status" => check.status = CheckStatus::from_word(&value.text()).unwrap_or_default(),
            b"Notes" => check.notes = value.text(),
            b"Output" => check.output = value.text(),
            b"ServiceID" => check.service_id = value.text(),
            b"ServiceName" => check.service_name = value.text(),
            b"ServiceTags" => check.service_tags = value.texts().into(),
            b"Type" => check.kind = value.text(),
            b"Interval" => check.interval = value.text(),
            b"Timeout" => check.timeout = value.text(),
            b"ExposedPort" => check.exposed_port = value.signed(),
            b"Definition" if !is_unset(value) => check.definition = read_part(value),
            _ => read_stamp(name, value, &mut check.stamp),
        }
    }
    check
}
