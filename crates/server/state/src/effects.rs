//! What a command does besides answering: what it touches, and so whether it uses up its index.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::history::{Action, Author, Event, KeyChange, Origin};
use crate::journal::{Before, COMMAND_BYTES_MAX, JOURNAL_BYTES_MAX};
use crate::tables::fold;
use crate::{
    Changes, FORMAT_OF_ROLLBACKS, Index, Key, KeyEntry, Node, Service, SessionBehavior, State, Topic, instance_order,
    upgrade,
};

/// How many events of one command go into the history, besides its changes to keys. It bounds the memory that they
/// take while it is applied, and is part of the format.
const EVENTS_MAX: usize = 1_000;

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
    pub(crate) author: Author,
    /// What the leader's wall clock showed.
    pub(crate) wall_ms: u64,
    /// The keys that were written or deleted, each with the entry that it had.
    pub(crate) keys: Vec<(Key, Option<Arc<KeyEntry>>)>,
    /// What else goes into the history.
    pub(crate) events: Vec<Event>,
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
    pub(crate) fn key(&mut self, key: Key, old: Option<Arc<KeyEntry>>) {
        self.keys.push((key, old));
    }

    /// Adds an event to the history.
    pub(crate) fn note(&mut self, event: impl FnOnce() -> Event) {
        if self.events.len() < EVENTS_MAX {
            self.events.push(event());
        }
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
        let events_before = effects.events.len();
        let touched_before = effects.touched.len();
        let nodes_before = effects.nodes.len();
        let instances_before = effects.instances.len();
        let result = step(self, effects);
        if result.is_err() {
            *self = before;
            effects.keys.truncate(keys_before);
            effects.events.truncate(events_before);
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

    /// Moves the old values and the events of a command into the history.
    fn record(&mut self, effects: &mut Effects) {
        let has_news = !(effects.keys.is_empty() && effects.events.is_empty());
        let Some(history) = self.history.as_mut().filter(|_| has_news).map(Arc::make_mut) else { return };
        let origin = Origin {
            index: effects.index,
            time_ms: effects.wall_ms,
            clock_ms: self.header.clock_ms,
            author: effects.author,
            keeps_large: self.header.format >= FORMAT_OF_ROLLBACKS,
        };
        // The sort is stable, so what stays of each key is its entry from before the command.
        effects.keys.sort_by(|(one, _), (other, _)| one.cmp(other));
        effects.keys.dedup_by(|(later, _), (earlier, _)| later == earlier);
        let changes = effects.keys.iter_mut().filter_map(|(key, old)| {
            let action = Action::between(old.as_deref(), self.keys.get(key).map(|new| &**new))?;
            // A session that is gone has just deleted its keys.
            let holder = old.as_ref().and_then(|old| old.session).filter(|_| action == Action::Deleted);
            let was_ephemeral =
                holder.is_some_and(|id| self.sessions.get(id).is_none_or(|it| it.behavior == SessionBehavior::Delete));
            Some(KeyChange { key: key.clone(), action, old: old.take(), was_ephemeral, keys_in_command: 0 })
        });
        let format = self.header.format;
        history.add(origin, changes.collect(), effects.events.drain(..).map(|event| upgrade::event_in(format, event)));
    }

    /// Marks what a command touched, and adds it to the history, the journal and `changes`.
    pub(crate) fn settle(&mut self, mut effects: Effects, changes: &mut Changes) {
        changes.everything |= effects.replaced;
        self.record(&mut effects);
        self.forget_deleted_secrets();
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
            changes.topics.extend(keys.into_iter().map(|(key, _)| Topic::Key(key)).chain(touched));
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
        let mut room = COMMAND_BYTES_MAX;
        for topic in touched {
            if !is_journaled(topic) || !self.can_mark(topic) {
                continue;
            }
            // A service without a mark may have had one that was reaped.
            let previous = self.last_change(topic).max(self.marks.get(topic).unwrap_or(self.header.reaped));
            let own = std::iter::from_fn(|| instances.next_if(|(other, _)| other == topic));
            let own = own.map(|(_, before)| before).collect();
            self.journal.add(topic, previous, self.header.index, self.header.clock_ms, own, &mut room);
            self.journal.trim(self.header.clock_ms, JOURNAL_BYTES_MAX);
        }
    }
}

fn is_journaled(topic: &Topic) -> bool {
    matches!(topic, Topic::Health(_) | Topic::MeshHealth(_))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{CatalogVerb, Check, Command, Operation, Reach, Registration, Response, TxnOperation};

    /// With a node of `LARGE_BYTES`, these weigh more than the whole journal.
    const SERVICES: usize = 600;
    const LARGE_BYTES: usize = 60_000;

    fn node() -> Node {
        let id = "11111111-2222-3333-4444-555555555555".into();
        Node { id, name: "n".into(), address: "10.0.0.1".into(), ..Node::default() }
    }

    fn register(node: Node, service: Option<&str>) -> Operation {
        let service = service.map(|name| Service { id: name.into(), name: name.into(), ..Service::default() });
        Operation::Register(Box::new(Registration { node, service, ..Registration::default() }))
    }

    fn set_output(service_id: &str, output: &str) -> Operation {
        let id = format!("check-{service_id}");
        let checks = vec![Check { id, service_id: service_id.into(), output: output.into(), ..Check::default() }];
        Operation::Register(Box::new(Registration { node: node(), skip_node_update: true, service: None, checks }))
    }

    /// Returns how many services have a new health.
    fn apply(state: &mut State, operation: Operation) -> usize {
        let mut changes = Changes::default();
        let index = state.index() + 2;
        assert_eq!(state.apply(index, Command::new(1, operation), &mut changes), Response::Done);
        changes.topics.iter().filter(|topic| matches!(topic, Topic::Health(_))).count()
    }

    fn crowded() -> State {
        let mut state = State::new();
        for number in 0..SERVICES {
            assert_eq!(apply(&mut state, register(node(), Some(&format!("s{number}")))), 1);
        }
        state
    }

    #[test]
    fn only_a_change_to_a_node_or_its_checks_touches_all_its_services_and_is_long() {
        let mut state = crowded();
        for (operation, touched) in [
            (register(node(), None), 0),
            (set_output("s1", "a"), 1),
            (set_output("s1", "b"), 1),
            (set_output("", "a"), SERVICES),
            (set_output("", "b"), SERVICES),
            (register(Node { address: "10.0.0.2".into(), ..node() }, None), SERVICES),
        ] {
            assert_eq!(state.is_long([&operation]), touched == SERVICES, "{operation:?}");
            assert_eq!(apply(&mut state, operation), touched);
        }
        assert_eq!(apply(&mut state, set_output("", "b")), 0);
        let rename = TxnOperation::Node(CatalogVerb::Set, Box::new(Node { name: "new".into(), ..node() }));
        assert!(state.is_long([&Operation::Txn(vec![rename])]));
    }

    #[test]
    fn a_command_visits_each_instance_once_however_often_it_changes_the_node() {
        let mut effects = Effects::default();
        for aspect in [Aspect::Checks, Aspect::Registration, Aspect::Checks] {
            effects.touch_services_on(&Arc::new(node()), aspect);
        }
        crowded().spread_node_changes(&mut effects);
        assert_eq!(effects.instances.len(), SERVICES);
    }

    #[test]
    fn one_command_fills_only_a_part_of_the_journal() {
        let mut state = crowded();
        apply(&mut state, register(Node { id: String::new(), name: "other".into(), ..node() }, Some("quiet")));
        let meta = [("key".to_owned(), "x".repeat(LARGE_BYTES))].into();
        apply(&mut state, register(Node { meta, ..node() }, None));
        apply(&mut state, set_output("", "a"));
        let is_known = |name: &str| state.instances_changed_after(Reach::Direct, name, 1, usize::MAX).is_some();
        let known = (0..SERVICES).filter(|number| is_known(&format!("s{number}"))).count();
        assert!((1..=COMMAND_BYTES_MAX / LARGE_BYTES).contains(&known), "{known}");
        assert!(is_known("quiet"));
    }
}
