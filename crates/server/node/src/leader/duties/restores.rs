//! Ends stalled restores.
//!
//! The unfinished part of a restore belongs to the replicated state until the restore is committed or abandoned. If it
//! fails, the server that runs it abandons it; if that server has died, the leader does.

use std::time::Duration;

use quorate_state::{Operation, RestoreStep};
use tokio::time::Instant;
use tracing::{info, warn};
use uuid::Uuid;

use super::{Leader, interval};

/// How long a restore may go without a step: the minute in which its client may send nothing, plus a margin.
const IDLE_MAX: Duration = Duration::from_secs(90);
/// How often the leader checks.
const GRANULARITY: Duration = Duration::from_secs(5);

/// Abandons restores that make no more progress.
pub(super) async fn run(leader: Leader) {
    let mut round = interval(GRANULARITY);
    // The restore's progress, and when that was first seen.
    let mut seen: Option<((Uuid, u64), Instant)> = None;
    loop {
        let now = round.tick().await;
        let Some(progress) = leader.store.published().restore_under_way() else {
            seen = None;
            continue;
        };
        seen.take_if(|(before, _)| *before != progress);
        let (_, since) = *seen.get_or_insert((progress, now));
        let (id, steps) = progress;
        // A restore does not survive the restart of the only server.
        let is_dead = leader.state.interrupted_restore == Some(id) && leader.server.status().servers.len() == 1;
        if !is_dead && now.saturating_duration_since(since) < IDLE_MAX {
            continue;
        }
        match leader.propose(&Operation::Restore(RestoreStep::Abandon(id))).await {
            Ok(_) => info!(restore = %id, steps, "abandoned an unfinished restore that nobody continued"),
            Err(error) => warn!(restore = %id, %error, "abandoning an unfinished restore failed and will be retried"),
        }
    }
}
