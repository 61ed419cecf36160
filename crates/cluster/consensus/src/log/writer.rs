//! The writer: turns jobs into records, a batch at a time, and syncs once per batch.
//!
//! The file has the same order as the jobs. A batch takes one write and one sync; only then are the callers notified
//! and the positions of the entries published. A batch never begins before the previous one was synced: recovery relies
//! on that. After any failure nothing is ever written again.

use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use quorate_base::Host;
use quorate_base::disk::is_shortage;
use quorate_base::metrics::Sample;
use tokio::time::Instant;

use crate::log::index::{RUN_BYTES, Run};
use crate::log::mark::{Mark, Marker};
use crate::log::record::{self, Record};
use crate::log::segment::{self, HEADER_BYTES, Segment};
use crate::log::space::{BATCH_OVERHEAD_BYTES, Space};
use crate::protocol::{Entry, LogId, Vote};
use crate::syncs::RecentSyncs;

/// Called once with the outcome of a job.
pub(crate) type Completion = Box<dyn FnOnce(io::Result<()>) + Send>;

/// Something to be made durable.
pub(crate) enum Job {
    /// Appends entries after the last one.
    Append {
        entries: Vec<Entry>,
        /// The generation of the log that they belong to: see `State::generation`.
        generation: u64,
        /// Called when they are durable.
        done: Completion,
    },
    /// The server's vote.
    Vote(Vote, Completion),
    /// Voids all entries after this one.
    Truncate(Option<LogId>, Completion),
    /// The entries up to this one are no longer needed.
    Purge(LogId),
    /// The disk is full and no entry in the current file is needed. Continue in a small file, so that this one can be
    /// removed.
    Vacate,
    /// Nothing but the record of what is committed, which ends each batch.
    Commit,
    /// This process stops using the log.
    Close(Completion),
}

impl Job {
    /// Reports success to the caller.
    pub(crate) fn complete(self) {
        if let Self::Append { done, .. } | Self::Vote(_, done) | Self::Truncate(_, done) | Self::Close(done) = self {
            done(Ok(()));
        }
    }

    /// Reports to the caller that the job won't be done.
    pub(crate) fn refuse(self, failure: &str) {
        if let Self::Append { done, .. } | Self::Vote(_, done) | Self::Truncate(_, done) | Self::Close(done) = self {
            done(Err(io::Error::other(failure.to_owned())));
        }
    }

    /// How many entries it adds.
    pub(crate) fn entries(&self) -> usize {
        match self {
            Self::Append { entries, .. } => entries.len(),
            Self::Vote(..) | Self::Truncate(..) | Self::Purge(_) | Self::Vacate | Self::Commit | Self::Close(_) => 0,
        }
    }

    /// The log space that its records take.
    pub(crate) fn bytes(&self) -> u64 {
        match self {
            Self::Append { entries, .. } => entries.iter().map(record::entry_bytes).sum(),
            Self::Vote(..) => record::padded(16),
            Self::Truncate(..) | Self::Purge(_) | Self::Close(_) => record::padded(0),
            Self::Vacate | Self::Commit => 0,
        }
    }
}

/// A change that a batch made to the table of positions.
pub(crate) enum Change {
    /// A new run begins.
    Run(Run),
    /// The entries from this index on are void.
    CutFrom(u64),
    /// The entries up to this one were purged.
    DropTo(u64),
    /// The entries of this generation up to this index are durable.
    Durable(u64, u64),
}

/// The writer, and its position in the log.
pub(crate) struct Writer {
    host: Host,
    directory: PathBuf,
    segment_bytes: u64,
    space: Arc<Space>,
    /// Records what is durable.
    marker: Marker,
    /// The current file.
    pub(crate) active: Arc<Segment>,
    /// Where the next batch begins in it.
    pub(crate) end: u64,
    /// The files before it, oldest first, each with its last entry.
    pub(crate) sealed: VecDeque<(Arc<Segment>, Option<LogId>)>,
    /// The last entry, according to the records written so far.
    pub(crate) last: Option<LogId>,
    /// The vote, according to the same records.
    pub(crate) vote: Option<Vote>,
    /// The last purge, according to the same records.
    pub(crate) purged: Option<LogId>,
    /// What is committed, according to the same records.
    pub(crate) committed: Option<LogId>,
    /// How many bytes of log were written, in all files.
    pub(crate) stream: u64,
    /// How many of them since the last run began; `None` starts a new run.
    pub(crate) since_run: Option<u64>,
    /// Files with only purged entries, to be removed.
    pub(crate) garbage: VecDeque<Arc<Segment>>,
    /// The records of the batch that are not written yet, and where the batch begins in the file.
    buffer: Vec<u8>,
    batch_start: u64,
    changes: Vec<Change>,
    /// How long syncs take.
    pub(crate) sync_time: Sample,
    pub(crate) recent_syncs: RecentSyncs,
}

