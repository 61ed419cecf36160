//! The logs of one source, each of which is a partition. With a glob, they come and go.

use std::fs::{self, File};
use std::io;
use std::path::{self, Path, PathBuf};
use std::sync::Arc;

use super::clock::{self, Nanos, SECOND};
use super::contents::Summary;
use super::cursor::{BYTES_MAX, Cursor, Growth, LINES_MAX};
use super::entry::Entry;
use super::listing::{Found, TICK, Watch, name_of};
use super::log::{Log, Rules};
use super::names;
use super::pattern::Pattern;
use super::places::Scope;
use super::position::{FilePosition, LogPosition};
use super::scan::COPY_MAX;
use crate::connect::{Batch, ConnectError};
use crate::records::lines::{self, Line};

/// Each log keeps two files or more open, and a process is usually limited to 1,024.
const LOGS_MAX: usize = 256;
/// How many finished files all logs remember together. Each adds about 130 bytes to every position.
const FINISHED_MAX: usize = 128;
/// How many one log remembers, at least and at most.
const FINISHED_EACH: (usize, usize) = (2, 32);
/// How often the warning about a log that is left out is repeated.
const WARNING_PERIOD: Nanos = 60 * SECOND;

#[derive(Debug)]
pub(super) struct Logs {
    logs: Vec<Log>,
    scope: Arc<Scope>,
    growth: Growth,
    skips_lost: bool,
    /// It never shrinks, because the clock knows them.
    partitions: u16,
    watch: Watch,
    /// The next batch starts with the log after this one.
    turn: usize,
    /// Whether the rotated files of a new log are from before the start.
    is_first_start: bool,
    /// Rotated files without a log that arrived before this have had their warning, or are from before the start.
    discovered: Nanos,
    held_back: Vec<HeldBack>,
}

/// A new match that may be the copy of a log which is about to be truncated.
#[derive(Debug)]
struct HeldBack {
    found: Found,
    /// Keeps a plain file readable when it is deleted.
    file: Option<Arc<File>>,
    original: Entry,
}

impl Logs {
    pub(super) fn new(
        path: &Path,
        scope: Scope,
        growth: Growth,
        skips_lost: bool,
        position: Option<FilePosition>,
    ) -> io::Result<Self> {
        let is_first_start = position.is_none();
        let stored = position.unwrap_or_default();
        let scope = Arc::new(scope);
        let is_same_glob = stored.pattern.as_deref() == scope.pattern.as_ref().map(|it| it.as_str());
        // The clock of files lags by up to a tick.
        let discovered = stored.discovered.unwrap_or_else(|| clock::now() - TICK);
        let mut this = Self {
            logs: Vec::new(),
            scope,
            growth,
            skips_lost,
            partitions: stored.partitions,
            watch: Watch::default(),
            turn: 0,
            is_first_start,
            discovered,
            held_back: Vec::new(),
        };
        for log in stored.logs {
            let path = match &this.scope.pattern {
                None if stored.pattern.is_none() => path::absolute(path)?,
                Some(_) if is_same_glob => PathBuf::from(&log.path),
                _ => this.adopt(path, &log)?,
            };
            this.logs.push(Log::new(path, this.scope.clone(), log));
        }
        if this.scope.pattern.is_none() && this.logs.is_empty() {
            this.add(path::absolute(path)?)?;
        }
        Ok(this)
    }

    /// The path of a log from a position that was taken with a different glob, or with none.
    fn adopt(&self, path: &Path, log: &LogPosition) -> io::Result<PathBuf> {
        let stored = Path::new(&log.path);
        let adopted = match &self.scope.pattern {
            None => Some(path::absolute(path)?).filter(|it| it == stored),
            Some(pattern) if pattern.matches(stored) => Some(stored.to_owned()),
            Some(pattern) => {
                let files =
                    pattern.expand(&mut Watch::start())?.into_iter().filter_map(|it| Found::rotated(&it).ok()?);
                let mut own = files.filter(|file| log.files.iter().any(|it| it.id.matches(file.id)));
                own.next().map(|it| self.log_of(&it.path))
            }
        };
        let name = if log.path.is_empty() { "a file" } else { &log.path };
        adopted
            .ok_or_else(|| io::Error::other(format!("it leaves out {name}, which was read before; use a new feeder")))
    }

    /// Scans all logs, and adds new ones. Returns false if a rotation is under way.
    pub(super) fn refresh(&mut self) -> io::Result<bool> {
        for index in 0..self.logs.len() {
            if !self.refresh_log(index)? {
                return Ok(false);
            }
        }
        let is_settled = self.discover()?;
        self.is_first_start &= !is_settled;
        Ok(is_settled)
    }

