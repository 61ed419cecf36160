//! What is stored of a source: for each log, how far each of its files has been read.
//!
//! ```text
//! {"version":2,"pattern":null,"partitions":1,"logs":[{"path":"/var/log/app.log","partition":0,"files":[FILE, …]}]}
//! FILE    [[inode,created],"Live",modified,length,offset,lines,in a long line,"LineFeed",HEAD,TAIL]
//! ```
//!
//! Version 1 has no number. It has the current file, the last 16 finished ones, and a time before which all are read.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::clock::{Nanos, SECOND, nanos};
use super::contents::Sample;
use super::cursor::Cursor;
use super::endings::Endings;
use super::listing::{FileId, Found, Kind};

const VERSION: u32 = 2;

/// How far a [`FileSource`](super::FileSource) has read, and in which files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "AnyVersion")]
pub struct FilePosition {
    version: u32,
    /// The glob, if the source has one.
    pub(super) pattern: Option<String>,
    pub(super) partitions: u16,
    pub(super) logs: Vec<LogPosition>,
    /// Rotated files without a log that arrived before this have had their warning, or are from before the start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) discovered: Option<Nanos>,
    /// Whether the source has `separate_logs`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_separate: bool,
}

impl FilePosition {
    pub(super) fn new(pattern: Option<String>, partitions: u16, logs: Vec<LogPosition>) -> Self {
        Self { version: VERSION, pattern, partitions, logs, discovered: None, is_separate: false }
    }
}

impl Default for FilePosition {
    fn default() -> Self {
        Self::new(None, 1, Vec::new())
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct LogPosition {
    /// Empty in version 1.
    pub(super) path: String,
    pub(super) partition: u16,
    /// Where the path led, if it has symbolic links.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) target: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) learned: Vec<Learned>,
    /// The globs of `rotated_to` that have been listed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) given: Vec<String>,
    /// The copies that are not read, and the newest empty file, each with its size.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) copies: Vec<(FileId, u64)>,
    /// Where in `files` a part of a long backlog is left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) omitted_at: Option<usize>,
    /// Rotated files that were modified before this are not read. The next scan adds them to the files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) start: Option<Nanos>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) forgotten: Option<Forgotten>,
    /// From old to new.
    pub(super) files: Vec<Mark>,
}

/// Stands for the oldest files of a log, which have been read and are too many to name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Forgotten {
    /// They were all modified before this.
    pub(super) before: Nanos,
    /// How many still exist.
    pub(super) count: usize,
    /// How many of those are not compressed.
    plain: usize,
    /// When the last one was created.
    created: Option<Nanos>,
    /// The sum of their times in seconds. It stays the same when they are compressed or moved to a new disk.
    checksum: u32,
}

impl Forgotten {
    pub(super) fn of(before: Nanos, files: &[Found]) -> Self {
        let mut forgotten = Self { before, ..Self::default() };
        files.iter().for_each(|it| forgotten.add(it.id, it.modified, State::of(it)));
        forgotten
    }

    pub(super) fn add(&mut self, id: FileId, modified: Nanos, state: State) {
        self.count += 1;
        self.plain += usize::from(state == State::Rotated);
        self.created = self.created.max(id.created());
        self.checksum = self.checksum.wrapping_add((modified / SECOND) as u32);
    }

    /// Whether deleting, compressing and unpacking the forgotten files can have left these.
    pub(super) fn explains(&self, files: &[Found]) -> bool {
        let now = Self::of(self.before, files);
        let younger = files.iter().filter(|it| self.created.is_some() && it.id.created() > self.created);
        let packed = younger.clone().filter(|it| it.is_compressed()).count();
        let unpacked = younger.count() - packed;
        // Each younger file needs one of the other form that has gone.
        let are_converted = packed <= self.plain.saturating_sub(now.plain - unpacked)
            && unpacked <= self.count.saturating_sub(self.plain + (now.count - now.plain - packed));
        // Unpacking keeps a file's time, so only a deletion can have changed the checksum.
        let may_differ = unpacked == 0 || now.count < self.count;
        now.count <= self.count && (now.checksum == self.checksum || are_converted && may_differ)
    }
}

/// A glob for rotated files, and the name that it was made of.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Learned(pub(super) String, pub(super) PathBuf);

/// One file as it was last seen, and how far it has been read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Row", into = "Row")]
pub(super) struct Mark {
    pub(super) id: FileId,
    pub(super) state: State,
    pub(super) modified: Nanos,
    /// Of its text.
    pub(super) len: u64,
    pub(super) cursor: Cursor,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum State {
    /// It has the log's name.
    Live,
    Rotated,
    /// It is compressed, and so complete.
    Archived,
    /// It is compressed, has unread lines, and can't be unpacked.
    Unreadable,
    /// It was deleted or moved away while it was open.
    Gone,
}

impl State {
    pub(super) fn of(found: &Found) -> Self {
        match found.kind {
            Kind::Live => Self::Live,
            Kind::Rotated => Self::Rotated,
            Kind::Gzip | Kind::Opaque => Self::Archived,
        }
    }
}

impl Mark {
    /// Whether it is an archive that has not been unpacked, so that its length is not known.
    pub(super) fn is_unmeasured(&self) -> bool {
        matches!(self.state, State::Archived | State::Unreadable) && self.len == 0
    }