/// A buffer larger than this is returned to the allocator.
const BUFFER_KEPT_BYTES: usize = 1 << 20;

/// The size of the file that replaces a vacated one if nothing else fits. It holds the first records and a few votes.
pub(super) const VACATED_TO_BYTES: u64 = 4096;

/// Where a recovered log continues.
pub(crate) struct Resume {
    pub(crate) active: Arc<Segment>,
    pub(crate) end: u64,
    pub(crate) sealed: VecDeque<(Arc<Segment>, Option<LogId>)>,
    pub(crate) last: Option<LogId>,
    pub(crate) vote: Option<Vote>,
    pub(crate) purged: Option<LogId>,
    pub(crate) committed: Option<LogId>,
    pub(crate) stream: u64,
}

impl Writer {
    pub(crate) fn new(
        host: Host,
        directory: PathBuf,
        segment_bytes: u64,
        space: Arc<Space>,
        (resume, marker): (Resume, Marker),
    ) -> Self {
        let Resume { active, end, sealed, last, vote, purged, committed, stream } = resume;
        Self {
            host,
            directory,
            segment_bytes,
            space,
            marker,
            active,
            end,
            sealed,
            last,
            vote,
            purged,
            committed,
            stream,
            since_run: None,
            garbage: VecDeque::new(),
            buffer: Vec::new(),
            batch_start: end,
            changes: Vec::new(),
            sync_time: Sample::default(),
            recent_syncs: RecentSyncs::default(),
        }
    }

    /// Moves on to the next file if that is smaller than `smallest`. The writer creates such a file when the disk is
    /// full, and its process may die before writing to it. Left as the next file, it would have no room for any
    /// command, and no other file would follow.
    pub(crate) fn use_up_small_next(&mut self, smallest: u64) {
        if self.space.next_capacity().is_some_and(|capacity| capacity < smallest)
            && let Ok(next) = self.space.take_next()
        {
            self.continue_in(next);
            self.space.wrote(0, self.active.capacity - self.position(), self.active.capacity);
        }
    }

    /// Makes the jobs durable, together with `committed`. Returns the changes to the table of positions.
    pub(crate) fn write(&mut self, jobs: &[Job], committed: Option<LogId>) -> io::Result<Vec<Change>> {
        self.batch_start = self.end;
        for job in jobs {
            self.put_job(job)?;
        }
        if let Some(committed) = committed.filter(|id| self.committed < Some(*id)) {
            self.put(&Record::Committed(committed))?;
            self.committed = Some(committed);
        }
        self.flush()?;
        self.collect_garbage();
        Ok(std::mem::take(&mut self.changes))
    }

    fn put_job(&mut self, job: &Job) -> io::Result<()> {
        match job {
            Job::Append { entries, generation, .. } => {
                for entry in entries {
                    self.put_entry(entry)?;
                }
                if let Some(last) = entries.last() {
                    self.changes.push(Change::Durable(*generation, last.id.index));
                }
            }
            Job::Vote(vote, _) => {
                self.put(&Record::Vote(*vote))?;
                self.vote = Some(*vote);
            }
            Job::Truncate(after, _) => {
                self.put(&Record::Truncate(*after))?;
                self.last = *after;
                self.since_run = None;
                if self.purged > *after {
                    self.purged = *after;
                }
                self.changes.push(Change::CutFrom(after.map_or(0, |id| id.index + 1)));
            }
            Job::Purge(id) => {
                self.put(&Record::Purge(*id))?;
                self.purged = Some(*id);
                if self.last.is_none_or(|last| last.index <= id.index) {
                    self.last = Some(*id);
                    self.since_run = None;
                    // A run that stays in the table keeps its file open, and so its space on the disk.
                    self.changes.push(Change::CutFrom(0));
                }
                self.changes.push(Change::DropTo(id.index));
            }
            Job::Vacate => self.vacate()?,
            Job::Commit => {}
            Job::Close(_) => self.put(&Record::Closed)?,
        }
        Ok(())
    }

    fn put_entry(&mut self, entry: &Entry) -> io::Result<()> {
        let bytes = record::entry_bytes(entry);
        self.make_room(bytes)?;
        if self.since_run.is_none_or(|since| since >= RUN_BYTES) {
            let run = Run {
                first: entry.id.index,
                segment: self.active.clone(),
                offset: self.position(),
                stream: self.stream,
            };
            self.changes.push(Change::Run(run));
            self.since_run = Some(0);
        }
        // The entry shares its command, which is copied only into the buffer.
        self.encode(&Record::Entry(entry.clone()));
        self.last = Some(entry.id);
        Ok(())
    }

    fn put(&mut self, record: &Record) -> io::Result<()> {
        // Only entries have a body longer than a node's id.
        self.make_room(record::padded(16))?;
        self.encode(record);
        Ok(())
    }

