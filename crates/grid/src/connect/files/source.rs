//! Reads a file, or follows a log through its rotations.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::time::Duration;

use super::cursor::{Cursor, FilePosition, Growth, modified};
use super::rotation::{Generation, with_generations};
use crate::connect::{Batch, ConnectError, Source};
use crate::records::lines::Line;

/// How long a rotated file must be unchanged before it is left. Several writers don't reopen a log at the same moment.
const GRACE: Duration = Duration::from_secs(5);

/// Reads the [lines](Line) of a file in UTF-8, with or without a byte order mark.
///
/// Lines end with `\n` or `\r\n`. If the first ends with a lone `\r`, that ends the others too.
#[derive(Debug)]
pub struct FileSource {
    path: PathBuf,
    growth: Growth,
    skips_lost: bool,
    cursor: Option<Cursor>,
}

impl FileSource {
    /// Reads a complete file, and ends. Its last line needs no ending.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self { path: path.into(), growth: Growth::Complete, skips_lost: false, cursor: None }
    }

    /// Reads a log from its start, and then each line that is appended, once that has its ending. It never ends.
    ///
    /// The log may be rotated, also several times while nothing reads it. Rotated files must stay uncompressed in its
    /// directory until they are read, with a number or date after its name: `app.log.1`, `app.log-20250131`. One is left
    /// when it has been unchanged for five seconds and a newer one has data. Lines that are added to one of the last 16
    /// later are read at the next rotation.
    ///
    /// Prefer renaming to logrotate's `copytruncate`, which itself loses what is written during the copy.
    pub fn follow(path: impl Into<PathBuf>) -> Self {
        Self { growth: Growth::Growing, ..Self::new(path) }
    }

    /// If the file was truncated, replaced or compressed before it was read to its end, logs a warning and goes on with
    /// the next. By default, that is the error [`Lost`](ConnectError::Lost).
    #[must_use]
    pub fn skip_lost(self) -> Self {
        Self { skips_lost: true, ..self }
    }

    fn start(&self) -> io::Result<Cursor> {
        // Opening a pipe would block, and it has no positions.
        if !fs::metadata(&self.path)?.is_file() {
            return Err(io::Error::other("it is not a regular file"));
        }
        Cursor::at_start(File::open(&self.path)?)
    }

    /// Finds the file that a position was taken in.
    fn resume(&self, position: &FilePosition) -> io::Result<Cursor> {
        with_generations(&self.path, |all| {
            // At the very start, the checksums can't show that the file was truncated. A newer copy does.
            let was_renamed = all.iter().any(|it| it.inode == position.inode && !it.is_live && !it.is_compressed);
            let is_copy = |it: &Generation| position.offset == 0 && !was_renamed && it.modified > position.modified;
            let same = all.iter().filter(|it| it.inode == position.inode || is_copy(it));
            let copies = all.iter().filter(|it| it.is_live || it.modified >= position.modified);
            for candidate in same.chain(copies).filter(|it| !it.is_compressed) {
                if let Some(cursor) = Cursor::resume(candidate.open()?, position)? {
                    return Ok(cursor);
                }
            }
            self.lose(format!("the file was truncated or replaced after line {}", position.lines))?;
            let mut newer = all.partition_point(|it| !it.is_live && it.modified <= position.modified);
            if let Some(copy) = all.get(newer).filter(|it| !it.is_live) {
                // A copy that was made just before the last lines were read must not be read again.
                newer += usize::from(position.began_like(&copy.open()?)?);
            }
            let older = all.partition_point(|it| !it.is_live && it.modified < position.modified);
            let unread = unread(&all[..older], &all[newer..], position)?;
            let next = if self.growth == Growth::Growing { self.first_of(&unread, position)? } else { None };
            next.map_or_else(|| self.start(), Ok)
        })
    }

    /// The file after this one, if the writers have moved on to it.
    fn successor(&self, Cursor { file, position }: &Cursor) -> io::Result<Option<Cursor>> {
        if file.metadata()?.modified()?.elapsed().is_ok_and(|unchanged| unchanged < GRACE) {
            return Ok(None);
        }
        with_generations(&self.path, |all| {
            let newer = match all.iter().rposition(|it| it.inode == position.inode) {
                Some(own) => own + 1,
                None => all.partition_point(|it| !it.is_live && it.modified <= position.modified),
            };
            for older in &all[..newer] {
                if let Some(grown) = reopen(older, position)?.filter(|it| it.position.offset < older.len) {
                    return Ok(Some(grown.after(position)));
                }
            }
            let unread = unread(&all[..newer], &all[newer..], position)?;
            let next = self.first_of(&unread, position)?;
            if next.is_some() && unread.len() == all.len() && !all[0].is_live {
                self.lose(format!("files before {} may have been deleted unread", all[0].path.display()))?;
            }
            Ok(next)
        })
    }

    /// The first of these files that has lines.
    fn first_of(&self, newer: &[&Generation], position: &FilePosition) -> io::Result<Option<Cursor>> {
        let Some(next) = newer.iter().position(|it| it.len > 0 && !it.is_compressed) else { return Ok(None) };
        let cursor = reopen(newer[next], position)?.map_or_else(|| Cursor::at_start(newer[next].open()?), Ok)?;
        let mut cursor = cursor.after(position);
        // The log itself sorts last, even if it is older.
        cursor.position.reach(newer[next].modified.min(newer[newer.len() - 1].modified));
        for skipped in &newer[..next] {
            if skipped.is_compressed {
                self.lose(format!("{} was compressed before it was read", skipped.path.display()))?;
            } else {
                // It is empty, but a writer may still have it open.
                cursor.position.remember(Cursor::at_start(skipped.open()?)?.position);
            }
        }
        Ok(Some(cursor))
    }

    /// The next lines. `None` if there is nothing to read, in this file or in a newer one.
    fn advance(&self, cursor: &mut Cursor) -> io::Result<Option<Vec<Line>>> {
        let live = fs::metadata(&self.path).ok();
        let is_live = |cursor: &Cursor| live.as_ref().is_some_and(|it| it.ino() == cursor.position.inode);
        let has_changed = live.as_ref().map(modified) != Some(cursor.position.modified);
        if cursor.position.offset == 0 && is_live(cursor) && has_changed {
            *cursor = self.resume(&cursor.position)?;
        }
        let Some(lines) = cursor.read(self.growth)? else {
            *cursor = self.resume(&cursor.position)?;
            return Ok(Some(Vec::new()));
        };
        if let Some(live) = live.as_ref().filter(|_| is_live(cursor)) {
            cursor.position.reach(modified(live));
        }
        if !lines.is_empty() {
            return Ok(Some(lines));
        }
        if self.growth == Growth::Complete || is_live(cursor) {
            return Ok(None);
        }
        let Some(next) = self.successor(cursor)? else { return Ok(live.filter(|it| it.len() > 0).map(|_| lines)) };
        let rest = cursor.read(Growth::Complete)?;
        if rest.as_ref().is_some_and(Vec::is_empty) {
            cursor.switch_to(next);
        }
        Ok(Some(rest.unwrap_or_default()))
    }

    fn lose(&self, problem: String) -> io::Result<()> {
        if !self.skips_lost {
            return Err(io::Error::other(ConnectError::Lost { name: self.path.display().to_string(), problem }));
        }
        tracing::warn!(path = ?self.path, ?problem, "lines may have been lost");
        Ok(())
    }

    fn error(&self, error: io::Error) -> ConnectError {
        error.downcast().unwrap_or_else(|error| ConnectError::new(self.path.display(), error))
    }
}

