//! Reads the lines of one open file, and notices when it is no longer the file that it was.
//!
//! A file is known by checksums of its first bytes and of those before the offset. An inode is not enough: it stays when
//! the file is truncated, is reused when it is deleted, and changes when it is copied.

use std::fs::{File, Metadata};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::MetadataExt as _;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::endings::Endings;
use crate::records::lines::{BadLine, Line, LineProblem};

/// The longest line with its ending, and the most that is read at once.
const BYTES_MAX: u64 = 1 << 20;
/// Keeps a batch of very short lines small, because each has its overhead.
const LINES_MAX: usize = 16_384;
/// How many bytes each checksum covers: several lines of a log, and so several timestamps.
const SAMPLE_BYTES: u64 = 1_024;
/// How many rotated files are remembered. Each adds about 200 bytes to every position.
const FINISHED_MAX: usize = 16;

/// How far a [`FileSource`](super::FileSource) has read, and in which file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FilePosition {
    pub(super) inode: u64,
    pub(super) modified: Modified,
    /// Each file that has yet to be begun was modified after this. A late write moves `modified` past such files.
    #[serde(default)]
    pub(super) unread_after: Option<Modified>,
    pub(super) offset: u64,
    pub(super) lines: u64,
    is_in_long_line: bool,
    #[serde(default)]
    endings: Endings,
    head: Sample,
    tail: Sample,
    /// Where the last files were left, newest first.
    #[serde(default)]
    pub(super) finished: Vec<FilePosition>,
}

/// Seconds and nanoseconds.
pub(super) type Modified = (i64, i64);