    pub(super) fn read(&mut self) -> io::Result<Batch<Line>> {
        let is_complete = self.discover()?;
        let mut items = Vec::new();
        let mut bytes = 0;
        let mut caught_up = vec![is_complete; self.partitions.into()];
        self.logs.iter().for_each(|it| caught_up[usize::from(it.partition)] = false);
        for _ in 0..self.logs.len() {
            if bytes >= BYTES_MAX as usize / 2 || items.len() >= LINES_MAX {
                break;
            }
            self.turn = (self.turn + 1) % self.logs.len();
            let partition = self.logs[self.turn].partition;
            let lines = match self.with_log(self.turn, Log::read) {
                Err(_) if !items.is_empty() => {
                    // The next read starts with this log, and meets the error again.
                    self.turn += self.logs.len() - 1;
                    break;
                }
                lines => lines?.flatten(),
            };
            caught_up[usize::from(partition)] = lines.is_none();
            bytes += lines.iter().flatten().map(lines::size).sum::<usize>();
            items.extend(lines.into_iter().flatten().map(|line| (partition, line)));
        }
        self.logs.retain(|it| self.scope.pattern.is_none() || !it.has_no_files());
        let is_last = self.growth == Growth::Complete && !caught_up.contains(&false);
        Ok(Batch { items, caught_up, is_last })
    }

    pub(super) fn position(&self) -> FilePosition {
        let pattern = self.scope.pattern.as_ref().map(|it| it.as_str().to_owned());
        let mut position = FilePosition::new(pattern, self.partitions, self.logs.iter().map(Log::position).collect());
        position.discovered = self.scope.pattern.as_ref().map(|_| self.discovered);
        position.is_separate = self.scope.is_separate;
        position
    }

    pub(super) fn unread_bytes(&self) -> u64 {
        self.logs.iter().map(Log::unread_bytes).sum()
    }

    /// Adds the logs that the glob matches. Returns false if a rotation is under way.
    fn discover(&mut self) -> io::Result<bool> {
        let scope = self.scope.clone();
        let is_current = || self.watch.is_current() && self.held_back.iter().all(|it| it.found.is_unchanged());
        let Some(pattern) = scope.pattern.as_ref().filter(|_| !is_current()) else { return Ok(true) };
        let mut watch = Watch::start();
        let mut paths = pattern.expand(&mut watch)?;
        // `app.log` before `app.1.log`.
        paths.sort_by_key(|it| it.as_os_str().len());
        let mut held_back = Vec::new();
        let mut is_refreshed = false;
        for path in paths {
            let log = self.log_of(&path);
            if self.logs.iter().any(|it| it.path() == log) {
                continue;
            }
            let Some(file) = Found::rotated(&path).transpose() else { continue };
            // The new log reports an error.
            if let Ok(file) = file {
                if self.lists(&file) {
                    continue;
                }
                let originals = self.possible_originals(&file);
                let original = originals.iter().find_map(|it| self.logs[*it].original_of(&file));
                if let Some(original) = original.filter(|_| held_back.len() < LOGS_MAX) {
                    let open = file.open().ok().filter(|_| !file.is_compressed()).map(Arc::new);
                    held_back.push(HeldBack { found: file, file: open, original });
                    continue;
                }
                // It could be a rotation of a known log, under a name that this has yet to learn.
                let outdated = if is_refreshed { originals } else { Vec::from_iter(0..self.logs.len()) };
                is_refreshed = true;
                // An error is reported when the log is read.
                if !outdated.into_iter().all(|it| self.refresh_log(it).unwrap_or(false)) {
                    return Ok(false);
                }
                if self.lists(&file) {
                    continue;
                }
            }
            self.add(log)?;
            if !self.refresh_log(self.logs.len() - 1)? {
                return Ok(false);
            }
        }
        for held in std::mem::replace(&mut self.held_back, held_back) {
            self.read_if_gone(held)?;
        }
        self.warn_of_unmatched(pattern)?;
        self.watch = watch;
        Ok(true)
    }

    fn lists(&self, file: &Found) -> bool {
        self.logs.iter().any(|it| it.lists(file.id))
    }

    /// A file that has gone while its supposed original is intact was no part of a rotation.
    fn read_if_gone(&mut self, HeldBack { found, file, mut original }: HeldBack) -> io::Result<()> {
        let is_known = self.lists(&found) || self.held_back.iter().any(|it| it.found.id == found.id);
        if file.is_none() || is_known || found.open().is_ok() || !original.update()? {
            return Ok(());
        }
        let mut entry = Entry { path: None, file, ..Entry::new(&found, 0, Cursor::at_start(Summary::default())) };
        entry.update()?;
        let path = self.log_of(&found.path);
        let index = self.logs.iter().position(|it| it.path() == path).unwrap_or(self.logs.len());
        if index == self.logs.len() {
            self.add(path)?;
        }
        self.logs[index].add_gone(entry);
        Ok(())
    }

