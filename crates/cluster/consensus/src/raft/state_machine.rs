//! The application as openraft needs it: applies entries, takes snapshots and installs them.

use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use futures_util::{Stream, StreamExt};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use openraft::{OptionalSend, RaftSnapshotBuilder};
use quorate_base::Host;
use quorate_base::disk::is_shortage;
use quorate_base::panics::OrAbort as _;
use tokio::sync::{Notify, OwnedRwLockWriteGuard, RwLock, oneshot, watch};
use tokio::time::Instant;

use crate::application::{APPLY_BATCH_MAX, RestoreError, SnapshotRecords as _, UnreadableCommand};
use crate::log::Log;
use crate::metrics::{Measured, Metrics};
use crate::protocol::{Entry, LogId, Membership, Payload};
use crate::raft::convert;
use crate::raft::erased::{AnyApplication, AnyCommands, Response};
use crate::raft::type_config::{RaftLogId, RaftSnapshot, RaftSnapshotMeta, StoredMembership, TypeConfig};
use crate::snapshot::format::SnapshotMeta;
use crate::snapshot::{SnapshotFile, SnapshotReader, SnapshotStore};

/// How long a snapshot waits before retrying when the disk is full or too many files are open.
const SHORTAGE_RETRY: Duration = Duration::from_secs(5);

/// The application, and everything needed to run it.
pub(crate) struct Machine {
    host: Host,
    log: Log,
    store: SnapshotStore,
    /// See `Config::snapshot_after_log_bytes`.
    snapshot_after_log_bytes: u64,
    /// Held while a batch is applied or a snapshot restored. That may take long, and then happens on a separate thread.
    /// The runtime's thread locks this only between batches.
    application: Mutex<Box<dyn AnyApplication>>,
    /// Creates an empty command buffer for the application.
    no_commands: fn() -> Box<dyn AnyCommands>,
    /// What the application's state covers. Changed only while `application` is locked, and itself only ever locked for
    /// a moment.
    covers: Mutex<CoveredLog>,
    /// The last entry that readers see.
    applied: watch::Sender<Option<LogId>>,
    /// Why no more entries are applied.
    failure: OnceLock<String>,
    /// Whether a snapshot is being taken.
    building: AtomicBool,
    /// Notifies when the log has grown enough for a snapshot.
    pub(crate) snapshot_due: Notify,
    /// Notifies when a snapshot was taken.
    pub(crate) snapshot_taken: Notify,
    /// Notifies when the log should be shortened: there is a new snapshot, or the disk is full.
    pub(crate) shorten_due: Notify,
    /// Held by all work on the disk except writing the log. [`Self::quiesce`] waits for it.
    disk_work: Arc<RwLock<()>>,
    metrics: Metrics,
}

/// The part of the log that a state covers.
#[derive(Clone, Default)]
struct CoveredLog {
    last: Option<LogId>,
    membership_at: Option<LogId>,
    membership: Membership,
}

impl CoveredLog {
    fn snapshot(meta: &SnapshotMeta) -> Self {
        Self { last: Some(meta.last), membership_at: meta.membership_at, membership: meta.membership.clone() }
    }
}

/// Entries to be applied together, and later their responses. Reused to save allocations.
pub(crate) struct Batch {
    entries: usize,
    commands: Box<dyn AnyCommands>,
    last: Option<LogId>,
    /// The newest membership among them, with its log id.
    membership: Option<(LogId, Membership)>,
    answers: Vec<Response>,
}

impl Batch {
    /// Adds the next entry. Returns whether it is a command, which gets a response. If it can't be read it is not
    /// added, and nothing may follow it.
    pub(super) fn push(&mut self, entry: Entry) -> Result<bool, Unreadable> {
        let Entry { id, payload } = entry;
        let is_command = match payload {
            Payload::Blank => false,
            Payload::Command(command) => {
                self.commands.push(id.index, &command).map_err(|error| Unreadable { index: id.index, error })?;
                true
            }
            Payload::Membership(changed) => {
                self.membership = Some((id, changed));
                false
            }
        };
        self.last = Some(id);
        self.entries += 1;
        Ok(is_command)
    }

    pub(super) fn is_full(&self) -> bool {
        self.entries >= APPLY_BATCH_MAX
    }
}

/// A command that this program can't read, with its index.
#[derive(Debug, thiserror::Error)]
#[error("entry {index} of the log holds {error}")]
pub(super) struct Unreadable {
    index: u64,
    error: UnreadableCommand,
}

/// The snapshots in a directory, and the state built from the newest one.
pub(crate) struct Restored {
    store: SnapshotStore,
    application: Box<dyn AnyApplication>,
    covers: CoveredLog,
}

