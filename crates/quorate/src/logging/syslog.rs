//! Sends lines to syslog, over the datagram socket of the machine.

use std::io;
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

use tracing::Level;

use super::lost::Lost;
use super::{WARNS_OF_LOSS, lost_message};
use quorate_config::settings::SyslogFacility;

/// Where syslogs of Linux listen.
const SOCKET: &str = "/dev/log";

/// A connection to syslog. While disconnected, each line triggers an attempt to connect.
pub(super) struct Syslog {
    facility: SyslogFacility,
    /// Where it listens.
    path: PathBuf,
    socket: UnixDatagram,
    lost: Lost,
    /// How many lines were lost since syslog last accepted one.
    missing: AtomicU64,
}

impl Syslog {
    /// That of this machine, not connected yet.
    pub(super) fn new(facility: SyslogFacility, lost: Lost) -> io::Result<Self> {
        Self::at(SOCKET.into(), facility, lost)
    }

    fn at(path: PathBuf, facility: SyslogFacility, lost: Lost) -> io::Result<Self> {
        let socket = UnixDatagram::unbound()?;
        // A syslog that does not read must not delay the agent.
        socket.set_nonblocking(true)?;
        Ok(Self { facility, path, socket, lost, missing: AtomicU64::new(0) })
    }

    /// Connects to it. After an error, each line tries again.
    pub(super) fn connect(&self) -> io::Result<()> {
        self.socket.connect(&self.path)
    }

    /// Sends a line. It is lost if syslog has no room for it or does not run. The next line that syslog accepts is
    /// preceded by one that says how many were lost.
    pub(super) fn write(&self, level: Level, line: &[u8]) {
        let missing = self.missing.swap(0, Ordering::Relaxed);
        if missing > 0 && !self.send(WARNS_OF_LOSS, &lost_message(missing)) {
            self.missing.fetch_add(missing, Ordering::Relaxed);
        }
        let text = String::from_utf8_lossy(line);
        // Syslog adds the time itself, and the number contains the level.
        let text = text.split_once(']').filter(|_| !text.starts_with('{')).map_or(text.trim(), |(_, rest)| rest.trim());
        if !self.send(level, text) {
            self.missing.fetch_add(1, Ordering::Relaxed);
            self.lost.count(1);
        }
    }

    /// Sends a text; whether syslog took it.
    fn send(&self, level: Level, text: &str) -> bool {
        let priority = u32::from(self.facility.0) * 8 + severity(level);
        let message = format!("<{priority}>consul[{}]: {text}", std::process::id());
        match self.socket.send(message.as_bytes()) {
            Ok(_) => true,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => false,
            // Syslog may have been started or restarted, and then has a new socket.
            Err(_) => self.connect().is_ok() && self.socket.send(message.as_bytes()).is_ok(),
        }
    }
}

/// The severities that Consul gives to its levels.
fn severity(level: Level) -> u32 {
    match level {
        Level::ERROR => 3,
        Level::WARN => 4,
        Level::INFO => 5,
        Level::DEBUG => 6,
        Level::TRACE => 7,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_syslog_that_does_not_read_loses_lines_and_delays_nobody() {
        let path = std::env::temp_dir().join(format!("quorate-syslog-{}", std::process::id()));
        let listener = UnixDatagram::bind(&path).unwrap();
        let lost = Lost::default();
        let syslog = Syslog::at(path.clone(), SyslogFacility(16), lost.clone()).unwrap();
        for number in 0..2_000 {
            syslog.write(Level::WARN, format!("TIME [WARN]  agent: {number}\n").as_bytes());
        }
        std::fs::remove_file(&path).unwrap();
        let mut message = [0; 200];
        let length = listener.recv(&mut message).unwrap();
        let expected = format!("<132>consul[{}]: agent: 0", std::process::id());
        assert_eq!(std::str::from_utf8(&message[..length]).unwrap(), expected);
        // When it reads again, it learns how many are missing.
        let missing = lost.total();
        assert!(missing > 0);
        for _ in 1..2_000 - missing {
            listener.recv(&mut message).unwrap();
        }
        syslog.write(Level::WARN, b"TIME [WARN]  agent: again\n");
        let length = listener.recv(&mut message).unwrap();
        let expected = format!("<132>consul[{}]: {}", std::process::id(), lost_message(missing));
        assert_eq!(std::str::from_utf8(&message[..length]).unwrap(), expected);
    }

    #[test]
    fn a_syslog_that_starts_after_the_agent_gets_the_lines_from_then_on() {
        let path = std::env::temp_dir().join(format!("quorate-syslog-late-{}", std::process::id()));
        let lost = Lost::default();
        let syslog = Syslog::at(path.clone(), SyslogFacility(16), lost.clone()).unwrap();
        assert_eq!(syslog.connect().unwrap_err().kind(), io::ErrorKind::NotFound);
        syslog.write(Level::WARN, b"TIME [WARN]  agent: early\n");
        assert_eq!(lost.total(), 1);
        let listener = UnixDatagram::bind(&path).unwrap();
        syslog.write(Level::WARN, b"TIME [WARN]  agent: late\n");
        std::fs::remove_file(&path).unwrap();
        for text in [&*lost_message(1), "agent: late"] {
            let mut message = [0; 200];
            let length = listener.recv(&mut message).unwrap();
            let expected = format!("<132>consul[{}]: {text}", std::process::id());
            assert_eq!(std::str::from_utf8(&message[..length]).unwrap(), expected);
        }
    }
}
