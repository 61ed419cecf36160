//! Reads a file, or follows logs through their rotations.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io, thread};

use super::cursor::Growth;
use super::logs::Logs;
use super::pattern::Pattern;
use super::places::Scope;
use super::position::FilePosition;
use super::replacement::Replacement;
use crate::connect::{Batch, ConnectError, Lag, Source};
use crate::records::lines::Line;

/// How long the first start waits for a moment without a rotation, in steps of [`PAUSE`].
const ATTEMPTS_MAX: usize = 1_000;
const PAUSE: Duration = Duration::from_millis(10);

/// Reads the [lines](Line) of files in UTF-8, with or without a byte order mark.
///
/// Lines end with `\n` or `\r\n`. If the first ends with a lone `\r`, that ends the others too.
#[derive(Debug)]
pub struct FileSource {
    path: PathBuf,
    rotated_to: Vec<PathBuf>,
    growth: Growth,
    skips_lost: bool,
    is_separate: bool,
    on_replaced: Option<Replacement>,
    logs: Option<Logs>,
}

impl FileSource {
    /// Reads a complete file, and ends. Its last line needs no ending.
    ///
    /// The file is known by its contents, as with [`Replacement::SameLog`], so a restart continues in a copy of it.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        Self {
            path: path.into(),
            rotated_to: Vec::new(),
            growth: Growth::Complete,
            skips_lost: false,
            is_separate: false,
            on_replaced: Some(Replacement::SameLog),
            logs: None,
        }
    }

    /// Reads a log from its start, and then each line that is appended, once that has its ending. It waits for a log
    /// that does not exist yet, and never ends.
    ///
    /// The log may be rotated and compressed with gzip, also several times while nothing reads it. Each line is read
    /// once, or the source stops with [`Lost`](ConnectError::Lost). Files that were rotated before the first start are
    /// left out. [The guide](crate::guide::connectors#following-logs) has the details.
    ///
    /// A path that does not exist and has `*`, `?` or `[` is a glob, in which `**` stands for any directories. Each log
    /// that it matches, now or later, is a partition. Files whose names differ only in a date or a count of rotations
    /// are one log, unless you call [`separate_logs`](Self::separate_logs). There can be 256 logs.
    pub fn follow(path: impl Into<PathBuf>) -> Self {
        Self { growth: Growth::Growing, on_replaced: None, ..Self::new(path) }
    }

    /// Adds a glob for the log's rotated files, such as `/archive/app.log-*`. It is needed if they are moved out of the
    /// log's directory and its subdirectories. It must not match the files of other logs, so a source that follows a
    /// glob fails to open with it.
    #[must_use]
    pub fn rotated_to(mut self, glob: impl Into<PathBuf>) -> Self {
        self.rotated_to.push(glob.into());
        self
    }

    /// Makes each file that the glob matches its own log, even if the names differ only in a date or a count. Use it for
    /// files that are written side by side, such as `app-2025-01-31-PID.log` or `worker.2.log`. A name that appends a
    /// count or a date to the whole name of a log, such as `worker.2.log.1`, is still a rotation.
    ///
    /// The source fails to open if it has no glob, or if its feeder has followed a glob with the other setting.
    #[must_use]
    pub fn separate_logs(self) -> Self {
        Self { is_separate: true, ..self }
    }

    /// Says what it means if a new file takes the name of a log that was not rotated.
    ///
    /// Without this, [`follow`](Self::follow) reads such a file from its start and logs a warning, because lines may be
    /// repeated. If the old file is gone after a restart, that is [`Lost`](ConnectError::Lost).
    #[must_use]
    pub fn on_replaced(self, meaning: Replacement) -> Self {
        Self { on_replaced: Some(meaning), ..self }
    }

    /// If a file was truncated, replaced or deleted before it was read to its end, logs a warning and goes on with the
    /// next. By default, that is the error [`Lost`](ConnectError::Lost).
    ///
    /// A glob then also skips files that are not text, and goes on without a log for as long as that can't be read.
    #[must_use]
    pub fn skip_lost(self) -> Self {
        Self { skips_lost: true, ..self }
    }

    fn start(&self, position: Option<FilePosition>) -> io::Result<Logs> {
        let position = position.filter(|it| *it != FilePosition::default());
        let is_first = position.is_none();
        if is_first && self.growth == Growth::Complete {
            fs::metadata(&self.path)?;
        }
        let scope = self.scope(position.as_ref())?;
        if is_first && scope.pattern.is_none() && !self.path.exists() {
            tracing::info!(path = ?self.path, "waiting for the file to be created");
        }
        let mut logs = Logs::new(&self.path, scope, self.growth, self.skips_lost, position)?;
        for _ in 0..ATTEMPTS_MAX {
            // The first position must say which files are from before the start.
            if logs.refresh()? || !is_first {
                return Ok(logs);
            }
            thread::sleep(PAUSE);
        }
        Err(io::Error::other("its rotated files keep changing"))
    }

    fn scope(&self, position: Option<&FilePosition>) -> io::Result<Scope> {
        // A path keeps its meaning, even if its file is missing or has appeared in the meantime.
        let absolute = std::path::absolute(&self.path)?;
        let was_literal =
            |it: &FilePosition| it.pattern.is_none() && it.logs.iter().any(|it| absolute == Path::new(&it.path));
        let is_literal = self.growth == Growth::Complete || position.is_some_and(was_literal);
        let pattern = if is_literal { None } else { Pattern::new(&self.path)? };
        if pattern.is_some() && !self.rotated_to.is_empty() {
            return Err(io::Error::other("`rotated_to` is for a single log; let the glob match the rotated files"));
        }
        if self.is_separate && pattern.is_none() {
            return Err(io::Error::other("`separate_logs` is for following a glob"));
        }
        if position.is_some_and(|it| it.pattern.is_some() && it.is_separate != self.is_separate) {
            return Err(io::Error::other("`separate_logs` was added or removed; use a new feeder"));
        }
        let parse = |path: &PathBuf| Pattern::new(path)?.map_or_else(|| Pattern::exactly(path), Ok);
        let rotated_to = self.rotated_to.iter().map(parse).collect::<io::Result<_>>()?;
        Ok(Scope {
            pattern,
            rotated_to,
            is_separate: self.is_separate,
            on_replaced: self.on_replaced,
            ..Scope::default()
        })
    }

    fn error(&self, error: io::Error) -> ConnectError {
        error.downcast().unwrap_or_else(|error| ConnectError::new(self.path.display(), error))
    }
}

impl Source for FileSource {
    type Item = Line;
    type Position = FilePosition;

    fn open(&mut self, position: Option<FilePosition>) -> Result<FilePosition, ConnectError> {
        let logs = self.start(position).map_err(|it| self.error(it))?;
        Ok(self.logs.insert(logs).position())
    }

    fn read(&mut self) -> Result<(Batch<Line>, FilePosition), ConnectError> {
        let mut logs = self.logs.take().ok_or_else(|| ConnectError::new(self.path.display(), "it is not open"))?;
        let batch = logs.read().map_err(|it| self.error(it))?;
        Ok((batch, self.logs.insert(logs).position()))
    }

    fn lag(&self) -> Option<Lag> {
        self.logs.as_ref().map(|it| Lag::bytes(it.unread_bytes()))
    }
}
