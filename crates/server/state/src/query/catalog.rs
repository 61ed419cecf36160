//! Queries about the catalog. Names match regardless of case.

use std::net::IpAddr;
use std::sync::Arc;

use crate::tables::{Lookup, Names, fold};
use crate::{Check, CheckStatus, Node, OnNode, Reach, Service, State, instance_order};

/// How long a text must be to be tried as a prefix of a node's id.
const NODE_ID_PREFIX_BYTES_MIN: usize = 2;

/// How many hyphens such a text may have.
const NODE_ID_HYPHENS_MAX: usize = 4;

/// A prefix of an id, with hyphens where ids have them.
fn hyphenated(prefix: &str) -> String {
    let mut text = String::with_capacity(prefix.len() + NODE_ID_HYPHENS_MAX);
    for character in prefix.chars().filter(|character| *character != '-') {
        if matches!(text.len(), 8 | 13 | 18 | 23) {
            text.push('-');
        }
        text.push(character);
    }
    text
}

impl State {
    /// The node with this name.
    pub fn node(&self, name: &str) -> Option<&Arc<Node>> {
        self.catalog.nodes.get(&*fold(name))
    }

    pub fn node_by_id(&self, id: &str) -> Option<&Arc<Node>> {
        let id = fold(id);
        let (key, ()) = self.catalog.node_ids.starting_at(&Lookup([&id, ""])).next()?;
        if key.name(0) == id { self.catalog.nodes.get(key.name(1)) } else { None }
    }

    /// The node with this name or, if there is none, the only node whose id starts with the text. As in Consul 1.13.9,
    /// such a prefix has at least two characters, and the last one is ignored if their number is odd. It may have up to
    /// four hyphens, anywhere, and must have an even number of characters without them.
    pub fn node_by_name_or_id_prefix(&self, text: &str) -> Option<&Arc<Node>> {
        if let Some(node) = self.node(text) {
            return Some(node);
        }
        let prefix = text.get(..text.len() & !1)?;
        if prefix.len() < NODE_ID_PREFIX_BYTES_MIN {
            return None;
        }
        let hyphens = prefix.bytes().filter(|byte| *byte == b'-').count();
        if hyphens > NODE_ID_HYPHENS_MAX || (prefix.len() - hyphens) % 2 != 0 {
            return None;
        }
        let mut found = self.catalog.nodes_by_id_prefix(&hyphenated(prefix));
        found.next().filter(|_| found.next().is_none())
    }

