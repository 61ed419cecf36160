//! Starts a server: reads its disk, checks that everything matches, and only then takes part in the cluster.

use std::marker::PhantomData;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use openraft::{SnapshotPolicy, StepDownPolicy};
use quorate_base::{Host, task};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::admission::{Gate, Transfer};
use crate::application::{Application, RestoreError};
use crate::candidates::Candidates;
use crate::config::Config;
use crate::divergence::record_commits;
use crate::error::{LogError, StartError};
use crate::generations::keep_in_touch;
use crate::handle::{Consensus, Server};
use crate::lag::Lag;
use crate::log::{Log, LogConfig, LogSummary};
use crate::metrics::{LogMetrics, Metrics, RoleCounter, ServedMetrics};
use crate::others::Others;
use crate::promise::Promise;
use crate::protocol::LogId;
use crate::pulse;
use crate::raft::chores::{self, Raft, View};
use crate::raft::erased::{AnyApplication, erase};
use crate::raft::network::{LostLogs, NetworkFactory};
use crate::raft::receive;
use crate::raft::replay::replay;
use crate::raft::state_machine::{Machine, Restored, StateMachine};
use crate::raft::storage::LogStorage;
use crate::raft::type_config::RaftId;
use crate::recovered::hold_first_election;
use crate::snapshot::SnapshotStore;
use crate::stall::Stalls;
use crate::status::{Removal, Status};
use crate::succession::replace_lost_leaders;
use crate::transport::{BoxFuture, Transport};
use crate::watchdog;
use crate::witnesses::Witnesses;

/// The name of the lock file.
const LOCK_NAME: &str = "lock";

impl<A: Application> Consensus<A> {
    /// Starts a server on its directory: reads the newest snapshot and the log, and takes part from then on. Its tasks
    /// run on `host`. Reading blocks the calling task; it runs at a few gigabytes per second.
    pub async fn start(
        config: Config,
        host: Host,
        transport: Arc<dyn Transport>,
        application: A,
    ) -> Result<Self, StartError> {
        Ok(Self(start(config, host, transport, erase(application)).await?, PhantomData))
    }
}

/// Boxed, because the compiler builds the code of a future where it is awaited, and here that means all of openraft.
fn start(
    config: Config,
    host: Host,
    transport: Arc<dyn Transport>,
    application: Box<dyn AnyApplication>,
) -> BoxFuture<'static, Result<Arc<Server>, StartError>> {
    Box::pin(async move {
        // openraft starts its tasks on the host of the task that calls it.
        let server = task::scoped(host.clone(), start_on(config, host, transport, application)).await?;
        let server = Arc::new(server);
        watch_cluster(&server);
        Ok(server)
    })
}

async fn start_on(
    config: Config,
    host: Host,
    transport: Arc<dyn Transport>,
    application: Box<dyn AnyApplication>,
) -> Result<Server, StartError> {
    config.check()?;
    let lock = lock(&host, &config.directory)?;
    let metrics = Metrics::new(&config.metrics);
    let recent_syncs = metrics.log.recent_syncs.clone();
    let witnesses = Arc::new(Witnesses::open(host.disk.clone(), &config.directory)?);
    let (log, machine) = read_directory(&config, &host, application, &metrics).await?;
    let vote = log.summary().vote;
    let (reporter, status) = watch::channel(Status::default());
    let rpc_timeout = Duration::from_millis(config.rpc_timeout_ms);
    let others = Others { transport, status: status.clone(), rpc_timeout };
    let lost_logs = Arc::new(LostLogs::default());
    let stalls = Arc::new(Stalls::default());
    let shared = (others.clone(), lost_logs.clone(), stalls.clone(), witnesses.clone());
    let raft = start_raft(&config, &host, shared, &log, &machine).await?;

    let forgotten = vote.filter(|vote| vote.committed && vote.node != config.id).map(|vote| vote.node);
    let promise = Arc::new(Promise::new(Duration::from_millis(config.election_ms_min), forgotten));
    let removal = Arc::new(Removal::default());
    let poke = Arc::new(Notify::new());
    let (stop, stopped) = watch::channel(false);
    let failure = machine.failure().map(str::to_owned);
    reporter.send_replace(chores::status(&raft, View { unreadable: failure.is_some(), failure, ..View::default() }));
    let mut roles = RoleCounter::new(metrics);
    roles.observe(&status.borrow(), None);
    let view = view(&log, &machine, removal.clone(), stalls.clone());
    let interval = Duration::from_millis(config.heartbeat_ms / 2);
    let reporter = (reporter, roles);
    let lag = Arc::new(Lag::new(Duration::from_millis(config.election_ms_min)));
    let contacts = (promise.clone(), lag.clone());
    host.spawn(chores::report_status(raft.clone(), view, contacts, reporter, poke.clone(), interval, stopped.clone()));
    spawn_chores(&host, &config, &raft, &log, &machine, poke.clone(), stopped);
    let snapshot_receiver = Arc::default();
    host.spawn(receive::remove_stalled(Arc::clone(&snapshot_receiver), rpc_timeout, stop.subscribe()));
    let metrics = raft.metrics();
    let served = ServedMetrics::new(&config.metrics);
    Ok(Server {
        gate: Arc::new(Gate::new(&config)),
        config,
        host,
        raft,
        log,
        machine,
        metrics,
        status,
        poke,
        promise,
        lag,
        candidates: Candidates::default(),
        transfer: Transfer::default(),
        removal,
        stalls,
        diverged_term: 0.into(),
        others,
        #[cfg(feature = "simulator")]
        intentions: Default::default(),
        lost_logs,
        witnesses,
        served,
        recent_syncs,
        snapshot_receiver,
        stop,
        lock: std::sync::Mutex::new(Some(lock)),
    })
}

