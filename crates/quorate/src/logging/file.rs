//! The log file, which is replaced by a new one when it is large or old enough.
//!
//! As in Consul, the name of each file has the time when it was started, `consul-1700000000000000000.log`, in
//! nanoseconds since 1970; the newest is written to, also after a restart. So a restart removes no history. A line
//! that can't be written is lost here, but still goes to standard output.

use std::fs::{File, OpenOptions, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_base::WallClock as _;
use quorate_base::host::RealWallClock;

use super::queue::Sink;
use quorate_config::settings::LogFileSettings;

/// The default mode: log lines can reveal client activity.
const PRIVATE: u32 = 0o600;

/// The length of the time in a name. Files with other numbers, such as dates, are not ours to remove.
const TIME_DIGITS: usize = 19;

pub(super) struct LogFile {
    settings: LogFileSettings,
    mode: u32,
    file: File,
    /// When it was begun, in nanoseconds since 1970.
    begun_ns: u64,
    bytes: u64,
}

impl LogFile {
    /// Continues the newest file, or else begins one.
    pub(super) fn open(settings: LogFileSettings, now: Duration) -> io::Result<Self> {
        Self::with_mode(settings, PRIVATE, now)
    }

    /// Continues the newest file, or else begins one. New files get these permissions.
    pub(super) fn with_mode(settings: LogFileSettings, mode: u32, now: Duration) -> io::Result<Self> {
        // A directory may allow writing without listing.
        let newest = existing(&settings.path).ok().and_then(|mut files| files.pop());
        if let Some((begun_ns, path)) = &newest
            && let Ok((file, bytes)) = reopen(path, mode)
        {
            return Ok(Self { settings, mode, file, begun_ns: *begun_ns, bytes });
        }
        // Old files go at the next rotation.
        let begun_ns = nanoseconds(now).max(newest.map_or(0, |(begun_ns, _)| begun_ns.saturating_add(1)));
        let file = create(&settings.path, mode, begun_ns)?;
        Ok(Self { settings, mode, file, begun_ns, bytes: 0 })
    }

    /// The file that is being written.
    pub(super) fn current(&self) -> &File {
        &self.file
    }

    /// Writes a line, rotating the file first if that is due.
    pub(super) fn write_line(&mut self, line: &[u8], now: Duration) -> io::Result<()> {
        let is_full = self.settings.bytes_max > 0 && self.bytes >= self.settings.bytes_max;
        let age = Duration::from_nanos(nanoseconds(now).saturating_sub(self.begun_ns));
        if is_full || age >= self.settings.age_max {
            prune(&self.settings)?;
            // The clock may stand still or go back; names must not.
            self.begun_ns = nanoseconds(now).max(self.begun_ns.saturating_add(1));
            self.file = create(&self.settings.path, self.mode, self.begun_ns)?;
            self.bytes = 0;
        }
        self.file.write_all(line)?;
        // Only what was written counts. Otherwise a full disk would rotate the old files away.
        self.bytes += line.len() as u64;
        Ok(())
    }
}

impl Sink for LogFile {
    fn write(&mut self, lines: &[u8]) -> u64 {
        let now = Duration::from_millis(RealWallClock.now_ms());
        let lines = lines.split_inclusive(|byte| *byte == b'\n');
        lines.map(|line| u64::from(self.write_line(line, now).is_err())).sum()
    }
}

fn nanoseconds(since_1970: Duration) -> u64 {
    u64::try_from(since_1970.as_nanos()).unwrap_or(u64::MAX)
}

/// The parts of the names of the files before and after the time.
fn name_parts(path: &Path) -> (String, String) {
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    let extension = path.extension().map_or("log".into(), |extension| extension.to_string_lossy());
    (format!("{stem}-"), format!(".{extension}"))
}

fn directory(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn create(path: &Path, mode: u32, begun_ns: u64) -> io::Result<File> {
    let (before, after) = name_parts(path);
    let name = format!("{before}{begun_ns:0TIME_DIGITS$}{after}");
    let file = OpenOptions::new().create(true).append(true).mode(mode).open(directory(path).join(name))?;
    if mode != PRIVATE {
        // The umask may have taken some away.
        file.set_permissions(Permissions::from_mode(mode))?;
    }
    Ok(file)
}

/// Opens a file of an earlier run to append to it, and returns its length.
fn reopen(path: &Path, mode: u32) -> io::Result<(File, u64)> {
    // In a directory that others may write to, it may be a trap.
    let found = path.symlink_metadata()?;
    let mut file = OpenOptions::new().read(true).append(true).open(path)?;
    if !found.is_file() || found.uid() != rustix::process::geteuid().as_raw() || found.ino() != file.metadata()?.ino() {
        return Err(io::ErrorKind::PermissionDenied.into());
    }
    file.set_permissions(Permissions::from_mode(mode))?;
    // On a full disk this fails, and so will the next lines. A new file would not help.
    let _ = end_last_line(&mut file);
    Ok((file, found.len()))
}

/// Ends a line that a crash has cut short, so that it doesn't spoil the next one.
pub(super) fn end_last_line(file: &mut File) -> io::Result<()> {
    let Some(last) = file.metadata()?.len().checked_sub(1) else { return Ok(()) };
    let mut byte = [0];
    file.read_exact_at(&mut byte, last)?;
    if byte == *b"\n" { Ok(()) } else { file.write_all(b"\n") }
}

/// The files of a log with their times, the oldest first.
fn existing(path: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let (before, after) = name_parts(path);
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory(path))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let time = name.strip_prefix(&before).and_then(|rest| rest.strip_suffix(&after));
        if let Some(time) = time.filter(|time| time.len() == TIME_DIGITS).and_then(|time| time.parse().ok()) {
            files.push((time, entry.path()));
        }
    }
    files.sort();
    Ok(files)
}

