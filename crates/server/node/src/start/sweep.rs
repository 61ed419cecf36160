//! Frees what caches hold for tokens, services and queries that are gone, long before the caches reach their limits.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::sleep;

use crate::certificates::identities::Identities;
use crate::node::Node;

/// The pause between sweeps. It is twice the default TTL of tokens, so one that is in use never looks idle.
const INTERVAL: Duration = Duration::from_mins(1);

/// Sweeps until the node is dropped.
#[inline(never)]
pub(super) fn spawn(node: &Arc<Node>, identities: &Arc<Identities>) {
    node.local.host.spawn(run(Arc::downgrade(node), Arc::downgrade(identities)));
}

async fn run(node: Weak<Node>, identities: Weak<Identities>) {
    loop {
        sleep(INTERVAL).await;
        let Some(node) = node.upgrade() else { return };
        node.reads.templates.age();
        node.reads.cache.age();
        node.datacenters.queries.sweep();
        if let Some(client) = node.role.client() {
            client.queries.sweep();
            client.watches.sweep();
        }
        node.acl.sweep().await;
        if let Some(identities) = identities.upgrade() {
            identities.sweep();
        }
    }
}
