//! The way of a frame to its subsystem. Within one process, it is neither encoded nor copied.

use super::channel::Outbox;
use super::messages::{Body, Frame, Route};
use super::post::{Letter, Post};

impl Post {
    /// Delivers the frames for this host, and [sends](Self::send) the others.
    pub(super) async fn dispatch(&self, mut outbox: Outbox) {
        let here: &str = self.remote.node().as_ref();
        outbox.extract_if(.., |(node, _)| node == here).for_each(|(node, frame)| self.accept(node, frame));
        self.send(outbox).await;
    }

    /// Takes a frame that comes from this node.
    pub(super) fn accept(&self, node: String, frame: Frame) {
        // From now on the callee ignores earlier starts of its caller, so they must learn that they are replaced.
        if matches!(frame.body, Body::Open(_)) {
            self.register(&frame.from, &Route { generation: frame.session.caller, node: node.clone() });
        }
        self.deliver(&frame.to.clone(), Letter::Frame(node, frame));
    }
}
