//! How the state behaves in the formats before [`FORMAT_BASELINE`](crate::FORMAT_BASELINE).
//!
//! No leader writes commands in them any more. But a server that replays an old log must reach the state that its
//! release did, so none of these rules ever changes.

use crate::effects::{Aspect, Effects};
use crate::history::{History, Horizon, Settings};
use crate::{FORMAT_FIRST, Format, State, Topic};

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

impl State {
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
