//! Where lines go: standard output, and a file and syslog if configured.
//!
//! Each has a queue or, like syslog, never waits. If one of them stalls, the others still get their lines, and logging
//! delays nobody.

use std::time::Duration;

use quorate_base::WallClock as _;
use quorate_base::host::RealWallClock;
use tracing::Level;

use super::audit;
use super::file::LogFile;
use super::lost::Lost;
use super::lost_lines;
use super::queue::Queue;
use super::stdout::Stdout;
use super::syslog::Syslog;
use quorate_config::settings::LogSettings;

/// How long to wait for each sink to flush on exit.
const FLUSH_WAIT: Duration = Duration::from_secs(1);

/// All places that lines go to.
pub(super) struct Sinks {
    /// The queue for standard output, then the one for the file, if any.
    queues: Vec<Queue>,
    syslog: Option<Syslog>,
    /// The queues of the audit log, which get no other lines.
    pub(super) audit: Vec<Queue>,
    pub(super) audit_lost: Lost,
}

impl Sinks {
    /// Opens what the settings ask for.
    pub(super) fn open(settings: &LogSettings, lost: &Lost) -> Result<Self, String> {
        let is_json = settings.is_json;
        let say_lost = move |count| lost_lines(count, is_json);
        let failed = |place: String| move |error: std::io::Error| format!("{place}: {error}");
        let stdout = Stdout::open().and_then(|stdout| Queue::start("log-stdout", stdout, lost.clone(), say_lost));
        let mut queues = vec![stdout.map_err(failed("standard output".to_owned()))?];
        if let Some(file) = settings.file.clone() {
            let place = format!("log file {}", file.path.display());
            let file = LogFile::open(file, Duration::from_millis(RealWallClock.now_ms()));
            let queue = file.and_then(|file| Queue::start("log-file", file, lost.clone(), say_lost));
            queues.push(queue.map_err(failed(place))?);
        }
        let syslog = settings.syslog.map(|facility| Syslog::new(facility, lost.clone())).transpose();
        let audit_lost = Lost::default();
        let audit: std::io::Result<_> = settings.audit.iter().map(|file| audit::start(file, &audit_lost)).collect();
        let audit = audit.map_err(failed("audit log".to_owned()))?;
        Ok(Self { queues, audit, audit_lost, syslog: syslog.map_err(failed("syslog".to_owned()))? })
    }

    /// Connects to syslog. If that fails, the other sinks get a warning, and the agent starts: syslog may start later.
    pub(super) fn connect_syslog(&self) {
        if let Some(Err(error)) = self.syslog.as_ref().map(Syslog::connect) {
            tracing::warn!(%error, "can't reach syslog at /dev/log; it gets the log as soon as it runs");
        }
    }

    pub(super) fn write(&self, level: Level, line: &[u8]) {
        for queue in &self.queues {
            queue.put(line);
        }
        if let Some(syslog) = &self.syslog {
            syslog.write(level, line);
        }
    }

    /// Prints text on standard output only.
    pub(super) fn print(&self, text: &str) {
        if let Some(stdout) = self.queues.first() {
            stdout.put(text.as_bytes());
        }
    }

    /// Waits until all lines are written, but not for ever.
    pub(super) fn flush(&self) {
        for queue in self.audit.iter().chain(&self.queues) {
            queue.flush(FLUSH_WAIT);
        }
    }
}