    /// The nodes at this address, however they spell it; by name.
    pub fn nodes_at(&self, address: IpAddr) -> impl Iterator<Item = &Arc<Node>> + use<'_> {
        self.catalog.nodes_by_address.at(address).filter_map(|name| self.catalog.nodes.get(name))
    }

    /// How many nodes there are.
    pub fn node_count(&self) -> usize {
        self.catalog.nodes.len()
    }

    /// How many service instances there are.
    pub fn instance_count(&self) -> usize {
        self.catalog.services.len()
    }

    /// How many checks there are.
    pub fn check_count(&self) -> usize {
        self.catalog.checks.len()
    }

    /// All nodes, by name.
    pub fn nodes(&self) -> impl Iterator<Item = &Arc<Node>> + use<'_> {
        self.catalog.nodes.values()
    }

    /// A service of a node.
    pub fn service_on(&self, node: &str, id: &str) -> Option<&Arc<Service>> {
        self.catalog.services.get(&Lookup([&fold(node), &fold(id)]))
    }

    /// The services of a node, by id.
    pub fn services_on(&self, node: &str) -> impl Iterator<Item = &Arc<Service>> + use<'_> {
        self.catalog.services.under(node).map(|(_, service)| service)
    }

    /// The instances of a service, by node and id.
    pub fn instances(&self, service_name: &str) -> impl Iterator<Item = OnNode<'_>> + use<'_> {
        self.indexed_instances(Reach::Direct, service_name)
    }

    /// The proxies and the native instances of a service, by node and id.
    pub fn mesh_instances(&self, service_name: &str) -> impl Iterator<Item = OnNode<'_>> + use<'_> {
        self.indexed_instances(Reach::Mesh, service_name)
    }

    /// The instances through which a service is reached, with its gateways; by node and id.
    pub fn instances_of(&self, reach: Reach, name: &str) -> impl Iterator<Item = OnNode<'_>> + use<'_> {
        fn order<'a>((node, service): &OnNode<'a>) -> impl Ord + use<'a> {
            instance_order(&node.name, &service.id)
        }
        let mut own = self.indexed_instances(reach, name).fuse();
        let mut merged = self.gateway_instances(reach, name);
        if !merged.is_empty() {
            merged.extend(own.by_ref());
            merged.sort_by_key(order);
            merged.dedup_by_key(|instance| order(instance));
        }
        merged.into_iter().chain(own)
    }

    fn indexed_instances(&self, reach: Reach, name: &str) -> impl Iterator<Item = OnNode<'_>> + use<'_> {
        self.catalog.instance_keys(reach, name).filter_map(|key| {
            let node = key.name(1);
            let id = key.name(2);
            Some((self.catalog.nodes.get(node)?, self.catalog.services.get(&Lookup([node, id]))?))
        })
    }

    /// The services whose own address is this one, however they spell it; by node and id.
    pub fn services_at(&self, address: IpAddr) -> impl Iterator<Item = &Arc<Service>> + use<'_> {
        self.catalog.services_by_address.at(address).filter_map(|key| self.catalog.services.get(key))
    }

    /// The names of all services, sorted, each once. `Web` and `web` are two names, as in Consul 1.13.9.
    pub fn service_names(&self) -> impl Iterator<Item = &str> + use<'_> {
        self.service_tags().filter(|(_, tag)| tag.is_none()).map(|(name, _)| name)
    }

    /// Each service name, first without a tag and then once with each tag that an instance has; sorted.
    pub fn service_tags(&self) -> impl Iterator<Item = (&str, Option<&str>)> + use<'_> {
        self.catalog.names.iter().map(|((name, tag), _)| (&**name, tag.as_deref()))
    }

    /// All services, by node and id.
    pub fn services(&self) -> impl Iterator<Item = &Arc<Service>> + use<'_> {
        self.catalog.services.values()
    }

    /// A check of a node or of one of its services.
    pub fn check(&self, node: &str, id: &str) -> Option<&Arc<Check>> {
        self.catalog.checks.get(&Lookup([&fold(node), &fold(id)]))
    }

    /// The checks of a node and of its services, by id.
    pub fn checks_on(&self, node: &str) -> impl Iterator<Item = &Arc<Check>> + use<'_> {
        self.catalog.checks.under(node).map(|(_, check)| check)
    }

    /// The checks of a node itself, by id.
    pub fn checks_of_node(&self, node: &str) -> impl Iterator<Item = &Arc<Check>> + use<'_> {
        self.checks_of_instance(node, "")
    }

    /// The checks of one instance, or of the node itself for the empty id; by id.
    pub fn checks_of_instance(&self, node: &str, service_id: &str) -> impl Iterator<Item = &Arc<Check>> + use<'_> {
        let node = fold(node).into_owned();
        let service = fold(service_id).into_owned();
        self.catalog
            .checks_by_instance
            .starting_at(&Lookup([&node, &service, ""]))
            .take_while(move |(key, ())| key.name(0) == node && key.name(1) == service)
            .filter_map(|(key, ())| self.catalog.checks.get(&Lookup([key.name(0), key.name(2)])))
    }

    /// The checks of all instances of a service, by node and id.
    pub fn checks_of_service(&self, service_name: &str) -> impl Iterator<Item = &Arc<Check>> + use<'_> {
        let keys = self.catalog.checks_by_service.under(service_name);
        keys.filter_map(|(key, ())| self.catalog.checks.get(&Lookup([key.name(1), key.name(2)])))
    }

    /// All checks, by node and id.
    pub fn checks(&self) -> impl Iterator<Item = &Arc<Check>> + use<'_> {
        self.catalog.checks.values()
    }

    /// The checks with this status, by node and id.
    pub fn checks_in(&self, status: CheckStatus) -> impl Iterator<Item = &Arc<Check>> + use<'_> {
        self.catalog
            .checks_by_status
            .starting_at(&(status, Names::new(["", ""])))
            .take_while(move |((other, _), ())| *other == status)
            .filter_map(|((_, key), ())| self.catalog.checks.get(key))
    }
}
