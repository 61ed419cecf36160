//! Command lines of the first release, which opened no ports for other nodes and ignored what it was told about them.
//! Each test has a loopback address of its own, because it needs the default ports.

use std::net::{TcpListener, TcpStream, UdpSocket};

use crate::running::commands::{run, text};
use crate::running::{Agent, QUORATE, Scratch, free_port, wait_until};

fn assert_serves(agent: &Agent) {
    agent.tell(&["kv", "put", "colour", "blue"], b"");
    assert_eq!(agent.tell(&["kv", "get", "colour"], b""), "blue\n");
    assert!(agent.tell(&["members"], b"").contains("alive"));
}

/// What an agent says when it does not start. One that does is ended after a while.
fn refusal(flags: &[&str]) -> String {
    let output = run("timeout", &[&["30", QUORATE, "agent", "-http-port=-1", "-dns-port=-1"], flags].concat());
    assert_eq!(output.status.code(), Some(1));
    text(&output.stdout) + &text(&output.stderr)
}

#[test]
fn a_server_without_ports_for_other_nodes_runs_on_its_own_and_can_grow_later() {
    let scratch = Scratch::new("no-ports");
    let data = format!("-data-dir={}", scratch.path("first"));
    let flags = ["-server", "-bind=127.0.11.20", "-node=first", &data];
    let disabled = "-hcl=ports { server = -1 serf_lan = -1 }";
    let agent = Agent::start_on_default_ports(&[&flags[..], &["-bootstrap-expect=1", disabled]].concat());
    assert_serves(&agent);
    assert!([8300, 8301].iter().all(|port| TcpStream::connect(("127.0.11.20", *port)).is_err()));
    assert!(agent.outcome(&["join", "127.0.11.21"]).2.contains("runs on its own"));
    assert!(agent.stop().success());

    let first = Agent::start_on_default_ports(&flags);
    let other = format!("-data-dir={}", scratch.path("second"));
    let second =
        Agent::start_on_default_ports(&["-server", "-bind=127.0.11.21", "-node=second", &other, "-join=127.0.11.20"]);
    wait_until("the new server has the data", || second.outcome(&["kv", "get", "colour"]).1 == "blue\n");
    assert!(first.stop().success());

    // Now it is one of several.
    assert!(refusal(&[&flags[..], &[disabled]].concat()).contains("is one of several"));
    let _taken = TcpListener::bind("127.0.11.20:8300").unwrap();
    assert!(refusal(&flags).contains("can't listen for other nodes at 127.0.11.20:8300"));
}

#[test]
fn agents_differ_only_in_their_ports_for_clients() {
    let scratch = Scratch::new("side-by-side");
    let data = format!("-data-dir={}", scratch.path("data"));
    let agents = std::thread::scope(|scope| {
        let start = |flags: Vec<_>| {
            scope.spawn(move || Agent::start_on_default_ports(&[&["-bind=127.0.11.22"], &flags[..]].concat()))
        };
        [vec!["-dev"], vec!["-dev"], vec!["-server", "-bootstrap-expect=1", &data]]
            .map(start)
            .map(|it| it.join().unwrap())
    });
    agents.iter().for_each(assert_serves);
    assert!(TcpStream::connect("127.0.11.22:8301").is_ok(), "one of them has the ports");
}

#[test]
fn http_and_dns_take_the_default_ports_of_the_cluster() {
    for (http, dns) in [(8300, 8301), (8301, 8300)] {
        let ports = [format!("-http-port={http}"), format!("-dns-port={dns}")];
        let _agent =
            Agent::start_on_default_ports(&["-dev", "-bind=127.0.11.23", "-client=127.0.11.23", &ports[0], &ports[1]]);
        assert!(run(QUORATE, &["kv", "put", &format!("-http-addr=127.0.11.23:{http}"), "a", "b"]).status.success());
        assert!(UdpSocket::bind(("127.0.11.23", dns)).is_err() && UdpSocket::bind(("127.0.11.23", http)).is_ok());
    }
}

#[test]
fn a_configured_port_that_is_taken_is_still_an_error() {
    let _taken = TcpListener::bind("127.0.11.24:8301").unwrap();
    assert!(refusal(&["-dev", "-bind=127.0.11.24", "-serf-lan-port=8301"]).contains("127.0.11.24:8301"));
}

#[test]
fn a_new_server_that_should_join_others_needs_its_ports() {
    let _taken = TcpListener::bind("127.0.11.25:8301").unwrap();
    let scratch = Scratch::new("should-join");
    let data = format!("-data-dir={}", scratch.path("data"));
    for join in ["-retry-join=127.0.11.26", "-retry-join=provider=k8s kubeconfig=/dev/null"] {
        let flags = ["-server", "-bootstrap-expect=1", "-bind=127.0.11.25", join, &data];
        assert!(refusal(&flags).contains("127.0.11.25:8301"));
    }
}

#[test]
fn a_blank_gossip_key_is_still_refused() {
    assert!(refusal(&["-dev", "-bind=127.0.11.27", "-encrypt= "]).contains("keygen"));
}

#[test]
fn the_address_of_a_server_on_its_own_need_not_be_of_this_machine() {
    assert_serves(&Agent::start_in_memory(&["-bind=192.0.2.1"]));
}

#[test]
fn a_server_on_its_own_runs_although_it_reaches_nobody() {
    let scratch = Scratch::new("nobody");
    let data = format!("-data-dir={}", scratch.path("data"));
    let join = format!("-join=127.0.0.1:{}", free_port());
    // With a region, a key and an endpoint, it asks neither a metadata service nor AWS.
    let access = format!("region=none access_key_id=a secret_access_key=b endpoint=http://127.0.0.1:{}", free_port());
    let cloud = format!("-retry-join=provider=aws tag_key=consul {access}");
    let retries = [cloud.as_str(), "-retry-max=1", "-retry-interval=100ms"];
    let flags = [&["-server", "-bootstrap-expect=1", "-bind=127.0.0.1", &data, &join], &retries[..]].concat();
    assert_serves(&Agent::start_until(&["this server continues on its own"], &flags));
}
