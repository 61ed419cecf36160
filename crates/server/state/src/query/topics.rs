//! When the answer to a query last changed.

use std::collections::BTreeSet;
use std::mem::discriminant;

use crate::{Index, State, Topic};

impl State {
    /// The index of the last change to a topic, as far as it is remembered. It is never less than 1, and never less
    /// than an earlier answer for the same topic.
    pub fn last_change(&self, topic: &Topic) -> Index {
        let header = &self.header;
        // An entry that carries its own last change has a mark only once it is gone.
        let or_marked = |own: Option<Index>| own.or_else(|| self.marks.get(topic)).unwrap_or(header.reaped);
        let changed = match topic {
            Topic::Key(key) => match self.keys.get(key) {
                Some(entry) => entry.stamp.modified,
                None => self.keys.tombstone(key).unwrap_or(header.reaped),
            },
            Topic::KeysUnder(prefix) => self.keys.last_change_under(prefix).max(header.reaped),
            Topic::Session(id) => or_marked(self.sessions.get(*id).map(|session| session.stamp.modified)),
            Topic::Token(accessor) => or_marked(self.token(*accessor).map(|token| token.stamp.modified)),
            Topic::NodeCoordinate(name) => or_marked(self.coordinates.of(name).map(|it| it.modified).max()),
            Topic::Autopilot => self.autopilot.as_ref().map_or(0, |autopilot| autopilot.stamp.modified),
            Topic::MeshService(_) | Topic::MeshHealth(_) => self.marked_in_mesh(topic),
            Topic::ConfigEntry(id) => or_marked(self.config.get(&id.0, &id.1).map(|entry| entry.stamp.modified)),
            Topic::ServiceCa => self.service_ca.as_ref().map_or(0, |ca| ca.modify_index),
            Topic::ServiceRoots => self.service_ca.as_ref().map_or(0, |ca| ca.roots_index),
            other => self.marked(other),
        };
        changed.max(header.restored).max(1)
    }

    /// The index of the last change to any node, instance or check. No service's health changed later.
    pub fn last_change_of_catalog(&self) -> Index {
        [Topic::Nodes, Topic::Instances, Topic::Checks].iter().map(|topic| self.last_change(topic)).max().unwrap_or(1)
    }

    /// The folded names of the services whose health, or that of their proxies, has changed after an index. `None` if
    /// that is not known.
    pub fn services_changed_after(&self, index: Index) -> Option<BTreeSet<&str>> {
        let in_mesh = Topic::mesh_health("");
        if !self.can_mark(&in_mesh) || self.marked(&Topic::BeforeMesh) > index {
            return None;
        }
        let mut names = self.names_marked_after(&Topic::health(""), index)?;
        names.extend(self.names_marked_after(&in_mesh, index)?);
        Some(names)
    }

    /// The folded names of the nodes on which a check may have changed after an index. `None` if that is not known.
    pub fn nodes_with_checks_changed_after(&self, index: Index) -> Option<BTreeSet<&str>> {
        self.names_marked_after(&Topic::node_checks(""), index)
    }

    /// Reads all marks of one kind of topic. `first` is the topic of that kind with the empty name.
    fn names_marked_after(&self, first: &Topic, index: Index) -> Option<BTreeSet<&str>> {
        let marks = self.marks.starting_at(first).take_while(|&(topic, _)| discriminant(topic) == discriminant(first));
        let names = marks.filter_map(|(topic, marked)| match topic {
            Topic::Health(name) | Topic::MeshHealth(name) | Topic::NodeChecks(name) if marked > index => Some(&**name),
            _ => None,
        });
        (index >= self.header.reaped.max(self.header.restored)).then(|| names.collect())
    }

    /// When a topic was last marked. Something that exists but was never marked came with a restore.
    fn marked(&self, topic: &Topic) -> Index {
        let unmarked = || if self.exists(topic) { 0 } else { self.header.reaped };
        self.marks.get(topic).unwrap_or_else(unmarked)
    }

    /// The index at which a mesh topic last changed. While those can't be marked, any change of the catalog counts.
    fn marked_in_mesh(&self, topic: &Topic) -> Index {
        match self.can_mark(topic) {
            true => self.marked(topic).max(self.marked(&Topic::BeforeMesh)),
            false => self.last_change_of_catalog(),
        }
    }
}
