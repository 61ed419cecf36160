//! Waits for the lock, and saves snapshots while it is held. Two leaders for a moment only make one snapshot more.

use std::convert::Infallible;

use anyhow::{Result, anyhow, bail};
use quorate_api::SessionCreate;
use quorate_api::session::LockDelay;
use quorate_base::duration::GoDuration;
use quorate_scripts::child::Shutdown;
use quorate_state::CheckStatus;
use tokio::sync::watch;

use super::connection::Connection;
use super::health::Health;
use super::schedule::Schedule;
use crate::command::lock::Holding;
use crate::command::session::{renew, ttl, while_it_lives};

/// How many reads of the lock may fail in a row, a second apart. That outlasts an election among the servers.
const MONITOR_RETRIES: u32 = 3;

/// Why a round is over.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ended {
    /// By a signal.
    Stopped,
    /// By something that was logged.
    Failed,
}

/// Takes part in the election with one session. Afterwards, the lock is released.
pub(super) async fn campaign(
    connection: &Connection,
    schedule: &mut Schedule<'_>,
    health: &watch::Sender<Option<Health>>,
    shutdown: &mut Shutdown,
) -> Ended {
    let client = &connection.client;
    let session = SessionCreate {
        name: "Consul Snapshot Agent".to_owned(),
        ttl: ttl(),
        lock_delay: Some(LockDelay(GoDuration::SECOND)),
        ..SessionCreate::default()
    };
    let session = tokio::select! {
        session = client.session_create(&session) => session,
        () = shutdown.requested() => return Ended::Stopped,
    };
    let Ok(session) = session.inspect_err(|error| tracing::error!(%error, "Can't create a session")) else {
        return Ended::Failed;
    };
    let lock = Holding::of_key(client, &schedule.settings.lock_key, &session);
    let ended = tokio::select! {
        Err(error) = lead(&lock, connection, schedule, health) => {
            tracing::error!("{error}");
            Ended::Failed
        }
        never = renew(client, &session) => match never {},
        () = shutdown.requested() => Ended::Stopped,
    };
    while_it_lives(async {
        lock.give_up().await;
        // If this fails, the session expires.
        let _ = client.session_destroy(&session).await;
    })
    .await;
    ended
}

async fn lead(
    lock: &Holding<'_>,
    connection: &Connection,
    schedule: &mut Schedule<'_>,
    health: &watch::Sender<Option<Health>>,
) -> Result<Infallible> {
    tracing::info!("Waiting to obtain leadership...");
    let lease = lock.acquire().await.map_err(|error| anyhow!("Can't obtain leadership: {error}"))?;
    tracing::info!("Obtained leadership");
    let saving = async {
        let mut failures = 0;
        while failures < schedule.settings.failures_max {
            health.send_replace(schedule.health());
            schedule.save_when_due(connection).await;
            let has_failed = schedule.health().is_some_and(|health| health.status == CheckStatus::Critical);
            failures = if has_failed { failures + 1 } else { 0 };
        }
    };
    tokio::select! {
        () = saving => bail!("Giving up leadership, because too many snapshots failed"),
        () = lock.lost(lease, MONITOR_RETRIES, |_| ()) => bail!("Lost leadership"),
    }
}