    fn position(&self) -> u64 {
        self.end + self.buffer.len() as u64
    }

    fn encode(&mut self, record: &Record) {
        let before = self.buffer.len();
        let place = self.active.place(self.position());
        record::encode(record, place, self.batch_start, &mut self.buffer);
        let written = (self.buffer.len() - before) as u64;
        self.stream += written;
        self.since_run = self.since_run.map(|since| since + written);
    }

    /// Moves on to the next file if `bytes` don't fit into this one.
    fn make_room(&mut self, bytes: u64) -> io::Result<()> {
        if self.position() + bytes <= self.active.capacity {
            return Ok(());
        }
        // All of this file must be durable before the first byte of the next one is written: recovery relies on that.
        self.flush()?;
        let next = match self.space.take_next() {
            Ok(segment) => segment,
            Err(sequence) => Arc::new(self.make_segment(sequence, bytes)?),
        };
        self.continue_in(next);
        Ok(())
    }

    /// Begins the next file. Everything in the previous one must be durable.
    fn continue_in(&mut self, next: Arc<Segment>) {
        let previous = std::mem::replace(&mut self.active, next);
        let previous_end = std::mem::replace(&mut self.end, HEADER_BYTES);
        self.sealed.push_back((previous, self.last));
        self.batch_start = self.end;
        self.since_run = None;
        self.encode(&Record::Start { last: self.last, previous_end });
        let opening =
            [self.vote.map(Record::Vote), self.purged.map(Record::Purge), self.committed.map(Record::Committed)];
        for record in opening.iter().flatten() {
            self.encode(record);
        }
    }

    /// Moves on to a very small file, if that allows the current one to be removed. If there is no room even
    /// for that, nothing changes.
    fn vacate(&mut self) -> io::Result<()> {
        let wanted = self.space.emergency_bytes();
        let is_vacated = self.active.capacity == wanted && self.position() <= HEADER_BYTES + self.space.margin() / 2;
        if self.purged < self.last || is_vacated {
            return Ok(());
        }
        self.flush()?;
        let prepare = |sequence, capacity| {
            let header = segment::Header { sequence, capacity, salt: self.host.random.number() };
            Segment::prepare(&*self.host.disk, &self.directory, header, false)
        };
        let make = |sequence| {
            let prepared = match prepare(sequence, wanted) {
                Err(error) if is_shortage(&error) && self.active.capacity > wanted => {
                    prepare(sequence, VACATED_TO_BYTES)
                }
                prepared => prepared,
            };
            prepared?.rename_into_place(&*self.host.disk, &self.directory)
        };
        match self.space.make_next(make) {
            Ok(None) => Ok(()),
            Ok(Some(next)) => {
                self.continue_in(next);
                Ok(())
            }
            Err(error) if is_shortage(&error) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Creates the next file right now, because none is ready: either these records had no reserved room, or the disk
    /// is slow. If the disk is full, the file is just large enough for the records.
    fn make_segment(&self, sequence: u64, bytes: u64) -> io::Result<Segment> {
        let smallest = (HEADER_BYTES + bytes + 16 * BATCH_OVERHEAD_BYTES).next_multiple_of(4096);
        let make = |capacity| {
            let header = segment::Header { sequence, capacity, salt: self.host.random.number() };
            Segment::prepare(&*self.host.disk, &self.directory, header, false)
        };
        let made = match make(self.segment_bytes.max(smallest)) {
            Err(error) if is_shortage(&error) => make(smallest),
            other => other,
        };
        made?.rename_into_place(&*self.host.disk, &self.directory)
    }

    /// Writes and syncs the buffer.
    fn flush(&mut self) -> io::Result<()> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        self.active.file.write_at(&self.buffer, self.end)?;
        let started = Instant::now();
        self.active.file.sync()?;
        let time = started.elapsed();
        self.sync_time.record_duration(time);
        self.recent_syncs.record(started, time);
        self.marker.set(Mark::new(&self.active, self.batch_start));
        self.end += self.buffer.len() as u64;
        self.buffer.clear();
        self.buffer.shrink_to(BUFFER_KEPT_BYTES);
        self.batch_start = self.end;
        Ok(())
    }

    /// Whether a file could be removed if the entries after `covered` and up to `applied` were purged.
    pub(crate) fn has_file_within(&self, covered: Option<u64>, applied: u64) -> bool {
        self.sealed.iter().any(|(_, last)| last.is_some_and(|last| Some(last.index) > covered && last.index <= applied))
    }

    /// Collects the files with only purged entries. Everything after them is durable.
    fn collect_garbage(&mut self) {
        while self
            .sealed
            .front()
            .is_some_and(|(_, last)| last.is_none_or(|last| Some(last.index) <= self.purged.map(|id| id.index)))
        {
            if let Some((segment, _)) = self.sealed.pop_front() {
                self.garbage.push_back(segment);
            }
        }
    }
}
