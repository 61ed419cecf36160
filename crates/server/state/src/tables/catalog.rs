//! Nodes, services and checks, with the indices needed to answer queries about them.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::tables::session_checks::SessionChecks;
use crate::tables::{Addresses, Lookup, Name, Names, Set, Table, fold};
use crate::{Check, CheckStatus, Node, Reach, Service};

/// The catalog family. Names in keys are folded, except in `names`.
///
/// - A service's node is always in `nodes`. A check's node is, too, and if the check names a service, that is in
///   `services`.
/// - All other tables are indices of `nodes`, `services` and `checks`.
/// - Queries read the tables directly. Only the methods here change them, which keeps the indices true.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Catalog {
    pub(crate) nodes: Table<Name, Arc<Node>>,
    /// By id and name. Two nodes can share an id only if damaged records say so; then the first name counts.
    pub(crate) node_ids: Set<Names<2>>,
    pub(crate) nodes_by_address: Addresses<Name>,
    /// By node and id.
    pub(crate) services: Table<Names<2>, Arc<Service>>,
    /// By name, node and id.
    instances: Set<Names<3>>,
    /// Proxies and native instances, by the service that they accept connections for, node and id.
    mesh_instances: Set<Names<3>>,
    /// That service, by node and id. This saves reading JSON whenever a check changes.
    mesh_names: Table<Names<2>, Name>,
    /// By the service's own address, node and id.
    pub(crate) services_by_address: Addresses<Names<2>>,
    /// How many instances have each name (under `None`) and how many of those have each tag. Names and tags are spelt
    /// as registered, so `Web` and `web` are listed as two.
    pub(crate) names: Table<(Name, Option<Name>), usize>,
    /// By node and id.
    pub(crate) checks: Table<Names<2>, Arc<Check>>,
    /// By node, service id (empty for the node's own checks) and check id.
    pub(crate) checks_by_instance: Set<Names<3>>,
    /// By service name, node and id.
    pub(crate) checks_by_service: Set<Names<3>>,
    pub(crate) checks_by_status: Set<(CheckStatus, Names<2>)>,
    pub(crate) session_checks: SessionChecks,
}

