//! Ends blocking queries on a server that has lost its leader or can't keep up with it.
//!
//! Such a server's state stops changing, and waiters would never notice. So they ask again: callers that need the
//! latest answer get a no-leader error, and client agents fail over to another server. If the leader can answer instead,
//! it does.

use std::sync::{Arc, Weak};
use std::time::Duration;

use quorate_protocol::{Consistency, Freshness, Wait};
use tokio::time::sleep;

use crate::reads::Parked;
use crate::routing::{LOST_AFTER, is_from_lost_server};
use crate::server::Server;

/// The longest wait on such a server. After it, the client may turn to a different one.
const WAIT_WHILE_LOST: Duration = Duration::from_secs(5);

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
pub(crate) async fn end_waits_when_lost(server: Weak<Server>, parked: Arc<Parked>) {
    let mut was_lost = false;
    while let Some(server) = server.upgrade() {
        let is_leaderless = || server.router.route().lost_since().is_some_and(|since| since.elapsed() > LOST_AFTER);
        let is_lost = server.consensus.lag() > LOST_AFTER || is_leaderless();
        if is_lost && !was_lost || server.stand_in().is_some() {
            parked.nudge_all();
        }
        was_lost = is_lost;
        drop(server);
        sleep(LOST_AFTER / 2).await;
    }
}
