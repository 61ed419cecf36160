//! The Raft log: entries, votes and marks in one append-only stream of records, spread over a sequence of files.
//!
//! Nothing is ever overwritten. Truncations and purges are records, too, so after a crash the stream, read from its
//! oldest file, yields the whole state. Votes, entries and truncations share one order, one writer and the same syncs.
//! `docs/internals/log-format.md` draws the bytes.
//!
//! Who does what:
//! - [`Log`] accepts jobs in order and answers reads: the newest entries from memory ([`index::Tail`]), older ones from
//!   the files through a sparse table ([`index::Runs`]).
//! - [`writer::Writer`] turns jobs into records, on the caller's task or on a thread ([`queue`]).
//! - [`space::Space`] reserves room in advance, so that whatever is accepted can be written.
//! - [`mark`] records next to the log how much of it is durable, so that a lost end is noticed.
//! - [`recover`] reads the files at startup, and distinguishes a torn tail from damage.
//! - [`legacy`] reads the files of the first release, and [`convert`] rewrites them.
//!
//! Invariants:
//! - An entry leaves memory only when it is durable and its position is in the table.
//! - A batch is written only after the previous one was synced.
//! - After a failed write or sync, this process never writes again.

mod convert;
mod index;
pub(crate) mod legacy;
mod mark;
mod queue;
pub(crate) mod record;
mod recover;
pub(crate) mod segment;
mod space;
#[cfg(test)]
pub(crate) mod tests;
mod window;
mod writer;

use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Weak};

use quorate_base::disk::{is_file_shortage, is_shortage};
use quorate_base::panics::OrAbort as _;
use quorate_base::{Host, OpenMode};

use tokio::time::Instant;

use crate::config::LogWriter;
use crate::error::{LogError, StartError};
use crate::log::index::{Runs, Tail};
use crate::log::queue::Queue;
pub(crate) use crate::log::record::{command_bytes, entry_bytes as record_bytes};
pub(crate) use crate::log::recover::inspect;
use crate::log::segment::Segment;
pub(crate) use crate::log::space::{Reservation, Room, Space};
pub(crate) use crate::log::writer::Completion;
use crate::log::writer::{Change, Job, Writer};
use crate::metrics::LogMetrics;
use crate::protocol::{Entry, LogId, Vote};
use crate::stall::Sample;

/// The settings of a log.
#[derive(Clone)]
pub(crate) struct LogConfig {
    /// See `Config::directory`.
    pub(crate) directory: PathBuf,
    /// See `Config::segment_bytes`.
    pub(crate) segment_bytes: u64,
    /// See `Config::tail_bytes_max`.
    pub(crate) tail_bytes_max: usize,
    /// See `Config::log_writer`.
    pub(crate) writer: LogWriter,
    /// Where metrics go.
    pub(crate) metrics: LogMetrics,
}

/// What the log contains.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LogSummary {
    /// The last entry that was purged.
    pub(crate) purged: Option<LogId>,
    /// The last entry, or the last purged one if there is none after it.
    pub(crate) last: Option<LogId>,
    /// The last entry known to be committed.
    pub(crate) committed: Option<LogId>,
    /// The server's vote.
    pub(crate) vote: Option<Vote>,
}

/// The log. Clones share it. When the last one is dropped, the log's thread ends, if there is one, and anything not
/// durable by then may be lost.
#[derive(Clone)]
pub(crate) struct Log {
    shared: Arc<Shared>,
}

/// What readers, the writer and the owner of the log share.
pub(crate) struct Shared {
    host: Host,
    config: LogConfig,
    state: Mutex<State>,
    queue: Arc<Queue>,
    space: Arc<Space>,
    /// The size of a snapshot; 0 if it is not known yet. Log files leave that much of the disk free, because only a
    /// snapshot can make room again.
    snapshot_bytes: AtomicU64,
}