/// Restores the newest snapshot, and applies the committed entries that follow it.
async fn read_directory(
    config: &Config,
    host: &Host,
    application: Box<dyn AnyApplication>,
    metrics: &Metrics,
) -> Result<(Log, Arc<Machine>), StartError> {
    let (store, newest) = SnapshotStore::open(host.clone(), &config.directory)?;
    let started = Instant::now();
    let restored = Restored::from_snapshot(store, newest, application).map_err(restore_error)?;
    let covered = restored.covered();
    if covered.is_some() {
        metrics.restored(started.elapsed());
    }
    let accept = |log| check_log_matches_snapshot(&config.directory, covered, log);
    let log = Log::open(host.clone(), log_config(config, metrics.log.clone()), accept)?;
    let machine = Machine::start(host.clone(), log.clone(), restored, config.snapshot_after_log_bytes, metrics.clone());
    let at_directory = |source| StartError::Io { path: config.directory.display().to_string(), source };
    // Only now is the newest snapshot known to be intact and to match the log.
    machine.store().clean().map_err(at_directory)?;
    machine.store().convert();
    let machine = Arc::new(machine);
    let replaying = |source| StartError::Io { path: "replaying the log".to_owned(), source };
    replay(host, &log, &machine).await.map_err(replaying)?;
    Ok((log, machine))
}

/// Starts the tasks that notice when the other servers are gone, or this one is stalled or went back in time.
fn watch_cluster(server: &Arc<Server>) {
    let heartbeat = Duration::from_millis(server.config.heartbeat_ms);
    server.host.spawn(replace_lost_leaders(Arc::downgrade(server), server.stop.subscribe()));
    server.host.spawn(hold_first_election(Arc::downgrade(server), server.stop.subscribe()));
    server.host.spawn(keep_in_touch(Arc::downgrade(server), server.stop.subscribe()));
    server.host.spawn(record_commits(Arc::downgrade(server), server.stop.subscribe()));
    server.host.spawn(pulse::listen(Arc::downgrade(server), heartbeat, server.stop.subscribe()));
    server.host.spawn(watchdog::watch(Arc::downgrade(server), heartbeat, server.stop.subscribe()));
}

/// Starts openraft on what was read.
async fn start_raft(
    config: &Config,
    host: &Host,
    (others, lost_logs, stalls, witnesses): (Others, Arc<LostLogs>, Arc<Stalls>, Arc<Witnesses>),
    log: &Log,
    machine: &Arc<Machine>,
) -> Result<Raft, StartError> {
    let snapshot_chunk_bytes = config.snapshot_chunk_bytes;
    let applied = machine.applied().subscribe();
    let host_for_files = host.clone();
    let metrics = config.metrics.clone();
    let network = NetworkFactory {
        host: host_for_files,
        others,
        lost_logs,
        stalls,
        witnesses,
        applied,
        snapshot_chunk_bytes,
        metrics,
    };
    let mut storage = LogStorage::new(host.clone(), log.clone(), config.replication_bytes_max);
    let state_machine = StateMachine::new(machine.clone());
    let mut raft_config = raft_config(config)?;
    let failed = machine.failure().is_some();
    if failed {
        // Until it is stopped, openraft must neither apply what could not be read nor start an election.
        storage = storage.committed_up_to(machine.last_applied());
        raft_config.enable_elect = false;
    }
    let started = openraft::Raft::new(RaftId(config.id), Arc::new(raft_config), network, storage, state_machine);
    let raft = started.await.map_err(|fatal| StartError::Raft(fatal.to_string()))?;
    if failed && let Err(ended) = raft.try_shutdown().await {
        tracing::warn!("consensus had already stopped: {ended}");
    }
    Ok(raft)
}

