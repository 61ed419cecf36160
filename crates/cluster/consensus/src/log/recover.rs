//! Reads the log's files: all of them at startup, and parts of them for entries that are no longer in memory.
//!
//! Two things can be wrong with a record. It may be *torn*: the process died between writing and syncing it, so it was
//! never acknowledged, and it is cut off with everything after it. Or it may be *damaged*: it had been durable, other
//! servers rely on it, and continuing without it could undo something that was acknowledged. Then the server must not
//! start.
//!
//! Proof tells the two apart. Each record says where its batch began, and a batch is written only after everything
//! before it was synced. So bytes must have been durable if there is any valid record whose batch began after them, in
//! the same file or a later one. They must also have been durable if the mark next to the log says so (see [`mark`]),
//! which works even if the whole end of the log is gone. Without such proof they belong to the last batch, which may be
//! torn. One kind of damage goes unnoticed: if the log was not closed properly, damage to its very last batch looks
//! like a torn one.
//!
//! A file gets its name only once it has its full length, so a file that is shorter was cut by someone else. If
//! everything known to have been durable is there, the file is extended to its full length again, with a warning.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use quorate_base::disk::write_zeroes;
use quorate_base::{Disk, Host, OpenMode};

use crate::error::{LogError, StartError};
use crate::log::convert::convert;
use crate::log::index::{RUN_BYTES, Run};
use crate::log::mark::{self, Mark, Marker};
use crate::log::record::{self, Decoded, HEADER_BYTES as RECORD_HEADER_BYTES, Invalid, Record};
use crate::log::segment::{self, BadHeader, HEADER_BYTES, Header, Segment};
use crate::log::window::{Window, read_available, written_end};
use crate::log::writer::Resume;
use crate::log::{LogConfig, LogSummary, State, legacy};
use crate::protocol::{Entry, LogId, Membership, Payload};

/// The first file of a new log is at most this long, so that a server that stores little takes little space.
const FIRST_SEGMENT_BYTES: u64 = 4 << 20;

/// A log that was read.
pub(crate) struct Recovered {
    /// The state for readers.
    pub(crate) state: State,
    /// Where the writer continues.
    pub(crate) resume: Resume,
    /// A prepared file that nothing was written to yet.
    pub(crate) next: Option<Arc<Segment>>,
    /// The sequence number of the file after the current one.
    pub(crate) next_sequence: u64,
    /// Records what is durable.
    pub(crate) marker: Marker,
}

/// Reads the log in a directory. Once `accept` and the mark have approved what was found, cuts off a torn tail, removes
/// unfinished files, converts those of the first release, and creates the first file if there is none. Until then
/// nothing is changed.
pub(crate) fn recover(
    host: &Host,
    config: &LogConfig,
    accept: impl FnOnce(LogSummary) -> Result<(), LogError>,
) -> Result<Recovered, StartError> {
    let disk = &*host.disk;
    let at_directory = |source| StartError::Io { path: config.directory.display().to_string(), source };
    disk.create_directory(&config.directory).map_err(at_directory)?;
    let names = disk.list(&config.directory).map_err(at_directory)?;
    let segments = open_segments(disk, config, &names)?;
    let mut replay = Replay::new(config.tail_bytes_max);
    replay.read(segments)?;
    accept(replay.summary())?;
    let mark = mark::read(disk, &config.directory)?;
    if let Some(mark) = mark {
        replay.check_mark(mark, &config.directory)?;
    }
    for unfinished in names.iter().filter(|name| segment::is_unfinished(name)) {
        disk.remove(&config.directory.join(unfinished)).map_err(at_directory)?;
    }
    for superfluous in replay.superfluous.drain(..) {
        disk.remove(&superfluous.path).map_err(at_directory)?;
    }
    if replay.active.is_none() {
        let capacity = config.segment_bytes.min(FIRST_SEGMENT_BYTES);
        let header = Header { sequence: 0, capacity, salt: host.random.number() };
        let first = Segment::prepare(disk, &config.directory, header, true)
            .and_then(|segment| segment.rename_into_place(disk, &config.directory))
            .map_err(at_directory)?;
        replay.read(vec![first])?;
    }
    replay.cut_torn_tail()?;
    replay.lengthen()?;
    replay.sync()?;
    if mark.is_some_and(|mark| mark.is_legacy) || replay.segments().any(|segment| segment.is_legacy) {
        replay = converted(disk, config, replay)?;
    }
    replay.finish(Marker::open(disk, &config.directory).map_err(at_directory)?)
}