/// The log as readers see it. It includes every job that was submitted.
#[derive(Default)]
struct State {
    summary: LogSummary,
    tail: Tail,
    runs: Runs,
    /// Incremented by each truncation, so that a late report about old entries is not taken to be about new ones with
    /// the same index.
    generation: u64,
    /// The last entry of this generation that is durable and in the table.
    durable: Option<u64>,
    /// How many bytes of log were written, in all files.
    stream: u64,
    /// How many jobs were passed to the writer.
    jobs_submitted: u64,
    /// How many of them are durable.
    jobs_written: u64,
    /// Why the log has stopped writing, if it has.
    failed: Option<Arc<str>>,
}

/// How much is kept free for Raft's own records when commands fill the log. In a file of the usual size that is enough
/// for a few thousand votes.
fn headroom_bytes(segment_bytes: u64) -> u64 {
    (segment_bytes / 64).clamp(4 << 10, 256 << 10)
}

/// The smallest file to prepare on a disk that is nearly full. The largest command takes an eighth of a usual file, so
/// it fits, with the headroom.
fn smallest_bytes(segment_bytes: u64) -> u64 {
    segment_bytes / 4
}

/// The largest snapshot with which a directory of this size still has room for a log file: see `check_spare`.
pub(crate) fn snapshot_bytes_max(directory_bytes: u64, segment_bytes: u64) -> u64 {
    directory_bytes.saturating_sub(smallest_bytes(segment_bytes)) / 9 * 4
}

/// Why the next log file can't be created, for clients and for the server's own log.
fn shortage(error: &io::Error, needed_bytes: u64) -> String {
    if is_file_shortage(error) {
        "too many files are open to create the next log file".to_owned()
    } else if error.kind() == io::ErrorKind::QuotaExceeded {
        format!("the disk quota is used up: the next log file needs {needed_bytes} bytes")
    } else {
        format!("the disk is full: the next log file needs {needed_bytes} bytes")
    }
}

impl Log {
    /// Opens the log in a directory, creating it if there is none. `accept` sees what was found before anything in the
    /// directory is changed, and may refuse it. Blocking: it reads the whole log.
    pub(crate) fn open(
        host: Host,
        config: LogConfig,
        accept: impl FnOnce(LogSummary) -> Result<(), LogError>,
    ) -> Result<Self, StartError> {
        let recover::Recovered { state, resume, next, next_sequence, marker } =
            recover::recover(&host, &config, accept)?;
        let left = resume.active.capacity - resume.end;
        let space = Arc::new(Space::new(left, next, next_sequence, headroom_bytes(config.segment_bytes)));
        let mut writer =
            Writer::new(host.clone(), config.directory.clone(), config.segment_bytes, space.clone(), (resume, marker));
        writer.sync_time = config.metrics.sync.clone();
        writer.recent_syncs = config.metrics.recent_syncs.clone();
        writer.use_up_small_next(smallest_bytes(config.segment_bytes));
        let queue = Arc::new(Queue::new(config.writer, writer));
        let shared = Arc::new(Shared {
            host,
            config,
            state: Mutex::new(state),
            queue,
            space,
            snapshot_bytes: AtomicU64::new(0),
        });
        shared.measure_files(&shared.queue.writer());
        if shared.config.writer == LogWriter::Thread {
            queue::start_thread(&shared)?;
        }
        Ok(Self { shared })
    }

    pub(crate) fn summary(&self) -> LogSummary {
        self.shared.state().summary
    }

    /// Why the log has stopped writing, if it has.
    pub(crate) fn failure(&self) -> Option<Arc<str>> {
        self.shared.state().failed.clone()
    }

    /// The position that the writer's [sample](Self::sample) has once all that is in the log now is written.
    pub(crate) fn jobs_submitted(&self) -> u64 {
        self.shared.state().jobs_submitted
    }

    /// The writer's progress.
    pub(crate) fn sample(&self) -> Sample {
        let state = self.shared.state();
        Sample { is_waiting: state.jobs_submitted > state.jobs_written, position: state.jobs_written }
    }

    /// Reserves room for entries.
    pub(crate) fn space(&self) -> &Arc<Space> {
        &self.shared.space
    }

