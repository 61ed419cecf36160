//! Commands that the user wants run, in a shell or directly, and the signals that end this program.

use std::ffi::{OsStr, OsString};
use std::process::{ExitStatus, Stdio};

use tokio::process::Command;
use tokio::signal::unix::{self, SignalKind};

/// A command to run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    words: Vec<OsString>,
    by_shell: bool,
}

impl Script {
    /// The words as they were typed. The first one is the program, unless a shell interprets them.
    pub fn new(words: Vec<OsString>, by_shell: bool) -> Self {
        Self { words, by_shell }
    }

    /// The command, ready to start.
    pub fn command(&self, stdin: Stdio) -> Command {
        let mut command = if self.by_shell { self.for_shell() } else { self.as_typed() };
        command.stdin(stdin);
        command
    }

    fn for_shell(&self) -> Command {
        let shell = std::env::var_os("SHELL").filter(|shell| !shell.is_empty()).unwrap_or("/bin/sh".into());
        let mut command = Command::new(shell);
        command.arg("-c").arg(self.line());
        command
    }

    fn as_typed(&self) -> Command {
        let mut command = Command::new(self.words.first().map_or(OsStr::new(""), OsString::as_os_str));
        command.args(self.words.iter().skip(1));
        command
    }

    fn line(&self) -> OsString {
        self.words.join(OsStr::new(" "))
    }
}

/// Waits until a command ends, while its input is written. A process that it left behind may never read all of that.
pub async fn end_beside<T>(ended: impl Future<Output = T>, writing: impl Future<Output = ()>) -> T {
    let mut ended = std::pin::pin!(ended);
    tokio::select! {
        biased;
        outcome = &mut ended => outcome,
        () = writing => ended.await,
    }
}

/// How a command failed, in Go's words; none if it succeeded.
pub fn failure(status: ExitStatus) -> Option<String> {
    use std::os::unix::process::ExitStatusExt as _;
    match (status.success(), status.code(), status.signal()) {
        (true, ..) => None,
        (_, Some(code), _) => Some(format!("exit status {code}")),
        (_, _, Some(2)) => Some("signal: interrupt".to_owned()),
        (_, _, Some(9)) => Some("signal: killed".to_owned()),
        (_, _, Some(15)) => Some("signal: terminated".to_owned()),
        (_, _, signal) => Some(format!("signal: {}", signal.unwrap_or_default())),
    }
}

/// Listens for SIGINT and SIGTERM, which ask this program to end.
///
/// A command has one of these for its whole life, made before anything that has to be undone. A signal that arrives
/// while nobody waits is kept for the next [`Self::requested`].
pub struct Shutdown {
    interrupt: unix::Signal,
    terminate: unix::Signal,
}

impl Shutdown {
    /// From now on, these signals do not end this program by themselves.
    pub fn listen() -> std::io::Result<Self> {
        let interrupt = unix::signal(SignalKind::interrupt())?;
        Ok(Self { interrupt, terminate: unix::signal(SignalKind::terminate())? })
    }

    /// Resolves when a signal has asked this program to end.
    pub async fn requested(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}
