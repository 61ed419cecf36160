//! Adds the election to the history, and has old changes expire while nothing is written.

use std::time::Duration;

use quorate_state::Operation;
use quorate_state::history::{self, Event};
use tracing::warn;

use super::{Leader, interval};

/// How much longer than their age allows changes may stay in an idle cluster.
const GRANULARITY: Duration = Duration::from_secs(30);

pub(super) async fn run(leader: Leader) {
    let elected = Event::Elected { server: leader.local.name().to_owned(), term: leader.term };
    propose(&leader, history::Operation::Note(elected)).await;
    let mut round = interval(GRANULARITY);
    loop {
        round.tick().await;
        let Ok(timestamp) = leader.server.timestamp() else { continue };
        if leader.store.published().history().is_some_and(|history| history.has_expired(timestamp.now_ms)) {
            propose(&leader, history::Operation::Expire).await;
        }
    }
}

async fn propose(leader: &Leader, operation: history::Operation) {
    let operation = Operation::History(operation.into());
    if !leader.store.published().is_fenced_against(&operation)
        && let Err(error) = leader.propose(&operation).await
    {
        warn!(%error, "writing to the history failed");
    }
}
