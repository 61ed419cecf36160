//! Adds the election to the history, has old changes and lock delays expire while nothing is written, and keeps the history small
//! enough for the disk.

use std::time::Duration;

use quorate_state::history::{self, Event};
use quorate_state::{FORMAT_OF_ROLLBACKS, Operation};
use tokio::time::timeout;
use tracing::{info, warn};

use super::{Leader, interval};
use crate::server::history_bytes_max;

/// How much longer than their age allows changes may stay in an idle cluster.
const GRANULARITY: Duration = Duration::from_secs(30);

/// A disk that a new snapshot can relieve is full for a second or two.
const FULL_MAX: Duration = Duration::from_secs(10);

pub(super) async fn run(leader: Leader) {
    let elected = Event::Elected { server: leader.local.name().to_owned(), term: leader.term };
    propose(&leader, history::Operation::Note(elected)).await;
    tokio::join!(tend(&leader), relieve_full_disk(&leader));
}

async fn tend(leader: &Leader) {
    let mut round = interval(GRANULARITY);
    loop {
        round.tick().await;
        fit_disk(leader).await;
        let Ok(timestamp) = leader.server.timestamp() else { continue };
        if leader.store.published().has_expired(timestamp.now_ms) {
            propose(leader, history::Operation::Expire).await;
        }
    }
}

/// The last large change stays whatever its size, unless that keeps everybody from writing.
async fn relieve_full_disk(leader: &Leader) {
    let mut status = leader.server.consensus.status();
    // An error means that the server has stopped.
    while status.wait_for(|status| status.disk_full).await.is_ok() {
        let has_recovered = timeout(FULL_MAX, status.wait_for(|status| !status.disk_full)).await.is_ok();
        if !has_recovered && leader.store.published().history().is_some_and(|history| history.large_bytes() > 0) {
            warn!("the disk is full, so the history forgets the last large change; it can't be undone any more");
            propose(leader, history::Operation::ForgetLarge).await;
        }
    }
}

/// Old values must never fill the disk, or nobody could write. The leader's disk stands for all.
async fn fit_disk(leader: &Leader) {
    let Some(room) = leader.server.disk_room().await else { return };
    let state = leader.store.snapshot();
    let Some(history) = state.history().filter(|_| state.format() >= FORMAT_OF_ROLLBACKS) else { return };
    let limit = history_bytes_max(room);
    let limit = (limit < history.settings().bytes_max).then_some(limit);
    if limit != history.disk_limit() {
        match limit {
            Some(bytes) => warn!(bytes, "the disk is small, so the history keeps less than it is set to"),
            None => info!("the disk has room for the whole history again"),
        }
        propose(leader, history::Operation::FitDisk(limit)).await;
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
