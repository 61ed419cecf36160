//! `snapshot agent`: saves snapshots on a schedule, or once.
//!
//! As a daemon it works in rounds: connect and log in, wait for the lock, lead. Whatever ends a round, the next one
//! starts afresh, with a new session and a new login. So it recovers from outages, restores and expired tokens alike.

mod connection;
mod election;
mod health;
mod registration;
mod schedule;

use std::time::Duration;

use quorate_base::host::{RealSpawn, Spawn as _};
use quorate_config::snapshot_agent::{self, Settings};
use quorate_scripts::child::Shutdown;
use quorate_state::CheckStatus;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use self::connection::{Connection, Connector};
use self::election::Ended;
use self::registration::Registration;
use self::schedule::Schedule;
use super::output::{Failure, no_arguments};
use crate::agent::Agent;
use crate::flags::SnapshotAgentFlags;

/// The pause between rounds, in which a different snapshot agent can take the lock.
const ROUND_PAUSE: Duration = Duration::from_secs(5);

pub(super) async fn run(flags: SnapshotAgentFlags, agent: &dyn Agent) -> Result<(), Failure> {
    no_arguments(&flags.arguments)?;
    let settings =
        snapshot_agent::read(flags.sources.0).map_err(|errors| Failure::new(errors.to_string()).multiline())?;
    let connector = Connector::new(flags.http, &settings).map_err(Failure::of("Error connecting to Consul agent"))?;
    let mut shutdown = Shutdown::listen().map_err(Failure::of("Error starting"))?;
    let mut hangups = signal(SignalKind::hangup()).map_err(Failure::of("Error starting"))?;
    let flush_log = agent.start_log(&settings.log).map_err(Failure::of("Error starting"))?;
    for warning in &settings.warnings {
        tracing::warn!("{warning}");
    }
    // After a death by SIGHUP, systemd's Restart=on-failure would not start it again.
    RealSpawn.spawn(Box::pin(async move {
        while hangups.recv().await.is_some() {
            tracing::warn!("Ignoring SIGHUP: a change of configuration needs a restart");
        }
    }));
    let outcome = if settings.interval.is_zero() {
        once(&connector, &settings, &mut shutdown).await
    } else {
        daemon(&connector, &settings, &mut shutdown).await
    };
    flush_log();
    outcome
}

async fn once(connector: &Connector<'_>, settings: &Settings, shutdown: &mut Shutdown) -> Result<(), Failure> {
    let connection = connector.open().await.map_err(Failure::of("Error connecting to Consul agent"))?;
    let mut schedule = Schedule::new(settings);
    let health = tokio::select! {
        () = schedule.save_when_due(&connection) => schedule.health(),
        () = shutdown.requested() => None,
    };
    connection.close().await;
    match health {
        Some(health) if health.status == CheckStatus::Passing => Ok(()),
        Some(health) => Err(Failure::new(health.output).multiline()),
        None => Err(Failure::new("Interrupted")),
    }
}

async fn daemon(connector: &Connector<'_>, settings: &Settings, shutdown: &mut Shutdown) -> Result<(), Failure> {
    tracing::info!("Snapshot agent running");
    let registration = Registration::new(settings);
    let mut schedule = Schedule::new(settings);
    loop {
        let ended = match connector.open().await {
            Ok(connection) if connection.is_remote => {
                connection.close().await;
                let name = &connection.datacenter;
                return Err(Failure::new(format!("{name:?} is not the agent's datacenter, so it needs -interval=0")));
            }
            Ok(connection) => round(&connection, &registration, &mut schedule, shutdown).await,
            Err(error) => {
                tracing::error!(%error, "Can't connect to the agent");
                pause(shutdown).await
            }
        };
        if ended == Ended::Stopped {
            tracing::info!("Snapshot agent stopped");
            return Ok(());
        }
    }
}

async fn round(
    connection: &Connection,
    registration: &Registration<'_>,
    schedule: &mut Schedule<'_>,
    shutdown: &mut Shutdown,
) -> Ended {
    let (health, reported) = watch::channel(None);
    let campaign = async move {
        if election::campaign(connection, schedule, &health, shutdown).await == Ended::Stopped {
            return Ended::Stopped;
        }
        health.send_replace(None);
        pause(shutdown).await
    };
    let ((), ended) = tokio::join!(registration.maintain(&connection.client, reported), campaign);
    if ended == Ended::Stopped {
        registration.remove(&connection.client).await;
    }
    connection.close().await;
    ended
}

async fn pause(shutdown: &mut Shutdown) -> Ended {
    tokio::time::timeout(ROUND_PAUSE, shutdown.requested()).await.map_or(Ended::Failed, |()| Ended::Stopped)
}
