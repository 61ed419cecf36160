//! Writes and removes nodes, and decides who may have which name.

use std::sync::Arc;

use crate::apply::Outcome;
use crate::effects::{Aspect, Effects};
use crate::history::{Action, Event, LockLoss};
use crate::tables::fold;
use crate::{CheckStatus, MEMBERSHIP_CHECK, Node, Service, Stamp, State, Topic};
use crate::{quote, upgrade};

/// How many bytes a node's own data may take. Answers repeat it for each instance on the node, so without a limit a few
/// requests could make answers of any size. Consul's limits on metadata alone add up to 40 KiB.
const NODE_BYTES_MAX: usize = 64 << 10;

/// Whether a node may take over the name of one that has no id.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NodeWithoutId {
    /// Yes: this is how a node without an id gets one.
    Upgrade,
    /// No: a node that is being renamed may not.
    Keep,
}

impl State {
    /// Writes a node. If its id is known under a different name, it is renamed, and whatever was on it is removed.
    pub(super) fn put_node(&mut self, mut node: Node, effects: &mut Effects) -> Outcome {
        if self.follows(upgrade::BOUNDS) {
            validate_size(&node)?;
        }
        let known = if node.id.is_empty() { None } else { self.node_by_id(&node.id).cloned() };
        if let Some(known) = &known {
            if fold(&known.name) != fold(&node.name) {
                self.may_take_name(&node, NodeWithoutId::Keep).map_err(|reason| {
                    format!("Error while renaming Node ID: {} ({}): {reason}", quote(&node.id), node.address)
                })?;
                self.remove_node(&known.name, effects);
            }
        } else if !node.id.is_empty() {
            self.may_take_name(&node, NodeWithoutId::Upgrade)
                .map_err(|reason| format!("Error while renaming Node ID: {}: {reason}", quote(&node.id)))?;
        }
        let old = known.or_else(|| self.node(&node.name).cloned());
        node.stamp = Stamp { created: effects.index, modified: effects.index };
        if let Some(old) = old {
            if same(&node, &old) {
                return Ok(());
            }
            node.stamp.created = old.stamp.created;
        }
        touch_node(&node.name, effects);
        match self.node(&node.name) {
            Some(old) => effects.touch_services_on(old, Aspect::Registration),
            None => {
                touch_all_asked_about(&node.name, effects);
                effects.note(|| Event::Node(node.name.clone(), Action::Created));
            }
        }
        self.catalog.put_node(Arc::new(node));
        Ok(())
    }

    /// Whether writing this node would change nothing.
    pub(crate) fn has_same_node(&self, node: &Node) -> bool {
        self.node(&node.name).is_some_and(|old| same(node, old))
    }

    /// Refuses a name that belongs to a healthy node with a different id.
    fn may_take_name(&self, node: &Node, without_id: NodeWithoutId) -> Outcome {
        let Some(other) = self.node(&node.name).filter(|other| other.id != node.id) else { return Ok(()) };
        let check = self.check(&other.name, MEMBERSHIP_CHECK);
        let healthy = check.is_some_and(|check| check.status != CheckStatus::Critical);
        if !healthy || (other.id.is_empty() && without_id == NodeWithoutId::Upgrade) {
            return Ok(());
        }
        Err(format!(
            "Node name {} is reserved by node {} with name {} ({})",
            node.name, other.id, other.name, other.address
        )
        .into())
    }

    /// Removes a node if it exists, with its services, checks, sessions and coordinates.
    pub(super) fn remove_node(&mut self, name: &str, effects: &mut Effects) {
        let Some(node) = self.node(name).cloned() else { return };
        touch_node(&node.name, effects);
        touch_all_asked_about(&node.name, effects);
        effects.note(|| Event::Node(node.name.clone(), Action::Deleted));
        let earlier_events = effects.events.len();
        // The journal needs this version of the node, even if the same command goes on to write others.
        effects.touch_services_on(&node, Aspect::Registration);
        let services: Vec<Arc<Service>> = self.services_on(name).cloned().collect();
        for service in services {
            self.remove_service(name, &service.id, effects);
        }
        let checks: Vec<_> = self.checks_on(name).cloned().collect();
        for check in checks {
            self.remove_check(name, &check.id, effects);
        }
        self.remove_coordinates(name, effects);
        self.catalog.remove_node(name);
        self.end_sessions_on(name, effects);
        // Most sessions have ended with one of the node's checks, but that is not why.
        for event in &mut effects.events[earlier_events..] {
            if let Event::LockLost { cause, .. } = event {
                *cause = LockLoss::NodeRemoved;
            }
        }
    }
}

/// Refuses a node whose own data is too long.
fn validate_size(node: &Node) -> Outcome {
    let pairs = node.tagged_addresses.iter().chain(&node.meta);
    let bytes = node.name.len()
        + node.address.len()
        + node.locality.stored().len()
        + pairs.map(|(name, value)| name.len() + value.len()).sum::<usize>();
    if bytes > NODE_BYTES_MAX {
        return Err(format!(
            "The addresses and metadata of node {} take {bytes} bytes, and the limit is {NODE_BYTES_MAX}",
            quote(&node.name)
        )
        .into());
    }
    Ok(())
}

/// Records that a node appears, changes or goes.
fn touch_node(name: &str, effects: &mut Effects) {
    effects.touch(Topic::Nodes);
    effects.touch(Topic::node(name));
}

/// Records that a node appears or goes. That decides, for all its topics alike, whether their marks are kept or may be
/// forgotten.
fn touch_all_asked_about(name: &str, effects: &mut Effects) {
    effects.touch(Topic::node_checks(name));
    effects.touch(Topic::node_sessions(name));
}

/// Whether a registration would change nothing.
fn same(new: &Node, old: &Node) -> bool {
    new.id == old.id
        && fold(&new.name) == fold(&old.name)
        && new.address == old.address
        && new.tagged_addresses == old.tagged_addresses
        && new.meta == old.meta
}