/// Converts the files of the first release, and reads the log again.
fn converted(disk: &dyn Disk, config: &LogConfig, replay: Replay) -> Result<Replay, StartError> {
    let old: Vec<_> = replay.segments().filter(|segment| segment.is_legacy).cloned().collect();
    // An old file takes space for as long as it is open.
    drop(replay);
    for segment in old {
        let file = segment.path.display().to_string();
        match convert(disk, &config.directory, &segment) {
            Ok(()) => tracing::info!(file, "converted a log file of an earlier release"),
            Err(source) => return Err(StartError::Convert { file, bytes: segment.capacity, source }),
        }
    }
    let at_directory = |source| StartError::Io { path: config.directory.display().to_string(), source };
    // Even if nothing was left to convert: the last process may have been killed right after its last rename.
    disk.sync_directory(&config.directory).map_err(at_directory)?;
    let names = disk.list(&config.directory).map_err(at_directory)?;
    let mut replay = Replay::new(config.tail_bytes_max);
    replay.read(open_segments(disk, config, &names)?)?;
    Ok(replay)
}

/// Reads the log in a directory as [`recover`] does, without changing anything. Also returns the newest membership in
/// it, committed or not.
pub(crate) fn inspect(
    host: &Host,
    config: &LogConfig,
) -> Result<(LogSummary, Option<(LogId, Membership)>), StartError> {
    let disk = &*host.disk;
    let at_directory = |source| StartError::Io { path: config.directory.display().to_string(), source };
    let names = disk.list(&config.directory).map_err(at_directory)?;
    let mut replay = Replay::new(config.tail_bytes_max);
    replay.read(open_segments(disk, config, &names)?)?;
    if let Some(mark) = mark::read(disk, &config.directory)? {
        replay.check_mark(mark, &config.directory)?;
    }
    let summary = replay.summary();
    Ok((summary, replay.memberships.pop()))
}

/// Opens the log files, oldest first, and checks that none is missing.
fn open_segments(disk: &dyn Disk, config: &LogConfig, names: &[String]) -> Result<Vec<Segment>, StartError> {
    let mut segments: Vec<Segment> = Vec::new();
    // All names have the same length, so they sort by number.
    for name in names {
        let Some(sequence) = segment::sequence_of(name) else { continue };
        if let Some(before) = segments.last()
            && before.sequence + 1 != sequence
        {
            let missing = config.directory.join(segment::name(before.sequence + 1));
            return Err(LogError::Missing { file: missing.display().to_string() }.into());
        }
        segments.push(open_segment(disk, config, name, sequence)?);
    }
    Ok(segments)
}

fn open_segment(disk: &dyn Disk, config: &LogConfig, name: &str, sequence: u64) -> Result<Segment, StartError> {
    let path = config.directory.join(name);
    let file_name = path.display().to_string();
    let at_file = |source| StartError::Io { path: path.display().to_string(), source };
    let file = disk.open(&path, OpenMode::Edit).map_err(at_file)?;
    let mut header = [0; HEADER_BYTES as usize];
    let read = read_available(&*file, &mut header, 0).map_err(at_file)?;
    let damaged = |what: &str| LogError::Damaged { file: file_name.clone(), offset: 0, what: what.to_owned() };
    if read < header.len() {
        return Err(damaged(&format!("the file has only {read} bytes, less than its header")).into());
    }
    let current = segment::decode_header(&header);
    let is_legacy = current.is_err();
    match current.or_else(|bad| legacy::decode_header(&header).ok_or(bad)) {
        Ok(Header { sequence: own, capacity, salt }) if own == sequence => {
            // A truncated file reads as zeroes past its end. The records and the mark show what is missing.
            Ok(Segment { file, sequence, capacity, salt, path, is_legacy })
        }
        Ok(_) => Err(damaged("its header belongs to a different file").into()),
        Err(BadHeader::Damaged) => Err(damaged("the file's header").into()),
        Err(BadHeader::Version(version)) => {
            Err(LogError::Version { file: file_name, version, newest: segment::VERSION }.into())
        }
    }
}

/// The state so far, rebuilt from the records.
#[derive(Default)]
struct Replay {
    state: State,
    tail_bytes_max: usize,
    /// The last file read, and where its records end.
    active: Option<Arc<Segment>>,
    end: u64,
    sealed: VecDeque<(Arc<Segment>, Option<LogId>)>,
    /// A prepared file that is still empty.
    next: Option<Arc<Segment>>,
    /// Files prepared after that one, and not needed.
    superfluous: Vec<Arc<Segment>>,
    since_run: Option<u64>,
    /// A torn tail to be cut off: the file and the range.
    torn: Option<(Arc<Segment>, Range<u64>)>,
    /// Files that are shorter than they were created, and their lengths.
    shortened: Vec<(Arc<Segment>, u64)>,
    /// The memberships in the log, oldest first.
    memberships: Vec<(LogId, Membership)>,
}

