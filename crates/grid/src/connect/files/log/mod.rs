//! One log: the files that it is known to have, and reading them from old to new.

mod refresh;

use std::collections::BTreeSet;
use std::io;
use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::births::Counter;
use super::clock::{self, Nanos};
use super::contents::{Contents, Gzip};
use super::cursor::Growth;
use super::endings::Endings;
use super::entry::Entry;
use super::listing::{self, FileId, Found, Watch, existing};
use super::places::{Places, Scope, resolve};
use super::position::{Forgotten, LogPosition, State};
use super::scan::GRACE;
use crate::connect::ConnectError;
use crate::records::lines::Line;

/// How many of the files that have yet to be begun are in a position, so that their deletion is noticed.
const UNBEGUN_MAX: usize = 8;

/// What the source has decided.
#[derive(Clone, Copy)]
pub(super) struct Rules<'a> {
    pub(super) growth: Growth,
    pub(super) skips_lost: bool,
    /// How many finished files the log remembers.
    pub(super) finished_max: usize,
    /// Whether a different log has this file.
    pub(super) is_taken: &'a dyn Fn(FileId) -> bool,
}

#[derive(Debug, Default)]
pub(super) struct Log {
    pub(super) partition: u16,
    pub(super) places: Places,
    /// When it was last reported to be left out because of an error.
    pub(super) warned: Option<Nanos>,
    /// From old to new.
    entries: Vec<Entry>,
    /// Where the stored position has left entries out. The first scan finds them again.
    omitted_at: Option<usize>,
    ignored: Vec<Found>,
    copies: Vec<(FileId, u64)>,
    /// All files of the last listing.
    listed: BTreeSet<FileId>,
    start: Option<Nanos>,
    forgotten: Option<Forgotten>,
    watch: Watch,
    last_seen: Option<Nanos>,
    /// Since when scans have found a loss that a sync may yet make good.
    doubted_since: Option<Nanos>,
    births: Option<Counter>,
    /// Their count at the last scan.
    births_seen: Option<usize>,
    contents: Contents,
    /// The archive that is being read.
    archive: Option<(FileId, AssertUnwindSafe<Gzip>)>,
}

enum Step {
    Lines(Vec<Line>),
    CaughtUp,
    /// A file is not what the last scan has found.
    Outdated,
}

impl Log {
    /// `path` is absolute.
    pub(super) fn new(path: PathBuf, scope: Arc<Scope>, stored: LogPosition) -> Self {
        // With a new path, the old places may hold files that were copied from.
        let (target, learned) = if stored.path == path.to_string_lossy() && path.to_str().is_some() {
            (stored.target.map_or_else(|| path.clone(), PathBuf::from), stored.learned)
        } else {
            (resolve(&path), Vec::new())
        };
        Self {
            partition: stored.partition,
            places: Places { path, target, learned, given: stored.given, scope },
            omitted_at: stored.omitted_at,
            copies: stored.copies,
            entries: stored.files.into_iter().map(Entry::stored).collect(),
            start: stored.start,
            forgotten: stored.forgotten,
            ..Self::default()
        }
    }

    pub(super) fn path(&self) -> &Path {
        &self.places.path
    }

    /// Whether it reads this file, or has read it.
    pub(super) fn has(&self, id: FileId) -> bool {
        self.entries.iter().any(|it| it.mark.id.matches(id) && (it.mark.state != State::Gone || it.file.is_some()))
    }

    pub(super) fn lists(&self, id: FileId) -> bool {
        self.listed.contains(&id) || self.has(id)
    }

    /// The newest file, if `file` has nothing but its start, or is an archive that is still being written.
    pub(super) fn original_of(&mut self, file: &Found) -> Option<Entry> {
        let newest = self.entries.last()?;
        let mut text = newest.file.as_deref()?;
        let summary = self.contents.summary(file).ok()?;
        summary.is_none_or(|it| it.is_start_of(&mut text).unwrap_or(false)).then(|| newest.clone())
    }

    /// Adds an open file that no listing shows.
    pub(super) fn add_gone(&mut self, mut entry: Entry) {
        entry.enter(State::Gone);
        self.entries.insert(0, entry);
    }

    pub(super) fn has_no_files(&self) -> bool {
        self.last_seen.is_some() && self.entries.is_empty() && self.listed.is_empty()
    }

    pub(super) fn unread_bytes(&self) -> u64 {
        self.entries.iter().map(|it| it.mark.len.saturating_sub(it.mark.cursor.offset)).sum()
    }

    pub(super) fn position(&self) -> LogPosition {
        let mut files = Vec::new();
        let mut unbegun = 0;
        let mut omitted_at = self.omitted_at;
        for Entry { mark, .. } in &self.entries {
            let is_unbegun = mark.cursor.offset == 0 && !mark.is_finished();
            unbegun += usize::from(is_unbegun);
            if !is_unbegun || unbegun <= UNBEGUN_MAX || matches!(mark.state, State::Live | State::Gone) {
                files.push(*mark);
            } else {
                omitted_at.get_or_insert(files.len());
            }
        }
        let Places { path, target, learned, given, .. } = &self.places;
        LogPosition {
            path: path.to_string_lossy().into_owned(),
            partition: self.partition,
            target: (target != path).then(|| target.to_string_lossy().into_owned()),
            learned: learned.clone(),
            given: given.clone(),
            copies: self.copies.clone(),
            omitted_at,
            start: self.start,
            forgotten: self.forgotten,
            files,
        }
    }

