//! Updates and removes the network coordinates of nodes.

use std::sync::Arc;

use crate::apply::Outcome;
use crate::effects::Effects;
use crate::{COORDINATES_MAX, NodeCoordinate, State, Topic};

impl State {
    /// Replaces the coordinates of known nodes. One that can't be calculated with is skipped, so that it spoils neither
    /// the rest nor any distance.
    pub(super) fn update_coordinates(&mut self, updates: Vec<NodeCoordinate>, effects: &mut Effects) -> Outcome {
        let count = updates.len();
        if count > COORDINATES_MAX {
            return Err(format!("{count} coordinates in one command exceed the limit of {COORDINATES_MAX}").into());
        }
        for update in updates {
            if self.node(&update.node).is_none() || !update.coordinate.is_valid() {
                continue;
            }
            let old = self.coordinates.get(&update.node, &update.segment);
            if old.is_none_or(|old| old.coordinate != update.coordinate) {
                touch(&update.node, effects);
                self.coordinates.put(Arc::new(NodeCoordinate { modified: effects.index, ..update }));
            }
        }
        Ok(())
    }

    /// Removes all coordinates of a node.
    pub(super) fn remove_coordinates(&mut self, node: &str, effects: &mut Effects) {
        let of_node: Vec<Arc<NodeCoordinate>> = self.coordinates.of(node).cloned().collect();
        for coordinate in of_node {
            touch(node, effects);
            self.coordinates.remove(node, &coordinate.segment);
        }
    }
}

fn touch(node: &str, effects: &mut Effects) {
    effects.touch(Topic::Coordinates);
    effects.touch(Topic::node_coordinate(node));
}