/// The files to go on with. Those that sort before the position's file count if a late write has moved it past them.
fn unread<'a>(
    older: &'a [Generation],
    newer: &'a [Generation],
    position: &FilePosition,
) -> io::Result<Vec<&'a Generation>> {
    let is_archived = |file: &Generation| file.is_compressed && position.has_read_one_from(file.modified);
    let (unread_after, mut unread) = (position.unread_after.unwrap_or(position.modified), Vec::new());
    for file in older.iter().filter(|it| it.modified > unread_after && it.inode != position.inode) {
        if !is_archived(file) && reopen(file, position)?.is_none() {
            unread.push(file);
        }
    }
    unread.extend(newer.iter().filter(|it| it.modified == position.modified || !is_archived(it)));
    Ok(unread)
}

/// Continues a rotated file where it was left, if it has been read before.
fn reopen(file: &Generation, position: &FilePosition) -> io::Result<Option<Cursor>> {
    match position.finished.iter().find(|it| it.inode == file.inode && !file.is_live && !file.is_compressed) {
        Some(left) => Cursor::resume(file.open()?, left),
        None => Ok(None),
    }
}

impl Source for FileSource {
    type Item = Line;
    type Position = FilePosition;

    fn open(&mut self, position: Option<FilePosition>) -> Result<FilePosition, ConnectError> {
        let cursor = position.map_or_else(|| self.start(), |it| self.resume(&it)).map_err(|it| self.error(it))?;
        Ok(self.cursor.insert(cursor).position.clone())
    }

    fn read(&mut self) -> Result<(Batch<Line>, FilePosition), ConnectError> {
        let mut cursor = self.cursor.take().ok_or_else(|| ConnectError::new(self.path.display(), "it is not open"))?;
        let lines = self.advance(&mut cursor).map_err(|it| self.error(it))?;
        let (caught_up, is_last) = (vec![lines.is_none()], lines.is_none() && self.growth == Growth::Complete);
        let items = lines.into_iter().flatten().map(|line| (0, line)).collect();
        Ok((Batch { items, caught_up, is_last }, self.cursor.insert(cursor).position.clone()))
    }
}
