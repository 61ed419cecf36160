//! What a node announces about itself in its pool.

use std::sync::{Arc, Mutex, Weak};

use quorate_base::panics::OrAbort as _;
use quorate_gossip::Gossip;
use quorate_peer::Endpoint;

use super::condition::Condition;
use crate::membership::identity::ClusterId;
use crate::node::Node;
use crate::routing::members::{Own, OwnServer};

/// The tags of a server, or of a client agent that has joined with a token.
pub struct Announcement {
    own: Mutex<Own>,
    gossip: Gossip,
}

impl Announcement {
    pub(super) fn new(own: Own, gossip: Gossip) -> Self {
        Self { own: Mutex::new(own), gossip }
    }

    /// Changes them, and tells the other nodes.
    pub fn update(&self, change: impl FnOnce(&mut Own)) {
        let mut own = self.own.lock().or_abort();
        change(&mut own);
        if let Err(error) = self.gossip.ensure_tags(own.server_tags()) {
            tracing::error!(%error, "announcing this server to the other nodes failed");
        }
    }

    /// Announces this server's cluster once it has joined one, and its [`Condition`]. Ends with the node.
    pub(super) async fn keep_current(self: Arc<Self>, id: Arc<ClusterId>, node: Weak<Node>, endpoint: Endpoint) {
        let mut clusters = id.watch();
        let mut condition = Condition::default();
        loop {
            tokio::select! {
                biased;
                Ok(()) = clusters.changed() => {
                    let cluster = *clusters.borrow_and_update();
                    endpoint.set_cluster(cluster);
                    self.update(|own| own.server = own.server.map(|server| OwnServer { cluster, ..server }));
                }
                changed = condition.changed(&node) => {
                    let Some(changed) = changed else { return };
                    condition = changed;
                    self.update(|own| condition.write(&mut own.others));
                }
            }
        }
    }
}
