//! The real binary with a log that nobody reads: it loses lines, and nothing else.

use std::io::{BufReader, Read};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use crate::running::requests::{ask_at, metric};
use crate::running::{QUORATE, TIMEOUT, free_port, ports_for_nodes, signal, until};
use nix::sys::signal::Signal;

/// How many requests are made while nobody reads, and how long their paths are: too much for the pipe and the queue.
const REQUESTS: usize = 1_500;
const PATH_BYTES: usize = 1_000;

/// How often the test looks whether an agent has ended.
const POLL: Duration = Duration::from_millis(50);

/// An agent that logs each request into a pipe from which only the first lines are read.
struct Unread {
    process: Child,
    address: String,
    log: BufReader<ChildStdout>,
}

impl Unread {
    fn start() -> Self {
        let address = format!("127.0.0.1:{}", free_port());
        let port = address.rsplit(':').next().unwrap();
        let flags = ["agent", "-dev", "-log-level=DEBUG", "-dns-port=-1", &format!("-http-port={port}")];
        let mut process =
            Command::new(QUORATE).args(flags).args(ports_for_nodes()).stdout(Stdio::piped()).spawn().unwrap();
        let mut log = BufReader::new(process.stdout.take().unwrap());
        until(&mut log, "Consul agent running!");
        Self { process, address, log }
    }

    /// Causes more log lines than fit, and checks that every request is still answered.
    fn overflow(&self) {
        let path = format!("/v1/kv/{}", "x".repeat(PATH_BYTES));
        for _ in 0..REQUESTS {
            assert!(ask_at(&self.address, "GET", &path).starts_with("HTTP/1.1 404"));
        }
    }

    /// Its exit code, and the rest of its log.
    fn end(mut self) -> (Option<i32>, String) {
        let mut said = String::new();
        self.log.read_to_string(&mut said).unwrap();
        (self.process.wait().unwrap().code(), said)
    }
}

impl Drop for Unread {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[test]
fn a_pipe_that_nobody_reads_loses_lines_and_delays_nobody() {
    let mut agent = Unread::start();
    agent.overflow();
    assert!(metric(&agent.address, "quorate_log_lines_lost") > 0.0, "nothing was lost");
    let line = until(&mut agent.log, "lines of the log were lost here");
    assert!(line.contains(" [WARN] "), "{line}");
}

#[test]
fn an_agent_ends_although_nobody_reads_its_log() {
    let mut agent = Unread::start();
    agent.overflow();
    signal(&agent.process, Signal::SIGTERM);
    let polls = TIMEOUT.as_millis() / POLL.as_millis();
    let ended = (0..polls).find_map(|_| {
        std::thread::sleep(POLL);
        agent.process.try_wait().unwrap()
    });
    assert!(ended.expect("it waits for somebody to read").success());
}

#[test]
fn the_last_lines_are_written() {
    let agent = Unread::start();
    signal(&agent.process, Signal::SIGTERM);
    let (code, said) = agent.end();
    assert_eq!(code, Some(0));
    assert!(said.trim_end().ends_with("agent: stopped"), "{said}");
}