impl Replay {
    fn new(tail_bytes_max: usize) -> Self {
        Self { tail_bytes_max, ..Self::default() }
    }

    /// Reads all files, oldest first.
    fn read(&mut self, segments: Vec<Segment>) -> Result<(), StartError> {
        let mut segments: Vec<Arc<Segment>> = segments.into_iter().map(Arc::new).collect();
        for segment in &segments {
            let length = segment.file.length().map_err(|error| io_error(segment, error))?;
            if length < segment.capacity {
                self.shortened.push((segment.clone(), length));
            }
        }
        // Usually there is at most one. There are two if the first was just about to be used when the second was
        // prepared.
        while segments.len() > 1
            && let Some(unused) = pop_unused(&mut segments)?
        {
            self.superfluous.extend(self.next.replace(unused));
        }
        let count = segments.len();
        for (position, segment) in segments.into_iter().enumerate() {
            self.read_segment(segment, position + 1 == count)?;
        }
        Ok(())
    }

    /// The files that make up the log, oldest first.
    fn segments(&self) -> impl Iterator<Item = &Arc<Segment>> {
        self.sealed.iter().map(|(segment, _)| segment).chain(&self.active).chain(&self.next)
    }

    /// Checks that the log reaches the position before which it had been durable.
    fn check_mark(&self, mark: Mark, directory: &Path) -> Result<(), LogError> {
        let newest = self.next.as_ref().or(self.active.as_ref());
        let Some(newest) = newest.filter(|newest| newest.sequence >= mark.sequence) else {
            let missing = directory.join(segment::name(mark.sequence));
            return Err(LogError::Missing { file: missing.display().to_string() });
        };
        let (segment, end) = match &self.active {
            Some(active) if active.sequence == mark.sequence => (active, self.end),
            // Prepared but not used yet, or its first batch was torn.
            _ if newest.sequence == mark.sequence => (newest, HEADER_BYTES),
            // A later file exists, and its first record was checked against the end of this one.
            _ => return Ok(()),
        };
        if segment.salt != mark.salt {
            return Err(damaged(segment, 0, format!("it is not the file that {} refers to", mark::NAME)));
        }
        if end < mark.offset {
            let shortened = self.shortened.iter().find(|(shortened, _)| Arc::ptr_eq(shortened, segment));
            let cut = shortened.map_or_else(String::new, |(_, length)| {
                format!("the file has {length} bytes but was created with {}; ", segment.capacity)
            });
            let what = format!("{cut}its records end here, but they had been durable up to byte {}", mark.offset);
            return Err(damaged(segment, end, what));
        }
        Ok(())
    }

    /// Extends truncated files to their full length, so that there is room for what will be written to them.
    fn lengthen(&mut self) -> Result<(), StartError> {
        for (segment, length) in self.shortened.drain(..) {
            let grown = segment.file.reserve(segment.capacity).and_then(|()| segment.file.sync());
            grown.map_err(|error| io_error(&segment, error))?;
            tracing::warn!(
                file = %segment.path.display(),
                bytes = length,
                missing_bytes = segment.capacity - length,
                "a log file had been truncated, which no crash does; everything known to have been durable is still there, so \
                 the file was extended to its full length again"
            );
        }
        Ok(())
    }

    /// Makes durable what was read. A process that was killed may have left records that were written but never synced,
    /// and the next file may rely on them.
    fn sync(&self) -> Result<(), StartError> {
        let Some(active) = &self.active else { return Ok(()) };
        active.file.sync().map_err(|error| io_error(active, error))
    }

    /// What the log contains, as far as it was read.
    fn summary(&self) -> LogSummary {
        let summary = self.state.summary;
        // The last batch may have recorded a commit of entries that were torn off.
        LogSummary { committed: summary.committed.min(summary.last), ..summary }
    }

    /// Overwrites whatever was being written when the process ended. The bytes must go: otherwise a later record of
    /// just the right length would connect the ones after them to the log again.
    fn cut_torn_tail(&mut self) -> Result<(), StartError> {
        let Some((segment, torn)) = self.torn.take() else { return Ok(()) };
        let cut = write_zeroes(&*segment.file, torn.start, torn.end).and_then(|()| segment.file.sync());
        cut.map_err(|error| io_error(&segment, error))?;
        tracing::warn!(
            file = %segment.path.display(),
            offset = torn.start,
            bytes = torn.end - torn.start,
            "cut a torn tail off the log: it was being written when the process ended, and had not been acknowledged"
        );
        Ok(())
    }

