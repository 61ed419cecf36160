//! Everything that happens besides requests: preparing and removing files, asking for snapshots, reporting the status.
//!
//! Each chore is a task of the host. It ends when the last handle is gone or the server is shut down.

use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;
use openraft::rt::Instant as _;
use tokio::sync::{Notify, watch};

use crate::lag::Lag;
use crate::log::WeakLog;
use crate::metrics::RoleCounter;
use crate::promise::Promise;
use crate::raft::convert;
use crate::raft::state_machine::{Machine, StateMachine};
use crate::raft::type_config::TypeConfig;
use crate::stall::Stalls;
use crate::status::{Progress, Removal, Role, Status};

/// How often to retry when the disk is full.
const DISK_FULL_RETRY: Duration = Duration::from_secs(1);

/// openraft's handle, for our types.
pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachine>;

/// Ends the chores when it changes or its sender is gone.
pub(crate) type Stop = watch::Receiver<bool>;

/// Prepares and removes log files when the log needs it, and retries when the disk is full.
pub(crate) async fn keep_log(raft: Raft, machine: Arc<Machine>, log: WeakLog, poke: Arc<Notify>, mut stop: Stop) {
    let Some(wanted) = log.upgrade().map(|log| log.space().wanted()) else { return };
    loop {
        let waits = log.upgrade().is_some_and(|log| log.waits_for_disk());
        let retry = tokio::select! {
            _ = stop.changed() => return,
            () = wanted.notified() => false,
            () = tokio::time::sleep(DISK_FULL_RETRY), if waits => true,
        };
        let Some(log) = log.upgrade() else { return };
        // Errors are the log's own business: it has failed, or it will retry.
        let look = machine.blocking(move || {
            log.do_chores(retry);
            Ok((log.waits_for_disk(), log.failure().is_some()))
        });
        let (full, failed) = look.await.unwrap_or_default();
        if full {
            machine.shorten_due.notify_one();
        }
        if failed {
            // Otherwise openraft would notice only at its next write, and would lead or follow until then.
            let _ = raft.shutdown().await;
        }
        poke.notify_one();
    }
}

/// How much log from before a snapshot to keep: see `Config`.
pub(crate) struct Retention {
    /// `Config::log_kept_entries`.
    pub(crate) entries_max: u64,
    /// `Config::log_kept_bytes`.
    pub(crate) bytes_max: u64,
}

/// How long to wait until openraft has noticed a snapshot.
const SNAPSHOT_NOTED: Duration = Duration::from_secs(1);

/// Drops entries that a snapshot covers, except those kept for followers that are slightly behind. If there is no
/// follower, or the disk is full, it drops all of them. On a full disk it also asks for a snapshot if that allows a log
/// file to be removed.
pub(crate) async fn shorten_log(raft: Raft, machine: Arc<Machine>, log: WeakLog, kept: Retention, mut stop: Stop) {
    loop {
        tokio::select! {
            _ = stop.changed() => return,
            () = machine.shorten_due.notified() => {}
        }
        let covered = machine.store().current().map(|snapshot| snapshot.meta.last.index);
        await_snapshot_noted(&raft, covered).await;
        let Some(log) = log.upgrade() else { return };
        let full = log.waits_for_disk();
        if let Some(covered) = covered {
            let first = if full || is_alone(&raft) {
                covered + 1
            } else {
                log.first_within(covered, kept.bytes_max).max(covered.saturating_sub(kept.entries_max) + 1)
            };
            // openraft keeps the entries that it is sending to a follower until it is done.
            if first > 0 && raft.trigger().purge_log(first - 1).await.is_err() {
                return;
            }
        }
        if full && let Some(applied) = machine.last_applied() {
            let look = move || {
                if log.is_stuck() && log.summary().purged >= log.summary().last {
                    log.vacate();
                }
                Ok(log.has_file_within(covered, applied.index) || log.is_stuck() && Some(applied.index) > covered)
            };
            let helps = machine.blocking(look).await;
            if helps.is_ok_and(|helps| helps) {
                machine.snapshot_due.notify_one();
            }
        }
    }
}

/// Waits until openraft knows about the snapshot up to `covered`. Before that it won't purge the entries.
async fn await_snapshot_noted(raft: &Raft, covered: Option<u64>) {
    let mut data = raft.data_metrics();
    let noted = data.wait_until(move |data| data.snapshot.as_ref().map(|id| id.index) >= covered);
    // If it takes longer, the next snapshot or the next retry on a full disk takes care of it.
    let _ = tokio::time::timeout(SNAPSHOT_NOTED, noted).await;
}

/// Whether this server has no followers.
fn is_alone(raft: &Raft) -> bool {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    metrics.membership_config.membership().nodes().count() <= 1
}

