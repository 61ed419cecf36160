//! A real agent that a test runs, and the directory in which it does so.
//!
//! [`requests`] talks to an agent over HTTP, [`commands`] with the binary's own commands.

pub(crate) mod commands;
pub(crate) mod release;
pub(crate) mod requests;

use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::Receiver;
use std::time::Duration;

use nix::sys::signal::Signal;
use nix::unistd::Pid;
use tokio::time::Instant;

/// The binary under test.
pub(crate) const QUORATE: &str = env!("CARGO_BIN_EXE_quorate");

/// How long to wait before a test fails.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

/// How long to wait for a line while an agent keeps logging others.
const LOG_TIMEOUT: Duration = Duration::from_secs(60);

/// What an agent logs when it has started completely.
pub(crate) const RUNNING: &str = "agent: Consul agent running!";

/// What a server logs when it is in the catalog.
const REGISTERED: &str = "registered this server";

/// What the leader logs when it has stored the services' CA, which moves the index.
const CA_CREATED: &str = "the services' CA has a new signing certificate";

/// An agent on a port of its own; killed with the test.
pub(crate) struct Agent {
    pub(crate) process: Child,
    address: String,
    /// The lines that it has logged since it was ready.
    log: Receiver<String>,
}

impl Agent {
    pub(crate) fn start(flags: &[&str]) -> Self {
        Self::start_until(&[RUNNING], flags)
    }

    /// Starts one that keeps everything in memory, and waits until it is in the catalog and has a CA.
    pub(crate) fn start_in_memory(flags: &[&str]) -> Self {
        Self::start_until(&[RUNNING, REGISTERED, CA_CREATED], &[&["-dev"], flags].concat())
    }

    /// Waits until it has logged each of these words.
    pub(crate) fn start_until(words: &[&str], flags: &[&str]) -> Self {
        Self::start_with(Command::new(QUORATE), &ports_for_nodes(), words, flags)
    }

    /// Starts one whose ports for other nodes are not set.
    pub(crate) fn start_on_default_ports(flags: &[&str]) -> Self {
        Self::start_with(Command::new(QUORATE), &[], &[RUNNING], flags)
    }

    /// Starts one with a umask that takes no permission away.
    pub(crate) fn start_without_umask(flags: &[&str]) -> Self {
        let mut shell = Command::new("sh");
        shell.args(["-c", "umask 0; exec \"$0\" \"$@\"", QUORATE]);
        Self::start_with(shell, &ports_for_nodes(), &[RUNNING], flags)
    }

    fn start_with(mut command: Command, ports: &[String], words: &[&str], flags: &[&str]) -> Self {
        let port = free_port();
        let mut process = command
            .args(["agent", "-log-level=INFO", "-dns-port=-1", "-grpc-port=-1", &format!("-http-port={port}")])
            .args(ports)
            .args(flags)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(process.stdout.take().unwrap()).lines().map_while(Result::ok);
        let (sender, log) = std::sync::mpsc::channel();
        std::thread::spawn(move || lines.for_each(|line| drop(sender.send(line))));
        let agent = Self { process, address: format!("127.0.0.1:{port}"), log };
        let mut missing = words.to_vec();
        let started = Instant::now();
        while !missing.is_empty() {
            let line = agent.log.recv_timeout(TIMEOUT).unwrap_or_else(|_| panic!("the agent never logged {missing:?}"));
            assert!(started.elapsed() < LOG_TIMEOUT, "the agent never logged {missing:?}, but: {line}");
            missing.retain(|words| !line.contains(words));
        }
        agent
    }

    /// Where it listens.
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    pub(crate) fn signal(&self, signal: Signal) {
        self::signal(&self.process, signal);
    }

    /// Sends a signal, and returns what is logged after it, up to a line with these words.
    pub(crate) fn signal_and_wait(&self, signal: Signal, words: &str) -> String {
        while self.log.try_recv().is_ok() {}
        self.signal(signal);
        self.log_up_to(words)
    }