    fn read_segment(&mut self, segment: Arc<Segment>, newest: bool) -> Result<(), StartError> {
        let previous_end = std::mem::replace(&mut self.end, HEADER_BYTES);
        let previous_last = self.state.summary.last;
        let previous = self.active.replace(segment.clone());
        self.sealed.extend(previous.map(|previous| (previous, previous_last)));
        self.since_run = None;
        let mut window = Window::new(&segment);
        loop {
            let decoded = match window.record(self.end).map_err(|error| io_error(&segment, error))? {
                Ok(decoded) => decoded,
                Err(invalid) => return self.end_segment(&segment, invalid, newest, previous_end),
            };
            self.check_start(&segment, &decoded.record, previous_end)?;
            self.apply(&segment, decoded)?;
        }
    }

    /// Each file after the first begins by saying where the previous one ended. That reveals the loss of its last
    /// records if there is no other trace of it.
    fn check_start(&mut self, segment: &Segment, record: &Record, previous_end: u64) -> Result<(), LogError> {
        let first = self.end == HEADER_BYTES;
        match record {
            Record::Start { last, previous_end: expected } if first => {
                let Some((previous, previous_last)) = self.sealed.back() else {
                    // Earlier files were removed because all their entries had been purged.
                    self.state.summary.purged = *last;
                    self.state.summary.last = *last;
                    return Ok(());
                };
                if *expected != previous_end || *last != *previous_last {
                    let what = format!("the next file relies on it up to byte {expected}");
                    return Err(damaged(previous, previous_end, what));
                }
                Ok(())
            }
            Record::Start { .. } => Err(damaged(segment, self.end, "a record that may only begin a file".to_owned())),
            _ if first && segment.sequence > 0 => Err(damaged(
                segment,
                self.end,
                "the file does not begin with the record that begins every file".to_owned(),
            )),
            _ => Ok(()),
        }
    }

    /// Decides what the first unreadable position in a segment means.
    fn end_segment(
        &mut self,
        segment: &Arc<Segment>,
        invalid: Invalid,
        newest: bool,
        previous_end: u64,
    ) -> Result<(), StartError> {
        let at = self.end;
        let in_file = |error| io_error(segment, error);
        if invalid == Invalid::Content {
            return Err(LogError::Unknown { file: segment.path.display().to_string(), offset: at }.into());
        }
        let clean = match invalid {
            Invalid::Empty | Invalid::Short => written_end(segment, at).map_err(in_file)? == at,
            Invalid::Checksum | Invalid::Content => false,
        };
        if clean {
            return Ok(());
        }
        if !newest {
            return Err(damaged(segment, at, "invalid bytes before the end of the log".to_owned()).into());
        }
        let search = search(segment, at).map_err(in_file)?;
        if let Some(proof) = search.proof {
            let what = format!("invalid bytes; the record at byte {proof} was written after they had become durable");
            return Err(damaged(segment, at, what).into());
        }
        self.torn = Some((segment.clone(), at..search.written_end));
        if at == HEADER_BYTES
            && let Some((previous, _)) = self.sealed.pop_back()
        {
            // Nothing is left of this file's first batch, so the previous file is the last one again.
            let next = self.active.replace(previous);
            self.superfluous.extend(std::mem::replace(&mut self.next, next));
            self.end = previous_end;
        }
        Ok(())
    }

    fn apply(&mut self, segment: &Arc<Segment>, decoded: Decoded) -> Result<(), LogError> {
        let Decoded { record, length, .. } = decoded;
        let offset = self.end;
        let summary = &mut self.state.summary;
        match record {
            Record::Entry(entry) => {
                if summary.last.is_some_and(|last| last.index + 1 != entry.id.index) {
                    let what = format!("entry {}, which does not follow the previous one", entry.id);
                    return Err(damaged(segment, offset, what));
                }
                self.apply_entry(segment, entry, offset);
            }
            Record::Vote(vote) => summary.vote = Some(vote),
            Record::Committed(id) => summary.committed = summary.committed.max(Some(id)),
            Record::Truncate(after) => {
                let from = after.map_or(0, |id| id.index + 1);
                summary.last = after;
                summary.purged = summary.purged.min(after);
                self.state.tail.cut_from(from);
                self.state.runs.cut_from(from);
                self.since_run = None;
                self.memberships.retain(|(id, _)| id.index < from);
            }
            Record::Purge(id) => {
                summary.purged = summary.purged.max(Some(id));
                self.state.tail.drop_to(id.index);
                self.state.runs.drop_to(id.index);
                if summary.last.is_none_or(|last| last.index <= id.index) {
                    summary.last = Some(id);
                    self.state.tail.cut_from(0);
                    self.state.runs.cut_from(0);
                    self.since_run = None;
                }
            }
            Record::Start { .. } | Record::Closed => {}
        }
        self.end += length as u64;
        self.state.stream += length as u64;
        self.since_run = self.since_run.map(|since| since + length as u64);
        Ok(())
    }

