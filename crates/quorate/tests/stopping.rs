//! The real binary is stopped by signals: gracefully, or immediately where it has to be.

use std::io::Write;
use std::net::TcpStream;
use std::time::Duration;

use crate::running::Agent;
use nix::sys::signal::Signal;

#[test]
fn a_signal_stops_it_gracefully() {
    assert!(Agent::start_in_memory(&[]).stop().success());
}

#[test]
fn a_second_signal_stops_it_immediately() {
    let mut agent = Agent::start_in_memory(&[]);
    // A client in the middle of a request, for which the agent waits.
    let mut client = TcpStream::connect(agent.address()).unwrap();
    client.write_all(b"PUT /v1/kv/slow HTTP/1.1\r\nHost: x\r\nContent-Length: 4\r\n\r\nab").unwrap();
    std::thread::sleep(Duration::from_millis(300));
    agent.signal(Signal::SIGTERM);
    std::thread::sleep(Duration::from_millis(300));
    assert!(agent.process.try_wait().unwrap().is_none(), "it did not wait for the client");
    agent.signal(Signal::SIGINT);
    // Waiting would take 5 s.
    let mut polls = 0;
    let ended = loop {
        match agent.process.try_wait().unwrap() {
            Some(ended) => break ended,
            None => polls += 1,
        }
        assert!(polls < 30, "the second signal did not end it");
        std::thread::sleep(Duration::from_millis(100));
    };
    assert_eq!(ended.code(), Some(1));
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