    /// Such a file may be a log that was rotated unseen, but also a backup or an upload. Only the user knows.
    fn warn_of_unmatched(&mut self, pattern: &Pattern) -> io::Result<()> {
        let period = self.discovered..clock::now() - TICK;
        for path in pattern.rotations()? {
            let log = pattern.before_rotation(&path).map(|it| self.log_of(&it));
            if self.logs.iter().any(|it| Some(it.path()) == log.as_deref()) {
                continue;
            }
            let Ok(Some(file)) = Found::rotated(&path) else { continue };
            // Compressing or moving a file keeps the time of its last write.
            let Ok(arrived) = fs::metadata(&path).map(|it| clock::changed(&it)) else { continue };
            if period.contains(&arrived) && !self.lists(&file) {
                tracing::warn!(
                    ?path,
                    "leaving out a file that is named like a rotated log; to read it, widen the glob"
                );
                self.discovered = self.discovered.max(arrived + 1);
            }
        }
        Ok(())
    }

    /// The logs that may be in the middle of a rotation that copies them to this file.
    fn possible_originals(&self, file: &Found) -> Vec<usize> {
        let is_own_log = self.scope.is_separate && self.scope.matches(&file.path);
        if self.is_first_start || is_own_log || !clock::is_within(COPY_MAX, file.modified) {
            return Vec::new();
        }
        (0..self.logs.len()).filter(|it| self.logs[*it].places.may_have_copy_at(&file.path)).collect()
    }

    /// The name of the log that a matched file belongs to.
    fn log_of(&self, path: &Path) -> PathBuf {
        let is_known = |path: &Path| self.logs.iter().any(|it| it.path() == path);
        if is_known(path) {
            return path.to_owned();
        }
        let name = name_of(path);
        if self.scope.is_separate {
            let known = names::bases(&name).map(|it| path.with_file_name(it)).find(|it| is_known(it));
            return known.unwrap_or_else(|| path.with_file_name(names::unpacked(&name)));
        }
        let origin = names::origin(&name);
        let unnumbered = names::without_count(&origin).map(|it| path.with_file_name(it));
        let origin = path.with_file_name(origin);
        let is_rotation = |log: &PathBuf| is_known(log) && !is_known(&origin) && self.scope.matches(&origin);
        unnumbered.filter(is_rotation).unwrap_or(origin)
    }

    fn add(&mut self, path: PathBuf) -> io::Result<()> {
        if self.logs.len() == LOGS_MAX {
            return Err(io::Error::other(format!("it matches more than {LOGS_MAX} logs; divide them among sources")));
        }
        let partition = (0..).find(|free| self.logs.iter().all(|it| it.partition != *free)).unwrap_or_default();
        self.partitions = self.partitions.max(partition + 1);
        let start = self.is_first_start.then_some(Nanos::MAX);
        let mut log = Log::new(path, self.scope.clone(), LogPosition { partition, start, ..LogPosition::default() });
        self.logs.iter().for_each(|it| log.places.learn_from(&it.places));
        self.logs.push(log);
        Ok(())
    }

    /// Returns false if a rotation is under way.
    fn refresh_log(&mut self, index: usize) -> io::Result<bool> {
        Ok(self.with_log(index, Log::refresh)?.unwrap_or(true))
    }

    /// An error names the log. `None` if the call has failed, and the other logs go on without this one.
    fn with_log<T>(
        &mut self,
        index: usize,
        call: impl FnOnce(&mut Log, Rules<'_>) -> io::Result<T>,
    ) -> io::Result<Option<T>> {
        let finished_max = (FINISHED_MAX / self.logs.len()).clamp(FINISHED_EACH.0, FINISHED_EACH.1);
        let (before, rest) = self.logs.split_at_mut(index);
        let (log, after) = rest.split_at_mut(1);
        let is_taken = |id| before.iter().chain(&*after).any(|it| it.has(id));
        let log = &mut log[0];
        let rules = Rules { growth: self.growth, skips_lost: self.skips_lost, finished_max, is_taken: &is_taken };
        let error = match call(log, rules) {
            Err(error) if self.scope.pattern.is_some() => error,
            outcome => return outcome.map(Some),
        };
        let error = error.downcast().unwrap_or_else(|error| ConnectError::new(log.path().display(), error));
        if !self.skips_lost {
            return Err(io::Error::other(error));
        }
        if !log.warned.is_some_and(|it| clock::is_within(WARNING_PERIOD, it)) {
            tracing::warn!(%error, "leaving out a log until it can be read");
            log.warned = Some(clock::now());
        }
        Ok(None)
    }
}
