//! Updates a state that is a client agent's copy of one service.

use std::sync::Arc;

use crate::{Check, Index, OnNode, State, Topic};

/// The size of such a copy's journal. After changes to about a tenth of the instances, its readers start over.
const JOURNAL_BYTES_PER_INSTANCE: usize = 96;

impl State {
    /// Removes instances, given by node and id, and then writes others, each with all checks that affect it. `topic` is
    /// the health of the service, and `index` its last change. No command may ever be applied to this state.
    pub fn mirror(
        &mut self,
        topic: &Topic,
        index: Index,
        removed: &[(&str, &str)],
        written: &[(OnNode<'_>, &[Arc<Check>])],
    ) {
        let previous = self.last_change(topic);
        let replaced = written.iter().map(|((node, service), _)| (&*node.name, &*service.id));
        let mut before = Vec::new();
        for (node, id) in removed.iter().copied().chain(replaced) {
            before.extend(self.node(node).cloned().zip(self.service_on(node, id).cloned()));
            self.remove_checks_of(node, id);
            self.catalog.remove_service(node, id);
            // After a change to a node or to its own checks, all its instances are replaced.
            if self.services_on(node).next().is_none() {
                self.remove_checks_of(node, "");
                self.catalog.remove_node(node);
            }
        }
        for &((node, service), checks) in written {
            before.push((node.clone(), service.clone()));
            self.catalog.put_node(node.clone());
            self.catalog.put_service(service.clone());
            checks.iter().for_each(|check| self.catalog.put_check(check.clone()));
        }
        if index > previous {
            self.header.index = index;
            self.mark(topic, index);
            let bytes_max = JOURNAL_BYTES_PER_INSTANCE * self.instance_count();
            let mut room = bytes_max;
            self.journal.add(topic, previous, index, 0, before, &mut room);
            self.journal.trim(0, bytes_max);
        }
    }

    fn remove_checks_of(&mut self, node: &str, service_id: &str) {
        let checks: Vec<_> = self.checks_of_instance(node, service_id).cloned().collect();
        checks.iter().for_each(|check| self.catalog.remove_check(node, &check.id));
    }
}