    fn apply_entry(&mut self, segment: &Arc<Segment>, entry: Entry, offset: u64) {
        let State { summary, tail, runs, stream, .. } = &mut self.state;
        if self.since_run.is_none_or(|since| since >= RUN_BYTES) {
            runs.push(Run { first: entry.id.index, segment: segment.clone(), offset, stream: *stream });
            self.since_run = Some(0);
        }
        summary.last = Some(entry.id);
        let index = entry.id.index;
        if let Payload::Membership(membership) = &entry.payload {
            self.memberships.push((entry.id, membership.clone()));
        }
        tail.push(entry);
        tail.shrink(self.tail_bytes_max, Some(index));
    }

    fn finish(mut self, marker: Marker) -> Result<Recovered, StartError> {
        let summary = self.summary();
        self.state.summary = summary;
        let active = self.active.ok_or_else(|| StartError::Config("a log has at least one file".to_owned()))?;
        let next_sequence = active.sequence + 1;
        self.state.durable = summary.last.map(|id| id.index);
        let resume = Resume {
            active,
            end: self.end,
            sealed: self.sealed,
            last: summary.last,
            vote: summary.vote,
            purged: summary.purged,
            committed: summary.committed,
            stream: self.state.stream,
        };
        Ok(Recovered { state: self.state, resume, next: self.next, next_sequence, marker })
    }
}

/// What follows an unreadable position.
struct Search {
    /// A valid record whose batch began after the position, if there is one.
    proof: Option<u64>,
    /// The end of the last byte that is not zero.
    written_end: u64,
}

/// Looks for proof that the bytes at `at` had been durable.
fn search(segment: &Segment, at: u64) -> io::Result<Search> {
    let written_end = written_end(segment, at)?;
    let mut window = Window::new(segment);
    let mut offset = at;
    while offset < written_end {
        let header = window.get(offset, RECORD_HEADER_BYTES as u64)?;
        if header.first_chunk().is_some_and(|header| record::may_prove(header, at))
            && let Ok(decoded) = window.record(offset)?
            && decoded.batch_start > at
        {
            return Ok(Search { proof: Some(offset), written_end });
        }
        offset += record::ALIGNMENT as u64;
    }
    Ok(Search { proof: None, written_end })
}

fn damaged(segment: &Segment, offset: u64, what: String) -> LogError {
    LogError::Damaged { file: segment.path.display().to_string(), offset, what }
}

fn io_error(segment: &Segment, source: io::Error) -> StartError {
    StartError::Io { path: segment.path.display().to_string(), source }
}

/// Removes the last file from the list if nothing was ever written to it.
fn pop_unused(segments: &mut Vec<Arc<Segment>>) -> Result<Option<Arc<Segment>>, StartError> {
    let Some(last) = segments.last() else { return Ok(None) };
    let unused = written_end(last, HEADER_BYTES).map_err(|error| io_error(last, error))? == HEADER_BYTES;
    Ok(if unused { segments.pop() } else { None })
}

/// Passes the entries in `[from, to)` of a run to `take`, in order, until it returns false. The first one is always
/// passed.
pub(crate) fn read_run(run: &Run, from: u64, to: u64, take: &mut dyn FnMut(Entry) -> bool) -> io::Result<()> {
    let mut window = Window::new(&run.segment);
    // Runs are short, so the wanted entry is near the beginning.
    window.read_bytes = 2 * RUN_BYTES as usize;
    let mut offset = run.offset;
    let mut next = run.first;
    while next < to {
        let decoded = window.record(offset)?.map_err(|invalid| {
            let path = run.segment.path.display();
            io::Error::new(io::ErrorKind::InvalidData, format!("log {path} is damaged at byte {offset}: {invalid:?}"))
        })?;
        offset += decoded.length as u64;
        let Record::Entry(entry) = decoded.record else { continue };
        if entry.id.index != next {
            let path = run.segment.path.display();
            let what = format!("log {path} has entry {} at byte {offset} where {next} was expected", entry.id);
            return Err(io::Error::new(io::ErrorKind::InvalidData, what));
        }
        next += 1;
        if entry.id.index >= from && !take(entry) {
            break;
        }
    }
    Ok(())
}