impl Restored {
    /// Restores the application from the newest snapshot, if there is one, and checks the whole file. Changes nothing
    /// on the disk. Blocking.
    pub(crate) fn from_snapshot(
        store: SnapshotStore,
        newest: Option<SnapshotReader>,
        mut application: Box<dyn AnyApplication>,
    ) -> Result<Self, RestoreError> {
        let mut covers = CoveredLog::default();
        if let Some(mut reader) = newest {
            let meta = restore(&mut *application, &mut reader)?;
            store.set_current(reader)?;
            covers = CoveredLog::snapshot(&meta);
        }
        Ok(Self { store, application, covers })
    }

    /// The last entry that the snapshot covers.
    pub(crate) fn covered(&self) -> Option<LogId> {
        self.covers.last
    }
}

impl Machine {
    /// Starts with what was restored.
    pub(crate) fn start(
        host: Host,
        log: Log,
        restored: Restored,
        snapshot_after_log_bytes: u64,
        metrics: Metrics,
    ) -> Self {
        let Restored { store, application, covers } = restored;
        let snapshot_bytes = store.current().map_or(0, |snapshot| snapshot.identity.length);
        metrics.snapshot_bytes.set(snapshot_bytes as f64);
        log.set_snapshot_bytes(snapshot_bytes);
        let applied = watch::Sender::new(covers.last);
        Self {
            host,
            log,
            store,
            snapshot_after_log_bytes,
            no_commands: application.no_commands(),
            application: Mutex::new(application),
            covers: Mutex::new(covers),
            applied,
            failure: OnceLock::new(),
            building: AtomicBool::new(false),
            snapshot_due: Notify::new(),
            snapshot_taken: Notify::new(),
            shorten_due: Notify::new(),
            disk_work: Arc::default(),
            metrics,
        }
    }

