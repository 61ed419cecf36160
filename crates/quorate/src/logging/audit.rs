//! The files of the audit log. Delivery is best-effort: each file has a [queue](super::queue), and no request waits.
//!
//! A file is opened for its first event. If that fails, it is tried again for later ones. So is one that
//! somebody has moved or removed, as logrotate does.

use std::fs::{DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;
use std::time::Duration;

use quorate_base::WallClock as _;
use quorate_base::host::RealWallClock;
use quorate_config::settings::{AuditFile, LogFileSettings};

use super::file::{LogFile, end_last_line};
use super::lost::Lost;
use super::queue::{Queue, Sink};

/// How many bytes of events may wait for a file. The event of a transaction names all its keys, and may be large.
const BYTES_WAITING_MAX: usize = 16 << 20;

/// Starts the thread that writes one file.
pub(super) fn start(settings: &AuditFile, lost: &Lost) -> io::Result<Queue> {
    let path = settings.path.clone();
    // The file itself has nothing but events.
    let say_lost = move |count: u64| {
        tracing::warn!(count, path = %path.display(), "audit events were lost");
        String::new()
    };
    let writer = Writer { settings: settings.clone(), output: None, is_failing: false };
    Queue::with_room("log-audit", BYTES_WAITING_MAX, Box::new(writer), lost.clone(), Box::new(say_lost))
}

struct Writer {
    settings: AuditFile,
    output: Option<Output>,
    is_failing: bool,
}

impl Writer {
    fn write_line(&mut self, line: &[u8], now: Duration) -> io::Result<()> {
        match &mut self.output {
            // The failure may have left half a line.
            Some(output) if self.is_failing => output.write(b"\n", now).and_then(|()| output.write(line, now)),
            Some(output) => output.write(line, now),
            None => self.output.insert(Output::open(&self.settings, now)?).write(line, now),
        }
    }
}

impl Sink for Writer {
    fn write(&mut self, lines: &[u8]) -> u64 {
        let now = Duration::from_millis(RealWallClock.now_ms());
        self.output.take_if(|output| output.is_gone(&self.settings.path));
        let mut failed = 0;
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            let error = self.write_line(line, now).err();
            if let Some(error) = error.as_ref().filter(|_| !self.is_failing) {
                tracing::error!(%error, path = %self.settings.path.display(), "can't write the audit log");
            }
            self.is_failing = error.is_some();
            failed += u64::from(self.is_failing);
        }
        failed
    }
}

enum Output {
    Standard(File),
    Plain(File),
    Rotated(LogFile),
}

impl Output {
    fn open(settings: &AuditFile, now: Duration) -> io::Result<Self> {
        let AuditFile { path, mode, bytes_max, age_max, files_max } = settings.clone();
        // Under systemd these two are sockets, which can't be opened by name.
        match path.to_str() {
            Some("/dev/stdout") => return Ok(Self::Standard(io::stdout().as_fd().try_clone_to_owned()?.into())),
            Some("/dev/stderr") => return Ok(Self::Standard(io::stderr().as_fd().try_clone_to_owned()?.into())),
            _ => {}
        }
        if let Some(directory) = path.parent() {
            // Whoever may read the files may also enter their directory.
            let readers = mode & 0o044;
            DirBuilder::new().recursive(true).mode(0o700 | readers | (readers >> 2)).create(directory)?;
        }
        let is_special = path.metadata().is_ok_and(|found| !found.is_file());
        if is_special || (bytes_max == 0 && age_max.is_none()) {
            return append_to(&path, mode).map(Self::Plain);
        }
        let rotation = LogFileSettings { path, bytes_max, age_max: age_max.unwrap_or(Duration::MAX), files_max };
        LogFile::with_mode(rotation, mode, now).map(Self::Rotated)
    }

    /// Whether events would no longer end up where they are expected.
    fn is_gone(&self, path: &Path) -> bool {
        let inode = |found: io::Result<std::fs::Metadata>| found.ok().map(|found| (found.dev(), found.ino()));
        match self {
            Self::Standard(_) => false,
            Self::Plain(file) => inode(file.metadata()) != inode(path.metadata()),
            Self::Rotated(files) => files.current().metadata().is_ok_and(|found| found.nlink() == 0),
        }
    }

    fn write(&mut self, line: &[u8], now: Duration) -> io::Result<()> {
        match self {
            Self::Standard(file) | Self::Plain(file) => file.write_all(line),
            Self::Rotated(file) => file.write_line(line, now),
        }
    }
}

fn append_to(path: &Path, mode: u32) -> io::Result<File> {
    let is_new = !path.exists();
    let file = OpenOptions::new().create(true).append(true).mode(mode).open(path)?;
    if is_new {
        // The umask may have taken some away.
        file.set_permissions(Permissions::from_mode(mode))?;
    } else if file.metadata()?.is_file() {
        // A file may allow appending without reading.
        let _ = OpenOptions::new().read(true).append(true).open(path).and_then(|mut file| end_last_line(&mut file));
    }
    Ok(file)
}