    /// Appends entries. They can be read immediately; `done` is called when they are durable.
    pub(crate) fn append(&self, entries: Vec<Entry>, done: Completion) -> io::Result<()> {
        let mut state = self.shared.state();
        let mut last = state.summary.last;
        for entry in &entries {
            if last.is_some_and(|last| last.index + 1 != entry.id.index) {
                return Err(io::Error::other(format!("entry {} does not follow {last:?}", entry.id)));
            }
            last = Some(entry.id);
        }
        state.summary.last = last;
        entries.iter().for_each(|entry| state.tail.push(entry.clone()));
        let generation = state.generation;
        drop(state);
        self.shared.submit(Job::Append { entries, generation, done });
        Ok(())
    }

    /// Replaces the server's vote. `done` is called when it is durable.
    pub(crate) fn save_vote(&self, vote: Vote, done: Completion) {
        self.shared.state().summary.vote = Some(vote);
        self.shared.submit(Job::Vote(vote, done));
    }

    /// Records what is committed. This becomes durable with the next batch.
    pub(crate) fn save_committed(&self, committed: Option<LogId>) {
        self.shared.state().summary.committed = committed;
    }

    /// Makes durable what is committed, if no batch has done that yet.
    pub(crate) fn sync_committed(&self) {
        self.shared.submit(Job::Commit);
    }

    /// Voids the entries after `after`, or all of them if it is `None`. `done` is called when that is durable.
    pub(crate) fn truncate_after(&self, after: Option<LogId>, done: Completion) {
        let mut state = self.shared.state();
        let from = after.map_or(0, |id| id.index + 1);
        if state.summary.last.is_none_or(|last| last.index < from) {
            // There is nothing to void.
            drop(state);
            return done(Ok(()));
        }
        state.tail.cut_from(from);
        state.generation += 1;
        state.durable = state.durable.min(after.map(|id| id.index));
        state.summary.last = after;
        if state.summary.purged > after {
            state.summary.purged = after;
        }
        drop(state);
        self.shared.submit(Job::Truncate(after, done));
    }

    /// Drops the entries up to `upto`, which a durable snapshot covers. `upto` may lie beyond the last entry; then the
    /// next entry is the one after `upto`.
    pub(crate) fn purge(&self, upto: LogId) {
        let mut state = self.shared.state();
        if state.summary.purged >= Some(upto) {
            return;
        }
        state.summary.purged = Some(upto);
        state.tail.drop_to(upto.index);
        if state.summary.last.is_none_or(|last| last.index < upto.index) {
            state.summary.last = Some(upto);
            state.generation += 1;
            state.durable = None;
            state.tail.cut_from(0);
        }
        drop(state);
        self.shared.submit(Job::Purge(upto));
    }

    /// Makes everything durable and marks the log as closed, so that the next start recognises any damage as damage.
    pub(crate) fn close(&self, done: Completion) {
        self.shared.submit(Job::Close(done));
    }

    /// Roughly how many bytes of log were written after the entry at `index`.
    pub(crate) fn bytes_after(&self, index: Option<u64>) -> u64 {
        let state = self.shared.state();
        state.runs.bytes_after(index, state.stream)
    }

    /// The oldest entry that may stay if at most `bytes_max` bytes of log are to be kept up to the entry at `upto`.
    pub(crate) fn first_within(&self, upto: u64, bytes_max: u64) -> u64 {
        let state = self.shared.state();
        state.runs.first_within(upto, bytes_max, state.stream)
    }

    /// Sets the size of the newest snapshot.
    pub(crate) fn set_snapshot_bytes(&self, bytes: u64) {
        self.shared.snapshot_bytes.store(bytes, Ordering::Relaxed);
    }

    /// Whether commands are refused for lack of room and all older files are gone already. Then only the current file
    /// can make room, once none of its entries is needed.
    pub(crate) fn is_stuck(&self) -> bool {
        self.shared.space.is_full() && self.shared.space.waits_for_disk()
    }

    /// Replaces the current file by a very small one, if none of its entries is needed any more.
    pub(crate) fn vacate(&self) {
        self.shared.submit(Job::Vacate);
    }

    /// Whether a snapshot up to `applied` would let a file be removed that a snapshot up to `covered` does not.
    /// Blocking.
    pub(crate) fn has_file_within(&self, covered: Option<u64>, applied: u64) -> bool {
        self.shared.queue.writer().has_file_within(covered, applied)
    }

