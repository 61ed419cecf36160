//! One known file of a log: its mark, and the ways to reach it.

use std::fs::{self, File};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use super::clock::{self, Nanos};
use super::contents::{SAMPLE_BYTES, Sample, Summary};
use super::cursor::Cursor;
use super::listing::{self, FileId, Found, existing};
use super::position::{Mark, State};
use super::raw::{read_at, text_len};

#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) mark: Mark,
    /// `None` before the first scan, and when no listing shows it.
    pub(super) path: Option<PathBuf>,
    /// Keeps a plain file readable when it is deleted.
    pub(super) file: Option<Arc<File>>,
    /// When it entered its state.
    pub(super) since: Nanos,
    /// The length at which the rest had no line ending.
    pub(super) stalled_at: Option<u64>,
}

impl Entry {
    pub(super) fn stored(mark: Mark) -> Self {
        Self { mark, path: None, file: None, since: clock::now(), stalled_at: None }
    }

    pub(super) fn new(found: &Found, len: u64, cursor: Cursor) -> Self {
        let mark = Mark { id: found.id, state: State::of(found), modified: found.modified, len, cursor };
        Self { path: Some(found.path.clone()), ..Self::stored(mark) }
    }

    /// Notes where it is now.
    pub(super) fn moved_to(&mut self, found: &Found) {
        if self.mark.state != State::Unreadable {
            self.enter(State::of(found));
        }
        (self.mark.id, self.path) = (found.id, Some(found.path.clone()));
    }

    pub(super) fn enter(&mut self, state: State) {
        if self.mark.state != state {
            (self.mark.state, self.since) = (state, clock::now());
        }
    }

    pub(super) fn is_compressed(&self) -> bool {
        matches!(self.mark.state, State::Archived | State::Unreadable)
    }

    pub(super) fn open(&self) -> io::Result<Arc<File>> {
        match (&self.file, &self.path) {
            (Some(file), _) => Ok(file.clone()),
            (None, Some(path)) => listing::open(path, self.mark.id).map(Arc::new),
            (None, None) => Err(io::ErrorKind::NotFound.into()),
        }
    }

    /// A cursor after all that was seen of a plain file.
    pub(super) fn end(&self) -> io::Result<Cursor> {
        Summary::of(self.mark.len, &mut &*self.open()?).map(Cursor::at_end)
    }

    /// Notes how much a plain file has grown. Returns false if it has been truncated or overwritten.
    pub(super) fn update(&mut self) -> io::Result<bool> {
        let file = self.open()?;
        let mark = &mut self.mark;
        let metadata = file.metadata()?;
        let len = text_len(&file, mark.len, metadata.len())?;
        let head = read_at(&file, 0, len.min(SAMPLE_BYTES))?;
        let known = head.get(..mark.cursor.head.len() as usize).map(|it| Sample::new(0, it));
        if len < mark.len || known != Some(mark.cursor.head) || !mark.cursor.tail.is_in(&mut &*file)? {
            return Ok(false);
        }
        mark.len = len;
        mark.modified = clock::modified(&metadata);
        mark.cursor.head = Sample::new(0, &head);
        Ok(true)
    }

    /// Like [`update`](Self::update), but cheap if nothing has changed. It also returns false if the file has moved.
    pub(super) fn poll(&mut self) -> io::Result<bool> {
        let metadata = match (&self.path, &self.file) {
            (Some(path), _) => existing(fs::metadata(path))?,
            (None, Some(file)) => Some(file.metadata()?),
            (None, None) => return Ok(true),
        };
        let Some(metadata) = metadata.filter(|it| FileId::of(it).matches(self.mark.id)) else { return Ok(false) };
        if self.is_compressed() || (metadata.len(), clock::modified(&metadata)) == (self.mark.len, self.mark.modified) {
            return Ok(true);
        }
        // A write to mapped memory need not change the time, but it replaces the first zero after the text.
        if clock::modified(&metadata) == self.mark.modified
            && self.open().and_then(|it| read_at(&it, self.mark.len, 1)).is_ok_and(|it| it == [0])
        {
            return Ok(true);
        }
        Ok(existing(self.update())? == Some(true))
    }
}