/// Asks for a snapshot whenever the log has grown enough.
pub(crate) async fn take_snapshots(raft: Raft, machine: Arc<Machine>, mut stop: Stop) {
    loop {
        tokio::select! {
            _ = stop.changed() => return,
            () = machine.snapshot_due.notified() => {}
        }
        if raft.trigger().snapshot().await.is_err() {
            return;
        }
    }
}

/// The parts of a status that openraft doesn't know.
#[derive(Default)]
pub(crate) struct View {
    /// Why the log or the application stopped, if one of them did.
    pub(crate) failure: Option<String>,
    /// Whether the application stopped because of a command that it can't read.
    pub(crate) unreadable: bool,
    /// Whether the disk is full.
    pub(crate) disk_full: bool,
    /// What the server knows about its own removal.
    pub(crate) removal: Arc<Removal>,
    /// Whether it is stalled, and what it has learned meanwhile.
    pub(crate) stalls: Arc<Stalls>,
}

/// Publishes the status: important changes immediately, positions after at most `interval`.
pub(crate) async fn report_status(
    raft: Raft,
    view: impl Fn() -> View + Send,
    (promise, lag): (Arc<Promise>, Arc<Lag>),
    (reporter, mut roles): (watch::Sender<Status>, RoleCounter),
    poke: Arc<Notify>,
    interval: Duration,
    mut stop: Stop,
) {
    let mut server = raft.server_metrics();
    let mut data = raft.data_metrics();
    let mut ended = false;
    let mut confirmed = None;
    loop {
        let mut status = status(&raft, view());
        if ended && status.role != Role::Stopped {
            status.role = Role::Stopped;
            status.fatal = Some("the consensus task ended without giving a reason".to_owned());
        }
        let silence = since_majority(&raft);
        roles.observe(&status, silence);
        confirmed = silence.map(|silence| tokio::time::Instant::now() - silence).or(confirmed);
        if status.role != Role::Leader && reporter.borrow().role == Role::Leader {
            promise.stop_leading(confirmed);
            confirmed.into_iter().for_each(|at| lag.was_current(at));
        }
        let over = status.role == Role::Stopped;
        reporter.send_if_modified(|before| std::mem::replace(before, status.clone()) != status);
        if over {
            return;
        }
        let changed = async {
            // Positions change with each batch, so they can wait a little.
            if data.changed().await.is_ok() {
                tokio::time::sleep(interval).await;
            }
        };
        tokio::select! {
            _ = stop.changed() => return,
            changed = server.changed() => ended = changed.is_err(),
            () = poke.notified() => {}
            () = changed => {}
        }
    }
}

/// The current status.
pub(crate) fn status(raft: &Raft, view: View) -> Status {
    let View { failure, unreadable, disk_full, removal, stalls } = view;
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let fatal = match &metrics.running_state {
        Ok(()) => None,
        // A normal shutdown, unless there is a failure.
        Err(openraft::errors::Fatal::Stopped) => failure,
        Err(fatal) => Some(failure.unwrap_or_else(|| fatal.to_string())),
    };
    let (term, leader) = stalls.leader(metrics.id.0, metrics.current_term, metrics.current_leader.map(|id| id.0));
    let role = match role(metrics.state) {
        Role::Leader if stalls.has_ended(metrics.current_term) => Role::Follower,
        Role::Candidate if leader.is_some_and(|leader| leader != metrics.id.0) => Role::Follower,
        role => role,
    };
    Status {
        id: metrics.id.0,
        role,
        term,
        leader,
        members: Arc::new(convert::membership(metrics.membership_config.membership())),
        progress: progress(raft),
        fatal,
        unreadable,
        disk_full,
        stall: stalls.own(),
        removed: removal.applies(metrics.membership_config.log_id().as_ref().map(convert::log_id)),
    }
}

/// How long ago a leader sent the last message that a majority acknowledged.
fn since_majority(raft: &Raft) -> Option<Duration> {
    raft.metrics().borrow_watched().last_quorum_acked.map(|sent| sent.elapsed())
}

/// The current positions in the log.
pub(crate) fn progress(raft: &Raft) -> Progress {
    let data = raft.data_metrics();
    let data = data.borrow_watched();
    Progress {
        last_log: data.last_log.as_ref().map(convert::log_id),
        committed: data.local_committed.as_ref().map(convert::log_id),
        applied: data.last_applied.as_ref().map(convert::log_id),
        snapshot: data.snapshot.as_ref().map(convert::log_id),
        purged: data.purged.as_ref().map(convert::log_id),
    }
}

fn role(state: ServerState) -> Role {
    match state {
        ServerState::Learner => Role::Learner,
        ServerState::Follower => Role::Follower,
        ServerState::Candidate => Role::Candidate,
        ServerState::Leader => Role::Leader,
        ServerState::Shutdown => Role::Stopped,
    }
}
