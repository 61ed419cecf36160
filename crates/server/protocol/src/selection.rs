//! What filters see of nodes, services and checks: their fields, named as in the filter language, which uses the names
//! of Consul's Go types.
//!
//! Fields are read in place, without conversion. Only the parts stored as JSON, such as a proxy's, have to be parsed,
//! and only if a filter looks at them.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_filter::{FieldValue, Records, Select};
use quorate_state::{Check, Node, Service, ServiceAddress, Weights};
use serde_json::Value;

pub(crate) struct NodeFields<'a> {
    node: &'a Node,
    datacenter: &'a str,
}

/// A node, as in lists of nodes.
pub(crate) fn node<'a>(node: &'a Node, datacenter: &'a str) -> NodeFields<'a> {
    NodeFields { node, datacenter }
}

impl Select for NodeFields<'_> {
    fn field(&self, name: &'static str) -> FieldValue<'_> {
        match name {
            "ID" => FieldValue::Text(&self.node.id),
            "Node" => FieldValue::Text(&self.node.name),
            "Address" => FieldValue::Text(&self.node.address),
            "Datacenter" => FieldValue::Text(self.datacenter),
            "TaggedAddresses" => FieldValue::TextMap(&self.node.tagged_addresses),
            "Meta" => FieldValue::TextMap(&self.node.meta),
            _ => FieldValue::Nothing,
        }
    }
}

/// An instance of a service.
pub(crate) struct ServiceFields<'a> {
    service: &'a Service,
    addresses: Addresses<'a>,
    weights: WeightFields,
    proxy: OnceCell<Value>,
    connect: OnceCell<Value>,
}

/// An instance of a service, as in the list of its node.
pub(crate) fn service(service: &Service) -> ServiceFields<'_> {
    ServiceFields {
        service,
        addresses: Addresses(&service.tagged_addresses),
        weights: WeightFields(service.weights),
        proxy: OnceCell::new(),
        connect: OnceCell::new(),
    }
}

/// A part stored as JSON; nothing if it is empty.
fn kept<'a>(cell: &'a OnceCell<Value>, text: &str) -> FieldValue<'a> {
    match cell.get_or_init(|| quorate_json::value(text).unwrap_or_default()) {
        Value::Null => FieldValue::Nothing,
        value => FieldValue::Json(value),
    }
}

impl Select for ServiceFields<'_> {
    fn field(&self, name: &'static str) -> FieldValue<'_> {
        let service = self.service;
        match name {
            "Kind" => FieldValue::Text(&service.kind),
            "ID" => FieldValue::Text(&service.id),
            "Service" => FieldValue::Text(&service.name),
            "Tags" => FieldValue::Texts(&service.tags),
            "Address" => FieldValue::Text(&service.address),
            "TaggedAddresses" => FieldValue::Map(&self.addresses),
            "Meta" => FieldValue::TextMap(&service.meta),
            "Port" => FieldValue::Int(service.port),
            "SocketPath" => FieldValue::Text(&service.socket_path),
            "Weights" => FieldValue::Record(&self.weights),
            "EnableTagOverride" => FieldValue::Bool(service.enable_tag_override),
            "Proxy" => kept(&self.proxy, service.proxy.json()),
            "Connect" => kept(&self.connect, service.connect.json()),
            _ => FieldValue::Nothing,
        }
    }
}

/// An instance and its node, in one record.
pub(crate) struct InstanceFields<'a> {
    node: NodeFields<'a>,
    service: ServiceFields<'a>,
}

/// An instance and its node, as in the lists of the catalog.
pub(crate) fn instance<'a>(of: &'a Node, instance: &'a Service, datacenter: &'a str) -> InstanceFields<'a> {
    InstanceFields { node: node(of, datacenter), service: service(instance) }
}

impl Select for InstanceFields<'_> {
    fn field(&self, name: &'static str) -> FieldValue<'_> {
        match name {
            // As it was spelt when the instance was registered. The node may have been registered with a different
            // spelling since.
            "Node" => FieldValue::Text(&self.service.service.node),
            "NodeMeta" => self.node.field("Meta"),
            "ServiceName" => self.service.field("Service"),
            _ => match name.strip_prefix("Service") {
                Some(of_service) => self.service.field(of_service),
                None => self.node.field(name),
            },
        }
    }
}

