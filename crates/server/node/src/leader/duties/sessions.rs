//! Ends expired sessions.

use quorate_state::{Operation, SessionId};
use tracing::{info, warn};

use super::{Leader, RETRY_DELAY};

/// Ends sessions whose TTL passed without a renewal.
pub(super) async fn run(leader: Leader) {
    loop {
        let due = leader.store.sessions.due().await;
        end(&leader, due).await;
    }
}

/// Ends sessions together, so that they share log syncs.
async fn end(leader: &Leader, due: Vec<SessionId>) {
    let times = &leader.store.metrics.session_end_time;
    let ended = due.into_iter().map(|id| async move {
        match leader.propose_timed(&Operation::SessionDestroy(id), times).await {
            Ok(_) => info!(session = %id, "session ended: its TTL passed without a renewal"),
            Err(error) => {
                warn!(session = %id, %error, "ending a session whose TTL passed failed and will be retried");
                leader.store.sessions.retry(id, RETRY_DELAY);
            }
        }
    });
    futures_util::future::join_all(ended).await;
}
