//! Ends blocking queries on a server that has lost its leader or can't keep up with it.
//!
//! Such a server's state stops changing, and waiters would never notice. So they ask again: callers that need the
//! latest answer get a no-leader error, and client agents fail over to another server.

use std::time::Duration;

use quorate_consensus::Role;
use tokio::time::{Instant, sleep};

use crate::freshness::{Consistency, Freshness};
use crate::handle::{Handle, WeakHandle};
use crate::request::Wait;

/// After this much silence, a leader counts as lost. An election takes less, though a follower's state may
/// count as this old for a moment after one.
const LOST_AFTER: Duration = Duration::from_secs(1);

/// The longest wait on such a server. After it, the client may turn to a different one.
const WAIT_WHILE_LOST: Duration = Duration::from_secs(5);

/// Whether an answer comes from such a server.
pub(crate) fn is_from_lost_server(freshness: Freshness) -> bool {
    Duration::from_millis(freshness.last_contact_ms) >= LOST_AFTER
}

/// Shortens a wait that begins on such a server. It ends at the latest when the state gets older than it allows.
pub(crate) fn while_fresh(wait: Wait, consistency: Consistency, freshness: Freshness) -> Wait {
    if !is_from_lost_server(freshness) {
        return wait;
    }
    let age = Duration::from_millis(freshness.last_contact_ms);
    let too_old_in = match consistency {
        Consistency::Stale(Some(age_max)) => age_max.saturating_sub(age) + Duration::from_millis(1),
        _ => Duration::MAX,
    };
    Wait { at_most: wait.at_most.min(WAIT_WHILE_LOST).min(too_old_in), ..wait }
}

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
    /// When this server last had a leader; `None` if it has one or is one. On a client agent, when servers stopped
    /// responding.
    pub(crate) fn leaderless_since(&self) -> Option<Instant> {
        let Some(consensus) = self.consensus() else { return self.client()?.contact.lost_since() };
        let silence = consensus.since_contact().unwrap_or_else(|| self.started().elapsed());
        let status = consensus.status();
        let status = status.borrow();
        let has_leader = status.role == Role::Leader || status.leader.is_some() && silence < LOST_AFTER;
        (!has_leader).then(|| Instant::now() - silence)
    }
}
