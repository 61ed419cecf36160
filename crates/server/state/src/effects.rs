//! What a command does besides answering: what it touches, and so whether it uses up its index.

use crate::tables::{Name, fold};
use crate::topic::NodeChange;
use crate::{Changes, Index, Key, State, Topic};

/// The effects of a command, collected while it is carried out.
#[derive(Default)]
pub(crate) struct Effects {
    /// The index with which the command writes.
    pub(crate) index: Index,
    keys: Vec<Key>,
    /// The topics that need a mark.
    touched: Vec<Topic>,
    /// The nodes with a change that affects all services on them. Those services need no marks of their own.
    nodes: Vec<(NodeChange, Name)>,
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

    /// Records a change of a node that affects all services on it.
    pub(crate) fn touch_services_on(&mut self, node: &str, change: NodeChange) {
        self.nodes.push((change, fold(node).into()));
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
        let result = step(self, effects);
        if result.is_err() {
            *self = before;
            effects.keys.truncate(keys_before);
            effects.touched.truncate(touched_before);
            effects.nodes.truncate(nodes_before);
        }
        result
    }

    /// Marks what a command touched, and adds it to `changes`.
    pub(crate) fn settle(&mut self, effects: Effects, changes: &mut Changes) {
        changes.everything |= effects.replaced;
        if !effects.wrote() {
            return;
        }
        let Effects { index, keys, mut touched, nodes, wrote_unwatched: _, replaced: _ } = effects;
        self.header.index = index;
        touched.sort_unstable();
        touched.dedup();
        for topic in &touched {
            if self.can_mark(topic) {
                self.mark(topic, index);
            }
        }
        // If everything has to be looked at again, nobody needs a list.
        let is_listed = !changes.everything;
        if is_listed {
            changes.topics.extend(keys.into_iter().map(Topic::Key).chain(touched));
        }
        for (change, node) in nodes {
            if change == NodeChange::Checks && self.node(&node).is_some() {
                self.marks.set_own_checks(&node, index);
            }
            if is_listed {
                self.report_services_on(change, node, changes);
            }
        }
    }

    /// Reports all services on a node as touched, once per batch. Services added to it later report themselves.
    fn report_services_on(&self, change: NodeChange, node: Name, changes: &mut Changes) {
        if changes.reported.contains(&(change, node.clone())) {
            return;
        }
        for service in self.services_on(&node) {
            if change == NodeChange::Itself {
                changes.topics.insert(Topic::service(&service.name));
            }
            changes.topics.insert(Topic::health(&service.name));
            if let Some(name) = self.catalog.mesh_name(service) {
                if change == NodeChange::Itself {
                    changes.topics.insert(Topic::MeshService(name.clone()));
                }
                changes.topics.insert(Topic::MeshHealth(name.clone()));
            }
        }
        changes.reported.insert((change, node));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Check, CheckStatus, Command, Node, Operation, Registration, Service};

    /// Enough services that a mark for each of them can't be missed.
    const SERVICES: usize = 50;

    /// A node `n` with many services.
    fn crowded() -> State {
        let mut state = State::new();
        for number in 0..SERVICES {
            let name = format!("service-{number}");
            let service = Service { node: "n".into(), id: name.clone(), name, ..Service::default() };
            register(&mut state, 2, Registration { service: Some(service), ..on_node() }, &mut Changes::default());
        }
        state
    }

    fn on_node() -> Registration {
        let node = Node { name: "n".into(), address: "10.0.0.1".into(), ..Node::default() };
        Registration { node, ..Registration::default() }
    }

    fn register(state: &mut State, index: Index, registration: Registration, changes: &mut Changes) {
        state.apply(index, Command { now_ms: 1, operation: Operation::Register(Box::new(registration)) }, changes);
    }

    fn flip(state: &mut State, index: Index, status: CheckStatus, changes: &mut Changes) {
        let check = Check { node: "n".into(), id: "own".into(), status, ..Check::default() };
        register(state, index, Registration { checks: vec![check], ..on_node() }, changes);
    }

    #[test]
    fn a_check_of_a_node_changes_the_health_of_its_services_without_marking_them() {
        let mut state = crowded();
        flip(&mut state, 3, CheckStatus::Passing, &mut Changes::default());
        flip(&mut state, 4, CheckStatus::Critical, &mut Changes::default());
        let marked: Vec<_> =
            state.marks.iter().filter(|(_, index)| *index == 4).map(|(topic, _)| topic.clone()).collect();
        let passing = CheckStatus::Passing;
        let critical = CheckStatus::Critical;
        let expected = [Topic::node_checks("n"), Topic::Checks, Topic::ChecksIn(passing), Topic::ChecksIn(critical)];
        assert_eq!(marked, expected);
        for number in 0..SERVICES {
            let name = format!("service-{number}");
            assert_eq!(state.last_change(&Topic::health(&name)), 4);
            assert_eq!(state.last_change(&Topic::service(&name)), 2);
        }
    }

    #[test]
    fn services_on_a_node_whose_check_changes_are_reported_once_per_batch() {
        let mut state = crowded();
        let mut changes = Changes::default();
        let of_services =
            |changes: &Changes| changes.topics.iter().filter(|topic| matches!(topic, Topic::Health(_))).count();
        flip(&mut state, 3, CheckStatus::Passing, &mut changes);
        assert_eq!(of_services(&changes), SERVICES);
        // What was reported already is not visited again.
        changes.topics.clear();
        flip(&mut state, 4, CheckStatus::Critical, &mut changes);
        assert_eq!(of_services(&changes), 0);
        assert!(changes.topics.contains(&Topic::Checks));
    }
}