    /// The entries in `[from, to)` that the log has, in order and without gaps. Returns about `bytes_max` bytes of
    /// them, and at least one entry if there is any. Blocking, unless [`Self::read_recent`] returns them.
    pub(crate) fn read(&self, from: u64, to: u64, bytes_max: usize) -> io::Result<Vec<Entry>> {
        self.shared.read(from, to, bytes_max)
    }

    /// The result of [`Self::read`], if all of it is in memory.
    pub(crate) fn read_recent(&self, from: u64, to: u64, bytes_max: usize) -> Option<Vec<Entry>> {
        let state = self.shared.state();
        let (from, end) = state.bounds(from, to);
        let mut taken = Taken::new(bytes_max);
        let at_hand = from >= end || state.is_recent(from);
        at_hand.then(|| {
            taken.take_recent(&state, from, end);
            taken.entries
        })
    }

    /// Does the log's housekeeping: removes old files and prepares the next one. With `retry`, tries that even if the
    /// disk was full before. Blocking.
    pub(crate) fn do_chores(&self, retry: bool) {
        let freed = self.shared.remove_garbage();
        self.shared.prepare_next(retry || freed);
        self.shared.measure_files(&self.shared.queue.writer());
        self.shared.config.metrics.disk_full.set(f64::from(u8::from(self.shared.space.waits_for_disk())));
    }

    /// Whether the log is waiting for space on the disk.
    pub(crate) fn waits_for_disk(&self) -> bool {
        self.shared.space.waits_for_disk()
    }

    /// A reference that does not keep the log open.
    pub(crate) fn downgrade(&self) -> WeakLog {
        WeakLog(Arc::downgrade(&self.shared))
    }
}

/// A log that may have been closed.
pub(crate) struct WeakLog(Weak<Shared>);

impl WeakLog {
    /// The log, if it is still in use.
    pub(crate) fn upgrade(&self) -> Option<Log> {
        self.0.upgrade().map(|shared| Log { shared })
    }
}

/// A batch that was written, or not, with callers yet to be notified.
#[must_use]
struct Finished {
    jobs: Vec<Job>,
    failure: Option<Arc<str>>,
}

impl Finished {
    fn notify(self) {
        for job in self.jobs {
            match &self.failure {
                None => job.complete(),
                Some(failure) => job.refuse(failure),
            }
        }
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.queue.stop();
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().or_abort()
    }

    /// Passes a job to the writer, or fails it if nothing is written any more.
    fn submit(self: &Arc<Self>, job: Job) {
        let mut state = self.state();
        if let Some(failure) = &state.failed {
            return job.refuse(failure);
        }
        state.jobs_submitted += 1;
        drop(state);
        self.space.queue(job.bytes());
        self.queue.push(self, job);
    }

    /// Writes a batch. Whoever does the writing calls this with the writer's lock held, and notifies the callers
    /// afterwards.
    fn write(&self, writer: &mut Writer, jobs: Vec<Job>) -> Finished {
        let committed = {
            let state = self.state();
            if let Some(failure) = &state.failed {
                return Finished { jobs, failure: Some(failure.clone()) };
            }
            state.summary.committed.min(state.summary.last)
        };
        let queued = jobs.iter().map(Job::bytes).sum();
        let entries = jobs.iter().map(Job::entries).sum();
        let before = writer.stream;
        let started = Instant::now();
        match writer.write(&jobs, committed) {
            Ok(changes) => {
                self.config.metrics.wrote(entries, writer.stream - before, started.elapsed());
                self.measure_files(writer);
                self.publish(changes, writer.stream, jobs.len());
                self.space.wrote(queued, writer.active.capacity - writer.end, writer.active.capacity);
                if !writer.garbage.is_empty() {
                    self.space.wanted().notify_one();
                }
                Finished { jobs, failure: None }
            }
            Err(error) => {
                let reason = format!("writing the log {} failed: {error}", writer.active.path.display());
                tracing::error!("{reason}; this server stops writing for good");
                Finished { jobs, failure: Some(self.fail(reason)) }
            }
        }
    }

