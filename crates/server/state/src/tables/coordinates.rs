//! The network coordinates of nodes.

use std::sync::Arc;

use crate::NodeCoordinate;
use crate::tables::{Lookup, Names, Table, fold};

/// The coordinates by node and segment, whose names are folded. The node is always in the catalog.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Coordinates(Table<Names<2>, Arc<NodeCoordinate>>);

impl Coordinates {
    pub(crate) fn get(&self, node: &str, segment: &str) -> Option<&Arc<NodeCoordinate>> {
        self.0.get(&Lookup([&fold(node), &fold(segment)]))
    }

    /// All coordinates, by node and segment.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<NodeCoordinate>> + use<'_> {
        self.0.values()
    }

    /// The coordinates of a node, by segment.
    pub(crate) fn of(&self, node: &str) -> impl Iterator<Item = &Arc<NodeCoordinate>> + use<'_> {
        self.0.under(node).map(|(_, coordinate)| coordinate)
    }

    /// Adds a coordinate, replacing any of the same node and segment.
    pub(crate) fn put(&mut self, coordinate: Arc<NodeCoordinate>) {
        self.0.insert(Names::new([&fold(&coordinate.node), &fold(&coordinate.segment)]), coordinate);
    }

    pub(crate) fn remove(&mut self, node: &str, segment: &str) {
        self.0.remove(&Lookup([&fold(node), &fold(segment)]));
    }
}