pub(crate) fn lock(host: &Host, directory: &Path) -> Result<Box<dyn Send + Sync>, StartError> {
    let io = |source| StartError::Io { path: directory.display().to_string(), source };
    host.disk.create_directory(directory).map_err(io)?;
    host.disk.lock(&directory.join(LOCK_NAME)).map_err(|error| match error.kind() {
        std::io::ErrorKind::WouldBlock => StartError::Locked { directory: directory.display().to_string() },
        _ => io(error),
    })
}

pub(crate) fn log_config(config: &Config, metrics: LogMetrics) -> LogConfig {
    LogConfig {
        directory: config.directory.clone(),
        segment_bytes: config.segment_bytes,
        tail_bytes_max: config.tail_bytes_max,
        writer: config.log_writer,
        metrics,
    }
}

/// Reports a damaged snapshot file as such, not as a failed restore.
fn restore_error(error: RestoreError) -> StartError {
    match error {
        RestoreError::Snapshot(error) => StartError::Snapshot(error),
        other => StartError::Restore(other),
    }
}

/// Checks that the log begins no later than where the snapshot ends, and that neither was lost without the other. A
/// lost log takes the vote with it, and then this server could vote twice in one term.
pub(crate) fn check_log_matches_snapshot(
    directory: &Path,
    covered: Option<LogId>,
    log: LogSummary,
) -> Result<(), LogError> {
    let gap = |what: String| Err(LogError::Gap { directory: directory.display().to_string(), what });
    match (covered, log.purged) {
        (Some(covered), _) if log == LogSummary::default() => {
            gap(format!("there is a snapshot up to entry {covered}, but no log"))
        }
        (Some(covered), Some(purged)) if purged.index > covered.index => {
            gap(format!("the snapshot ends at entry {covered}, but the log begins after {purged}"))
        }
        (None, Some(purged)) => gap(format!("the log begins after entry {purged}, but there is no snapshot")),
        _ => Ok(()),
    }
}

fn raft_config(config: &Config) -> Result<openraft::Config, StartError> {
    let raft = openraft::Config {
        cluster_name: "quorate".to_owned(),
        // An unanswered heartbeat is repeated after this long. `pulse` triggers heartbeats more often.
        heartbeat_interval: config.election_ms_min / 2,
        election_timeout_min: config.election_ms_min,
        election_timeout_max: config.election_ms_max,
        max_payload_entries: config.replication_entries_max,
        // We ask for snapshots, by the size of the log: see `Machine`.
        snapshot_policy: SnapshotPolicy::Never,
        // We shorten the log, also by its size: see `chores::shorten_log`.
        max_in_snapshot_log_to_keep: u64::MAX,
        api_channel_size: Some(config.proposals_max as u64 + 1024),
        backoff: Some(format!("{}ms ..{}ms", config.heartbeat_ms, config.election_ms_max)),
        // Only openraft's feature `runtime-stats` would use this, and it is off.
        log_stage_capacity: Some(1),
        enable_pre_vote: Some(true),
        // A new connection can't tell that a follower has lost entries. That one then catches up, as with a new leader.
        allow_log_reversion: Some(true),
        // A leader that restarts becomes a follower. Its disk may have lost entries that it had sent, and it must not
        // write different ones in the same term.
        enable_leader_restore: Some(false),
        // A leader hands over before it is removed: see `Consensus::change_membership`.
        removed_leader_step_down: StepDownPolicy::Never,
        ..openraft::Config::default()
    };
    raft.validate().map_err(|error| StartError::Config(error.to_string()))
}

fn spawn_chores(
    host: &Host,
    config: &Config,
    raft: &Raft,
    log: &Log,
    machine: &Arc<Machine>,
    poke: Arc<Notify>,
    stopped: chores::Stop,
) {
    host.spawn(chores::keep_log(raft.clone(), machine.clone(), log.downgrade(), poke, stopped.clone()));
    let kept = chores::Retention { entries_max: config.log_kept_entries, bytes_max: config.log_kept_bytes };
    let shorten = chores::shorten_log(raft.clone(), machine.clone(), log.downgrade(), kept, stopped.clone());
    host.spawn(shorten);
    // The last process may have taken a snapshot without shortening the log.
    machine.shorten_due.notify_one();
    host.spawn(chores::take_snapshots(raft.clone(), machine.clone(), stopped));
}

/// Finds out what openraft doesn't know about the server's status.
fn view(
    log: &Log,
    machine: &Arc<Machine>,
    removal: Arc<Removal>,
    stalls: Arc<Stalls>,
) -> impl Fn() -> View + Send + use<> {
    let log = log.downgrade();
    let machine = machine.clone();
    move || {
        let log = log.upgrade();
        let unreadable = machine.failure().map(str::to_owned);
        View {
            unreadable: unreadable.is_some(),
            failure: log.as_ref().and_then(Log::failure).map(|failure| failure.to_string()).or(unreadable),
            disk_full: log.is_some_and(|log| log.space().is_full()),
            removal: removal.clone(),
            stalls: stalls.clone(),
        }
    }
}
