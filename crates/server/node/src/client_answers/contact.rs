//! Looks for a server when none answers.

use std::time::Duration;

use tokio::time::sleep;

use crate::freshness::Consistency;
use crate::handle::{Handle, WeakHandle};
use crate::request::{Body, Reply, Request, StatusFreshness};

/// The pause before retrying servers that did not answer.
const RETRY: Duration = Duration::from_millis(250);

impl Handle {
    /// Records that a server has answered this client agent.
    pub(crate) fn contact_proved(&self, reply: &Reply) {
        // A server without a leader still answers stale reads and accepts coordinates.
        let is_proof = match reply {
            Reply::Answered(answered) => answered.freshness.known_leader && answered.freshness.last_contact_ms == 0,
            Reply::Written(_) | Reply::Session(_) => true,
            _ => false,
        };
        if let Some(client) = self.client().filter(|_| is_proof) {
            client.contact.regain();
        }
    }

    /// Records that a server has not answered this client agent.
    pub(crate) fn contact_lost(&self) {
        if let Some(client) = self.client().filter(|client| client.contact.lose()) {
            client.spawn(find_contact(self.downgrade()));
        }
    }
}

/// Asks until a server answers.
async fn find_contact(node: WeakHandle) {
    let mut is_reported = false;
    while let Some(node) = node.upgrade()
        && let Some(since) = node.client().and_then(|client| client.contact.lost_since())
    {
        let status = Request::local(Body::Status(StatusFreshness::After(Consistency::Default)));
        if node.serve(status).await.reply().await.is_ok() {
            node.client().inspect(|client| client.contact.regain());
            if is_reported {
                tracing::info!(seconds = since.elapsed().as_secs(), "contact with the servers restored");
            }
            return;
        }
        if !std::mem::replace(&mut is_reported, true) {
            tracing::warn!(
                "no server is reachable or there is no leader; serving DNS and stale queries from this agent's cache"
            );
        }
        sleep(RETRY).await;
    }
}
