//! A node's part in the shutdown of its system.

use std::sync::Arc;

use super::packet::Signal;
use super::{Node, Remote};
use crate::system::shutdown::Transport;

impl Transport for Node {
    fn has_parked(&self) -> bool {
        !self.backlogs.is_empty()
    }

    fn unflushed(&self) -> Vec<String> {
        let second = self.second_wire.get().into_iter().flat_map(|wire| wire.unflushed());
        self.endpoints.unflushed().into_iter().chain(second).map(|node| node.to_string()).collect()
    }

    fn request_receipts(self: Arc<Self>) {
        let remote = Remote(self);
        for peer in remote.peers().iter().filter(|peer| peer.incarnation.is_some()) {
            remote.signal(&peer.node, Signal::receipt());
        }
    }
}
