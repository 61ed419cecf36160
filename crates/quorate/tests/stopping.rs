//! The real binary is stopped by signals: gracefully, or immediately where it has to be.

use std::io::{BufReader, Write};
use std::net::TcpStream;

use crate::running::{Agent, TIMEOUT, until};
use nix::sys::signal::Signal;

#[test]
fn a_signal_stops_it_gracefully() {
    assert!(Agent::start_in_memory(&[]).stop().success());
}

#[test]
fn a_second_signal_stops_it_immediately() {
    let mut agent = Agent::start_in_memory(&[]);
    // A client in the middle of a request, for which the agent waits. The interim answer shows that it has begun.
    let mut client = TcpStream::connect(agent.address()).unwrap();
    client.set_read_timeout(Some(TIMEOUT)).unwrap();
    client
        .write_all(b"PUT /v1/kv/slow HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 4\r\n\r\n")
        .unwrap();
    until(&mut BufReader::new(&client), "100 Continue");
    agent.signal_and_wait(Signal::SIGTERM, "stopping: signal=SIGTERM");
    // Had it not waited for the client, or had it kept waiting, it would end with 0 and without this line.
    agent.signal_and_wait(Signal::SIGINT, "exiting immediately");
    assert_eq!(agent.process.wait().unwrap().code(), Some(1));
}

#[test]
fn signals_without_a_meaning_here_do_no_harm() {
    let agent = Agent::start(&["-dev"]);
    agent.signal(Signal::SIGUSR1);
    agent.signal(Signal::SIGUSR2);
    assert!(agent.ask("GET", "/v1/status/leader", "").contains("200 OK"));
    assert!(agent.stop().success());
}

#[test]
fn sigquit_stops_it_immediately_without_a_core_file() {
    let mut agent = Agent::start(&["-dev"]);
    agent.signal(Signal::SIGQUIT);
    assert_eq!(agent.process.wait().unwrap().code(), Some(2));
}