    /// Runs blocking work on the disk away from the runtime and returns its result. Refused after [`Self::quiesce`].
    pub(crate) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let disk_work = self.disk_work.clone().try_read_owned();
        let disk_work = disk_work.map_err(|_| io::Error::other("the server was shut down"))?;
        let work = move || {
            let result = work();
            drop(disk_work);
            result
        };
        blocking(&self.host, work).await
    }

    /// Removes an unneeded snapshot file, away from the runtime. After [`Self::quiesce`] it stays until the next start.
    pub(crate) fn discard(self: &Arc<Self>, path: PathBuf) {
        let Ok(disk_work) = self.disk_work.clone().try_read_owned() else { return };
        let machine = self.clone();
        self.host.tasks.spawn_blocking(Box::new(move || {
            machine.store.discard(&path);
            drop(disk_work);
        }));
    }

    /// Waits for all such work to finish. None begins while the returned guard is held.
    pub(crate) async fn quiesce(&self) -> OwnedRwLockWriteGuard<()> {
        self.disk_work.clone().write_owned().await
    }

    fn application(&self) -> MutexGuard<'_, Box<dyn AnyApplication>> {
        self.application.lock().or_abort()
    }

    fn covers(&self) -> MutexGuard<'_, CoveredLog> {
        self.covers.lock().or_abort()
    }

    pub(crate) fn store(&self) -> &SnapshotStore {
        &self.store
    }

    /// The last entry in the state.
    pub(crate) fn last_applied(&self) -> Option<LogId> {
        self.covers().last
    }

    /// The last membership in the state.
    pub(crate) fn membership(&self) -> Membership {
        self.covers().membership.clone()
    }

    /// The last entry that readers see, now and on each change.
    pub(crate) fn applied(&self) -> &watch::Sender<Option<LogId>> {
        &self.applied
    }

    /// Why no more entries are applied, if that is so: this program can't read one of them. The server then drops out
    /// of the cluster.
    pub(crate) fn failure(&self) -> Option<&str> {
        self.failure.get().map(String::as_str)
    }

    /// Stops applying entries for good.
    pub(super) fn stop(&self, unreadable: &Unreadable) -> io::Error {
        let reason = self.failure.get_or_init(|| {
            tracing::error!("{unreadable}; until then this server takes no part in the cluster");
            unreadable.to_string()
        });
        io::Error::other(reason.clone())
    }

    /// Applies a batch during startup, when nobody is waiting for responses.
    pub(super) fn replay(&self, mut batch: Batch) {
        let started = Instant::now();
        let mut application = self.application();
        application.replay(&mut *batch.commands);
        self.note_applied(&mut batch, started);
    }

    /// Called when everything known to be committed was replayed.
    pub(super) fn end_replay(&self) {
        self.application().end_replay();
    }

    /// A batch without entries.
    pub(super) fn batch(&self) -> Batch {
        Batch { entries: 0, commands: (self.no_commands)(), last: None, membership: None, answers: Vec::new() }
    }

    /// Applies a batch, which then has the responses and is otherwise empty. A long one is applied on a separate
    /// thread, so that it does not hold up heartbeats, votes and reads.
    async fn apply(self: &Arc<Self>, batch: &mut Batch) -> io::Result<()> {
        if batch.commands.is_empty() || !self.application().is_long(&*batch.commands) {
            return self.apply_here(batch);
        }
        let machine = self.clone();
        let mut long = std::mem::replace(batch, self.batch());
        *batch = blocking(&self.host, move || machine.apply_here(&mut long).map(|()| long)).await?;
        Ok(())
    }

    fn apply_here(&self, batch: &mut Batch) -> io::Result<()> {
        let started = Instant::now();
        let mut application = self.application();
        let expected = batch.commands.len();
        if expected > 0 {
            application.apply(&mut *batch.commands, &mut batch.answers);
        }
        if batch.answers.len() != expected {
            let what = format!("the application gave {} responses to {expected} commands", batch.answers.len());
            return Err(io::Error::other(what));
        }
        self.note_applied(batch, started);
        Ok(())
    }

    /// Records that the state covers a batch. Call this with the application locked.
    fn note_applied(&self, batch: &mut Batch, started: Instant) {
        let mut covers = self.covers();
        covers.last = batch.last.or(covers.last);
        if let Some((at, membership)) = batch.membership.take() {
            covers.membership_at = Some(at);
            covers.membership = membership;
        }
        self.applied.send_replace(covers.last);
        drop(covers);
        self.metrics.applied(std::mem::take(&mut batch.entries), started.elapsed());
    }

    /// Asks for a snapshot if the log has grown enough since the last one.
    fn check_snapshot_due(&self) {
        if self.building.load(Ordering::Relaxed) {
            return;
        }
        let covered = self.store.current().map(|snapshot| snapshot.meta.last.index);
        if self.log.bytes_after(covered) >= self.snapshot_after_log_bytes {
            self.snapshot_due.notify_one();
        }
    }

    /// Writes a snapshot of everything applied so far. Blocking.
    fn write_snapshot(&self) -> io::Result<SnapshotFile> {
        let (meta, source) = {
            // Locked, so that the copy and what it covers match.
            let application = self.application();
            let CoveredLog { last, membership_at, membership } = self.covers().clone();
            let last = last.ok_or_else(|| {
                io::Error::other("nothing has been applied yet, so there is nothing to take a snapshot of")
            })?;
            let meta = SnapshotMeta { last, membership_at, membership };
            let started = Instant::now();
            let source = application.snapshot();
            self.metrics.fsm_snapshot.record_duration(started.elapsed());
            (meta, source)
        };
        let since = Instant::now();
        let source = Measured {
            source,
            since,
            create: self.metrics.snapshot_create.clone(),
            persist: self.metrics.fsm_persist.clone(),
        };
        let file = self.store.write(meta, Box::new(source))?;
        self.metrics.snapshot_persist.record_duration(since.elapsed());
        self.metrics.snapshot_bytes.set(file.identity.length as f64);
        self.log.set_snapshot_bytes(file.identity.length);
        Ok(file)
    }

    /// Replaces the state with a snapshot's. Blocking.
    fn install(&self, snapshot: SnapshotFile) -> io::Result<()> {
        let snapshot = self.store.install(snapshot)?;
        let started = Instant::now();
        let mut reader = SnapshotReader::open(snapshot.file.clone(), &snapshot.path).map_err(io::Error::other)?;
        let mut application = self.application();
        let meta = restore(&mut **application, &mut reader).map_err(io::Error::other)?;
        *self.covers() = CoveredLog::snapshot(&meta);
        self.applied.send_replace(Some(meta.last));
        drop(application);
        self.metrics.restored(started.elapsed());
        self.metrics.snapshot_bytes.set(snapshot.identity.length as f64);
        self.log.set_snapshot_bytes(snapshot.identity.length);
        Ok(())
    }
}

/// Restores the application from a snapshot, then reads the rest of the file so that all of it is checked.
fn restore(
    application: &mut dyn AnyApplication,
    reader: &mut SnapshotReader,
) -> Result<Arc<SnapshotMeta>, RestoreError> {
    let meta = reader.meta();
    application.restore(meta.last.index, reader)?;
    while reader.next()?.is_some() {}
    Ok(meta)
}

/// Runs blocking work away from the runtime and returns its result.
pub(crate) async fn blocking<T: Send + 'static>(
    host: &Host,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let (sender, receiver) = oneshot::channel();
    host.tasks.spawn_blocking(Box::new(move || {
        // The waiting task may have ended with its host.
        let _ = sender.send(work());
    }));
    receiver.await.unwrap_or_else(|_| Err(io::Error::other("the work ended without a result")))
}