pub(super) fn modified(metadata: &Metadata) -> Modified {
    (metadata.mtime(), metadata.mtime_nsec())
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Sample {
    start: u64,
    len: u64,
    crc: u32,
}

impl Sample {
    fn new(start: u64, bytes: &[u8]) -> Self {
        Self { start, len: bytes.len() as u64, crc: crc32fast::hash(bytes) }
    }

    fn is_in(self, file: &File) -> io::Result<bool> {
        Ok(Self::new(self.start, &read_at(file, self.start, self.len)?) == self)
    }
}

/// Reads `len` bytes, or up to the end.
pub(super) fn read_at(mut file: &File, start: u64, len: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.seek(SeekFrom::Start(start))?;
    file.take(len).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Whether a file can still grow. If so, its last line is read only once that has its ending.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Growth {
    Growing,
    Complete,
}

#[derive(Debug)]
pub(super) struct Cursor {
    pub(super) file: File,
    pub(super) position: FilePosition,
}

impl Cursor {
    pub(super) fn at_start(file: File) -> io::Result<Self> {
        let (metadata, head) = (file.metadata()?, Sample::new(0, &read_at(&file, 0, SAMPLE_BYTES)?));
        let (inode, modified) = (metadata.ino(), modified(&metadata));
        let position = FilePosition { inode, modified, unread_after: Some(modified), head, ..Default::default() };
        Ok(Self { file, position })
    }

    /// Continues in this file, if it has the contents that the position was taken in.
    pub(super) fn resume(file: File, position: &FilePosition) -> io::Result<Option<Self>> {
        let cursor = Self { position: FilePosition { inode: file.metadata()?.ino(), ..position.clone() }, file };
        Ok(cursor.is_intact()?.then_some(cursor))
    }

    /// Takes over what an earlier position knows of the other files.
    pub(super) fn after(mut self, earlier: &FilePosition) -> Self {
        let others = earlier.finished.iter().filter(|it| it.inode != self.position.inode);
        (self.position.finished, self.position.unread_after) = (others.cloned().collect(), earlier.unread_after);
        self
    }

    /// Goes on in a different file, and remembers this one.
    pub(super) fn switch_to(&mut self, next: Self) {
        let left = std::mem::replace(self, next).position;
        self.position.remember(left);
    }

    /// The next lines. `None` if the file has been truncated or overwritten.
    pub(super) fn read(&mut self, growth: Growth) -> io::Result<Option<Vec<Line>>> {
        let (metadata, before) = (self.file.metadata()?, self.position.tail);
        let bytes = read_at(&self.file, before.start, before.len + BYTES_MAX)?;
        // After reading, so that a truncation in between can't go unnoticed.
        let (true, Some(unread)) = (self.is_intact()?, bytes.get(before.len as usize..)) else { return Ok(None) };
        let position = &mut self.position;
        if before.start == 0 {
            check_encoding(&bytes)?;
            position.head = Sample::new(0, &bytes[..bytes.len().min(SAMPLE_BYTES as usize)]);
        }
        let lines = position.split(unread, growth);
        let start = position.offset.saturating_sub(SAMPLE_BYTES);
        let tail = &bytes[(start - before.start) as usize..(position.offset - before.start) as usize];
        (position.tail, position.modified) = (Sample::new(start, tail), modified(&metadata));
        Ok(Some(lines))
    }

    fn is_intact(&self) -> io::Result<bool> {
        Ok(self.position.head.is_in(&self.file)? && self.position.tail.is_in(&self.file)?)
    }
}

impl FilePosition {
    /// Notes where a different file was left.
    pub(super) fn remember(&mut self, left: Self) {
        self.finished.retain(|it| it.inode != left.inode);
        self.finished.insert(0, Self { finished: Vec::new(), ..left });
        self.finished.truncate(FINISHED_MAX);
    }

    /// Notes that no unread file is older than this. One can be as old, because the clock of files is coarse.
    pub(super) fn reach(&mut self, (seconds, nanos): Modified) {
        self.unread_after = self.unread_after.max(Some((seconds, nanos - 1)));
    }

    /// Whether this file or a finished one was last modified then. Compression keeps that time, or its seconds.
    pub(super) fn has_read_one_from(&self, time: Modified) -> bool {
        self.finished.iter().chain([self]).any(|it| time == it.modified || time == (it.modified.0, 0))
    }

    pub(super) fn began_like(&self, file: &File) -> io::Result<bool> {
        self.head.is_in(file)
    }

    /// Takes lines from the bytes at the offset, and moves past them.
    fn split(&mut self, mut unread: &[u8], growth: Growth) -> Vec<Line> {
        let (is_final, mut lines) = (growth == Growth::Complete && (unread.len() as u64) < BYTES_MAX, Vec::new());
        while !unread.is_empty() && lines.len() < LINES_MAX {
            let bytes = self.endings.skip_rest(unread);
            let (text, rest, is_whole) = match self.endings.split(bytes, is_final) {
                Some((text, rest)) => (text, rest, true),
                None if is_final || unread.len() as u64 == BYTES_MAX => {
                    self.endings.pass_text();
                    (bytes, &[][..], is_final)
                }
                None => break,
            };
            if !bytes.is_empty() {
                self.is_in_long_line |= !is_whole;
                lines.push(self.decode(text));
                self.lines += u64::from(is_whole);
                self.is_in_long_line = !is_whole;
            }
            self.offset += (unread.len() - rest.len()) as u64;
            unread = rest;
        }
        lines
    }

    fn decode(&self, bytes: &[u8]) -> Line {
        let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).filter(|_| self.offset == 0).unwrap_or(bytes);
        let problem = match str::from_utf8(bytes) {
            _ if self.is_in_long_line => LineProblem::TooLong,
            Ok(text) => return Ok(text.to_owned()),
            Err(_) => LineProblem::NotUtf8,
        };
        Err(BadLine { number: self.lines + 1, problem, bytes: Bytes::copy_from_slice(bytes) })
    }
}

/// Refuses the files of which some pieces would pass for lines.
fn check_encoding(head: &[u8]) -> io::Result<()> {
    match head {
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [1..=0xff, 0, 1..=0xff, 0, ..] | [0, 1..=0xff, 0, 1..=0xff, ..] => {
            Err(io::Error::other("the file is UTF-16; convert it to UTF-8"))
        }
        [0x1f, 0x8b, ..] => Err(io::Error::other("the file is compressed; unpack it")),
        _ => Ok(()),
    }
}