impl Catalog {
    pub(crate) fn nodes_by_id_prefix(&self, prefix: &str) -> impl Iterator<Item = &Arc<Node>> + use<'_> {
        let prefix = fold(prefix).into_owned();
        self.node_ids
            .starting_at(&Lookup([&prefix, ""]))
            .take_while(move |(key, ())| key.name(0).starts_with(&prefix))
            .filter_map(|(key, ())| self.nodes.get(key.name(1)))
    }

    /// The folded name of the service that a stored instance accepts connections of the mesh for.
    pub(crate) fn mesh_name(&self, service: &Service) -> Option<&Name> {
        if service.proxy.is_none() && service.connect.is_none() {
            return None;
        }
        self.mesh_names.get(&Lookup([&fold(&service.node), &fold(&service.id)]))
    }

    /// The folded service name, node and id of each instance of a service, without its gateways.
    pub(crate) fn instance_keys(&self, reach: Reach, name: &str) -> impl Iterator<Item = &Names<3>> + use<'_> {
        let instances = match reach {
            Reach::Direct => Some(self.instances.under(name)),
            Reach::Mesh => Some(self.mesh_instances.under(name)),
            Reach::Ingress => None,
        };
        instances.into_iter().flatten().map(|(key, ())| key)
    }

    /// Adds a node, replacing any with the same name.
    pub(crate) fn put_node(&mut self, node: Arc<Node>) {
        let name: Name = fold(&node.name).into();
        let id = fold(&node.id);
        if let Some(old) = self.nodes.insert(name.clone(), node.clone()) {
            self.remove_node_indices(&name, &old);
        }
        if !id.is_empty() {
            self.node_ids.insert(Names::new([&id, &name]), ());
        }
        self.nodes_by_address.insert(&node.address, name);
    }

    /// Removes a node that has nothing left on it.
    pub(crate) fn remove_node(&mut self, name: &str) {
        let name: Name = fold(name).into();
        if let Some(old) = self.nodes.remove(&*name) {
            self.remove_node_indices(&name, &old);
        }
    }

    fn remove_node_indices(&mut self, name: &Name, old: &Node) {
        self.node_ids.remove(&Lookup([&fold(&old.id), name]));
        self.nodes_by_address.remove(&old.address, name.clone());
    }

    /// Adds a service, replacing any with the same node and id. Returns whether a name or a tag appeared or
    /// disappeared.
    pub(crate) fn put_service(&mut self, service: Arc<Service>) -> bool {
        let key = Names::new([&fold(&service.node), &fold(&service.id)]);
        let appeared = self.add_names(&service);
        let went = match self.services.insert(key.clone(), service.clone()) {
            Some(old) => self.remove_service_indices(&key, &old),
            None => false,
        };
        self.instances.insert(instance_key(&service), ());
        if let Some(name) = service.mesh_name() {
            let name: Name = fold(&name).into();
            self.mesh_instances.insert(Names::new([&name, key.name(0), key.name(1)]), ());
            self.mesh_names.insert(key.clone(), name);
        }
        self.services_by_address.insert(&service.address, key);
        appeared || went
    }

    /// Removes a service. Returns whether a name or a tag disappeared.
    pub(crate) fn remove_service(&mut self, node: &str, id: &str) -> bool {
        let key = Names::new([&fold(node), &fold(id)]);
        let Some(old) = self.services.remove(&key) else { return false };
        self.remove_service_indices(&key, &old)
    }

    /// Removes a service from all tables except `services`. Returns whether a name or a tag disappeared.
    fn remove_service_indices(&mut self, key: &Names<2>, old: &Service) -> bool {
        self.instances.remove(&instance_key(old));
        if let Some(name) = self.mesh_name(old).cloned() {
            self.mesh_instances.remove(&Lookup([&name, key.name(0), key.name(1)]));
            self.mesh_names.remove(key);
        }
        self.services_by_address.remove(&old.address, key.clone());
        self.remove_names(old)
    }

    /// Adds a check, replacing any with the same node and id.
    pub(crate) fn put_check(&mut self, check: Arc<Check>) {
        let key = Names::new([&fold(&check.node), &fold(&check.id)]);
        if let Some(old) = self.checks.insert(key.clone(), check.clone()) {
            self.remove_check_indices(&key, &old);
        }
        let node = key.name(0);
        let id = key.name(1);
        self.checks_by_instance.insert(Names::new([node, &fold(&check.service_id), id]), ());
        if !check.service_name.is_empty() {
            self.checks_by_service.insert(Names::new([&fold(&check.service_name), node, id]), ());
        }
        self.session_checks.add(&check);
        self.checks_by_status.insert((check.status, key), ());
    }

    pub(crate) fn remove_check(&mut self, node: &str, id: &str) {
        let key = Names::new([&fold(node), &fold(id)]);
        if let Some(old) = self.checks.remove(&key) {
            self.remove_check_indices(&key, &old);
        }
    }

    fn remove_check_indices(&mut self, key: &Names<2>, old: &Check) {
        let node = key.name(0);
        let id = key.name(1);
        self.checks_by_instance.remove(&Lookup([node, &fold(&old.service_id), id]));
        self.checks_by_service.remove(&Lookup([&fold(&old.service_name), node, id]));
        self.session_checks.remove(old);
        self.checks_by_status.remove(&(old.status, key.clone()));
    }

    /// Counts an instance's name and tags. Returns whether any of them is new.
    fn add_names(&mut self, service: &Service) -> bool {
        let mut appeared = false;
        for key in counted_names(service) {
            let count = self.names.get(&key).copied().unwrap_or(0);
            appeared |= count == 0;
            self.names.insert(key, count + 1);
        }
        appeared
    }

    /// Subtracts an instance's name and tags from the counts. Returns whether any of them disappeared.
    fn remove_names(&mut self, service: &Service) -> bool {
        let mut went = false;
        for key in counted_names(service) {
            match self.names.get(&key).copied().unwrap_or(0) {
                0 | 1 => {
                    self.names.remove(&key);
                    went = true;
                }
                count => {
                    self.names.insert(key, count - 1);
                }
            }
        }
        went
    }
}

fn instance_key(service: &Service) -> Names<3> {
    Names::new([&fold(&service.name), &fold(&service.node), &fold(&service.id)])
}

/// What an instance is counted under: its name, and its name with each of its tags.
fn counted_names(service: &Service) -> BTreeSet<(Name, Option<Name>)> {
    let name: Name = (&*service.name).into();
    let tags = service.tags.iter().map(|tag| Some(Name::from(&**tag)));
    std::iter::once(None).chain(tags).map(|tag| (name.clone(), tag)).collect()
}