    /// The next lines, perhaps none. `None` if there is nothing to read.
    pub(super) fn read(&mut self, rules: Rules<'_>) -> io::Result<Option<Vec<Line>>> {
        for _ in 0..2 {
            match self.refresh(rules) {
                Ok(true) => {}
                // An open file may be the last way to its lines, so they come before any error.
                outcome => {
                    let lines = self.read_open_files(rules)?;
                    return if lines.is_empty() { outcome.map(|_| Some(lines)) } else { Ok(Some(lines)) };
                }
            }
            match self.step(rules)? {
                Step::Lines(lines) => return Ok(Some(lines)),
                Step::CaughtUp => return Ok(None),
                Step::Outdated => self.outdate(),
            }
        }
        Ok(Some(Vec::new()))
    }

    fn read_open_files(&mut self, rules: Rules<'_>) -> io::Result<Vec<Line>> {
        for index in 0..self.entries.len() {
            let entry = &mut self.entries[index];
            if entry.file.is_some() && entry.update()? && !entry.mark.is_finished() {
                match self.read_file(index, Growth::Growing, rules)? {
                    Some(lines) if !lines.is_empty() => return Ok(lines),
                    _ => {}
                }
            } else if !entry.mark.is_finished() {
                break;
            }
        }
        Ok(Vec::new())
    }

    /// Reads from the oldest file that has something.
    fn step(&mut self, rules: Rules<'_>) -> io::Result<Step> {
        let newest_with_text = self.entries.iter().rposition(|it| it.mark.len > 0 && it.mark.state != State::Gone);
        for index in 0..self.entries.len() {
            let entry = &self.entries[index];
            if entry.mark.is_finished() {
                continue;
            }
            if entry.mark.state == State::Unreadable {
                let path = entry.path.clone().unwrap_or_default();
                let problem = format!("{} was compressed before it was read, and is not intact gzip", path.display());
                self.lose(problem, rules)?;
                self.entries[index].enter(State::Archived);
                continue;
            }
            let is_superseded = newest_with_text.is_some_and(|newest| index < newest);
            let is_left = is_superseded && !clock::is_within(GRACE, entry.mark.modified) || refresh::has_expired(entry);
            let growth = if is_left || entry.is_compressed() { Growth::Complete } else { rules.growth };
            if growth == Growth::Complete || entry.stalled_at != Some(entry.mark.len) {
                let offset = entry.mark.cursor.offset;
                let Some(lines) = self.read_file(index, growth, rules)? else { return Ok(Step::Outdated) };
                let entry = &mut self.entries[index];
                if entry.mark.cursor.offset > offset {
                    return Ok(Step::Lines(lines));
                }
                entry.stalled_at = Some(entry.mark.len);
            }
            // Newer files wait for the end of the line, but not for a writer that stays with this file.
            if is_superseded && clock::is_within(GRACE, self.entries[index].since) {
                return Ok(Step::Lines(Vec::new()));
            }
        }
        Ok(Step::CaughtUp)
    }

    /// `None` if the file has been moved, truncated or overwritten.
    fn read_file(&mut self, index: usize, growth: Growth, rules: Rules<'_>) -> io::Result<Option<Vec<Line>>> {
        let entry = &mut self.entries[index];
        let id = entry.mark.id;
        let len = entry.mark.len;
        let fetched = if entry.is_compressed() {
            let mut archive = match self.archive.take().filter(|(open, _)| *open == id) {
                Some((_, archive)) => archive,
                None => match existing(listing::open(&entry.path.clone().unwrap_or_default(), id))? {
                    Some(file) => AssertUnwindSafe(Gzip::new(file)),
                    None => return Ok(None),
                },
            };
            let fetched = entry.mark.cursor.fetch(&mut *archive, len)?;
            self.archive = Some((id, archive));
            fetched
        } else {
            let Some(file) = existing(entry.open())? else { return Ok(None) };
            let fetched = entry.mark.cursor.fetch(&mut &*file, len)?;
            // After reading, so that a truncation in between can't go unnoticed.
            if file.metadata()?.len() < len || !entry.mark.cursor.is_in(&mut &*file)? {
                return Ok(None);
            }
            fetched
        };
        let cursor = &mut entry.mark.cursor;
        if let Err(error) = cursor.check(&fetched) {
            let path = entry.path.as_ref().unwrap_or(&self.places.path);
            if !rules.skips_lost || self.places.scope.pattern.is_none() {
                return Err(io::Error::other(ConnectError::new(path.display(), error)));
            }
            tracing::warn!(?path, %error, "skipping a file that is not text");
            cursor.endings = Endings::NotText;
        }
        let lines = cursor.take(&fetched, growth)?;
        if entry.mark.is_finished() {
            self.archive.take_if(|(open, _)| *open == id);
        }
        Ok(Some(lines))
    }

    fn lose(&self, problem: String, rules: Rules<'_>) -> io::Result<()> {
        if !rules.skips_lost {
            return Err(io::Error::other(ConnectError::Lost { name: self.path().display().to_string(), problem }));
        }
        tracing::warn!(path = ?self.path(), ?problem, "lines may have been lost");
        Ok(())
    }
}
