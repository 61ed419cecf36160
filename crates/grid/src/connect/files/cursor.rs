//! Reads the lines of one file, and keeps the samples by which that file and its copies are recognised.
//!
//! An inode is not enough: it stays when the file is truncated, and changes when it is copied or compressed.

use std::io;

use bytes::Bytes;

use super::contents::{SAMPLE_BYTES, Sample, Summary, Text};
use super::endings::Endings;
use super::raw::GZIP_MAGIC;
use crate::records::lines::{BadLine, Line, LineProblem};

/// The longest line with its ending, and the most that is read at once.
pub(super) const BYTES_MAX: u64 = 1 << 20;
/// Keeps a batch of very short lines small, because each has its overhead.
pub(super) const LINES_MAX: usize = 16_384;

/// Whether a file can still grow. If so, its last line is read only once that has its ending.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Growth {
    Growing,
    Complete,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Cursor {
    pub(super) offset: u64,
    /// How many lines come before the offset. `None` until they have been counted.
    pub(super) lines: Option<u64>,
    pub(super) is_in_long_line: bool,
    pub(super) endings: Endings,
    /// The first bytes of the file.
    pub(super) head: Sample,
    /// The bytes before the offset.
    pub(super) tail: Sample,
}

impl Cursor {
    pub(super) fn at_start(Summary { head, .. }: Summary) -> Self {
        Self { head, lines: Some(0), ..Self::default() }
    }

    pub(super) fn at_end(Summary { len, head, tail }: Summary) -> Self {
        Self { offset: len, head, tail, ..Self::default() }
    }

    pub(super) fn lines(&self) -> u64 {
        self.lines.unwrap_or_default()
    }

    pub(super) fn is_in(&self, text: &mut impl Text) -> io::Result<bool> {
        Ok(self.head.is_in(text)? && self.tail.is_in(text)?)
    }

    /// The bytes from the start of the tail sample on, for [`take`](Self::take). They stop at `end`.
    pub(super) fn fetch(&mut self, text: &mut impl Text, end: u64) -> io::Result<Vec<u8>> {
        if self.lines.is_none() {
            let mut lines = 0;
            for start in (0..self.tail.start()).step_by(BYTES_MAX as usize) {
                lines += count_endings(&text.read_at(start, BYTES_MAX.min(self.tail.start() - start))?);
            }
            self.lines = Some(lines + count_endings(&text.read_at(self.tail.start(), self.tail.len())?));
        }
        text.read_at(self.tail.start(), self.tail.len() + BYTES_MAX.min(end.saturating_sub(self.offset)))
    }

    /// Fails if the fetched bytes show that the file is not text, unless it is being skipped.
    pub(super) fn check(&self, fetched: &[u8]) -> io::Result<()> {
        if self.tail.start() == 0 && self.endings != Endings::NotText { check_encoding(fetched) } else { Ok(()) }
    }

    /// Moves past the lines in the fetched bytes, and returns them.
    pub(super) fn take(&mut self, fetched: &[u8], growth: Growth) -> io::Result<Vec<Line>> {
        let unread = fetched.get(self.tail.len() as usize..).ok_or(io::ErrorKind::UnexpectedEof)?;
        let lines = if self.endings == Endings::NotText {
            self.offset += unread.len() as u64;
            Vec::new()
        } else {
            self.split(unread, growth)
        };
        self.sample_tail(fetched);
        Ok(lines)
    }

    fn sample_tail(&mut self, fetched: &[u8]) {
        let before = self.tail.start();
        let start = self.offset.saturating_sub(SAMPLE_BYTES);
        self.tail = Sample::new(start, &fetched[(start - before) as usize..(self.offset - before) as usize]);
    }

    /// Takes lines from the bytes at the offset, and moves past them.
    fn split(&mut self, mut unread: &[u8], growth: Growth) -> Vec<Line> {
        let is_final = growth == Growth::Complete && (unread.len() as u64) < BYTES_MAX;
        let mut lines = Vec::new();
        while !unread.is_empty() && lines.len() < LINES_MAX {
            let bytes = self.endings.skip_rest(unread);
            // A power loss leaves zeros before the next line. So does a truncation, if the writer keeps its offset.
            if bytes.first() == Some(&0) && !self.is_in_long_line {
                let rest = &bytes[bytes.iter().take_while(|byte| **byte == 0).count()..];
                self.endings.pass_text();
                self.offset += (unread.len() - rest.len()) as u64;
                unread = rest;
                continue;
            }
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
                self.lines = Some(self.lines() + u64::from(is_whole));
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
        Err(BadLine { number: self.lines() + 1, problem, bytes: Bytes::copy_from_slice(bytes) })
    }
}

/// Refuses the files of which some pieces would pass for lines.
fn check_encoding(head: &[u8]) -> io::Result<()> {
    match head {
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [1..=0xff, 0, 1..=0xff, 0, ..] | [0, 1..=0xff, 0, 1..=0xff, ..] => {
            Err(io::Error::other("the file is UTF-16; convert it to UTF-8"))
        }
        _ if head.starts_with(&GZIP_MAGIC) => Err(io::Error::other("the file is compressed; unpack it")),
        _ => Ok(()),
    }
}

fn count_endings(bytes: &[u8]) -> u64 {
    bytes.iter().filter(|byte| **byte == b'\n').count() as u64
}
