//! An operator who transfers leadership and removes servers for no reason. Servers that gossip sees as alive come back.
//!
//! Nobody removes a healthy server while the cluster still counts on one that is lost for good: the two could be its
//! majority.

use quorate_protocol::{Body, Govern};
use tokio::time::timeout;

use super::Router;
use super::router::{TIMEOUT, serve};

/// The longest pause between two such requests, in milliseconds.
const PAUSE_MS_MAX: u64 = 5_000;

/// Interferes until asked to stop.
pub async fn interfere(mut router: Router) {
    while !router.accounts.stopped() {
        router.pause(PAUSE_MS_MAX).await;
        let Some(node) = router.pick() else { continue };
        let servers = node.handle.status().servers;
        let lost: Vec<_> = servers.iter().map(|server| server.id).filter(|id| !router.directory.has(*id)).collect();
        let server = router.random().choice(servers).map(|server| server.id);
        let change = match server {
            Some(server) if router.random().u8(..4) == 0 && lost.iter().all(|lost| *lost == server) => {
                router.accounts.lock().removals.push(server);
                Govern::Remove(server)
            }
            to => Govern::TransferLeadership(to),
        };
        let answered = timeout(TIMEOUT, serve(&node, Body::Govern(change.clone()))).await;
        tracing::debug!(?change, ?answered, "an operator interfered");
    }
}