pub(crate) struct CheckFields<'a>(&'a Check);

/// A check, as in lists of checks.
pub(crate) fn check(check: &Check) -> CheckFields<'_> {
    CheckFields(check)
}

impl Select for CheckFields<'_> {
    fn field(&self, name: &'static str) -> FieldValue<'_> {
        let Self(check) = self;
        match name {
            "Node" => FieldValue::Text(&check.node),
            "CheckID" => FieldValue::Text(&check.id),
            "Name" => FieldValue::Text(&check.name),
            "Status" => FieldValue::Text(check.status.as_str()),
            "Notes" => FieldValue::Text(&check.notes),
            "Output" => FieldValue::Text(&check.output),
            "ServiceID" => FieldValue::Text(&check.service_id),
            "ServiceName" => FieldValue::Text(&check.service_name),
            "ServiceTags" => FieldValue::Texts(&check.service_tags),
            "Type" => FieldValue::Text(&check.kind),
            "Interval" => FieldValue::Text(&check.interval),
            "Timeout" => FieldValue::Text(&check.timeout),
            "ExposedPort" => FieldValue::Int(check.exposed_port),
            _ => FieldValue::Nothing,
        }
    }
}

/// An instance with the checks that affect it.
pub(crate) struct HealthFields<'a> {
    node: NodeFields<'a>,
    service: ServiceFields<'a>,
    checks: &'a [Arc<Check>],
}

/// An instance with the checks that affect it, as in the health listings.
pub(crate) fn health<'a>(
    of: &'a Node,
    instance: &'a Service,
    checks: &'a [Arc<Check>],
    datacenter: &'a str,
) -> HealthFields<'a> {
    HealthFields { node: node(of, datacenter), service: service(instance), checks }
}

impl Select for HealthFields<'_> {
    fn field(&self, name: &'static str) -> FieldValue<'_> {
        match name {
            "Node" => FieldValue::Record(&self.node),
            "Service" => FieldValue::Record(&self.service),
            "Checks" => list(self.checks.iter().map(|it| check(it))),
            _ => FieldValue::Nothing,
        }
    }
}

/// A node with everything on it.
pub(crate) struct NodeEntriesFields<'a> {
    node: NodeFields<'a>,
    services: &'a [Arc<Service>],
    checks: &'a [Arc<Check>],
}

/// A node with everything on it, as the web UI lists it. That list doesn't name the datacenter.
pub(crate) fn node_entries<'a>(
    of: &'a Node,
    services: &'a [Arc<Service>],
    checks: &'a [Arc<Check>],
) -> NodeEntriesFields<'a> {
    NodeEntriesFields { node: node(of, ""), services, checks }
}

impl Select for NodeEntriesFields<'_> {
    fn field(&self, name: &'static str) -> FieldValue<'_> {
        match name {
            "Services" => list(self.services.iter().map(|it| service(it))),
            "Checks" => list(self.checks.iter().map(|it| check(it))),
            of_node => self.node.field(of_node),
        }
    }
}

fn list<'a, T: Select + 'a>(records: impl Iterator<Item = T> + 'a) -> FieldValue<'a> {
    FieldValue::List(Box::new(records.map(|record| Box::new(record) as Box<dyn Select>)))
}

struct WeightFields(Weights);

impl Select for WeightFields {
    fn field(&self, name: &'static str) -> FieldValue<'_> {
        match name {
            "Passing" => FieldValue::Int(self.0.passing),
            "Warning" => FieldValue::Int(self.0.warning),
            _ => FieldValue::Nothing,
        }
    }
}

struct Addresses<'a>(&'a BTreeMap<String, ServiceAddress>);

impl Records for Addresses<'_> {
    fn record(&self, key: &str) -> Option<Box<dyn Select + '_>> {
        Some(Box::new(AddressFields(self.0.get(key)?)))
    }

    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

struct AddressFields<'a>(&'a ServiceAddress);

impl Select for AddressFields<'_> {
    fn field(&self, name: &'static str) -> FieldValue<'_> {
        match name {
            "Address" => FieldValue::Text(&self.0.address),
            "Port" => FieldValue::Int(self.0.port),
            _ => FieldValue::Nothing,
        }
    }
}
