//! The verbs of a transaction on nodes, services and checks.

use std::sync::Arc;

use crate::apply::Outcome;
use crate::effects::Effects;
use crate::quote;
use crate::{CatalogVerb, Check, Node, Service, Stamp, State, TxnResult};

impl State {
    pub(super) fn txn_node(&mut self, verb: CatalogVerb, node: Node, effects: &mut Effects) -> Outcome<Vec<TxnResult>> {
        let old = self.node(&node.name).map(|old| old.stamp);
        check_index(verb, old, || format!("node {}", quote(&node.name)))?;
        match verb {
            CatalogVerb::Get => return self.txn_node_get(&node),
            CatalogVerb::Delete | CatalogVerb::DeleteCas(_) => {
                self.remove_node(&node.name, effects);
                return Ok(Vec::new());
            }
            CatalogVerb::Set | CatalogVerb::Cas(_) => {}
        }
        self.put_node(node.clone(), effects)?;
        Ok(self.named(&node).map(|node| TxnResult::Node(node.clone())).into_iter().collect())
    }

    pub(super) fn txn_node_get(&self, node: &Node) -> Outcome<Vec<TxnResult>> {
        match self.named(node) {
            Some(found) => Ok(vec![TxnResult::Node(found.clone())]),
            None => Err(format!("node {} doesn't exist", quote(&node.name)).into()),
        }
    }

    /// The node that an operation names: by its id if there is one, otherwise by its name.
    fn named(&self, node: &Node) -> Option<&Arc<Node>> {
        if node.id.is_empty() {
            return self.node(&node.name);
        }
        self.catalog.nodes_by_id_prefix(&node.id).next()
    }

    pub(super) fn txn_service(
        &mut self,
        verb: CatalogVerb,
        service: Service,
        effects: &mut Effects,
    ) -> Outcome<Vec<TxnResult>> {
        let node = service.node.clone();
        let id = service.id.clone();
        let old = self.service_on(&node, &id).map(|old| old.stamp);
        check_index(verb, old, || format!("service {} on node {}", quote(&id), quote(&node)))?;
        match verb {
            CatalogVerb::Get => return self.txn_service_get(&service),
            CatalogVerb::Delete | CatalogVerb::DeleteCas(_) => self.remove_service(&node, &id, effects),
            CatalogVerb::Set | CatalogVerb::Cas(_) => self.put_service(service, effects)?,
        }
        Ok(self.service_on(&node, &id).cloned().map(TxnResult::Service).into_iter().collect())
    }

    pub(super) fn txn_service_get(&self, service: &Service) -> Outcome<Vec<TxnResult>> {
        match self.service_on(&service.node, &service.id) {
            Some(found) => Ok(vec![TxnResult::Service(found.clone())]),
            None => {
                Err(format!("service {} on node {} doesn't exist", quote(&service.id), quote(&service.node)).into())
            }
        }
    }

    pub(super) fn txn_check(
        &mut self,
        verb: CatalogVerb,
        check: Check,
        effects: &mut Effects,
    ) -> Outcome<Vec<TxnResult>> {
        let node = check.node.clone();
        let id = check.id.clone();
        let old = self.check(&node, &id).map(|old| old.stamp);
        check_index(verb, old, || format!("check {} on node {}", quote(&id), quote(&node)))?;
        match verb {
            CatalogVerb::Get => return self.txn_check_get(&check),
            CatalogVerb::Delete | CatalogVerb::DeleteCas(_) => self.remove_check(&node, &id, effects),
            CatalogVerb::Set | CatalogVerb::Cas(_) => self.put_check(check, effects)?,
        }
        Ok(self.check(&node, &id).cloned().map(TxnResult::Check).into_iter().collect())
    }

    pub(super) fn txn_check_get(&self, check: &Check) -> Outcome<Vec<TxnResult>> {
        match self.check(&check.node, &check.id) {
            Some(found) => Ok(vec![TxnResult::Check(found.clone())]),
            None => Err(format!("check {} on node {} doesn't exist", quote(&check.id), quote(&check.node)).into()),
        }
    }
}

/// Refuses a conditional verb unless the entry was last changed at its index. To a write, a missing entry has index 0.
fn check_index(verb: CatalogVerb, old: Option<Stamp>, entry: impl FnOnce() -> String) -> Outcome {
    let modified = old.map(|stamp| stamp.modified);
    let action = match verb {
        CatalogVerb::Cas(index) if modified.unwrap_or(0) != index => "set",
        CatalogVerb::DeleteCas(index) if modified != Some(index) => "delete",
        _ => return Ok(()),
    };
    Err(format!("failed to {action} {}, index is stale", entry()).into())
}
