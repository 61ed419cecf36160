//! What has changed after an index. The cost follows the number of changes, not the size of the service or the prefix.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::{Index, Key, Node, Reach, Service, State, Topic, fold, instance_order};

/// An instance with its node.
pub type OnNode<'a> = (&'a Arc<Node>, &'a Arc<Service>);

/// An instance that has changed, or whose node or checks have.
#[derive(Clone, Copy, Debug)]
pub struct ChangedInstance<'a> {
    /// What it was at the index; `None` if it didn't belong to the service.
    pub before: Option<OnNode<'a>>,
    /// What it is now; `None` if it doesn't belong to the service.
    pub now: Option<OnNode<'a>>,
}

impl State {
    /// The keys with a prefix that were written or deleted after an index, each once, in no particular order. `None` if
    /// deletions may have been forgotten.
    pub fn keys_changed_after<'a>(&'a self, prefix: &'a Key, index: Index) -> Option<impl Iterator<Item = &'a Key>> {
        (index >= self.header.reaped.max(self.header.restored)).then(|| self.keys.changed_after(prefix, index))
    }

    /// The instances of a service that have changed after an index, by node and id. `None` if that is no longer known,
    /// if its gateways have changed, or if there were more than `changes_max` changes.
    pub fn instances_changed_after(
        &self,
        reach: Reach,
        name: &str,
        index: Index,
        changes_max: usize,
    ) -> Option<Vec<ChangedInstance<'_>>> {
        if self.gateways_changed(reach, name).min(self.index()) > index.max(1) {
            return None;
        }
        let topic = Topic::health_of(reach, name);
        if self.last_change(&topic).min(self.index()) <= index {
            return Some(Vec::new());
        }
        let mut changes = self.journal.after(topic, index).filter(|_| index >= self.header.restored)?;
        let mut changed = BTreeMap::new();
        for (node, service) in changes.by_ref().take(changes_max) {
            changed.entry(instance_order(&node.name, &service.id)).or_insert_with(|| ChangedInstance {
                before: (service.stamp.modified <= index).then_some((node, service)),
                now: self.instance_of(reach, name, &node.name, &service.id),
            });
        }
        changes.next().is_none().then(|| changed.into_values().collect())
    }

    fn instance_of(&self, reach: Reach, name: &str, node: &str, id: &str) -> Option<OnNode<'_>> {
        let service = self.service_on(node, id)?;
        let belongs = match reach {
            Reach::Direct => fold(&service.name) == fold(name),
            Reach::Mesh => **self.catalog.mesh_name(service)? == *fold(name),
            Reach::Ingress => false,
        };
        belongs.then_some((self.node(node)?, service))
    }
}
