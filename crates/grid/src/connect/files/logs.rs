//! The logs of one source, each of which is a partition. With a glob, they come and go.

use std::io;
use std::path::{self, Path, PathBuf};
use std::sync::Arc;

use super::clock::Nanos;
use super::cursor::{BYTES_MAX, Growth, LINES_MAX};
use super::listing::{Found, Watch, name_of};
use super::log::{Log, Rules};
use super::names;
use super::places::Scope;
use super::position::{FilePosition, LogPosition};
use crate::connect::Batch;
use crate::records::lines::{self, Line};

/// Each log keeps two files or more open, and a process is usually limited to 1,024.
const LOGS_MAX: usize = 256;
/// How many finished files all logs remember together. Each adds about 130 bytes to every position.
const FINISHED_MAX: usize = 128;
/// How many one log remembers, at least and at most.
const FINISHED_EACH: (usize, usize) = (2, 32);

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
}

impl Logs {
    pub(super) fn new(
        path: &Path,
        scope: Scope,
        growth: Growth,
        skips_lost: bool,
        position: Option<FilePosition>,
    ) -> io::Result<Self> {
        let (is_first_start, stored) = (position.is_none(), position.unwrap_or_default());
        let (scope, partitions, watch) = (Arc::new(scope), stored.partitions, Watch::default());
        let mut this = Self { logs: Vec::new(), scope, growth, skips_lost, partitions, watch, turn: 0, is_first_start };
        let is_same_glob = stored.pattern.as_deref() == this.scope.pattern.as_ref().map(|it| it.as_str());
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
            if !self.with_log(index, Log::refresh)? {
                return Ok(false);
            }
        }
        let is_settled = self.discover()?;
        self.is_first_start &= !is_settled;
        Ok(is_settled)
    }

    pub(super) fn read(&mut self) -> io::Result<Batch<Line>> {
        let is_complete = self.discover()?;
        let (mut items, mut bytes) = (Vec::new(), 0);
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
                lines => lines?,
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
        FilePosition::new(pattern, self.partitions, self.logs.iter().map(Log::position).collect())
    }

    pub(super) fn unread_bytes(&self) -> u64 {
        self.logs.iter().map(Log::unread_bytes).sum()
    }

    /// Adds the logs that the glob matches. Returns false if a rotation is under way.
    fn discover(&mut self) -> io::Result<bool> {
        let scope = self.scope.clone();
        let Some(pattern) = scope.pattern.as_ref().filter(|_| !self.watch.is_current()) else { return Ok(true) };
        let mut watch = Watch::start();
        let mut paths = pattern.expand(&mut watch)?;
        // `app.log` before `app.1.log`.
        paths.sort_by_key(|it| it.as_os_str().len());
        let mut is_refreshed = false;
        for path in paths {
            let log = self.log_of(&path);
            if self.logs.iter().any(|it| it.path() == log) {
                continue;
            }
            let Some(file) = Found::rotated(&path)? else { continue };
            let is_listed = |logs: &[Log]| logs.iter().any(|it| it.lists(file.id));
            // It could be a rotation of a known log, under a name that this has yet to learn.
            if !is_listed(&self.logs) && !std::mem::replace(&mut is_refreshed, true) {
                for index in 0..self.logs.len() {
                    // An error is reported when the log is read.
                    if !self.with_log(index, Log::refresh).unwrap_or(false) {
                        return Ok(false);
                    }
                }
            }
            if !is_listed(&self.logs) {
                self.add(log)?;
                if !self.with_log(self.logs.len() - 1, Log::refresh)? {
                    return Ok(false);
                }
            }
        }
        self.watch = watch;
        Ok(true)
    }

    /// The name of the log that a matched file belongs to.
    fn log_of(&self, path: &Path) -> PathBuf {
        let is_known = |path: &Path| self.logs.iter().any(|it| it.path() == path);
        if is_known(path) {
            return path.to_owned();
        }
        let origin = names::origin(&name_of(path));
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
        self.logs.push(Log::new(path, self.scope.clone(), LogPosition { partition, start, ..LogPosition::default() }));
        Ok(())
    }

    fn with_log<T>(&mut self, index: usize, call: impl FnOnce(&mut Log, Rules<'_>) -> T) -> T {
        let finished_max = (FINISHED_MAX / self.logs.len()).clamp(FINISHED_EACH.0, FINISHED_EACH.1);
        let (before, rest) = self.logs.split_at_mut(index);
        let (log, after) = rest.split_at_mut(1);
        let is_taken = |id| before.iter().chain(&*after).any(|it| it.has(id));
        call(&mut log[0], Rules { growth: self.growth, skips_lost: self.skips_lost, finished_max, is_taken: &is_taken })
    }
}
