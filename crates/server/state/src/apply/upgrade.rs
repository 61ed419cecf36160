//! How the state behaves in the formats of earlier releases.
//!
//! A server that replays an old log must reach the state that its release did, so none of these rules ever changes.

use std::collections::BTreeSet;

use super::undo::has_prefix;
use crate::effects::{Aspect, Effects};
use crate::history::{AclBefore, Action, Event, History, Horizon, Log, Settings, Undo, UndoPlan, UndoStep};
use crate::{AclId, FORMAT_FIRST, FORMAT_OF_ROLLBACKS, Format, State, Topic};

/// Commands are refused for making something too large: the answer of a transaction that writes, the tags of a service,
/// the data of a node.
pub const BOUNDS: Format = 2;

/// The topics of the mesh are marked, and the read-only policy is built in.
pub const MESH: Format = 9;

/// Sessions set the status of the checks that follow them.
pub const SESSION_CHECKS: Format = 10;

/// Services get virtual IPs.
pub const VIRTUAL_IPS: Format = 15;

/// Changes are recorded.
pub const HISTORY: Format = 16;

/// An event as a format records it. Older ones have neither old ACL entries nor the names of tokens.
pub(crate) fn event_in(format: Format, event: Event) -> Event {
    match event {
        Event::Acl { id, name, action, .. } if format < FORMAT_OF_ROLLBACKS => {
            let name = if matches!(id, AclId::Token(_)) { String::new() } else { name };
            Event::Acl { id, name, action, before: AclBefore::default() }
        }
        event => event,
    }
}

impl State {
    /// The possible steps of an undo by release 0.1.3, which left out every key that was written since.
    pub(super) fn plan_undo_by_stamps(&self, history: &History, Undo { index, prefix }: &Undo) -> Option<UndoPlan> {
        let written =
            BTreeSet::from_iter(history.entries_after(Log::Keys, *index).filter_map(|entry| entry.what.key()));
        let possible = self.changes_at(history, *index, prefix).ok()?.into_iter().filter(|change| {
            let modified = self.keys.get(&change.key).map(|entry| entry.stamp.modified);
            has_prefix(&change.key, prefix)
                && modified == (change.action != Action::Deleted).then_some(*index)
                && !written.contains(&change.key)
                && self.obstacle(change).is_none()
        });
        let steps =
            possible.map(|it| UndoStep { key: it.key.clone(), action: it.action, old: it.old.clone(), conflict: None });
        Some(UndoPlan { steps: steps.collect(), missing: 0 })
    }

    /// Whether the active format has the rule that began with format `since`.
    pub(crate) fn follows(&self, since: Format) -> bool {
        self.header.format >= since
    }

    /// Whether the active format has a place for the mark of a topic. Proxies are older than their topics.
    pub(crate) fn can_mark(&self, topic: &Topic) -> bool {
        self.follows(MESH) || !matches!(topic, Topic::MeshService(_) | Topic::MeshHealth(_))
    }

    /// Raises the active format, and adds what the formats on the way begin with.
    pub(crate) fn upgrade_to(&mut self, format: Format, effects: &mut Effects) {
        let before = self.header.format;
        let reaches = |since| before < since && since <= format;
        let catalog_changed = self.last_change_of_catalog();
        if reaches(MESH) && catalog_changed > 1 {
            self.mark(&Topic::BeforeMesh, catalog_changed);
        }
        self.header.format = before.max(format);
        if reaches(VIRTUAL_IPS) {
            effects.touch(Topic::VirtualIps);
            self.assign_all_virtual_ips(effects);
        }
        if reaches(HISTORY) {
            let horizon = Horizon { index: self.header.index, time_ms: effects.wall_ms };
            let mut history = History::starting_at(horizon);
            // Only a new cluster comes here straight from the first format. In any other, somebody may count on a
            // deleted secret being gone.
            let keeps_values = before == FORMAT_FIRST && self.header.restored == 0;
            history.configure(Settings { keeps_values, ..Settings::default() });
            self.history = Some(history.into());
        }
    }

    /// Releases up to 0.1.2 marked no service when its node changed.
    pub(crate) fn mark_services_on_changed_nodes(&mut self) {
        let loaded = self.clone();
        for node in loaded.nodes().filter(|node| node.stamp.modified > node.stamp.created) {
            for topic in loaded.services_on(&node.name).flat_map(|it| loaded.topics_of(it, Aspect::Registration)) {
                if self.can_mark(&topic) && self.last_change(&topic) < node.stamp.modified {
                    self.mark(&topic, node.stamp.modified);
                }
            }
        }
    }
}
