//! Queries about the cluster itself.

use std::sync::Arc;
use std::time::Duration;

use quorate_base::coordinate::common_segment;

use crate::{Autopilot, NodeCoordinate, State};

impl State {
    /// All network coordinates, by node and segment.
    pub fn coordinates(&self) -> impl Iterator<Item = &Arc<NodeCoordinate>> + use<'_> {
        self.coordinates.iter()
    }

    /// The network coordinates of a node, by segment.
    pub fn coordinates_of(&self, node: &str) -> impl Iterator<Item = &Arc<NodeCoordinate>> + use<'_> {
        self.coordinates.of(node)
    }

    /// The estimated round-trip time between two nodes; `None` if they have no coordinates in a common segment.
    pub fn round_trip_time(&self, one: &str, other: &str) -> Option<Duration> {
        let segments = |node: &str| self.coordinates.of(node).map(|coordinate| &*coordinate.segment);
        let segment = common_segment(segments(one), segments(other));
        let [one, other] = [one, other].map(|node| self.coordinates.get(node, segment));
        Some(one?.coordinate.distance_to(&other?.coordinate))
    }

    /// How autopilot looks after the servers; `None` if it was never set, so that the default holds.
    pub fn autopilot(&self) -> Option<&Arc<Autopilot>> {
        self.autopilot.as_ref()
    }
}
