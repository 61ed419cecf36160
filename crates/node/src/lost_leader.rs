//! Ends the waits at a server that has lost its leader, or can't keep up with it.
//!
//! Nothing changes there any more, and whoever waits would never know. So they ask again: those who must have the newest answer hear that there
//! is no leader, and client agents turn to a different server.

use std::time::Duration;

use quorate_consensus::Role;
use tokio::time::{Instant, sleep};

use crate::handle::{Handle, WeakHandle};

/// After this silence, a leader counts as lost. An election takes less.
const LOST_AFTER: Duration = Duration::from_secs(1);

/// Runs as long as somebody needs the server.
pub(crate) async fn watch(node: WeakHandle) {
    let mut was_lost = false;
    while let Some(node) = node.upgrade() {
        let lags = node.consensus().is_some_and(|consensus| consensus.lag() > LOST_AFTER);
        let is_lost = lags || node.leaderless_since().is_some_and(|since| since.elapsed() > LOST_AFTER);
        if is_lost && !was_lost {
            node.parked().nudge_all();
        }
        was_lost = is_lost;
        drop(node);
        sleep(LOST_AFTER / 2).await;
    }
}

impl Handle {
    /// Since when this server has known no leader, or as the leader had no majority; `None` if all is well. On a client agent, since when no
    /// server has answered.
    pub(crate) fn leaderless_since(&self) -> Option<Instant> {
        let Some(consensus) = self.consensus() else { return self.client()?.contact.lost_since() };
        let silence = consensus.since_contact().unwrap_or_else(|| self.started().elapsed());
        let status = consensus.status();
        let status = status.borrow();
        let has_leader = status.role == Role::Leader || status.leader.is_some() && silence < LOST_AFTER;
        (!has_leader).then(|| Instant::now() - silence)
    }
}
