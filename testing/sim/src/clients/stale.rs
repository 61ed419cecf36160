//! A client that makes stale reads on each server. A server never loses state that it has served, even in a crash.

use quorate_protocol::{Consistency, Query};
use tokio::time::timeout;

use super::Router;
use super::router::{TIMEOUT, ask};

/// Reads until asked to stop.
pub async fn read_stale(mut router: Router) {
    while !router.accounts.stopped() {
        router.pause(50).await;
        let Some(node) = router.pick().filter(|node| node.is_server) else { continue };
        let answer = timeout(TIMEOUT, ask(&node, Query::Keys("journal/".into()), Consistency::STALE, None)).await;
        if let Ok(Some(Ok(answered))) = answer {
            router
                .accounts
                .note_index(format!("stale reads of {} on disk {}", node.id, node.rewinds), answered.answer.index);
        }
    }
}
