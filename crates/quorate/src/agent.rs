//! The agent: runs a server with its settings until a signal or a disk failure stops it.
//!
//! One runtime thread runs consensus, the apply task and, unless `performance.http_thread` says otherwise, HTTP. The
//! log, checks, xDS, failover and a database's lease have a thread each, DNS has several, and long encodings go to the
//! runtime's blocking threads. On one or two processors that costs two thirds of what a thread pool does.
//!
//! **Invariants**
//! - Signals are handled before anything is started, and earlier ones are held back until then, so none of them kills
//!   the process. A reload that is requested during the start happens after it; a stop happens immediately.
//! - The agent reports that it is ready only when nothing can fail any more.

mod auto_reload;
mod backups;
mod banner;
mod certificate_files;
mod certificates;
mod check_tls;
mod cloud_join;
mod cluster;
mod cluster_ports;
mod config_entries;
#[cfg(feature = "consul")]
mod consul;
mod data_directory;
mod events;
mod expiry;
mod exposure;
mod failover;
mod files;
mod gossip_key;
mod grpc;
mod identity;
mod introducer;
mod joining;
mod last_seen;
mod lease;
mod listening;
mod local;
mod measure;
mod needed_files;
mod notify;
mod open_files;
mod peers_file;
mod preflight;
mod recovery;
mod registration;
mod reload;
mod remote_exec;
mod routes;
mod self_signed;
mod side_thread;
mod signals;
mod start;
mod telemetry;
mod terms;
mod tokens;
mod watches;
#[cfg(not(feature = "consul"))]
mod without_consul;

use anyhow::Context as _;
use tokio::sync::{mpsc, oneshot};
use tracing::{info, warn};

pub(crate) use self::consul::{hand_back, has_taken_over};
pub(crate) use self::preflight::check;
pub(crate) use self::recovery::Recovery;
pub(crate) use self::signals::hold as hold_signals;
use self::signals::{Signals, Stop};
use self::start::Running;
pub(crate) use self::telemetry::send as send_metrics;
#[cfg(not(feature = "consul"))]
use self::without_consul as consul;
use crate::logging::Log;
use quorate_config::Configuration;

/// How many requests to reload may wait; any more are answered with an error.
const RELOADS_WAITING: usize = 4;
/// How many requests to leave may wait. The first one is enough.
const LEAVES_WAITING: usize = 1;

/// How long the process waits for other threads on exit.
const EXIT_WAIT: std::time::Duration = std::time::Duration::from_secs(1);

/// Runs the agent until it has to stop.
pub(crate) fn run(configuration: Configuration, log: Log) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().context("runtime")?;
    let outcome = runtime.block_on(serve(configuration, log));
    // Other threads only look up names or encode answers that nobody waits for any more.
    runtime.shutdown_timeout(EXIT_WAIT);
    outcome
}

async fn serve(configuration: Configuration, log: Log) -> anyhow::Result<()> {
    let (reload, reloads) = mpsc::channel(RELOADS_WAITING);
    let changes = auto_reload::watch(&configuration).context("auto_reload_config")?;
    let mut signals = Signals::listen(reloads, changes).context("signals")?;
    let (leave, mut leaves) = mpsc::channel(LEAVES_WAITING);
    let program = local::Program { log: log.clone(), leave, reload };
    let started = tokio::select! {
        started = start::start(configuration, program) => Ok(started?),
        stop = signals.stop_at_once() => Err(stop),
    };
    let mut running = match started {
        Ok(running) => running,
        Err(stop) => {
            info!(signal = stop.name, "stopped during startup, before serving any requests");
            // A return would wait for other threads.
            log.flush();
            std::process::exit(if stop.is_in_order { 0 } else { stop.code_at_once });
        }
    };
    notify::report(notify::State::Ready).await;
    let end = until_stopped(&mut running, &mut signals, &mut leaves).await;
    notify::report(notify::State::Stopping).await;
    let (leaving, outcome) = match end {
        End::Stopping => (None, Ok(())),
        End::Leaving(askers) => (Some(askers), Ok(())),
        End::Failed(problem) => (None, Err(problem)),
        End::Immediately(stop) => end_at_once(running, stop, &log),
    };
    tokio::select! {
        () = running.end_in_order(leaving) => {}
        stop = signals.stop_at_once() => end_at_once(running, stop, &log),
    }
    // This removes its files.
    drop(running);
    info!("stopped");
    outcome
}

/// Ends the process without waiting for anybody.
fn end_at_once(running: Running, stop: Stop, log: &Log) -> ! {
    drop(running);
    warn!(signal = stop.name, "exiting immediately, without waiting for clients; all acknowledged writes are on disk");
    log.flush();
    std::process::exit(stop.code_at_once);
}

/// Callers waiting for this agent to leave. Dropping this notifies them.
type Askers = Vec<oneshot::Sender<()>>;

/// How the agent ends.
enum End {
    /// It stops, and will come back.
    Stopping,
    /// It leaves the cluster for good.
    Leaving(Askers),
    /// The agent failed; no stop was requested.
    Failed(anyhow::Error),
    /// A signal that leaves no time.
    Immediately(Stop),
}

/// Waits for a reason to stop.
async fn until_stopped(
    running: &mut Running,
    signals: &mut Signals,
    leaves: &mut mpsc::Receiver<oneshot::Sender<()>>,
) -> End {
    tokio::select! {
        reason = running.node.stopped() => End::Failed(anyhow::anyhow!("the server stopped: {reason}")),
        problem = cluster::not_joined(&mut running.cluster, running.is_self_sufficient) => End::Failed(problem.into()),
        (stop, is_leaving) = signals.stop(&mut running.reloader) => {
            info!(signal = stop.name, "{}", if is_leaving { "leaving" } else { "stopping" });
            match stop.is_in_order {
                true if is_leaving => End::Leaving(Vec::new()),
                true => End::Stopping,
                false => End::Immediately(stop),
            }
        }
        Some(asker) = leaves.recv() => {
            info!("leaving, as requested over HTTP");
            End::Leaving(vec![asker])
        }
    }
}