/// Receives an entry's response.
type Responder = ApplyResponder<TypeConfig>;

/// The application, for openraft.
pub(crate) struct StateMachine {
    machine: Arc<Machine>,
    /// The batch being collected.
    batch: Batch,
    /// For each of its entries, who waits for the response and whether the entry is a command.
    responders: Vec<(Option<Responder>, bool)>,
}

impl StateMachine {
    pub(crate) fn new(machine: Arc<Machine>) -> Self {
        Self { batch: machine.batch(), machine, responders: Vec::new() }
    }

    /// Applies the collected batch before anyone gets a response, so that proposers find the new state visible.
    async fn apply_gathered(&mut self) -> io::Result<()> {
        self.machine.apply(&mut self.batch).await?;
        let mut answers = self.batch.answers.drain(..);
        for (responder, is_command) in self.responders.drain(..) {
            let answer = if is_command { answers.next() } else { None };
            if let Some(responder) = responder {
                responder.send(answer);
            }
        }
        drop(answers);
        self.machine.check_snapshot_due();
        Ok(())
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<RaftLogId>, StoredMembership)> {
        let covers = self.machine.covers();
        let membership = convert::stored_membership(covers.membership_at, &covers.membership);
        Ok((covers.last.map(convert::raft_log_id), membership))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> io::Result<()>
    where
        Strm: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        while let Some(item) = entries.next().await {
            let (entry, responder) = item?;
            match self.batch.push(entry) {
                Ok(is_command) => self.responders.push((responder, is_command)),
                Err(unreadable) => {
                    self.apply_gathered().await?;
                    return Err(self.machine.stop(&unreadable));
                }
            }
            if self.batch.is_full() {
                self.apply_gathered().await?;
                tokio::task::yield_now().await;
            }
        }
        if self.batch.entries == 0 { Ok(()) } else { self.apply_gathered().await }
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder> {
        if !force && self.machine.last_applied().is_none() {
            return None;
        }
        Some(self.get_snapshot_builder().await)
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        self.machine.building.store(true, Ordering::Relaxed);
        SnapshotBuilder { machine: self.machine.clone() }
    }

    async fn install_snapshot(&mut self, meta: &RaftSnapshotMeta, snapshot: SnapshotData) -> io::Result<()> {
        let snapshot = snapshot.ok_or_else(|| io::Error::other("a snapshot without a file"))?;
        if *meta != convert::snapshot_meta(&snapshot.meta) {
            return Err(io::Error::other("the snapshot file does not cover what was announced"));
        }
        let machine = self.machine.clone();
        self.machine.blocking(move || machine.install(snapshot)).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<RaftSnapshot<SnapshotData>>> {
        Ok(self.machine.store.current().map(raft_snapshot))
    }
}

/// What openraft passes around as a snapshot: the file. `None` stands for a state to which nothing was applied; such a
/// snapshot is never kept or sent.
pub(crate) type SnapshotData = Option<SnapshotFile>;

/// A snapshot file, for openraft.
pub(crate) fn raft_snapshot(file: SnapshotFile) -> RaftSnapshot<SnapshotData> {
    RaftSnapshot { meta: convert::snapshot_meta(&file.meta), snapshot: Some(file) }
}

/// Takes one snapshot.
pub(crate) struct SnapshotBuilder {
    machine: Arc<Machine>,
}

impl Drop for SnapshotBuilder {
    fn drop(&mut self) {
        self.machine.building.store(false, Ordering::Relaxed);
        self.machine.snapshot_taken.notify_waiters();
        self.machine.shorten_due.notify_one();
    }
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotData;

    /// If the disk is full or too many files are open, this waits and retries: openraft takes any error here as fatal,
    /// and the log doesn't depend on the snapshot.
    async fn build_snapshot(&mut self) -> io::Result<RaftSnapshot<SnapshotData>> {
        if self.machine.last_applied().is_none() {
            return Ok(RaftSnapshot { meta: RaftSnapshotMeta::default(), snapshot: None });
        }
        let started = Instant::now();
        loop {
            let machine = self.machine.clone();
            match self.machine.blocking(move || machine.write_snapshot()).await {
                Ok(file) => {
                    self.machine.metrics.snapshot_take.record_duration(started.elapsed());
                    tracing::info!(last = %file.meta.last, bytes = file.identity.length, "took a snapshot");
                    return Ok(raft_snapshot(file));
                }
                Err(error) if is_shortage(&error) => {
                    tracing::warn!(
                        "writing a snapshot failed and will be retried; until then the log can't be shortened: {error}"
                    );
                    tokio::time::sleep(SHORTAGE_RETRY).await;
                }
                Err(error) => return Err(error),
            }
        }
    }
}