    pub(super) fn is_finished(&self) -> bool {
        self.cursor.offset >= self.len && self.state != State::Unreadable
    }
}

/// A mark without the names of its fields, because a position has many and is stored with each batch.
#[derive(Serialize, Deserialize)]
struct Row(FileId, State, Nanos, u64, u64, Option<u64>, bool, Endings, Sample, Sample);

impl From<Mark> for Row {
    fn from(Mark { id, state, modified, len, cursor }: Mark) -> Self {
        let Cursor { offset, lines, is_in_long_line, endings, head, tail } = cursor;
        Self(id, state, modified, len, offset, lines, is_in_long_line, endings, head, tail)
    }
}

impl From<Row> for Mark {
    fn from(Row(id, state, modified, len, offset, lines, is_in_long_line, endings, head, tail): Row) -> Self {
        Self { id, state, modified, len, cursor: Cursor { offset, lines, is_in_long_line, endings, head, tail } }
    }
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "it is not the position of a file source")]
enum AnyVersion {
    Numbered {
        version: u32,
        pattern: Option<String>,
        partitions: u16,
        logs: Vec<LogPosition>,
        discovered: Option<Nanos>,
        #[serde(default)]
        is_separate: bool,
    },
    First(First),
}

impl TryFrom<AnyVersion> for FilePosition {
    type Error = String;

    fn try_from(stored: AnyVersion) -> Result<Self, String> {
        match stored {
            AnyVersion::Numbered { version: VERSION, pattern, partitions, logs, discovered, is_separate } => {
                Ok(Self { version: VERSION, pattern, partitions, logs, discovered, is_separate })
            }
            AnyVersion::Numbered { version, .. } => Err(format!("it has version {version}, from a later release")),
            AnyVersion::First(first) => Ok(Self::new(None, 1, vec![first.migrate()])),
        }
    }
}

#[derive(Deserialize)]
struct First {
    inode: u64,
    modified: (i64, i64),
    /// Each file that has yet to be begun was modified after this.
    #[serde(default)]
    unread_after: Option<(i64, i64)>,
    offset: u64,
    lines: u64,
    is_in_long_line: bool,
    #[serde(default)]
    endings: Endings,
    head: FirstSample,
    tail: FirstSample,
    /// Newest first.
    #[serde(default)]
    finished: Vec<First>,
}

#[derive(Deserialize)]
struct FirstSample {
    start: u64,
    len: u64,
    crc: u32,
}

impl First {
    fn migrate(&self) -> LogPosition {
        let finished = self.finished.iter().rev().map(|it| it.mark(State::Rotated));
        let files = finished.chain([self.mark(State::Live)]).collect();
        let (seconds, fraction) = self.unread_after.unwrap_or(self.modified);
        LogPosition { start: Some(nanos(seconds, fraction).saturating_add(1)), files, ..LogPosition::default() }
    }

    fn mark(&self, state: State) -> Mark {
        let [head, tail] = [&self.head, &self.tail].map(|it| Sample(it.start, it.len, it.crc));
        let Self { offset, is_in_long_line, endings, .. } = *self;
        let cursor = Cursor { offset, lines: Some(self.lines), is_in_long_line, endings, head, tail };
        let modified = nanos(self.modified.0, self.modified.1);
        Mark { id: FileId(self.inode, None), state, modified, len: offset.max(head.len()), cursor }
    }
}
