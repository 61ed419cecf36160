//! What a command does besides answering: what it touches, and so whether it uses up its index.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::journal::{Before, JOURNAL_BYTES_MAX};
use crate::tables::fold;
use crate::{Changes, Index, Key, Node, Service, State, Topic, instance_order};

/// What has changed about an instance or a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Aspect {
    /// Its checks, which only answers about health show.
    Checks,
    /// What it was registered with, which all answers show.
    Registration,
}

/// The effects of a command, collected while it is carried out.
#[derive(Default)]
pub(crate) struct Effects {
    /// The index with which the command writes.
    pub(crate) index: Index,
    keys: Vec<Key>,
    /// The topics that need a mark.
    touched: Vec<Topic>,
    /// The nodes with a change that affects all services on them, as they were before it.
    nodes: Vec<(Aspect, Arc<Node>)>,
    /// What goes into the journal, by the topic of its service's health.
    instances: Vec<(Topic, Before)>,
    wrote_unwatched: bool,
    replaced: bool,
}

impl Effects {
    /// No effects yet.
    pub(crate) fn new(index: Index) -> Self {
        Self { index, ..Self::default() }
    }

    /// Records that a key was written or deleted.
    pub(crate) fn key(&mut self, key: Key) {
        self.keys.push(key);
    }

    /// Records that something else changed.
    pub(crate) fn touch(&mut self, topic: Topic) {
        self.touched.push(topic);
    }

    /// Records a change of a node that affects all services on it. Call this before the change.
    pub(crate) fn touch_services_on(&mut self, node: &Arc<Node>, aspect: Aspect) {
        self.nodes.push((aspect, node.clone()));
    }

    /// Records a write that has no topic, such as that of a document. This can't be rolled back.
    pub(crate) fn unwatched(&mut self) {
        self.wrote_unwatched = true;
    }

    /// Records that the whole state was replaced.
    pub(crate) fn everything(&mut self) {
        self.replaced = true;
    }

    /// Whether anything was written.
    fn wrote(&self) -> bool {
        self.wrote_unwatched || !(self.keys.is_empty() && self.touched.is_empty() && self.nodes.is_empty())
    }
}

impl State {
    /// Carries out a step entirely or not at all: if it fails, the state and the effects are as they were before.
    pub(crate) fn atomically<T, E>(
        &mut self,
        effects: &mut Effects,
        step: impl FnOnce(&mut Self, &mut Effects) -> Result<T, E>,
    ) -> Result<T, E> {
        let before = self.clone();
        let keys_before = effects.keys.len();
        let touched_before = effects.touched.len();
        let nodes_before = effects.nodes.len();
        let instances_before = effects.instances.len();
        let result = step(self, effects);
        if result.is_err() {
            *self = before;
            effects.keys.truncate(keys_before);
            effects.touched.truncate(touched_before);
            effects.nodes.truncate(nodes_before);
            effects.instances.truncate(instances_before);
        }
        result
    }

    /// The topics that show an aspect of an instance in the catalog.
    pub(crate) fn topics_of(&self, service: &Service, aspect: Aspect) -> impl Iterator<Item = Topic> + use<> {
        let in_mesh = self.catalog.mesh_name(service);
        let health = [Some(Topic::health(&service.name)), in_mesh.cloned().map(Topic::MeshHealth)];
        let registration = match aspect {
            Aspect::Checks => [None, None],
            Aspect::Registration => [Some(Topic::service(&service.name)), in_mesh.cloned().map(Topic::MeshService)],
        };
        health.into_iter().chain(registration).flatten()
    }

    /// Records a change of an instance that is in the catalog. Call this before the change, and for a new registration
    /// after it, too.
    pub(crate) fn touch_instance(&self, service: &Arc<Service>, aspect: Aspect, effects: &mut Effects) {
        let Some(node) = self.node(&service.node) else { return };
        for topic in self.topics_of(service, aspect) {
            if is_journaled(&topic) && self.can_mark(&topic) {
                effects.instances.push((topic.clone(), (node.clone(), service.clone())));
            }
            effects.touch(topic);
        }
    }

    /// Touches the instances on the nodes that have changed: once, however often the command changed a node.
    fn spread_node_changes(&self, effects: &mut Effects) {
        let changes = std::mem::take(&mut effects.nodes);
        let mut nodes = BTreeMap::new();
        for (aspect, node) in &changes {
            let (widest, _) = nodes.entry(fold(&node.name)).or_insert((*aspect, node));
            *widest = (*widest).max(*aspect);
        }
        for (name, (aspect, _)) in &nodes {
            self.services_on(name).for_each(|service| self.touch_instance(service, *aspect, effects));
        }
        for (_, (node, _)) in &mut effects.instances {
            if let Some((_, before)) = nodes.get(&*fold(&node.name)) {
                node.clone_from(before);
            }
        }
    }

    /// Marks what a command touched, and adds it to the journal and to `changes`.
    pub(crate) fn settle(&mut self, mut effects: Effects, changes: &mut Changes) {
        changes.everything |= effects.replaced;
        if !effects.wrote() {
            return;
        }
        self.spread_node_changes(&mut effects);
        let Effects { index, keys, mut touched, instances, .. } = effects;
        self.header.index = index;
        touched.sort_unstable();
        touched.dedup();
        self.add_to_journal(&touched, instances);
        for topic in &touched {
            if self.can_mark(topic) {
                self.mark(topic, index);
            }
        }
        // If everything has to be looked at again, nobody needs a list.
        if !changes.everything {
            changes.topics.extend(keys.into_iter().map(Topic::Key).chain(touched));
        }
    }

    /// `touched` is sorted, and not marked yet.
    fn add_to_journal(&mut self, touched: &[Topic], mut instances: Vec<(Topic, Before)>) {
        fn order((topic, (node, service)): &(Topic, Before)) -> impl Ord {
            (topic, instance_order(&node.name, &service.id))
        }
        // The sort is stable, so what stays of each instance is its version from before the command.
        instances.sort_by(|one, other| order(one).cmp(&order(other)));
        instances.dedup_by(|later, earlier| order(later) == order(earlier));
        let mut instances = instances.into_iter().peekable();
        for topic in touched {
            if !is_journaled(topic) || !self.can_mark(topic) {
                continue;
            }
            // A service without a mark may have had one that was reaped.
            let previous = self.last_change(topic).max(self.marks.get(topic).unwrap_or(self.header.reaped));
            let own = std::iter::from_fn(|| instances.next_if(|(other, _)| other == topic));
            let own = own.map(|(_, before)| before).collect();
            self.journal.add(topic, previous, self.header.index, self.header.clock_ms, own);
            self.journal.trim(self.header.clock_ms, JOURNAL_BYTES_MAX);
        }
    }
}

fn is_journaled(topic: &Topic) -> bool {
    matches!(topic, Topic::Health(_) | Topic::MeshHealth(_))
}