    /// Makes the changes of a batch visible to readers.
    fn publish(&self, changes: Vec<Change>, stream: u64, jobs: usize) {
        let mut state = self.state();
        state.jobs_written += jobs as u64;
        state.stream = stream;
        for change in changes {
            match change {
                Change::Run(run) => state.runs.push(run),
                Change::CutFrom(index) => state.runs.cut_from(index),
                Change::DropTo(index) => state.runs.drop_to(index),
                Change::Durable(generation, index) if generation == state.generation => state.durable = Some(index),
                Change::Durable(..) => {}
            }
        }
        let durable = state.durable;
        state.tail.shrink(self.config.tail_bytes_max, durable);
    }

    /// Reports the number and total size of the files.
    fn measure_files(&self, writer: &Writer) {
        let files = writer.sealed.iter().map(|(segment, _)| segment).chain(&writer.garbage).chain([&writer.active]);
        let next = self.space.next_capacity();
        let (count, bytes) = files.fold((0, 0), |(count, bytes), segment| (count + 1, bytes + segment.capacity));
        self.config.metrics.files.set((count + usize::from(next.is_some())) as f64);
        self.config.metrics.bytes.set((bytes + next.unwrap_or(0)) as f64);
    }

    /// Stops all writing for good.
    fn fail(&self, reason: String) -> Arc<str> {
        self.state().failed.get_or_insert_with(|| reason.into()).clone()
    }

    /// Prepares the next file if one is needed.
    fn prepare_next(&self, retry: bool) {
        let Some(sequence) = self.space.begin_prepare(retry) else { return };
        let disk = &*self.host.disk;
        let directory = &self.config.directory;
        let prepared = self.prepare_largest(sequence);
        let taken = prepared
            .and_then(|segment| self.space.prepared(segment, |segment| segment.rename_into_place(disk, directory)));
        match taken {
            Ok(None) => {}
            Ok(Some(unwanted)) => {
                // The writer has created its own. If this one can't be removed now, the next start removes it.
                let _ = disk.remove(&unwanted.path);
            }
            // Not possible now; the housekeeping will retry.
            Err(error) if is_shortage(&error) => {
                self.space.prepare_failed(sequence, shortage(&error, smallest_bytes(self.config.segment_bytes)));
            }
            Err(error) => {
                let reason = format!("preparing a log file in {} failed: {error}", directory.display());
                tracing::error!("{reason}; this server stops writing for good");
                self.fail(reason);
                self.space.give_up(sequence);
            }
        }
    }

    /// Whether the disk still has room for a snapshot beside a new file, and for the small file that replaces one that is
    /// vacated. The snapshot may be a quarter larger than the last one, or have grown by all of the log. The smallest
    /// file doesn't count for that, or a small disk would have no room for any.
    fn check_spare(&self, capacity: u64) -> io::Result<()> {
        let last = self.snapshot_bytes.load(Ordering::Relaxed);
        let files = {
            let writer = self.queue.writer();
            writer.sealed.iter().map(|(segment, _)| segment).chain([&writer.active]).map(|it| it.capacity).sum::<u64>()
        };
        let growth = files + if capacity > smallest_bytes(self.config.segment_bytes) { capacity } else { 0 };
        let snapshot = last + growth.max(last / 4);
        let disk = &*self.host.disk;
        // If this file outlives a crash, it looks like an unfinished snapshot and is removed.
        let path = self.config.directory.join(format!("{:016x}.part", self.host.random.number()));
        let reserved = disk.open(&path, OpenMode::CreateNew)?.reserve(snapshot + self.space.emergency_bytes());
        disk.remove(&path)?;
        reserved
    }

    /// Prepares a file of the usual size or, if the disk has no room for that, one half or a quarter as large.
    fn prepare_largest(&self, sequence: u64) -> io::Result<Segment> {
        let mut capacity = self.config.segment_bytes;
        loop {
            let header = segment::Header { sequence, capacity, salt: self.host.random.number() };
            let prepared = Segment::prepare(&*self.host.disk, &self.config.directory, header, true);
            let prepared = prepared.and_then(|segment| match self.check_spare(capacity) {
                Ok(()) => Ok(segment),
                Err(error) => {
                    // Best effort: whatever stays is removed at the next start.
                    let _ = self.host.disk.remove(&segment.path);
                    Err(error)
                }
            });
            let smaller = capacity / 2;
            match prepared {
                Err(error)
                    if is_shortage(&error)
                        && !is_file_shortage(&error)
                        && smaller >= smallest_bytes(self.config.segment_bytes) =>
                {
                    capacity = smaller;
                }
                prepared => return prepared,
            }
        }
    }