/// Removes the oldest files past the number that is kept.
fn prune(settings: &LogFileSettings) -> io::Result<()> {
    if settings.files_max == 0 {
        return Ok(());
    }
    let old = existing(&settings.path)?;
    let kept = usize::try_from(settings.files_max).unwrap_or(0);
    for (_, path) in old.iter().take(old.len().saturating_sub(kept)) {
        std::fs::remove_file(path)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_continues_the_newest_file_until_it_is_due() {
        let directory = std::env::temp_dir().join(format!("quorate-log-restarts-{}", std::process::id()));
        std::fs::create_dir_all(&directory).unwrap();
        let path = directory.join("agent.txt");
        let settings = LogFileSettings { path, bytes_max: 12, age_max: Duration::from_secs(60), files_max: 2 };
        let run = |seconds, line: &str| {
            let now = Duration::from_secs(seconds);
            LogFile::open(settings.clone(), now).unwrap().write_line(line.as_bytes(), now).unwrap();
            let files = existing(&settings.path).unwrap();
            Vec::from_iter(files.iter().map(|(_, path)| std::fs::read_to_string(path).unwrap()))
        };
        for (seconds, line) in [(1, "a\n"), (2, "b\n"), (3, "cut"), (4, "c\n")] {
            assert_eq!(run(seconds, line).len(), 1);
        }
        assert_eq!(run(5, "d\n"), ["a\nb\ncut\nc\nd\n"]);
        assert_eq!(run(6, "full\n"), ["a\nb\ncut\nc\nd\n", "full\n"]);
        assert_eq!(run(66, "old\n")[1..], ["full\n", "old\n"]);
        std::fs::remove_dir_all(&directory).unwrap();
    }

    #[test]
    fn files_are_replaced_by_size_and_age_and_only_so_many_are_kept() {
        let directory = std::env::temp_dir().join(format!("quorate-log-{}", std::process::id()));
        std::fs::create_dir_all(&directory).unwrap();
        let settings = LogFileSettings {
            path: directory.join("agent.txt"),
            bytes_max: 10,
            age_max: Duration::from_secs(60),
            files_max: 2,
        };
        let second = Duration::from_secs(1);
        let mut log = LogFile::open(settings, second).unwrap();
        let names = || {
            let names = std::fs::read_dir(&directory).unwrap().map(|entry| entry.unwrap().file_name());
            let mut names: Vec<_> = names.map(|name| name.into_string().unwrap()).collect();
            names.sort();
            names
        };
        log.write_line(b"0123456789\n", second).unwrap();
        assert_eq!(names(), ["agent-0000000001000000000.txt"]);
        let mode = std::fs::metadata(directory.join("agent-0000000001000000000.txt")).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        // The size is reached: the next line starts a new file, even within the same nanosecond.
        log.write_line(b"b\n", second).unwrap();
        log.write_line(b"c\n", 30 * second).unwrap();
        assert_eq!(names(), ["agent-0000000001000000000.txt", "agent-0000000001000000001.txt"]);
        // A minute is over.
        log.write_line(b"d\n", 62 * second).unwrap();
        log.write_line(b"e\n", 200 * second).unwrap();
        assert_eq!(
            names(),
            ["agent-0000000001000000001.txt", "agent-0000000062000000000.txt", "agent-0000000200000000000.txt"]
        );
        assert_eq!(std::fs::read_to_string(directory.join("agent-0000000001000000001.txt")).unwrap(), "b\nc\n");
        std::fs::remove_dir_all(&directory).unwrap();
    }
}