    /// The next lines of its log, up to one with these words.
    pub(crate) fn log_up_to(&self, words: &str) -> String {
        let mut said = String::new();
        let started = Instant::now();
        while !said.contains(words) {
            assert!(started.elapsed() < LOG_TIMEOUT, "{words:?} is missing in: {said}");
            let line = self.log.recv_timeout(TIMEOUT);
            said.push_str(&line.unwrap_or_else(|_| panic!("{words:?} is missing in: {said}")));
            said.push('\n');
        }
        said
    }

    /// Stops it gracefully.
    pub(crate) fn stop(mut self) -> ExitStatus {
        self.signal(Signal::SIGTERM);
        self.process.wait().unwrap()
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Sends a signal to a process that the test started.
pub(crate) fn signal(process: &Child, signal: Signal) {
    nix::sys::signal::kill(Pid::from_raw(process.id().try_into().unwrap()), signal).unwrap();
}

/// Whether a process is running. A zombie is not.
pub(crate) fn runs(id: &str) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", id.trim())).unwrap_or_default();
    stat.rsplit_once(") ").is_some_and(|(_, state)| !state.starts_with('Z'))
}

/// Waits until something is so; fails if it never is.
pub(crate) fn wait_until(what: &str, mut is_so: impl FnMut() -> bool) {
    const PAUSE: Duration = Duration::from_millis(20);
    for _ in 0..TIMEOUT.as_millis() / PAUSE.as_millis() {
        if is_so() {
            return;
        }
        std::thread::sleep(PAUSE);
    }
    panic!("never: {what}");
}

/// A reserved port on which nobody listens, a different one each time.
pub(crate) fn free_port() -> u16 {
    quorate_ports::reserve()
}

/// Flags for ports of its own on which an agent talks to others. The usual ones are for one agent on a machine.
pub(crate) fn ports_for_nodes() -> [String; 2] {
    [format!("-server-port={}", free_port()), format!("-serf-lan-port={}", free_port())]
}

/// Reads lines up to one with these words, and returns that one.
pub(crate) fn until(reader: &mut impl BufRead, words: &str) -> String {
    lines_up_to(reader, words).split_inclusive('\n').next_back().unwrap().to_owned()
}

/// Reads lines up to one with these words, and returns all of them.
pub(crate) fn lines_up_to(reader: &mut impl BufRead, words: &str) -> String {
    let mut said = String::new();
    loop {
        let line = said.len();
        assert_ne!(reader.read_line(&mut said).unwrap(), 0, "{words:?} is missing in: {said}");
        if said[line..].contains(words) {
            return said;
        }
    }
}

/// A directory that is removed after the test.
pub(crate) struct Scratch(pub(crate) PathBuf);

impl Scratch {
    pub(crate) fn new(name: &str) -> Self {
        static MADE: AtomicUsize = AtomicUsize::new(0);
        let number = MADE.fetch_add(1, Ordering::Relaxed);
        let path = std::env::temp_dir().join(format!("quorate-{name}-{}-{number}", std::process::id()));
        std::fs::create_dir_all(&path).unwrap();
        Self(path)
    }

    /// The path of a file in it, which may not be there yet.
    pub(crate) fn path(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }

    /// A part of a shell script: starts a process in a session of its own, and so in a different process group, which runs these
    /// words and then sleeps. Its id is a line of a file.
    pub(crate) fn detached_sleep(&self, name: &str, words: &str) -> String {
        format!("setsid sh -c '{words} echo $$ >>{}; exec sleep 1000' &", self.path(name))
    }

    /// Waits until a file has at least so many lines, and returns all of them.
    pub(crate) fn lines(&self, name: &str, count: usize) -> Vec<String> {
        let read = || std::fs::read_to_string(self.path(name)).unwrap_or_default();
        wait_until(&format!("{count} lines in {name}"), || read().lines().count() >= count);
        read().lines().map(str::to_owned).collect()
    }

    /// Writes a file, and returns its path.
    pub(crate) fn file(&self, name: &str, content: &str) -> String {
        let path = self.path(name);
        std::fs::write(&path, content).unwrap();
        path
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