    /// Removes the files that contain only purged entries, and returns whether there were any. The oldest goes first,
    /// and each durably before the next, so that a crash leaves no gap between the remaining ones.
    fn remove_garbage(&self) -> bool {
        let mut removed_any = false;
        loop {
            let oldest = self.queue.writer().garbage.front().map(|segment| segment.path.clone());
            let Some(path) = oldest else { return removed_any };
            let removed = match self.host.disk.remove(&path) {
                // The last attempt got this far.
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
                removed => removed,
            };
            if let Err(error) = removed.and_then(|()| self.host.disk.sync_directory(&self.config.directory)) {
                tracing::warn!("removing the old log {} failed and will be retried: {error}", path.display());
                return removed_any;
            }
            let mut writer = self.queue.writer();
            writer.garbage.pop_front();
            self.measure_files(&writer);
            removed_any = true;
        }
    }

    fn read(&self, from: u64, to: u64, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let mut taken = Taken::new(bytes_max);
        let mut next = from;
        let mut generation = None;
        loop {
            let (run, until) = {
                let state = self.state();
                let (first, end) = state.bounds(next, to);
                let was_cut = *generation.get_or_insert(state.generation) != state.generation;
                if was_cut || (first > next && !taken.entries.is_empty()) {
                    // The log has since been truncated, or the entries that follow are gone. Starts over with the log
                    // as it is now.
                    (generation, taken, next) = (None, Taken::new(bytes_max), from);
                    continue;
                }
                next = first;
                if next >= end || state.is_recent(next) || taken.is_full() {
                    taken.take_recent(&state, next, end);
                    return Ok(taken.entries);
                }
                let missing = || io::Error::other(format!("entry {next} is missing from the log's index"));
                let (run, until) = state.runs.locate(next).ok_or_else(missing)?;
                let tail_first = state.tail.first().unwrap_or(end);
                (run.clone(), until.unwrap_or(end).min(end).min(tail_first))
            };
            recover::read_run(&run, next, until, &mut |entry| {
                taken.push(entry);
                !taken.is_full()
            })?;
            next = taken.entries.last().map_or(until, |entry| entry.id.index + 1);
        }
    }
}

impl State {
    /// `[from, to)`, limited to what the log has.
    fn bounds(&self, from: u64, to: u64) -> (u64, u64) {
        let LogSummary { purged, last, .. } = self.summary;
        // A log that was never purged begins with its first entry, whatever its index.
        let first = [self.runs.first(), self.tail.first()].into_iter().flatten().min();
        let first = purged.map(|id| id.index + 1).or(first).unwrap_or(0);
        (from.max(first), to.min(last.map_or(0, |id| id.index + 1)))
    }

    /// Whether the entry at `index` and all after it are in memory.
    fn is_recent(&self, index: u64) -> bool {
        self.tail.first().is_some_and(|first| first <= index)
    }
}

/// Entries that were read, up to a total size.
struct Taken {
    entries: Vec<Entry>,
    bytes: usize,
    bytes_max: usize,
}

impl Taken {
    fn new(bytes_max: usize) -> Self {
        Self { entries: Vec::new(), bytes: 0, bytes_max }
    }

    /// Whether there are enough entries. At least one is always taken.
    fn is_full(&self) -> bool {
        self.bytes >= self.bytes_max && !self.entries.is_empty()
    }

    fn push(&mut self, entry: Entry) {
        self.bytes += index::cost(&entry);
        self.entries.push(entry);
    }

    /// Takes the entries in `[from, end)` from memory, if they are there, until there are enough.
    fn take_recent(&mut self, state: &State, from: u64, end: u64) {
        if from >= end || !state.is_recent(from) {
            return;
        }
        for entry in state.tail.range(from, end) {
            if self.is_full() {
                return;
            }
            self.push(entry.clone());
        }
    }
}
